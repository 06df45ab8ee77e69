"""The log shows no value without `report_values`."""

from __future__ import annotations

import pytest
import quorate

SECRET = "4111-1111"


@pytest.mark.parametrize("report_values", [False, True])
@pytest.mark.parametrize("level", ["NOTICE", "WARNING"])
def test_a_notice(picodata: str, level: str, report_values: bool) -> None:
    lines: list[str] = []
    with quorate.Pool(picodata, report_values=report_values, log=lambda _, line: lines.append(line)) as pool:
        pool.exec(f"DO $$ BEGIN RAISE {level} 'card {SECRET}'; END $$")
    assert any(level.lower() in line for line in lines)
    assert any(SECRET in line for line in lines) == report_values


@pytest.mark.parametrize("report_values", [False, True])
def test_a_string_of_sqlite_in_double_quotes(dqlite: str, report_values: bool) -> None:
    lines: list[str] = []
    with quorate.Pool(dqlite, report_values=report_values, log_slow="1ns", log=lambda _, line: lines.append(line)) as pool:
        pool.query_row(f'SELECT 1 = "{SECRET}"')
    assert any("SELECT" in line for line in lines)
    assert any(SECRET in line for line in lines) == report_values
