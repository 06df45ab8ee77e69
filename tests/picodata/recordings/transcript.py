"""Reads and writes recordings. README.md describes their form."""

from __future__ import annotations

import json
import re
import struct
from dataclasses import dataclass, field
from pathlib import Path

from pg_wire import cells, fields, message

UUID = r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
STEP = re.compile(r"> (?:(?P<session>[a-z]+): )?(?P<sql>.*?)(?: <- (?P<parameters>.*))?")


@dataclass
class Step:
    """A line that was written for the recording, and the lines that were recorded for it."""

    line: str
    answers: list[str] = field(default_factory=list)


def read(path: Path) -> list[Step]:
    steps: list[Step] = []
    for line in path.read_text(encoding="utf-8").splitlines():
        if line.startswith("  "):
            steps[-1].answers.append(line[2:])
        else:
            steps.append(Step(line))
    return steps


def write(path: Path, steps: list[Step]) -> None:
    lines = [line for step in steps for line in (step.line, *(f"  {answer}" for answer in step.answers))]
    path.write_text("\n".join(lines) + "\n", encoding="utf-8")


def setting(steps: list[Step], name: str) -> str | None:
    return next((step.line.partition(" ")[2] for step in steps if step.line.partition(" ")[0] == name), None)


def escaped(text: str) -> str:
    return text.replace("\n", "⏎")


def shown_cell(cell: bytes | None) -> str:
    """Show a value of any type and format, so that `cell_of` returns its bytes. Only the keys of JSON are sorted."""
    if cell is None:
        return "null"
    if len(cell) == 8 and cell[0] in (0x00, 0xFF):
        return str(int.from_bytes(cell, "big", signed=True))
    text = cell.decode(errors="replace")
    if not text.isprintable() or "\ufffd" in text or " | " in text:
        return f"x{cell.hex()}"
    if text.startswith(('{"', "[{")):
        text = json.dumps(json.loads(text), sort_keys=True, separators=(",", ":"))
    return f"'{text}'"


def cell_of(shown: str) -> bytes | None:
    if shown == "null":
        return None
    if shown[0] == "'":
        return shown[1:-1].encode()
    return bytes.fromhex(shown[1:]) if shown[0] == "x" else int(shown).to_bytes(8, "big", signed=True)


def shown(tag: bytes, body: bytes, stage: str) -> str | None:
    """Return the line for a message of the server, or None for one that follows from the request."""
    if tag == b"t":
        return "parameters " + " ".join(str(oid) for (oid,) in struct.iter_unpack("!I", body[2:])) if body[2:] else None
    if tag == b"T":
        columns = re.findall(rb"([^\0]*)\0.{6}(.{4}).{8}", body[2:], re.DOTALL)
        return "columns " + (" | ".join(f"{name.decode()}:{int.from_bytes(oid, 'big')}" for name, oid in columns) or "none")
    if tag == b"D":
        return "row " + " | ".join(map(shown_cell, cells(body)))
    if tag == b"C":
        return "tag " + body[:-1].decode()
    if tag == b"N":
        # The notice repeats the statement.
        notice = json.loads(fields(body)["M"])
        if notice["tier"] is None and notice["query"].startswith(("INSERT", "UPDATE", "DELETE")):
            return "key of a global table"
        # The driver looks at the tier of a block that inserts.
        is_used = notice["dk_meta"] or (notice["tier"] and re.match("DO .*INSERT", notice["query"]))
        return f"key {json.dumps(notice['dk_meta'])} in {notice['tier']}" if is_used else None
    if tag == b"E":
        # The list of what the parser has expected is long, and the driver does not look at it.
        text = re.sub(r"(= expected \w+), .*", r"\1, …", fields(body)["M"])
        return f"error {stage} {fields(body)['C']} {escaped(text)}"
    return None


def encoded(line: str, sql: str) -> bytes:
    """Return the message of a line that `shown` has written."""
    word, _, rest = line.partition(" ")
    if word == "parameters":
        oids = [int(oid) for oid in rest.split()]
        return message(b"t", struct.pack(f"!H{len(oids)}I", len(oids), *oids))
    if word == "columns":
        columns = [column.rpartition(":") for column in rest.split(" | ") if column != "none"]
        described = (name.encode() + struct.pack("!xIHIhiH", 0, 0, int(oid), 0, -1, 0) for name, _, oid in columns)
        return message(b"T", struct.pack("!H", len(columns)) + b"".join(described))
    if word == "row":
        row = [cell_of(cell) for cell in rest.split(" | ")]
        values = (struct.pack("!i", -1) if cell is None else struct.pack("!i", len(cell)) + cell for cell in row)
        return message(b"D", struct.pack("!H", len(row)) + b"".join(values))
    if word == "key":
        key, _, tier = rest.partition(" in ")
        notice = json.dumps({"query": sql, "tier": tier or None, "dk_meta": json.loads(key) if tier else []})
        return message(b"N", f"SNOTICE\0C00000\0M{notice}\0\0".encode())
    if word == "error":
        _, code, text = rest.replace("⏎", "\n").split(" ", 2)
        return message(b"E", f"SERROR\0C{code}\0M{text}\0\0".encode())
    return message(b"C", rest.encode() + b"\0")


def without_details(answers: list[str]) -> list[str]:
    """Return what two servers must agree on: not the text of an error, but its stage, its code, and what the driver
    makes of it; not uuids, addresses, versions, nor the order of rows that the driver does not show."""
    lines = [" ".join(line.split(" ")[:3]) if line.startswith("error ") else line for line in answers]
    volatile = rf"{UUID}|127\.[\d.]+:\d+|\b2\d\.\d\.\d+[\w-]*|(?<=[eEsx]\":)\d+|(?<=timestamp\":)\d+|(?<=Time\":)\"[^\"]*\""
    lines = [re.sub(volatile, "…", line) for line in lines]
    rows = iter(sorted(line for line in lines if line.startswith("row ")))
    return [next(rows) if line.startswith("row ") else line for line in lines]
