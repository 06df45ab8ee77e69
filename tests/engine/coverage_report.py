"""Turns the counters of a run into a table, and into a list of our lines that have not run."""

from __future__ import annotations

import os
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

ENGINE = Path(__file__).resolve().parents[2] / "engine"
sys.path.insert(0, str(ENGINE / "tools"))
from changes import Change  # noqa: E402

# As in scripts/install-deps.sh.
LLVM = 19


def our_lines() -> dict[tuple[str, int], tuple[str, str]]:
    """Return the file of the repository and the text of each, by its place in the tree that is compiled."""
    lines = {}
    for path in (ENGINE / "src").rglob("*.*[ch]"):
        name = path.relative_to(ENGINE / "src")
        for number, text in enumerate(path.read_text("utf-8").splitlines(), 1):
            lines[f"quorate/{name}", number] = (f"src/{name}", text)
    edits = [(edit, path.name) for path in sorted(ENGINE.glob("changes/*.change")) for edit in Change.from_file(path).edits]
    # For each file, the pinned lines that are passed, and the lines of the result so far.
    passed: defaultdict[str, int] = defaultdict(int)
    written: defaultdict[str, int] = defaultdict(int)
    for edit, change in sorted(edits, key=lambda pair: pair[0].at):
        written[edit.file] += max(0, edit.at - 1 - passed[edit.file])
        passed[edit.file] = max(passed[edit.file], edit.at - 1 + edit.drop)
        for text in edit.added:
            written[edit.file] += 1
            lines[edit.file, written[edit.file]] = (f"changes/{change}", text)
    return lines


def write(library: Path, folder: Path) -> None:
    """`folder` has the counters, and gets lcov.info and untested.txt."""
    merged = folder / "merged.profdata"
    subprocess.run([f"llvm-profdata-{LLVM}", "merge", "-o", merged, *folder.glob("*.profraw")], check=True)
    lcov = subprocess.check_output(
        [f"llvm-cov-{LLVM}", "export", "-format=lcov", f"-instr-profile={merged}", library], text=True
    )
    (folder / "lcov.info").write_text(lcov, "utf-8")
    ours, untested, file = our_lines(), [], ""
    rows: defaultdict[str, list[bool]] = defaultdict(list)
    for line in lcov.splitlines():
        if line.startswith("SF:"):
            file = os.path.normpath(line[3:])
        elif line.startswith("DA:"):
            number, count = map(int, line[3:].split(","))
            names = [f"total: {file.split('/')[0]}"]
            if (file, number) in ours:
                owner, text = ours[file, number]
                names = [owner, f"total: engine/{owner.split('/')[0]}"]
                if count == 0:
                    untested.append(f"{file}:{number}: {text}\n")
            for name in names:
                rows[name].append(count != 0)
    for name, ran in sorted(rows.items()):
        print(f"{name:40}{sum(ran):7} of {len(ran):6} lines {sum(ran) / len(ran):7.1%}")
    (folder / "untested.txt").write_text("".join(untested), "utf-8")
    print(f"{folder}/untested.txt has our {len(untested)} lines that have not run")
