"""The clients of a soak, which know the right rows of each database."""

from __future__ import annotations

import random
import sqlite3
from collections import Counter, deque
from contextlib import closing

from faults import expect
from nodes import Nodes
from session import Session

ROWS = "SELECT id, version, body FROM t ORDER BY id"
TENANTS, IDLE, LEFT_OPEN = 8, 40, 6


class Database:
    """One table with a page for each row, and its writer."""

    def __init__(self, nodes: Nodes, name: str, size: int, chance: random.Random) -> None:
        self.name, self.chance, self.writer = name, chance, nodes.open(name)
        expect(f"the schema of the new {name}", self.writer.run("SELECT name FROM sqlite_schema"), [])
        self.rows = [(key, 0, chance.randbytes(3000)) for key in range(size)]
        self.writer.run("CREATE TABLE t (id INTEGER PRIMARY KEY, version, body)")
        self.writer.run("INSERT INTO t VALUES " + ", ".join(f"({key}, 0, x'{body.hex()}')" for key, _, body in self.rows))

    def write(self) -> None:
        first = self.chance.randrange(len(self.rows))
        self.writer.run(f"UPDATE t SET version = version + 1 WHERE id >= {first}")
        self.rows = [(key, version + (key >= first), body) for key, version, body in self.rows]


class Reader:
    """A read transaction, with the rows of its beginning."""

    def __init__(self, session: Session, database: Database) -> None:
        self.session, self.database, self.rows = session, database, database.rows
        session.run("BEGIN")
        expect(f"a new reader of {database.name}", session.run("SELECT id, version FROM t"), [row[:2] for row in self.rows])

    def end(self) -> None:
        expect(f"an old reader of {self.database.name}", self.session.run(ROWS), self.rows)
        self.session.run("COMMIT")


class Workload:
    def __init__(self, nodes: Nodes, chance: random.Random, counts: Counter[str]) -> None:
        self.nodes, self.chance, self.counts = nodes, chance, counts
        # What an election has interrupted.
        for name in nodes.backup() if counts["elections"] else ():
            with closing(nodes.open(name)) as session:
                session.delete_database()
        # Both have overlapping readers, and the first also has the forgotten one.
        self.busy = [Database(nodes, name, 50, chance) for name in ("archive", "ledger")]
        self.forgotten = Reader(nodes.open("archive"), self.busy[0])
        self.readers = deque(Reader(nodes.open(one.name), one) for one in self.busy * 2)
        self.idle = [self.visit(self.busy[number % 2]) for number in range(IDLE)]
        self.tenants = deque(self.tenant(f"first-{number}") for number in range(TENANTS))
        self.left_open: deque[Session] = deque()
        self.deleted = "first"

    def tenant(self, name: str) -> Database:
        return Database(self.nodes, name, self.chance.randint(2, 20), self.chance)

    def visit(self, database: Database) -> Session:
        session = self.nodes.open(database.name)
        expect(database.name, session.run(f"{ROWS} LIMIT 2"), database.rows[:2])
        return session

    def replace_tenant(self) -> None:
        """Delete one beside an idle connection. The next has its name, that of the one before, or a new one."""
        old = self.tenants.popleft()
        self.left_open.append(self.visit(old))
        if len(self.left_open) > LEFT_OPEN:
            self.left_open.popleft().close()
        with closing(old.writer):
            expect(old.name, old.writer.run(ROWS), old.rows)
            old.writer.delete_database()
        self.counts["deleted tenants"] += 1
        name = self.chance.choice([old.name, self.deleted, f"tenant-{self.counts['deleted tenants']}"])
        self.tenants.append(self.tenant(name))
        if name != old.name:
            self.deleted = old.name

    def step(self) -> None:
        self.counts["steps"] += 1
        for database in (*self.busy, self.chance.choice(self.tenants)):
            database.write()
        if self.counts["steps"] % 3 == 0:
            oldest = self.readers.popleft()
            oldest.end()
            self.readers.append(Reader(oldest.session, oldest.database))
        if self.counts["steps"] % 10 == 0:
            self.replace_tenant()

    def back_up(self) -> None:
        found = {}
        for name, file in self.nodes.backup().items():
            with closing(sqlite3.connect(f"{file.as_uri()}?immutable=1", uri=True)) as copy:
                found[name] = copy.execute(ROWS).fetchall()
        expect("the backup", found, {one.name: one.rows for one in (*self.busy, *self.tenants)})

    def finish(self) -> None:
        """Use the connections that have waited since the start."""
        self.forgotten.end()
        expect("the forgotten reader after its transaction", self.forgotten.session.run(ROWS), self.busy[0].rows)
        for number, session in enumerate(self.idle):
            expect("an idle connection", session.run(ROWS), self.busy[number % 2].rows)

    def close(self) -> None:
        writers = [one.writer for one in (*self.busy, *self.tenants)]
        for session in (*writers, *self.idle, *self.left_open, *(one.session for one in (self.forgotten, *self.readers))):
            session.close()
