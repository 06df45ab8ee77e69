"""Follows a file through a series of diffs, to tell each change's edits by the line numbers of the pinned file."""

from __future__ import annotations

import re
from itertools import groupby

from changes import Edit, Refusal


class Origins:
    def __init__(self, file: str, pinned: list[str]) -> None:
        self.file, self.pinned = file, pinned
        # For each line, its pinned number or the change that has added it. The last one stands for the end of the file.
        self.lines: list[int | str] = [*range(1, len(pinned) + 2)]
        self.deleted_by: dict[int, str] = {}

    def follow(self, name: str, diff: list[str]) -> None:
        """`diff` has no lines of context."""
        for line in reversed(diff):
            if hunk := re.match(r"@@ -(\d+)(?:,(\d+))? \+\d+(?:,(\d+))?", line):
                drop, add = int(hunk[2] or 1), int(hunk[3] or 1)
                start = int(hunk[1]) - (drop > 0)
                for origin in self.lines[start : start + drop]:
                    if isinstance(origin, int):
                        self.deleted_by[origin] = name
                    elif origin != name:
                        raise Refusal(
                            f"{name} edits a line that {origin} has added to {self.file}: make that a fixup of {origin}"
                        )
                self.lines[start : start + drop] = [name] * add

    def restore(self, text: list[str]) -> None:
        """A line that was deleted and put back is upstream's, and must not be stored as ours."""
        last = 0
        for index, origin in enumerate(self.lines):
            if isinstance(origin, int):
                last = origin
                continue
            number = last + 1
            while number in self.deleted_by and (self.deleted_by[number] != origin or self.pinned[number - 1] != text[index]):
                number += 1
            if number in self.deleted_by:
                del self.deleted_by[number]
                self.lines[index] = last = number

    def edits(self, text: list[str]) -> list[tuple[str, Edit]]:
        """Return what makes `text`, the file after the last diff. Lines added at one place apply by their files' names."""
        self.restore(text)
        edits: dict[tuple[int, str], Edit] = {}
        for number, name in sorted(self.deleted_by.items()):
            if self.deleted_by.get(number - 1) != name:
                deletion = edits[number, name] = Edit(self.file, number)
            deletion.drop += 1
        at, previous = 1, ""
        for origin, run in groupby(enumerate(self.lines), lambda pair: pair[1]):
            if isinstance(origin, int):
                if at > origin:
                    place = f"{self.file}:{next(run)[0]}"
                    raise Refusal(
                        f"the lines of {previous} and another change meet at {place}: put them into one, or move them apart"
                    )
                at, previous = origin + 1, ""
                continue
            at += bool(previous) and f"{origin}.change" < f"{previous}.change"
            own = at
            while own in self.deleted_by and (own, origin) not in edits:
                own += 1
            at, previous = own if own in self.deleted_by else at, origin
            edits.setdefault((at, origin), Edit(self.file, at)).added += [text[index] for index, _ in run]
        for edit in edits.values():
            edit.find_function(self.pinned)
        return [(name, edits[at, name]) for at, name in sorted(edits)]
