"""Generates programs for a connection of sqlite3, from a seed.

A program is a list of steps, which `playing.py` runs. It does nothing whose result SQLite leaves undefined: cursors that stay
open read only what no step writes, and none is open during an interrupt, a change of the schema or its rollback.
"""

from __future__ import annotations

import random
from typing import Any, NamedTuple

Step = tuple[Any, ...]

SCHEMA = """
BEGIN;
CREATE TABLE parent (id INTEGER PRIMARY KEY);
CREATE TABLE item (id INTEGER PRIMARY KEY, n UNIQUE CHECK (n IS NOT 13), parent REFERENCES parent, flag BOOLEAN, at TIMESTAMP,
    note TEXT);
CREATE TABLE fixed (x INTEGER PRIMARY KEY, flag BOOLEAN, pad TEXT);
CREATE TRIGGER aborts BEFORE INSERT ON item WHEN new.n = 20 BEGIN SELECT RAISE(ABORT, 'twenty'); END;
CREATE TRIGGER fails BEFORE INSERT ON item WHEN new.n = 21 BEGIN SELECT RAISE(FAIL, 'twenty-one'); END;
INSERT INTO parent VALUES (1), (2);
WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < 300)
    INSERT INTO fixed SELECT x, nullif(x % 3, 2), printf('%.40c', 'p') FROM c;
COMMIT;
"""
ROLLS_BACK = "CREATE TRIGGER ends BEFORE INSERT ON item WHEN new.n > 21 AND new.n < 24 BEGIN SELECT RAISE(ROLLBACK, 'end'); END"
ENDLESS = "WITH RECURSIVE c (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c)"
ENDLESS_SLOT = 3
# By their size: one message, many, and more than the sockets and the driver's buffers hold.
QUERIES = {
    "small": "SELECT x, flag FROM fixed WHERE x < 6",
    "medium": "SELECT * FROM fixed",
    "large": "SELECT x, flag, printf('%.6000c', 'l') FROM fixed",
    "failing": "SELECT x, CASE x WHEN 200 THEN abs(-9223372036854775808) ELSE pad END FROM fixed",
}
FLAGS = (None, 0, 1, 2, -1, 0.5, "true", "", b"\x01", 2**40)
TIMES = (None, 0, 1700000000, 1700000000.25, "2024-03-01 10:00:00", "2024-03-01T10:00Z", "soon", "", b"\x00", -(2**63), "a\0z")
NOTES = (None, "", "plain", "\0", "a\0b", "end\0", "é" * 3000 + "\0")
PRAGMAS = {"foreign_keys": (0, 1), "recursive_triggers": (0, 1), "cache_size": (50, 900), "query_only": (0, 0, 0, 1)}
COLUMNS = "(n, parent, flag, at, note)"


class Program(NamedTuple):
    options: dict[str, Any]
    """The arguments of `connect`."""
    steps: list[Step]


class _Generator:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.steps: list[Step] = []
        # Whether a rollback may undo a change of the schema, which ends SQLite's open cursors.
        self.has_new_schema = False

    def pick(self, *choices: Any) -> Any:
        return self.random.choice(choices)

    def add(self, *step: Any) -> None:
        self.steps.append(step)

    def row(self) -> tuple[Any, ...]:
        number = self.random.randrange(self.pick(24, 24, 1000))
        return number, self.pick(None, 1, 1, 2, 2, 9), self.pick(*FLAGS), self.pick(*TIMES), self.pick(*NOTES)

    def conflict(self) -> str:
        return str(self.pick("", "", "OR ABORT", "OR FAIL", "OR ROLLBACK", "OR IGNORE", "OR REPLACE"))

    def write(self) -> None:
        rows = [self.row() for _ in range(self.pick(1, 1, 2, 4))]
        values = ", ".join(["(?, ?, ?, ?, ?)"] * len(rows))
        insert = f"INSERT {self.conflict()} INTO item {COLUMNS} VALUES {values}", sum(rows, ())
        update = f"UPDATE {self.conflict()} item SET n = n + ?, flag = ? WHERE id > 0", (self.pick(1, 2, 5), self.pick(*FLAGS))
        delete = "DELETE FROM item WHERE n % 5 = ?", (self.random.randrange(5),)
        sql, parameters = self.pick(insert, insert, insert, update, delete)
        if self.random.random() < 0.35:
            self.add("returning", f"{sql} RETURNING id, flag, at, note", parameters, self.pick("all", "all", "close", "drop"))
        else:
            self.add("execute", sql, parameters)

    def many(self) -> None:
        rows = [self.row() for _ in range(self.pick(1, 3, 8))]
        self.add("many", f"INSERT {self.conflict()} INTO item {COLUMNS} VALUES (?, ?, ?, ?, ?)", rows)

    def read(self) -> None:
        queries = "SELECT * FROM item ORDER BY id", "SELECT same(note), hex(note), typeof(at) FROM item ORDER BY id"
        self.add("execute", self.pick(*queries, "SELECT * FROM scratch", "SELECT * FROM missing"), ())

    def cursor(self) -> None:
        slot, size = self.random.randrange(3), self.pick(*QUERIES)
        self.add("open", slot, QUERIES[size], size)
        self.add("fetch", slot, self.pick(0, 1, 1, 70))
        if self.has_new_schema:
            self.add(self.pick("close", "drop"), slot)

    def use_cursor(self) -> None:
        slot = self.random.randrange(3)
        self.add(*self.pick(("fetch", slot, 1), ("fetch", slot, 90), ("fetch", slot, None), ("close", slot), ("drop", slot)))

    def endless(self) -> None:
        """A result that cannot be read to its end."""
        self.add("open", ENDLESS_SLOT, f"{ENDLESS} SELECT x, printf('%.9000c', 'e') FROM c", "endless")
        self.add("fetch", ENDLESS_SLOT, self.pick(1, 100))
        for _ in range(0 if self.has_new_schema else self.pick(0, 1, 3)):
            self.pick(self.write, self.write, self.read, self.cursor, self.use_cursor, self.transaction, self.savepoint)()
            self.add("fetch", ENDLESS_SLOT, self.pick(1, 100, 400))
        self.add(self.pick("close", "drop"), ENDLESS_SLOT)

    def end_cursors(self) -> None:
        for slot in range(3):
            self.add(self.pick("close", "drop"), slot)

    def interrupt(self) -> None:
        value = self.pick("x", "same(x)")
        slow = f"{ENDLESS} SELECT max({value}) FROM c"
        statements = (
            ("query", slow),
            ("rows", f"{ENDLESS} SELECT {value} FROM c WHERE x < 3000"),
            ("write", f"INSERT INTO item (n) {slow}"),
            ("write", f"INSERT INTO item (n) {slow} RETURNING id"),
            ("schema", f"CREATE TABLE never AS {slow}"),
        )
        self.end_cursors()
        kind, sql = self.pick(*statements)
        if kind in ("write", "schema"):
            # Whether the refusal or the interrupt came first would depend on time.
            self.add("execute", "PRAGMA query_only = 0", ())
        self.add("interrupt", kind, sql, self.pick("handler", "thread"))

    def pragma(self) -> None:
        name = self.pick("foreign_keys", *PRAGMAS)
        self.add("execute", f"PRAGMA {name} = {self.pick(*PRAGMAS[name])}", ())

    def temporary(self) -> None:
        if self.random.random() < 0.6:
            self.add("execute", "PRAGMA query_only = 0", ())
            self.add("execute", "INSERT INTO scratch VALUES (?, ?)", (self.pick(*FLAGS), self.pick(*NOTES)))
            return
        self.end_cursors()
        create = "CREATE TEMP TABLE scratch (flag BOOLEAN, note)"
        self.add("execute", self.pick(create, create, create, "DROP TABLE scratch"), ())
        self.has_new_schema = True

    def transaction(self) -> None:
        word = self.pick("BEGIN", "BEGIN", "BEGIN IMMEDIATE", "COMMIT", "ROLLBACK", "commit", "commit", "rollback")
        self.add(*((word,) if word.islower() else ("execute", word, ())))
        self.has_new_schema &= word.startswith("BEGIN")

    def savepoint(self) -> None:
        self.add("execute", f"{self.pick('SAVEPOINT', 'SAVEPOINT', 'RELEASE', 'ROLLBACK TO')} {self.pick('a', 'a', 'b')}", ())

    def state(self) -> None:
        self.add("state")


def generate(seed: int, length: int = 40) -> Program:
    """Return the program of a seed."""
    one = _Generator(seed)
    options = {"isolation_level": one.pick("", "", None, "IMMEDIATE"), "detect_types": one.pick(0, 1)}
    weights = {
        one.write: 10, one.many: 2, one.read: 3, one.cursor: 4, one.use_cursor: 6, one.endless: 2, one.interrupt: 2,
        one.pragma: 2, one.temporary: 3, one.transaction: 5, one.savepoint: 4, one.state: 1,
    }  # fmt: skip
    if one.pick(True, False):
        one.add("execute", ROLLS_BACK, ())
    for make in one.random.choices(list(weights), list(weights.values()), k=length):
        make()
    return Program(options, [*one.steps, ("state",), (one.pick("commit", "rollback"),), ("state",)])
