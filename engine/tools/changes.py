"""A change to the pinned sources: as a file of engine/changes and as a commit's message. engine/README.md has both formats."""

from __future__ import annotations

import codecs
import hashlib
import re
from collections import Counter
from dataclasses import dataclass, field
from itertools import groupby
from pathlib import Path

DELETION = re.compile(r"^Deletes: (\d+) in (\S+) (\S+): +(?!\.\.\.)(\S.*)\n?", re.M)
# The first line of a function, a struct, a macro, or an opcode of SQLite.
DEFINITION = re.compile(
    r"#define (\w+)|case (OP_\w+):|struct (\w+)\s*\{?\s*$|(?!__attribute__)(?=[A-Za-z_])[^(;=]*?(\w+)\([^;]*$"
)
# So many equal lines in a row are no accident.
COPY = 6


class Refusal(Exception):
    """Its text has the cause and the cure."""


def lines_of(content: bytes) -> list[str]:
    """Split as git and awk do. `bytes_of` gives the same bytes back, whatever their encoding."""
    lines = content.decode("utf-8", "surrogateescape").split("\n")
    return lines if lines[-1] else lines[:-1]


def bytes_of(lines: list[str]) -> bytes:
    return "".join(f"{line}\n" for line in lines).encode("utf-8", "surrogateescape")


def bare(lines: list[str]) -> list[str]:
    """Leave out indentation, empty lines and lone braces."""
    return [line.strip() for line in lines if len(line.strip()) > 1]


def defined_by(line: str) -> str:
    found = DEFINITION.match(line)
    return found[found.lastindex or 0] if found else ""


@dataclass
class Edit:
    """Replaces `drop` lines of a pinned file, from line `at` on."""

    file: str
    at: int
    drop: int = 0
    added: list[str] = field(default_factory=list)
    function: str = ""

    def require_own_lines(self, change: str, pinned: str) -> None:
        """The repository holds none of upstream's code. `pinned` has the bare lines of the file."""
        if any(line.endswith("\r") for line in self.added):
            raise Refusal(f"{change} has CRLF in {self.file}, which makes each line ours: save that file with LF")
        ours = bare(self.added)
        for start in range(len(ours) - COPY + 1):
            if "\n".join(ours[start : start + COPY]) in pinned:
                raise Refusal(f"{change} copies lines of {self.file}, from {ours[start]!r} on: call or edit them in place")

    def find_function(self, pinned: list[str]) -> None:
        """Name the definition that the edit is in, or else the first one that it deletes or adds."""
        is_in_macro = True
        for index in reversed(range(self.at - 1)):
            line = pinned[index]
            is_in_macro = is_in_macro and line.endswith("\\")
            if line.startswith("}") or re.match(r"\w.*\);$", line):
                break
            if defined_by(line) and (is_in_macro or not line.startswith("#")):
                self.function = defined_by(line)
                return
        own = pinned[self.at - 1 : self.at - 1 + self.drop] + self.added
        self.function = next(filter(None, map(defined_by, own)), "file-scope")


@dataclass
class Change:
    name: str
    # A subject, the reason, and the lines `Test:` and `Upstream:`.
    description: str
    edits: list[Edit] = field(default_factory=list)
    # Why lines are deleted, by their file, their function and their number. So no reason covers a later deletion.
    reasons: dict[tuple[str, str, int], str] = field(default_factory=dict)

    @classmethod
    def from_file(cls, path: Path) -> Change:
        """Read a file that apply.sh has accepted."""
        lines = lines_of(path.read_bytes().removeprefix(codecs.BOM_UTF8).replace(b"\r\n", b"\n"))
        change = cls(path.stem, "\n".join(line[2:] for line in lines if line.startswith("#")))
        file, function, reasons = "", "", {}
        for line in lines:
            if line.startswith("file "):
                file = line.split()[1]
            elif line.startswith("in "):
                function, _, reason = line[3:].partition(": ")
                reasons[file, function] = reason
            elif line.startswith("at "):
                change.edits.append(Edit(file, int(line.split()[1]), int(line.split()[3]), function=function))
            elif line.startswith("+"):
                change.edits[-1].added.append(line[1:])
        change.reasons = {place: reasons[place[:2]] for place in change.deletions()}
        return change

    @classmethod
    def from_message(cls, message: str) -> Change:
        """The result has no edits yet."""
        subject = message.partition("\n")[0]
        if re.match(r"(squash|amend)! ", subject):
            raise Refusal(f"the commit {subject!r} is not squashed: run `git rebase --interactive --autosquash upstream`")
        found = re.match(r"([a-z0-9][a-z0-9-]*): (\S.*)", DELETION.sub("", message), re.S)
        if not found:
            raise Refusal(f"the subject {subject!r} is not `NAME: SUBJECT`, with small letters, digits and hyphens in the name")
        reasons = {(file, function, int(count)): why for count, file, function, why in DELETION.findall(message)}
        return cls(found[1], found[2].rstrip(), reasons=reasons)

    def deletions(self) -> list[tuple[str, str, int]]:
        counts: Counter[tuple[str, str]] = Counter()
        for edit in self.edits:
            counts[edit.file, edit.function] += edit.drop
        return [(file, function, count) for (file, function), count in counts.items() if count]

    def trailer(self, key: str) -> str:
        found = re.search(rf"^{key}: +(\S.*)", self.description, re.M)
        return found[1] if found else ""

    def missing_lines(self) -> list[str]:
        """Return the beginnings of the lines that its message lacks."""
        missing = [f"{key}:" for key in ("Test", "Upstream") if not self.trailer(key)]
        return missing + [deletion_line(*place) for place in self.deletions() if place not in self.reasons]

    def as_message(self) -> bytes:
        deletions = [f"{deletion_line(*place)} {why}" for place, why in self.reasons.items()]
        return bytes_of([f"{self.name}: {self.description}", *deletions])

    def as_file(self, sources: Path) -> bytes:
        lines = [f"# {line}".rstrip() for line in self.description.split("\n")]
        reasons = {place[:2]: f": {self.reasons[place]}" for place in self.deletions()}
        for file, of_file in groupby(self.edits, lambda edit: edit.file):
            lines += ["", f"file {file} {hashlib.sha256((sources / file).read_bytes()).hexdigest()[:16]}"]
            for function, edits in groupby(of_file, lambda edit: edit.function):
                lines.append(f"in {function}{reasons.get((file, function), '')}")
                for edit in edits:
                    lines += [f"at {edit.at} drop {edit.drop}", *(f"+{line}" for line in edit.added)]
        return bytes_of(lines)


def deletion_line(file: str, function: str, count: int) -> str:
    return f"Deletes: {count} in {file} {function}:"


def apply(pinned: list[str], edits: list[Edit]) -> list[str]:
    """Do for one file what apply.sh does, which a build uses because it may have no Python."""
    lines, done = [], 0
    for edit in sorted(edits, key=lambda edit: edit.at):
        lines += pinned[done : edit.at - 1] + edit.added
        done = max(done, edit.at - 1 + edit.drop)
    return lines + pinned[done:]


def table_of(changes: list[Change]) -> bytes:
    lines = ["# Changes to the engine's sources", ""]
    lines += ["`make engine-save` writes this table from the files `engine/changes/NAME.change`, which have the reasons.", ""]
    lines += ["| name | change | test | upstream |", "| --- | --- | --- | --- |"]
    for change in changes:
        cells = [f"`{change.name}`", change.description.partition("\n")[0], change.trailer("Test"), change.trailer("Upstream")]
        lines.append("| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |")
    return bytes_of(lines)
