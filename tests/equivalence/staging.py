"""Plays a scene: with its options and all callers at once, or without them and one caller after the other."""

from __future__ import annotations

import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

import quorate
import quorate.pool
from calls import Answer, answer
from databases import wait_until
from features import RECEIPTS, Features, value_of
from quorate._decode import Buffer
from quorate._interrupt import _new_handle
from quorate._library import library
from quorate._owner import RowsHandle
from quorate._rows import Reader
from scenes import HELD, READS, SLOW, Caller, Scene, may_join_group, may_join_round

# In seconds: the time of a caller that gives up, and that of the others, who wait for it.
IMPATIENCE, PATIENCE = 0.4, 20
# The longest wait for a caller to arrive. One that waits for a group cannot be seen to.
ARRIVAL = 0.01
ITEMS, KEYS, JOBS = 1000, 10, 40
TABLES = ("own", "job", "noisy", "parent", "child")
# It takes some 50 ms for each number up to its parameter.
COUNT = "SELECT count(*) FROM item AS a CROSS JOIN item AS b CROSS JOIN item AS c WHERE a.id <= ? AND a.n + b.n > c.n"
NOISE = """CREATE FUNCTION noise() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    IF new.n = 0 THEN RAISE NOTICE 'of %', new.id; ELSE RAISE WARNING 'of %', new.id; END IF; RETURN new; END $$;
CREATE TRIGGER noise BEFORE INSERT ON noisy FOR EACH ROW EXECUTE FUNCTION noise()"""
ENDED = Answer("its call has ended")
ACTING: ContextVar[Caller | None] = ContextVar("acting", default=None)
# The calls of a pool have no public way to be cancelled from another thread.
HANDLE: ContextVar[Any] = ContextVar("handle", default=None)
quorate.pool.cancel_handle = HANDLE.get  # type: ignore[attr-defined]


@dataclass
class Played:
    answers: dict[int, Answer]
    notices: Counter[str]
    tables: list[str]
    has_shared: bool


def rows_of(numbers: range, value: Callable[[int], int]) -> str:
    return ", ".join(f"({number}, {value(number)})" for number in numbers)


def fill(pool: quorate.Pool, scene: Scene) -> None:
    for table in ("item", *TABLES):
        pool.exec(f"CREATE TABLE {table} (id integer PRIMARY KEY, n integer)")
    is_slow = any(one.deed in SLOW for one in scene.callers)
    pool.exec(f"INSERT INTO item VALUES {rows_of(range(1, ITEMS if is_slow else 100), lambda number: number)}")
    pool.exec(f"INSERT INTO own VALUES {rows_of(range(KEYS), lambda _: 0)}")
    if scene.database != "picodata":
        pool.exec(f"INSERT INTO job VALUES {rows_of(range(KEYS * JOBS), lambda _: 0)}")
    if scene.database == "postgres":
        pool.exec(NOISE)


class Stage:
    """A pool with some features. Its public methods before `play` are the deeds; each takes the caller's key and timeout."""

    def __init__(self, scene: Scene, features: Features, url: str, other: quorate.Pool) -> None:
        self.scene, self.features, self.other = scene, features, other
        self.notices: list[str] = []
        self.grouped: set[Caller | None] = set()
        self.held: dict[int, quorate.Connection] = {}
        options: dict[str, Any] = {"multiplexing": "off", "timeout": PATIENCE, "acquire_timeout": PATIENCE}
        if scene.database == "dqlite":
            options |= {"group_commit": "off", "busy_timeout": PATIENCE}
        if scene.database == "postgres":
            # Compiling the slow statements would make each run of them slow.
            options["options"] = "-c jit=off"
        # One connection is left for the rounds, which then has all their statements prepared.
        self.free = 1 if value_of(scene.features, "multiplexing") else KEYS
        options["pool_max_conns"] = self.free + sum(one.deed in HELD for one in scene.callers)
        options |= dict(one.split("=") for one in features)
        options["on_notice"] = lambda one: self.notices.append(str(one.message_primary))
        self.pool = quorate.Pool(url, on_statement=self._note, **options)

    def _note(self, report: quorate.Report) -> None:
        if report.is_grouped:
            self.grouped.add(ACTING.get())

    def _unread(self, sql: str, *values: int) -> quorate.Rows:
        """Return rows as Rust, C and Go get them. Python's `query` reads ahead."""
        rows = self.pool._send(library.quorate_pool_query, sql, values, None, RowsHandle())
        return quorate.Rows(Reader(rows, Buffer()), None)

    def insert(self, key: int, timeout: float | None) -> object:
        return self.pool.exec("INSERT INTO own VALUES (?, ?)", (100 * key + 50, key), timeout=timeout).rows_affected

    def fail(self, key: int, timeout: float | None) -> object:
        return self.pool.exec("INSERT INTO own VALUES (?, ?)", (key, key), timeout=timeout).rows_affected

    def update(self, key: int, timeout: float | None) -> object:
        return self.pool.exec("UPDATE own SET n = n + 1 WHERE id = ?", (key,), timeout=timeout).rows_affected

    def read(self, key: int, timeout: float | None) -> object:
        return self.pool.query("SELECT id, n FROM item WHERE id <= ? ORDER BY id", (key + 20,), timeout=timeout).fetchall()

    def read_first(self, key: int, timeout: float | None) -> object:
        return self.pool.query_row("SELECT id, n FROM item WHERE id > ? ORDER BY id", (abs(key),), timeout=timeout)

    def read_partly(self, key: int, _: float | None) -> object:
        with self._unread("SELECT id, n FROM item WHERE id > ? ORDER BY id", abs(key)) as rows:
            return next(rows, None)

    def read_late(self, key: int, _: float | None) -> object:
        first = key * JOBS
        with self._unread("UPDATE job SET n = n + 1 WHERE id >= ? AND id < ? RETURNING n", first, first + JOBS) as rows:
            self.other.exec("UPDATE job SET n = n + 10 WHERE id = ?", (first,))
            return rows.fetchall()

    def string(self, key: int, _: float | None) -> object:
        return self.pool.exec(f"INSERT INTO own VALUES ({100 * key}, 1); UPDATE own SET n = 2 WHERE id = {key}").rows_affected

    def string_with_values(self, key: int, _: float | None) -> object:
        both = "INSERT INTO own VALUES (?, 1); UPDATE own SET n = 2 WHERE id = ?"
        return self.pool.exec(both, (100 * key, key)).rows_affected

    def define(self, key: int, _: float | None) -> object:
        if self.scene.database == "picodata":
            self.pool.exec(f"CREATE TABLE made_{key} (id integer PRIMARY KEY)")
            return self.other.exec(f"DROP TABLE made_{key}").rows_affected
        return self.pool.exec(f"ALTER TABLE item ADD COLUMN c{key} integer; CREATE INDEX i{key} ON own (n)").rows_affected

    def notice(self, key: int, _: float | None) -> object:
        return self.pool.exec("INSERT INTO noisy VALUES (?, ?)", (key, 0)).rows_affected

    def warn(self, key: int, _: float | None) -> object:
        return self.pool.exec("INSERT INTO noisy VALUES (?, ?)", (key, 1)).rows_affected

    def _use(self, key: int, function: str) -> object:
        connection = self.held[key]
        connection.execute("INSERT INTO parent VALUES (?, 0), (?, 0), (?, 0)", (10 * key, 10 * key + 1, 10 * key + 2))
        return connection.execute(f"INSERT INTO child VALUES (?, {function}())", (key,)).rowcount

    def use_last_id(self, key: int, _: float | None) -> object:
        return self._use(key, "last_insert_rowid")

    def use_changes(self, key: int, _: float | None) -> object:
        # docs/exactly-once.md: after a commit, it counts the row of the receipt.
        return self._use(key, "last_insert_rowid" if RECEIPTS in self.scene.features else "changes")

    def slow_read(self, size: int, timeout: float | None) -> object:
        return self.pool.query_row(COUNT, (size,), timeout=timeout)

    def slow_write(self, size: int, timeout: float | None) -> object:
        return self.pool.exec(f"UPDATE own SET n = ({COUNT}) WHERE id = 0", (size,), timeout=timeout).rows_affected

    def play(self, at_once: bool) -> tuple[dict[int, Answer], bool]:
        """Return the answer of each caller, and whether the subject has provably shared."""
        callers, scene = self.scene.callers, self.scene
        with closing(self.pool), ExitStack() as held, ThreadPoolExecutor(len(callers) + 1) as threads:
            for one in callers:
                if one.deed in HELD:
                    self.held[one.key] = held.enter_context(closing(self.pool.connection(autocommit=True)))
            self._rehearse(threads)
            before = self.pool.stats()
            if at_once:
                futures = self._crowd(threads, callers)
            else:
                futures = {}
                for one in callers:
                    futures |= self._crowd(threads, (one,)) if one.leaves_early else {one: threads.submit(self._act, one)}
                    futures[one].result()
            answers = {one.key: future.result() for one, future in futures.items()}
            after = self.pool.stats()
        if may_join_group(scene.features, scene.subject.deed):
            return answers, scene.subject in self.grouped and after["largest_group"] > 1
        able = sum(may_join_round(scene.database, scene.features, one.deed) and not one.ends_by for one in callers)
        return answers, after["multiplexed"] - before["multiplexed"] >= able

    def _rehearse(self, threads: ThreadPoolExecutor) -> None:
        """A statement shares a connection after it has been quick by itself while others waited. Negative keys are nobody's."""
        scene = self.scene
        deeds = dict.fromkeys(one.deed for one in scene.callers if may_join_round(scene.database, scene.features, one.deed))
        for run in (1, 2) if deeds else ():
            for number, deed in enumerate(deeds):
                answer(getattr(self, deed), -(10 * number + run), None)
            if run == 1:
                with self._without_connections():
                    waiting = threads.submit(self.read, 0, None)
                    wait_until("a waiting call", lambda: self.pool.stats()["waiting"] > 0)
                waiting.result()

    @contextmanager
    def _without_connections(self) -> Iterator[None]:
        with ExitStack() as held:
            for _ in range(self.pool.stats()["max_conns"] - len(self.held)):
                held.enter_context(closing(self.pool.connection(autocommit=True)))
            yield

    def _crowd(self, threads: ThreadPoolExecutor, callers: tuple[Caller, ...]) -> dict[Caller, Future[Answer]]:
        """The callers gather while another pool has the write lock, or all connections are held, or both."""
        has_groups, futures = value_of(self.features, "group_commit") is not None, {}
        with ExitStack() as gate:
            if has_groups:
                holder = gate.enter_context(closing(self.other.connection(autocommit=True)))
                holder.begin("immediate")
                # The engine shares the commits that are made while another one is synced.
                holder.execute("PRAGMA user_version = 1")
                gate.callback(holder.commit)
            if self.free == 1 or not has_groups:
                gate.enter_context(self._without_connections())
            if has_groups:
                # Where the pool forms the groups, a write that meets no other one runs alone.
                threads.submit(self.pool.exec, "DELETE FROM own WHERE id IS NULL")
                time.sleep(ARRIVAL)
            for one in callers:
                waiting, end = self.pool.stats()["waiting"], time.monotonic() + ARRIVAL
                futures[one] = threads.submit(self._act, one)
                while self.pool.stats()["waiting"] <= waiting and time.monotonic() < end:
                    time.sleep(0.001)
            for one in callers:
                if one.leaves_early:
                    futures[one].result()
        return futures

    def _act(self, caller: Caller) -> Answer:
        handle = _new_handle()
        ACTING.set(caller)
        HANDLE.set(handle if caller.ends_by == "cancel" else None)
        # A slow statement must outlast those that leave before the others begin.
        limit = IMPATIENCE * (1 + (caller.deed in SLOW) * any(one.leaves_early for one in self.scene.callers))
        canceller = threading.Timer(limit, library.quorate_cancel_fire, (handle, None))
        if caller.ends_by == "cancel":
            canceller.start()
        key = caller.key if caller.deed not in SLOW else ITEMS if caller.ends_by else 2
        found = answer(getattr(self, caller.deed), key, limit if caller.ends_by == "timeout" else None)
        if caller.ends_by == "cancel":
            canceller.join()
        HANDLE.set(None)
        # Where a call waits when it ends is a matter of chance, also without any option.
        has_ended = found.kind in ("timeout", "pool_timeout", "busy", "cancelled")
        # docs/exactly-once.md: a write has half of the time, and the other half is for its receipt. The first half may
        # end before the write is sent.
        has_ended |= RECEIPTS in self.features and found.kind == "disconnected" and found.outcome in ("REJECTED", "NOT_SENT")
        # The write lock alone keeps no query waiting.
        has_passed = caller.deed in READS and not found.kind
        return ENDED if caller.ends_by and (has_ended or has_passed) else found


def played(scene: Scene, features: Features, url: str) -> Played:
    """Play a scene in an empty database, which is left empty."""
    is_dqlite = scene.database == "dqlite"
    options: dict[str, Any] = {"busy_timeout": PATIENCE, "group_commit": "off"} if is_dqlite else {}
    with quorate.Pool(url, timeout=PATIENCE, multiplexing="off", **options) as other:
        fill(other, scene)
        stage = Stage(scene, features, url, other)
        answers, has_shared = stage.play(at_once=bool(features))
        tables = [f"{table}: {row}" for table in TABLES for row in other.query(f"SELECT id, n FROM {table} ORDER BY id")]
        if scene.database == "picodata":
            for table in ("item", *TABLES):
                other.exec(f"DROP TABLE {table}")
    return Played(answers, Counter(stage.notices), tables, has_shared)
