"""The files of the last release, and the verdict on what differs from it."""

from __future__ import annotations

import re
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DIFFERENCES = Path(__file__).with_name("differences.txt")
CHECKS = ("manual", "options", "c", "python", "go", "rust")


def last_commit() -> str:
    return subprocess.check_output([ROOT / "tests/released/last.sh"], text=True).strip()


@contextmanager
def unpacked() -> Iterator[Path]:
    """Yield a temporary folder with the files of the last release."""
    with tempfile.TemporaryDirectory(prefix="quorate-released-") as folder:
        archive = subprocess.check_output(["git", "archive", last_commit()], cwd=ROOT)
        subprocess.run(["tar", "-x"], input=archive, cwd=folder, check=True)
        yield Path(folder)


def upgrading_rows(changelog: str) -> set[str]:
    """Return the first cell of each row under "Upgrading" in the section of the next release."""
    section = changelog.split("\n## ")[1].partition("\n### Upgrading\n")[2].partition("\n### ")[0]
    return set(re.findall(r"(?m)^\| (.+?) \|", section.partition("| --- |")[2]))


def listed(differences: str, changelog: str) -> dict[str, set[str]]:
    """Return the names that may differ in each check. Raise ValueError for one that names no row of the changelog."""
    rows, has_row = upgrading_rows(changelog), False
    names: dict[str, set[str]] = {check: set() for check in CHECKS}
    for line in differences.splitlines():
        if heading := re.fullmatch(r"\[(.*)\]", line):
            if heading[1] not in rows:
                raise ValueError(f'{DIFFERENCES.name}: CHANGELOG.md has no row "{heading[1]}" under "Upgrading"')
            has_row = True
        elif line and not line.startswith("#"):
            check, _, name = line.partition(" ")
            if not has_row or check not in CHECKS or not name:
                raise ValueError(f'{DIFFERENCES.name}: "{line}" must be a check and a name, below a [row]')
            names[check].add(name)
    return names


def faults(check: str, found: Mapping[str, str], allowed: set[str]) -> list[str]:
    """Compare what a check has found, as names with their descriptions, with what is listed. A name covers its members."""
    members = {one: {name for name in found if f"{name}.".startswith(f"{one}.")} for one in allowed}
    unlisted = sorted(set(found).difference(*members.values()))
    return [
        *(f"{check} {name}: {found[name]}; undo that, or list it under its row" for name in unlisted),
        *(f"{check} {name}: is listed, but does not differ" for name in sorted(allowed) if not members[name]),
    ]
