"""Whole workloads on an embedded database, beside sqlite3 on a WAL file with synchronous=FULL.

    make bench-workloads [WORKLOADS='NAME...']

Prints `name ours peer ratio` for each workload, or for those whose names contain an argument. `ours` is quorate.sqlite3, or
quorate.connect if the name ends in `/native`. Times are microseconds for one operation, and sizes KiB. The sides take turns,
and a ratio is the median of the rounds' ratios. The run fails if the sides' results differ. The databases are under TMPDIR,
which should be on a disk.
"""

from __future__ import annotations

import random
import sqlite3
import subprocess
import sys
import tempfile
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from functools import cached_property
from mmap import PAGESIZE
from pathlib import Path
from statistics import geometric_mean, median
from time import perf_counter, process_time
from typing import Any, Literal, Protocol
from urllib.parse import quote

import quorate
import quorate.sqlite3

Driver = Literal["peer", "module", "native"]
CUSTOMERS, ITEMS, EVENTS, NOTES = 1_000, 1_000, 100_000, 5_000
MEGABYTE = random.Random(0).randbytes(1_000_000)
SCHEMA = (
    "CREATE TABLE customer (id INTEGER PRIMARY KEY, name TEXT, balance INTEGER)",
    "CREATE TABLE item (id INTEGER PRIMARY KEY, name TEXT, cents INTEGER)",
    "CREATE TABLE stock (item INTEGER PRIMARY KEY, n INTEGER)",
    "CREATE TABLE sale (id INTEGER PRIMARY KEY, customer INTEGER, cents INTEGER)",
    "CREATE TABLE line (sale INTEGER, item INTEGER, n INTEGER, cents INTEGER, PRIMARY KEY (sale, item))",
    "CREATE TABLE event (id INTEGER PRIMARY KEY, kind INTEGER, label TEXT, amount REAL)",
    "CREATE TABLE log (id INTEGER PRIMARY KEY, n INTEGER, message TEXT)",
    "CREATE TABLE file (id INTEGER PRIMARY KEY, content BLOB)",
)


class Connection(Protocol):
    """What the drivers have in common."""

    def execute(self, sql: str, parameters: Any = ..., /) -> Any: ...
    def executemany(self, sql: str, rows: Iterable[Any], /) -> Any: ...
    def close(self) -> None: ...


@contextmanager
def transaction(db: Connection, mode: str = "IMMEDIATE") -> Iterator[None]:
    db.execute(f"BEGIN {mode}")
    yield
    db.execute("COMMIT")


def create_shop(db: Connection) -> None:
    for statement in SCHEMA:
        db.execute(statement)
    db.executemany("INSERT INTO customer VALUES (?, ?, 0)", [(n, f"customer {n}") for n in range(CUSTOMERS)])


@dataclass
class Side:
    """One driver with its databases, each of which is made at its first use."""

    driver: Driver
    folder: Path
    cleanup: ExitStack

    def connect(self, name: str, options: str = "") -> Connection:
        """Open a database in autocommit mode. Only quorate has `options`."""
        is_memory = name == ":memory:"
        if self.driver == "peer":
            is_new = not is_memory and not (self.folder / name).exists()
            db = sqlite3.connect(name if is_memory else self.folder / name, isolation_level=None)
            if is_new:
                db.execute("PRAGMA journal_mode = WAL")
            db.execute("PRAGMA synchronous = FULL")
            return db
        path = quote(str(self.folder / name))
        if self.driver == "module":
            return quorate.sqlite3.connect(name if is_memory else f"file:{path}{options}", uri=True, isolation_level=None)
        url = name if is_memory else f"dqlite://{path}/main{options}"
        return quorate.connect(url, autocommit=True)

    @cached_property
    def shop(self) -> Connection:
        """A connection that stays open, to a database of 7 MB."""
        db, chance = self.cleanup.enter_context(closing(self.connect("shop"))), random.Random(1)
        with transaction(db):
            create_shop(db)
            db.executemany("INSERT INTO item VALUES (?, ?, ?)", ((n, f"item {n}", 100 + n) for n in range(ITEMS)))
            db.execute("INSERT INTO stock SELECT id, 1000000 FROM item")
            events = ((n, n % 20, f"event number {n}", n / 4) for n in range(EVENTS))
            db.executemany("INSERT INTO event VALUES (?, ?, ?, ?)", events)
            db.execute("INSERT INTO file VALUES (0, ?)", (MEGABYTE,))
            db.execute("CREATE VIRTUAL TABLE note USING fts5 (body)")
            notes = (" ".join(f"word{chance.randrange(2000)}" for _ in range(30)) for _ in range(NOTES))
            db.executemany("INSERT INTO note VALUES (?)", ((note,) for note in notes))
        return db

    @cached_property
    def shop_with_function(self) -> Connection:
        """A second connection, because a function adds work to each statement of its connection."""
        _ = self.shop
        db = self.cleanup.enter_context(closing(self.connect("shop")))
        assert isinstance(db, sqlite3.Connection)
        db.create_function("checksum", 1, lambda text: zlib.crc32(text.encode()), deterministic=True)
        return db

    def closed(self, name: str, megabytes: int = 0) -> str:
        """Return the name of a database that nobody has open. Half of each megabyte can be compressed."""
        if not (self.folder / name).exists():
            with closing(self.connect(name, "?node_linger=0")) as db:
                with transaction(db):
                    create_shop(db)
                for _ in range(megabytes // 10):
                    db.execute("INSERT INTO file SELECT NULL, CAST(randomblob(5000) || zeroblob(5000) AS BLOB) FROM customer")
        return name


def customer(db: Connection, n: int) -> object:
    return db.execute("SELECT id, name FROM customer WHERE id = ?", (n * 7 % CUSTOMERS,)).fetchone()


def point_read(side: Side, n: int) -> object:
    return customer(side.shop, n)


def point_read_with_function(side: Side, n: int) -> object:
    return customer(side.shop_with_function, n)


def order_entry(side: Side, n: int) -> object:
    """Sell five items in 26 statements, with BEGIN and COMMIT."""
    db, buyer, total, seen = side.shop, n % CUSTOMERS, 0, []
    with transaction(db):
        seen.append(db.execute("SELECT name, balance FROM customer WHERE id = ?", (buyer,)).fetchone())
        sale = db.execute("INSERT INTO sale (customer) VALUES (?)", (buyer,)).lastrowid
        for count in range(1, 6):
            item = (n * 31 + count * 97) % ITEMS
            (cents,) = db.execute("SELECT cents FROM item WHERE id = ?", (item,)).fetchone()
            seen.append(db.execute("SELECT n FROM stock WHERE item = ?", (item,)).fetchone())
            db.execute("UPDATE stock SET n = n - ? WHERE item = ?", (count, item))
            db.execute("INSERT INTO line VALUES (?, ?, ?, ?)", (sale, item, count, cents * count))
            total += cents * count
        db.execute("UPDATE sale SET cents = ? WHERE id = ?", (total, sale))
        db.execute("UPDATE customer SET balance = balance + ? WHERE id = ?", (total, buyer))
    return sale, total, seen


def reads_in_transaction(side: Side, n: int) -> object:
    with transaction(side.shop, "DEFERRED"):
        return [customer(side.shop, n + step) for step in range(50)]


def autocommit_insert(side: Side, n: int) -> object:
    return side.shop.execute("INSERT INTO log (n, message) VALUES (?, ?)", (n, f"message {n}")).lastrowid


def short_scan(side: Side, n: int) -> object:
    first = n * 997 % (EVENTS - 100)
    return side.shop.execute("SELECT * FROM event WHERE id BETWEEN ? AND ?", (first, first + 99)).fetchall()


def long_scan(side: Side, n: int) -> object:
    return side.shop.execute("SELECT * FROM event WHERE id < ?", (EVENTS,)).fetchall()


def long_loop(side: Side, n: int) -> object:
    return sum(amount + len(label) for _, _, label, amount in side.shop.execute("SELECT * FROM event WHERE id < ?", (EVENTS,)))


def first_row(side: Side, n: int) -> object:
    return side.shop.execute("SELECT * FROM event ORDER BY id DESC").fetchone()


def aggregate(side: Side, n: int) -> object:
    query = "SELECT kind, count(*), sum(amount) FROM event WHERE id < ? GROUP BY kind"
    return side.shop.execute(query, (35_000 + n,)).fetchall()


def unsorted_aggregate(side: Side, n: int) -> object:
    query = "SELECT count(*), sum(amount), max(label) FROM event WHERE label LIKE ?"
    return side.shop.execute(query, (f"%{n % 10}%",)).fetchall()


def search(side: Side, n: int) -> object:
    query = "SELECT rowid, snippet(note, 0, '[', ']', '...', 8) FROM note WHERE note MATCH ? ORDER BY rank LIMIT 10"
    return side.shop.execute(query, (f"word{n % 2000}",)).fetchall()


def write_blob(side: Side, n: int) -> object:
    return side.shop.execute("INSERT INTO file (content) VALUES (?)", (MEGABYTE,)).lastrowid


def read_blob(side: Side, n: int) -> object:
    return side.shop.execute("SELECT content FROM file WHERE id = ?", (0,)).fetchone()


def python_function(side: Side, n: int) -> object:
    return side.shop_with_function.execute("SELECT sum(checksum(label)) FROM event WHERE id < 20000").fetchone()


def request(name: str, megabytes: int = 0, options: str = "") -> Callable[[Side, int], object]:
    def run(side: Side, n: int) -> object:
        with closing(side.connect(side.closed(name, megabytes), options)) as db:
            return customer(db, n)

    return run


def fresh_database(side: Side, n: int) -> object:
    with closing(side.connect(":memory:")) as db:
        for statement in SCHEMA:
            db.execute(statement)
        db.execute("INSERT INTO customer VALUES (?, 'Ann', 0)", (n,))
        return db.execute("SELECT * FROM customer").fetchall()


def migration(side: Side, n: int) -> object:
    with transaction(db := side.shop):
        for table in (f"m{n}_{step}" for step in range(25)):
            db.execute(f"CREATE TABLE {table} (id INTEGER PRIMARY KEY, name TEXT NOT NULL)")
            db.execute(f"ALTER TABLE {table} ADD COLUMN owner INTEGER")
            db.execute(f"CREATE INDEX {table}_owner ON {table} (owner)")
            db.execute(f"CREATE VIEW {table}_names AS SELECT name FROM {table}")
    return db.execute("SELECT count(*) FROM sqlite_master").fetchone()


def messages() -> Iterator[tuple[int, str]]:
    for k in range(20_000):
        yield k, "message " + str(k)


def load(rows: Callable[[], Iterable[Any]]) -> Callable[[Side, int], object]:
    def run(side: Side, n: int) -> object:
        with transaction(db := side.shop):
            count = db.executemany("INSERT INTO log (n, message) VALUES (?, ?)", rows()).rowcount
        return count, db.execute("SELECT n, message FROM log ORDER BY id DESC LIMIT 1").fetchone()

    return run


@dataclass(frozen=True)
class Workload:
    name: str
    operation: Callable[[Side, int], object]
    """Runs the operation of that number, and returns what the sides must agree on."""
    per_round: int
    rounds: int = 7
    has_native: bool = True
    clock: Callable[[], float] = perf_counter


WORKLOADS = (
    Workload("point-read", point_read, 1000),
    Workload("point-read-beside-a-function", point_read_with_function, 300, has_native=False),
    Workload("order-entry-26-statements", order_entry, 15),
    Workload("50-reads-in-a-transaction", reads_in_transaction, 8),
    Workload("autocommit-insert", autocommit_insert, 40),
    Workload("scan-100-rows", short_scan, 100),
    Workload("scan-100000-rows-fetchall", long_scan, 1, rounds=5),
    Workload("scan-100000-rows-for-loop", long_loop, 1, rounds=5),
    Workload("first-row-without-limit", first_row, 3, rounds=5),
    Workload("aggregate-group-by", aggregate, 2, has_native=False),
    Workload("aggregate-no-sort", unsorted_aggregate, 2, has_native=False),
    Workload("full-text-search", search, 40),
    Workload("blob-1-mb-read", read_blob, 10),
    Workload("blob-1-mb-write", write_blob, 3, has_native=False),
    Workload("python-function-20000-rows", python_function, 1, rounds=3, has_native=False),
    Workload("executemany-20000-from-a-generator", load(messages), 1, rounds=5),
    Workload("migration-100-ddl", migration, 1, rounds=5, has_native=False),
    Workload("connect-query-close", request("site"), 15),
    Workload("memory-database-per-test", fresh_database, 2, rounds=5, has_native=False),
    Workload("cold-open-small", request("small", options="?node_linger=0"), 1, rounds=5, has_native=False),
    Workload("cold-open-100-mb", request("large", 100, "?node_linger=0"), 1, rounds=3, has_native=False),
)
# These two are no part of the mean.
FROM_A_LIST = Workload("executemany-20000-from-a-list", load(lambda: list(messages())), 1, rounds=5)
UNDER_GEVENT = Workload("point-read-under-gevent-cpu", point_read, 3000, clock=process_time)


@contextmanager
def sides_of(*drivers: Driver) -> Iterator[list[Side]]:
    with tempfile.TemporaryDirectory() as top, ExitStack() as cleanup:
        sides = [Side(driver, Path(top, driver), cleanup) for driver in drivers]
        for side in sides:
            side.folder.mkdir()
        yield sides


def report(name: str, ours: Sequence[float], peer: Sequence[float]) -> float:
    ratio = median(one / other for one, other in zip(ours, peer))
    print(f"{name:<44}{median(ours):>12.1f}{median(peer):>12.1f}{ratio:>10.2f}", flush=True)
    return ratio


def measure(workload: Workload, sides: list[Side]) -> dict[Driver, float]:
    """Run a round that is not counted, and then the others. Another side begins each. Return the ratios to the peer."""
    sides = [side for side in sides if workload.has_native or side.driver != "native"]
    times: dict[Driver, list[float]] = {side.driver: [] for side in sides}
    for turn in range(workload.rounds + 1):
        numbers, first = range(turn * workload.per_round, (turn + 1) * workload.per_round), turn % len(sides)
        results = []
        for side in sides[first:] + sides[:first]:
            began = workload.clock()
            results.append([workload.operation(side, n) for n in numbers])
            times[side.driver].append((workload.clock() - began) / len(numbers) * 1e6)
        if any(result != results[0] for result in results):
            sys.exit(f"{workload.name}: the results differ")
    peer = times.pop("peer")[1:]
    return {driver: report(f"{workload.name}/{driver}".removesuffix("/module"), own[1:], peer) for driver, own in times.items()}


ONE_ROW = """
import importlib, sys
db = importlib.import_module(sys.argv[1]).connect(sys.argv[2], isolation_level=None)
db.executescript("PRAGMA journal_mode = WAL; CREATE TABLE t (a); INSERT INTO t VALUES (1)")
print(*(db.execute("SELECT a FROM t").fetchone() for _ in range(3)), flush=True)
sys.stdin.read()
db.close()
"""


def resident(database: Path) -> int:
    """Return the resident KiB of the processes that have a database as an argument: the program, and its node."""
    pages = 0
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if any(word.startswith(bytes(database)) for word in (process / "cmdline").read_bytes().split(b"\0")):
                pages += int((process / "statm").read_text().split()[1])
    return pages * PAGESIZE // 1024


def footprint(module: str, folder: Path) -> dict[str, float]:
    """Return what a new program needs for a database of one row."""

    def disk() -> float:
        return sum(path.lstat().st_blocks for path in folder.rglob("*")) / 2

    folder.mkdir()
    command = [sys.executable, "-c", ONE_ROW, module, str(folder / "db")]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as program:
        if program.stdout is None or not program.stdout.readline():
            sys.exit(f"the program on {module} has failed")
        while_open = {"one-row-rss-kib": resident(folder / "db"), "one-row-disk-open-kib": disk()}
    return {**while_open, "one-row-disk-closed-kib": disk()}


def main(wanted: Sequence[str]) -> None:
    def is_wanted(name: str) -> bool:
        return not wanted or any(word in name for word in wanted)

    with sides_of("peer", "module", "native") as sides:
        if "gevent.monkey" in sys.modules:
            measure(UNDER_GEVENT, sides)
            return
        ratios = [measure(workload, sides) for workload in WORKLOADS if is_wanted(workload.name)]
        if not wanted:
            print(f"{'geometric-mean':<68}{geometric_mean(one['module'] for one in ratios):>10.2f}", flush=True)
        if is_wanted(FROM_A_LIST.name):
            measure(FROM_A_LIST, sides)
        if is_wanted(UNDER_GEVENT.name):
            subprocess.run([sys.executable, "-m", "gevent.monkey", __file__], check=True)
        if is_wanted("one-row"):
            top = sides[0].folder.parent.resolve()
            ours, peer = (footprint(module, top / module) for module in ("quorate.sqlite3", "sqlite3"))
            for name in ours:
                report(name, [ours[name]], [peer[name]])


if __name__ == "__main__":
    main(sys.argv[1:])
