"""The campaign for watches: each table has a cache that only its watch refreshes, under generated writes and faults.

After each step, every cache has to become what a connection without the driver reads.
"""

from __future__ import annotations

import argparse
import random
import subprocess
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path

import causes
import quorate
from dqlite_testing import DqliteNodes, default_program, wire
from network import Network
from quorate import sqlite3

# In seconds: how long a cache may differ after a step.
PATIENCE = 20
SCHEMA = """
    CREATE TABLE parent (id INTEGER PRIMARY KEY, n);
    CREATE TABLE child (id INTEGER PRIMARY KEY AUTOINCREMENT, parent REFERENCES parent ON DELETE CASCADE ON UPDATE SET NULL);
    CREATE TABLE keyed (k PRIMARY KEY, n UNIQUE) WITHOUT ROWID;
    CREATE TABLE audit (n);
    CREATE TRIGGER audited AFTER UPDATE ON keyed BEGIN INSERT INTO audit VALUES (new.n); END;
    CREATE TABLE indexed (n, other); CREATE INDEX by_n ON indexed (n);
    CREATE VIEW covered AS SELECT n FROM indexed WHERE n > 3;
    CREATE VIEW joined AS SELECT keyed.n FROM keyed JOIN parent ON id = k;
    CREATE TABLE file (bytes); INSERT INTO file VALUES (zeroblob(9000));
    CREATE TABLE large (bytes);
    CREATE VIEW sizes AS SELECT length(bytes) FROM large;
    CREATE VIRTUAL TABLE words USING fts5 (body);
    CREATE VIRTUAL TABLE terms USING fts5vocab (words, row);
    CREATE TABLE page (id INTEGER PRIMARY KEY, body);
    CREATE VIRTUAL TABLE pages USING fts5 (body, content=page, content_rowid=id);
    CREATE VIRTUAL TABLE boxes USING rtree (id, low, high);
    CREATE TABLE rebuilt (n)"""
WATCHED = [
    *("parent", "child", "keyed", "audit", "indexed", "covered", "joined", "file", "sizes"),
    *("words", "terms", "pages", "boxes", "rebuilt", "sqlite_sequence"),
]
# Of a module that does not tell where its rows come from, so each commit wakes its watch.
OPAQUE = "terms"
# `{0}` and `{1}` are small numbers.
ROWS = {
    "rows": "INSERT OR IGNORE INTO parent VALUES ({0}, {1}) | UPDATE parent SET n = {1} WHERE id = {0} | DELETE FROM audit"
    " | INSERT INTO indexed VALUES ({0}, {1}) | UPDATE indexed SET other = {1} WHERE n = {0}"
    " | DELETE FROM indexed WHERE n = {0} | INSERT INTO rebuilt VALUES ({0})"
    " | DELETE FROM audit; INSERT INTO audit SELECT * FROM rebuilt",
    "cascade": "INSERT INTO child (parent) SELECT id FROM parent WHERE id = {0} | DELETE FROM parent WHERE id = {0}"
    " | UPDATE OR IGNORE parent SET id = {1} WHERE id = {0}",
    "replace": "REPLACE INTO keyed VALUES ({0}, {1}) | REPLACE INTO parent VALUES ({0}, {1})",
    "trigger": "UPDATE OR REPLACE keyed SET n = {1} WHERE k = {0}",
    "virtual table": "INSERT INTO words VALUES ('w{0} w{1}') | DELETE FROM words WHERE body MATCH 'w{0}'"
    " | REPLACE INTO boxes VALUES ({0}, 0, {1}) | DELETE FROM boxes WHERE id = {0} | REPLACE INTO page VALUES ({0}, 'w{1}')",
    "rollback": "BEGIN; INSERT INTO audit VALUES ({0}); ROLLBACK"
    " | BEGIN; INSERT INTO audit VALUES ({0}); SAVEPOINT s; DELETE FROM keyed; ROLLBACK TO s; COMMIT",
    "large commit": "REPLACE INTO large (rowid, bytes) VALUES (1, randomblob(1200000 + {0}))",
}
DEFINITIONS = [
    "BEGIN; CREATE TABLE new AS SELECT n + {0} AS n FROM rebuilt; DROP TABLE rebuilt;"
    " ALTER TABLE new RENAME TO rebuilt; COMMIT",
    "BEGIN; DROP VIEW covered; CREATE VIEW covered AS SELECT n FROM indexed WHERE n > {0}; COMMIT",
    "BEGIN; DROP VIEW joined; CREATE VIEW joined AS SELECT * FROM audit WHERE n > {0}; COMMIT",
    "VACUUM",
]
FAULTS = ["kill the leader", "stop the leader", "cut off the leader", "hide the leader's peers", "transfer", "reset"]


class Nodes(DqliteNodes):
    def __init__(self, folder: Path) -> None:
        self.network = Network(3)
        super().__init__(folder, "", 3)

    def host_of(self, index: int) -> str:
        return self.network.host(index)

    def prefix(self, index: int) -> list[str]:
        return self.network.prefix(index)


class Cache(threading.Thread):
    def __init__(self, pool: quorate.Pool, table: str) -> None:
        super().__init__(daemon=True)
        self.pool, self.table, self.watch = pool, table, pool.watch([table])
        self.rows = self.read()
        self.wakes: Counter[bool] = Counter()
        """By whether the rows had changed."""
        self.start()

    def read(self) -> list[object]:
        while True:
            try:
                return list(self.pool.query(f"SELECT * FROM {self.table}"))
            except quorate.OperationalError as error:
                causes.note(error)

    def run(self) -> None:
        with suppress(quorate.InterfaceError):
            while self.watch.wait():
                before, self.rows = self.rows, self.read()
                self.wakes[before != self.rows] += 1


class Campaign:
    def __init__(self, nodes: Nodes, pool: quorate.Pool, seed: int) -> None:
        self.nodes, self.pool, self.chance = nodes, pool, random.Random(seed)
        self.backup = nodes.directory / "backup"
        self.done: Counter[str] = Counter()

    def plain_client(self) -> closing[wire.Client]:
        """Return a connection as go-dqlite makes it."""
        return closing(wire.Client(self.nodes.address(self.nodes.leader()), PATIENCE).open("test"))

    def command(self, *arguments: str | Path) -> None:
        subprocess.run([default_program(), *arguments], check=True, capture_output=True)

    def write_plainly(self, sql: str) -> None:
        with self.plain_client() as client:
            client.exec("PRAGMA foreign_keys = ON")
            client.exec(sql)

    def write_blob(self, offset: int, byte: int) -> None:
        with closing(sqlite3.connect(self.nodes.url())) as connection, connection.blobopen("file", "bytes", 1) as blob:
            blob[offset] = byte

    def choose_write(self, is_alone: bool) -> tuple[str, Callable[[], object]]:
        chance, numbers = self.chance, (self.chance.randrange(8), self.chance.randrange(8))
        kinds = {"blob": 4, "definition": 1, "restore": 0.5 * is_alone, **dict.fromkeys(ROWS, 6), "rows": 14, "large commit": 2}
        (kind,) = chance.choices(list(kinds), list(kinds.values()))
        if kind == "blob":
            return kind, lambda: self.write_blob(numbers[0] * 1200, numbers[1])
        if kind == "restore":
            return kind, lambda: self.command("restore", self.backup, self.nodes.url(), "--replace")
        sql = chance.choice(DEFINITIONS if kind == "definition" else ROWS[kind].split(" | ")).format(*numbers)
        if is_alone and chance.random() < 0.3:
            return "go-dqlite's protocol", lambda: self.write_plainly(sql)
        return kind, lambda: self.pool.exec(sql.replace("BEGIN;", "BEGIN IMMEDIATE;"))

    @contextmanager
    def fault(self, name: str) -> Iterator[None]:
        nodes, leader = self.nodes, self.nodes.leader()
        others = [index for index in range(3) if index != leader]
        # dqlite gives up a transfer to a node that has not caught up within an election timeout.
        with causes.injected("leadership transfer failed" * (name not in ("transfer", "reset"))):
            if name == "kill the leader":
                nodes.kill(leader)
                yield
                nodes.restart(leader)
            elif name == "stop the leader":
                nodes.freeze(leader)
                yield
                nodes.thaw(leader)
            elif name == "cut off the leader":
                nodes.network.isolate(leader, True)
                yield
                nodes.network.isolate(leader, False)
            elif name == "hide the leader's peers":
                nodes.network.firewall(leader, others, rejects=False)
                yield
                nodes.network.remove_firewall(leader)
            elif name == "reset":
                nodes.network.reset(leader)
                yield
            else:
                try:
                    with quorate.Cluster(nodes.url()) as cluster:
                        cluster.transfer(others[0] + 1)
                except quorate.Error as error:
                    if "leadership transfer failed" not in str(error):
                        raise
                    causes.note(error)
                    print(f"not done: {name}: {error}")
                yield

    def write(self, threads: ThreadPoolExecutor, count: int, is_alone: bool) -> None:
        writes = [self.choose_write(is_alone) for _ in range(count)]
        for kind, result in [(kind, threads.submit(write)) for kind, write in writes]:
            try:
                result.result()
                self.done[kind] += 1
            except (quorate.Error, sqlite3.Error) as error:
                causes.note(error)

    def stored(self) -> dict[str, list[object]]:
        for _ in range(10):
            # A leader may be replaced again after a fault.
            with suppress(wire.Failure, OSError), self.plain_client() as client:
                return {table: list(rows_of(client, table)) for table in WATCHED}
        raise SystemExit("FAILED: no leader answers")

    def judge(self, caches: list[Cache]) -> None:
        end = time.monotonic() + PATIENCE
        # A write with an unknown outcome may still be applied.
        while True:
            stored = self.stored()
            if not (stale := sorted({cache.table for cache in caches if cache.rows != stored[cache.table]})):
                return
            if time.monotonic() > end:
                raise SystemExit(f"FAILED: the watches of {stale} have missed a change, after {dict(self.done)}")

    def run(self, caches: list[Cache], seconds: float) -> None:
        self.command("backup", self.nodes.url(), self.backup)
        start = time.monotonic()
        with ThreadPoolExecutor(8) as threads:
            while time.monotonic() < start + seconds / 2:
                count = self.chance.choice([1, 1, 1, 8])
                self.write(threads, count, is_alone=count == 1)
                self.judge(caches)
            report("without faults", caches)
            while time.monotonic() < start + seconds:
                for name in self.chance.sample(FAULTS, len(FAULTS)):
                    amid = threads.submit(self.write, threads, 5, False)
                    with self.fault(name):
                        amid.result()
                        for _ in range(3):
                            self.write(threads, 1, is_alone=False)
                            self.judge(caches)
                    self.done[name] += 1
        report("in all", caches)
        self.done["shared commit"] = self.pool.stats()["grouped_writes"]
        print("done:", dict(sorted(self.done.items())))


def rows_of(client: wire.Client, table: str) -> Iterator[tuple[object, ...]]:
    client.start_query(f"SELECT * FROM {table}")
    while True:
        message = client.receive()
        yield from wire.rows(message.body)
        if message.is_last():
            return


def report(when: str, caches: list[Cache]) -> None:
    wakes = sum((cache.wakes for cache in caches if cache.table != OPAQUE), Counter[bool]())
    print(f"{when}: {wakes[True]} wake-ups for a change, and {wakes[False]} needless ones")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=60, help="half of them are without faults")
    parser.add_argument("--seed", type=int, default=1)
    asked = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="quorate-watches-") as folder, Nodes(Path(folder)) as nodes:
        options = ("on_connect=PRAGMA foreign_keys=ON", "", "consistency=linearizable")
        writer, *pools = (quorate.Pool(f"{nodes.url()}?{one}") for one in options)
        with writer, pools[0], pools[1]:
            writer.exec(SCHEMA)
            Campaign(nodes, writer, asked.seed).run([Cache(pool, table) for pool in pools for table in WATCHED], asked.seconds)
    print("no change was missed")


if __name__ == "__main__":
    with causes.watched():
        main()
