"""A plugin of pytest that adds to a failure each path that click has refused. A test of a command may show only its status."""

from __future__ import annotations

from collections.abc import Generator
from typing import Any

import click
import pytest

REFUSED: list[str] = []
fail = click.Path.fail


def fail_and_record(self: click.Path, message: str, *arguments: Any) -> None:
    REFUSED.append(message)
    fail(self, message, *arguments)


click.Path.fail = fail_and_record  # type: ignore[method-assign, assignment]


def pytest_runtest_logstart() -> None:
    REFUSED.clear()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    # A command in a process of its own prints its refusal.
    refused = REFUSED + [line for line in report.capstderr.splitlines() if line.startswith("Error: Invalid value")]
    if report.failed and refused:
        report.longrepr = "\n".join([*refused, report.longreprtext])
    return report
