"""The matrix of values on a real Picodata: in a sharded table, in a global one, and as the distribution key.

The judge is the statement with a literal, on the sharded table. So a cell also fails if the kind of table changes an answer.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from matrix import IDS, UUID, Cell, Subject, call, must, texts
from protocol import Reply, Runner

OPTIONS = ["", "statement_cache=0", "exactly_once=on", "sharding=off"]
DAYS = [f"2024-03-0{day}T10:00:00.25+00:00" for day in "123"]
SUBJECTS = [
    Subject("7", "INTEGER", ("6", "7", "10")),
    Subject("7.0", "INTEGER", ("6", "7", "10")),
    Subject("decimal'7.00'", "INTEGER", ("6", "7", "10")),
    Subject("9007199254740993", "INTEGER", ("9007199254740992", "9007199254740993", "9007199254740994")),
    Subject("7", "DOUBLE", ("6.5", "7", "10")),
    Subject("7.0", "DOUBLE", ("6.5", "7", "10")),
    Subject("-0.0", "DOUBLE", ("-1", "0", "0.5")),
    Subject("19.99", "DOUBLE", ("19", "19.99", "20")),
    Subject("decimal'-0.5'", "DOUBLE", ("-10", "-0.5", "0")),
    Subject("decimal'19.90'", "DECIMAL", ("5", "19.90", "100")),
    Subject("decimal'1000'", "DECIMAL", ("5", "1000", "1000.5")),
    Subject("2.5", "DECIMAL", ("2", "2.5", "3")),
    texts("'? OR $1; --'", "TEXT", "", "? OR $1; --", "z"),
    Subject("''", "TEXT", ("NULL", "''", "'a'")),
    texts(UUID, "UUID", *IDS),
    texts("timestamp'2024-03-02T15:00:00.250+05:00'", "DATETIME", *DAYS),
]
TABLES = {
    "sharded": "(id INT PRIMARY KEY, v {})",
    "global": "(id INT PRIMARY KEY, v {}) DISTRIBUTED GLOBALLY",
    "key": "(id INT, v {} PRIMARY KEY)",
}
CONDITIONS = [
    "v = ?",
    "? = v",
    "v = (?)",
    "v >= ?",
    "v <> ?",
    "v IN (?, ?)",
    "(v, id) = (?, 2)",
    "v = ? OR id = 1",
    "v BETWEEN ? AND ?",
    "v = coalesce(?, v)",
    "v = CASE WHEN id > 0 THEN ? ELSE v END",
    "CASE v WHEN ? THEN true END",
    "id IN (SELECT id FROM {t} GROUP BY id HAVING max(v) >= ?)",
]
OF_NUMBERS = ["v * 1 < ?", "? = v + 0", "v + ? = v", "v = ? AND v * 2 > (v - ?) / 2"]
WRITES = [
    "INSERT INTO {w} VALUES (5, ?)",
    "INSERT INTO {w} VALUES (5, ?) ON CONFLICT DO REPLACE",
    "INSERT INTO {w} VALUES (4 + 1, ?)",
    "INSERT INTO {w} VALUES (4, {low}), (5, ?)",
    "DO $$ BEGIN INSERT INTO {w} VALUES (5, ?); END $$",
]
STORES = ["?", "coalesce(?, v)", "CASE WHEN id > 0 THEN ? ELSE v END"]


class Table:
    """The rows of a subject, and a table to write to."""

    def __init__(self, name: str, kind: str, subject: Subject) -> None:
        self.name, self.kind, self.subject = name, kind, subject
        self.low, self.literal, self.high = (f"CAST({one} AS {subject.column})" for one in subject.rows)

    def create(self, runner: Runner) -> None:
        for name in (self.name, f"{self.name}w"):
            must(runner, "exec", f"CREATE TABLE {name} {TABLES[self.kind].format(self.subject.column)}")
        rows = {1: self.low, 2: "?" if self.kind == "key" else self.literal, 3: self.high}
        for number, value in rows.items():
            if self.kind != "key" or "NULL" not in value:
                must(runner, "exec", f"INSERT INTO {self.name} VALUES ({number}, {value})", self.subject.value * (value == "?"))

    def positions(self) -> Iterator[tuple[str, str]]:
        is_number, has_null = (self.subject.kind in ("number", "decimal"), "NULL" in self.low)
        conditions = [one for one in CONDITIONS + OF_NUMBERS * is_number if not (has_null and "id = 1" in one)]
        yield from (("rows", one) for one in conditions)
        writes = [one for one in WRITES if not (self.kind == "global" and "DO $$" in one) and not (has_null and "{low}" in one)]
        yield from (("write", one) for one in writes)
        if self.kind == "key":
            yield "change", "UPDATE {t} SET id = 2 WHERE v = ?"
            yield "change", "INSERT INTO {t} VALUES (2, ?) ON CONFLICT DO NOTHING"
        else:
            yield from (("store", one) for one in STORES + ["v + ?"] * is_number)

    def answer(self, runner: Runner, what: str, sql: str, is_literal: bool = False) -> Reply:
        if self.subject.column == "DOUBLE" and not is_literal:
            # The plan of each instance keeps the type of its first value.
            for _ in range(2):
                self.answer_with(runner, what, sql, "3.0" if what != "change" else self.subject.value)
        return self.answer_with(runner, what, sql, None if is_literal else self.subject.value)

    def answer_with(self, runner: Runner, what: str, sql: str, value: str | None) -> Reply:
        def run(verb: str, text: str) -> Reply:
            values = ", ".join([value] * text.count("?")) if value else ""
            text = text if value else text.replace("?", self.literal)
            return call(runner, verb, text.format(t=self.name, w=f"{self.name}w", low=self.low), values)

        if what == "rows":
            return run("query", f"SELECT CAST(id AS TEXT) AS i FROM {{t}} WHERE {sql} ORDER BY i")
        if what == "change":
            return run("exec", sql)
        if what == "store":
            must(runner, "exec", f"INSERT INTO {self.name}w VALUES (5, {self.low})")
            sql = f"UPDATE {{w}} SET v = {sql} WHERE id = 5"
        if not (reply := run("exec", sql)).is_error:
            # What was written has to be found by its value.
            found = "id = 5" if what == "store" else "v = ?"
            reply = run("query", f"SELECT CAST(v AS TEXT) FROM {{w}} WHERE {found}")
        must(runner, "exec", f"DELETE FROM {self.name}w")
        return reply


def cells(runner: Runner) -> list[Cell]:
    """Create the tables, and return each position that the server accepts with a literal."""
    found = []
    for number, subject in enumerate(SUBJECTS):
        tables = [Table(f"matrix{number}{kind}", kind, subject) for kind in TABLES]
        for table in tables:
            table.create(runner)
            for what, sql in table.positions():
                if what == "change":
                    wanted = Reply(f"changed {int(sql.startswith('UPDATE'))}")
                else:
                    wanted = tables[0].answer(runner, what, sql, is_literal=True)
                if not wanted.is_error:
                    ask = partial(table.answer, what=what, sql=sql)
                    found.append(Cell(subject, f"{what} of {sql} in a {table.kind} table", ask, wanted, set()))
    return found
