"""The comparison with the last release finds each kind of difference, and accepts none without its row."""

from __future__ import annotations

from pathlib import Path

import check
import pytest
from release import ROOT, faults, listed

CHANGELOG = """# Changelog

## 2.0

### Upgrading

| change | what changes | what to do |
| --- | --- | --- |
| soname | It is higher. | Link again. |

### Added

| feature | where |
| --- | --- |
| watches | everywhere |

## 1.0

### Upgrading

| change | what changes | what to do |
| --- | --- | --- |
| earlier | It was lower. | Nothing. |
"""


def test_a_difference_passes_only_under_its_row() -> None:
    allowed = listed("# a comment\n\n[soname]\nc quorate_old\n", CHANGELOG)
    assert faults("c", {"quorate_old": "is removed"}, allowed["c"]) == []
    assert "quorate_old: is removed" in faults("go", {"quorate_old": "is removed"}, allowed["go"])[0]
    assert faults("c", {"quorate_old.member": "is removed"}, allowed["c"]) == []
    assert "quorate_older: is removed" in faults("c", {"quorate_older": "is removed"}, allowed["c"])[0]
    assert "does not differ" in faults("c", {}, allowed["c"])[0]


@pytest.mark.parametrize("row", ["unknown", "son", "change", "watches", "earlier"])
def test_a_row_that_the_next_release_lacks_is_refused(row: str) -> None:
    with pytest.raises(ValueError, match=f'no row "{row}"'):
        listed(f"[{row}]\nc quorate_old\n", CHANGELOG)


@pytest.mark.parametrize("text", ["c quorate_old", "[soname]\njava old", "[soname]\nc"])
def test_a_line_without_a_row_a_check_or_a_name_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="must be a check and a name"):
        listed(text, CHANGELOG)


@pytest.mark.parametrize(
    ("before", "after", "names"),
    [
        ("uint32_t quorate_version(void);", "", ["quorate_version"]),
        ("uint32_t quorate_version(", "uint64_t quorate_version(", ["quorate_version"]),
        ("error_free(struct quorate_error *", "error_free(struct quorate_pool *", ["quorate_error_free"]),
        ("error_free(struct quorate_error *", "error_free(struct quorate_error *renamed_", []),
        ("QUORATE_STATUS_BUSY = 16,", "QUORATE_STATUS_BUSY = 61,", ["QUORATE_STATUS_BUSY"]),
        ("QUORATE_STATUS_BUSY = 16,", "QUORATE_STATUS_BUSY = 16, QUORATE_STATUS_NEW = 61,", []),
        ("#define QUORATE_TIMEOUT_DEFAULT -1", "#define QUORATE_TIMEOUT_DEFAULT -2", ["QUORATE_TIMEOUT_DEFAULT"]),
        ("struct quorate_result {", "struct quorate_result { int first;", ["quorate_result"]),
        ("} quorate_event;", "int last; } quorate_event;", []),
    ],
)
def test_a_change_of_the_header_is_found(before: str, after: str, names: list[str]) -> None:
    header = (ROOT / "include/quorate.h").read_text("utf-8")
    assert header.count(before) == 1
    assert list(check.compare(check.declarations(header), check.declarations(header.replace(before, after)))) == names


def trees(top: Path, file: str, before: str, after: str) -> tuple[Path, Path]:
    for name, text in ("old", before), ("new", after):
        (top / name / file).parent.mkdir(parents=True)
        (top / name / file).write_text(text, "utf-8")
    return top / "old", top / "new"


def test_a_removed_option_and_another_default_are_found(tmp_path: Path) -> None:
    before, after = "| `a`, `b` | | x |\n| `c` | 1 | x |\n| `d` | 1 | x |", "| `a` | | y |\n| `c` | 2 | x |\n| `d` | 1 | y |"
    assert list(check.options(*trees(tmp_path, "docs/options.md", before, after))) == ["b", "c"]


def test_a_removed_name_and_parameter_of_python_are_found(tmp_path: Path) -> None:
    before, after = "def f(a, *, b): ...\ndef g(): ...\ndef _h(): ...", "def f(a, *, c=1): ..."
    found = check.python(*trees(tmp_path, "bindings/python/src/quorate/__init__.py", before, after))
    assert sorted(found) == ["quorate.f(b)", "quorate.g"]
