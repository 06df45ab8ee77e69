"""Reads the files in cases/. README.md describes their form."""

from __future__ import annotations

import os
import re
from dataclasses import dataclass, field
from pathlib import Path

from protocol import COMMANDS

# `cluster` is dqlite with three nodes. A case that names no databases runs on the others.
DATABASES = ("dqlite", "postgres", "picodata", "cluster")
# Whether the nodes are known to speak the native protocol. Asking one would hide that it has ceased to.
IS_NATIVE = not os.environ.get("QUORATE_TEST_LIBDQLITE")
STEP = re.compile(
    r"(?:(?P<databases>[a-z,]+): )?(?P<prefixes>(?:(?:once|other|until|start|within) )*)(?P<verb>[a-z]+)"
    r"(?: (?!<-|=>)(?P<text>.*?))?(?: <- (?P<values>.*?))?(?: => (?P<expected>.*))?"
)


@dataclass
class Step:
    place: str
    line: str
    databases: list[str]
    prefixes: list[str]
    verb: str
    text: str
    values: str
    expected: str


@dataclass
class Case:
    name: str
    databases: list[str] = field(default_factory=lambda: list(DATABASES[:3]))
    # The reason by language.
    skips: dict[str, str] = field(default_factory=dict)
    steps: list[Step] = field(default_factory=list)


def known(names: list[str], among: tuple[str, ...], place: str) -> list[str]:
    if unknown := set(names) - set(among):
        raise ValueError(f"{place}: {', '.join(unknown)} is none of {', '.join(among)}")
    return names


def parse_case(lines: list[tuple[str, str]]) -> Case:
    (place, title), *rest = lines
    case = Case(f"{place.partition('.')[0]}: {title.removeprefix('case ')}")
    for place, line in rest:
        if line.startswith("on "):
            case.databases = known(line.split()[1:], DATABASES, place)
        elif line == "needs engine":
            if not IS_NATIVE:
                case.skips.update(dict.fromkeys(COMMANDS, "only the engine speaks the native protocol"))
        elif skip := re.fullmatch(r"skip ([a-z,]+): (.+)", line):
            case.skips.update(dict.fromkeys(known(skip[1].split(","), tuple(COMMANDS), place), skip[2]))
        elif parts := STEP.fullmatch(line):
            only = known(parts["databases"].split(","), DATABASES, place) if parts["databases"] else list(DATABASES)
            text, values, expected = parts["text"] or "", parts["values"] or "", parts["expected"] or "ok"
            case.steps.append(Step(place, line, only, parts["prefixes"].split(), parts["verb"], text, values, expected))
        else:
            raise ValueError(f"{place}: no step: {line}")
    return case


def expand(lines: list[tuple[str, str]]) -> list[Case]:
    """Return a case, or one for each row of the table at its end."""
    table = [[cell.strip() for cell in re.split(r"\|(?: |$)", line)[1:]] for _, line in lines if line.startswith("|")]
    steps = lines[: len(lines) - len(table)]
    if not table:
        return [parse_case(steps)]
    cases = []
    for row in table[1:]:
        if len(row) != len(table[0]):
            raise ValueError(f"{lines[0][0]}: the row {row} does not have the columns {table[0]}")
        filled = steps
        for name, cell in zip(table[0], row):
            filled = [(place, line.replace(f"<{name}>", cell).strip()) for place, line in filled]
        cases.append(parse_case([(place, line) for place, line in filled if line]))
    return cases


def read_cases(folder: Path = Path(__file__).parent / "cases") -> list[Case]:
    cases = []
    for path in sorted(folder.glob("*.cases")):
        blocks: list[list[tuple[str, str]]] = []
        for number, line in enumerate(map(str.strip, path.read_text(encoding="utf-8").splitlines()), 1):
            if line.startswith("case "):
                blocks.append([])
            if line and not line.startswith("#"):
                blocks[-1].append((f"{path.name}:{number}", line))
        cases += [case for block in blocks for case in expand(block)]
    return cases
