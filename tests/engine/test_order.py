"""Each file of engine/src/requests calls only those before it. Its README.md describes them."""

from __future__ import annotations

import re
from pathlib import Path

FOLDER = Path(__file__).resolve().parents[2] / "engine/src/requests"
# From the bottom up.
ORDER = [
    *("text", "repeats", "request", "errors", "words", "stops", "turns", "gaps"),
    *("write_lock", "threads", "writers", "sessions", "outbox", "answers"),
    *("statements", "memory", "schema", "writes", "native_rows", "rows", "closing"),
    *("nameless", "temporary", "spool", "results", "conflicts", "parked"),
    *("loadable", "authorizer", "native", "shared_commits"),
    *("admission", "pipeline", "jobs", "prepare", "refusals", "arrivals"),
]
SOURCES = {file.stem: re.sub(r'(?s)/\*.*?\*/|"(\\.|[^"\\\n])*"', "", file.read_text("utf-8")) for file in FOLDER.glob("*.c")}
# The name of a function or a variable that other files can use.
DEFINITION = re.compile(r"(?m)^(?!static|typedef)\w[\w *]*[ *](\w+)(?:\([^;{]*\)\n\{|;| =)")

def test_each_file_has_its_place() -> None:
    assert sorted(ORDER) == sorted(SOURCES)

def test_no_file_uses_a_later_one() -> None:
    homes = {name: file for file, text in SOURCES.items() for name in DEFINITION.findall(text)}
    assert set(homes.values()) == set(SOURCES)
    upward = [
        f"{file}.c uses {name} of {homes[name]}.c"
        for file, text in SOURCES.items()
        for name in homes.keys() & re.findall(r"\w+", text)
        if ORDER.index(homes[name]) > ORDER.index(file)
    ]
    assert upward == []
