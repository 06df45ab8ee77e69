"""A restore is exact, and `--replace` leaves the old data or the new. sqlite3 makes the files, and judges the copies."""

import contextlib
import itertools
import random
import sqlite3
import subprocess
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
import quorate
from dqlite_testing import default_program, wire
from machines import ask, kill, run
from support import PATIENCE, cli, until

# From extensions.h of the engine.
REQUEST_COPY, COPY_LOAD, COPY_STAGE, THE_STAGED = 100, 4, 13, 1
ROWS = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {})"
ERA = "SELECT min(era), max(era), count(*), (SELECT size FROM own) FROM t"
ODD = "CREATE TABLE t (at TIMESTAMP, paid BOOLEAN); INSERT INTO t VALUES ('2026-01-01 10:00:00', 1), (1.5, 't'); ANALYZE"


def make(path, era, size, settings=""):
    """The tables lie at other pages in each file."""
    tables = [
        f"CREATE TABLE t AS {ROWS.format(size)} SELECT {era} AS era, randomblob(1000) AS filling FROM n",
        f"CREATE TABLE own AS SELECT {era} AS era, {size} AS size",
        "CREATE TABLE log (id PRIMARY KEY, era)",
    ]
    path.unlink(missing_ok=True)
    with contextlib.closing(sqlite3.connect(path)) as file:
        file.executescript(";".join(["PRAGMA synchronous = OFF", settings, *random.Random(era).sample(tables, 3)]))
    return path


def era_of(rows):
    [(least, most, count, size)] = rows
    assert (least, count) == (most, size)
    return least


@contextlib.contextmanager
def beside(*works):
    """Repeat each of the functions on a thread."""
    done = threading.Event()

    def repeat(work):
        while not done.wait(0.002):
            work()

    with ThreadPoolExecutor(len(works)) as threads:
        running = [threads.submit(repeat, work) for work in works]
        try:
            yield
        finally:
            done.set()
            for one in running:
                one.result()


def test_replacements_under_writers_with_kills(site, is_long):
    seed = random.getrandbits(32)
    print("seed", seed)
    draw, file, url = random.Random(seed), site.folder / "file", site.url(1, 2, 3)
    nodes, ids, acknowledged, endings = site.cluster("a", 1, 2, 3), itertools.count(), {}, Counter()
    cli("restore", make(file, 0, 10), url)
    pool, current, took = site.enter_context(quorate.Pool(url)), 0, 0
    may_fail = threading.Event()

    @contextlib.contextmanager
    def unless_killed():
        could_fail = may_fail.is_set()
        try:
            yield
        except quorate.Error as error:
            assert (could_fail or may_fail.is_set()) and error.outcome == quorate.Outcome.UNKNOWN, error

    @unless_killed()
    def write():
        [(key, era)] = pool.query("INSERT INTO log SELECT ?, era FROM own RETURNING id, era", (next(ids),))
        acknowledged.setdefault(era, []).append(key)

    @unless_killed()
    def read():
        era_of(pool.query(ERA))

    with beside(write, write, write, read):
        for era in range(1, 101 if is_long else 7):
            victim = ["command", "nobody", "leader"][era % 3]
            make(file, era, draw.randint(3000, 9000), draw.choice(["", "PRAGMA auto_vacuum = FULL"]))
            leader, began = site.leader(1, 2, 3), time.monotonic()
            with subprocess.Popen([default_program(), "restore", "--replace", file, url]) as command:
                if victim != "nobody":
                    time.sleep(draw.uniform(0.3, 1.1) * took)
                    if victim == "leader":
                        may_fail.set()
                    kill(nodes[leader] if victim == "leader" else command)
            took = time.monotonic() - began if victim == "nobody" else took
            if victim == "leader":
                nodes[leader] = site.start("a", leader)
                may_fail.clear()
            # The commit of a killed command may still be on its way.
            pool.exec("BEGIN IMMEDIATE; COMMIT")
            found = era_of(pool.query(ERA))
            assert (command.returncode, found) in [(0, era), (-9, era), (-9, current)]
            endings[victim, command.returncode, "new" if found == era else "old"] += 1
            current = found
            # A second commit of the same file would lose these.
            written = set(until("a write", lambda found=found: acknowledged.get(found)))
            assert written <= {key for (key,) in pool.query("SELECT id FROM log WHERE era = ?", (found,))}
            assert ask(url, "PRAGMA integrity_check") == [("ok",)]
    print(dict(endings), sum(map(len, acknowledged.values())), "writes")
    assert "differ" not in cli("check", url)
    assert [node.output() for node in nodes.values() if node.poll() is not None] == []


@pytest.mark.parametrize("target", ["directory", "cluster"])
def test_open_connections_see_each_replacement_and_transactions_keep_their_snapshot(site, target):
    if target == "cluster":
        site.start("a", 1)
    file, url = site.folder / "file", site.url(1) if target == "cluster" else site.embedded("a1")
    busy, idle, reader = (site.enter_context(contextlib.closing(quorate.connect(url, autocommit=True))) for _ in range(3))
    for era, size in enumerate([10, 10, 9000, 9000, 9000, 10, 5000, 5000, 1, 3000]):
        holds = era > 4
        if holds:
            reader.execute("BEGIN")
            reader.execute("SELECT * FROM own").fetchall()
        cli("restore", "--replace", make(file, era, size), url)
        for connection in [busy, *[idle] * (era % 2 == 0)] * 3:
            assert era_of(connection.execute(ERA).fetchall()) == era
        if holds:
            assert era_of(reader.execute(ERA).fetchall()) == era - 1
            with pytest.raises(quorate.Error, match="locked"):
                reader.execute("DELETE FROM t")
            reader.rollback()


def test_a_replacement_gets_its_turn_among_slow_writers(site):
    site.start("a", 1)
    cli("restore", make(site.folder / "file", 1, 10), site.url(1))
    pool = site.enter_context(quorate.Pool(site.url(1), exactly_once=True))

    def write():
        with pool.connection() as connection:
            connection.execute("INSERT INTO log VALUES (random(), 0)")
            time.sleep(0.1)

    with beside(write, write, write):
        cli("restore", "--replace", make(site.folder / "file", 2, 10), site.url(1))
    assert era_of(pool.query(ERA)) == 2


def test_a_refused_replacement_changes_nothing(site):
    site.start("a", 1, "--quota", "2MB")
    file, url = site.folder / "file", site.url(1)
    cli("restore", make(file, 1, 10), url)
    pages = ask(url, "PRAGMA page_count")
    assert "not empty" in cli("restore", make(file, 2, 10), url, status=1)
    unfit = [(10, "PRAGMA page_size = 512", "page size"), (10, "PRAGMA encoding = 'UTF-16'", "encoding"), (3000, "", "quota")]
    for size, settings, cause in unfit:
        assert cause in cli("restore", "--replace", make(file, 2, size, settings), url, status=1)
    for size, cause in [(20_480, "malformed"), (0, "empty")]:
        file.write_bytes(file.read_bytes()[:size])
        assert cause in cli("restore", "--replace", file, url, status=1)
    assert (era_of(ask(url, ERA)), ask(url, "PRAGMA page_count")) == (1, pages)


def test_a_restore_into_a_deleted_database_succeeds_beside_exactly_once(site):
    site.start("a", 1)

    def write():
        try:
            run(site.url(1) + "?exactly_once=true", "INSERT INTO log VALUES (random(), 0)")
        except quorate.Error as error:
            assert "no such table" in str(error) or "was dropped" in str(error)

    with beside(write):
        for era in range(3):
            run(site.url(1), "BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT")
            cli("restore", make(site.folder / "file", era, 12_000), site.url(1))
            assert era_of(ask(site.url(1), ERA)) == era


def test_backups_come_back_byte_for_byte(site):
    site.start("a", 1)
    site.start("b", 2)
    tidy = "PRAGMA auto_vacuum = 2; VACUUM; PRAGMA user_version = 7;"
    settings = {"plain": "", "wide": "PRAGMA encoding = 'UTF-16be';", "tidy": tidy}
    for name, first in settings.items():
        run(f"dqlite://{site.at(1)}/{name}", first + ODD)

    def backup(number, name):
        cli("backup", site.url(number), site.folder / name)
        files = {path.name: path.read_bytes() for path in site.folder.glob(f"{name}/*/*.sqlite")}
        # Without the schema version, and the copy of the change counter.
        return {name: data[:40] + data[44:92] + data[96:] for name, data in files.items()}

    original = backup(1, "original")
    assert len(original) == 3
    for flags in ([], ["--replace"]):
        assert "warning" not in cli("restore", *flags, site.folder / "original", f"dqlite://{site.at(2)}")
        assert backup(2, f"copy{len(flags)}") == original
        for name in settings:
            run(f"dqlite://{site.at(2)}/{name}", "DELETE FROM t")


def test_pages_that_are_staged_in_part_or_without_the_lock_are_never_committed(site):
    site.start("a", 1)
    cli("restore", make(site.folder / "file", 1, 10), site.url(1))
    data = make(site.folder / "file", 2, 10, "PRAGMA journal_mode = WAL").read_bytes()
    pages = [wire.word(start // 4096 + 1) + data[start : start + 4096] for start in range(0, len(data), 4096)]
    client = site.enter_context(contextlib.closing(wire.Client(site.at(1), PATIENCE))).open("shop")

    def copy(action, first, pages=()):
        client.ask(REQUEST_COPY, b"".join([*map(wire.word, (action, first, len(pages))), *pages, bytes(8)]))

    for begin, total, given in [("IMMEDIATE", len(pages), pages[:-1]), ("IMMEDIATE", 2, pages), ("", len(pages), pages)]:
        client.exec(f"BEGIN {begin}")
        with pytest.raises(wire.Failure):
            copy(COPY_STAGE, total, given)
            copy(COPY_LOAD, THE_STAGED)
        client.exec("COMMIT")
        assert era_of(ask(site.url(1), ERA)) == 1
    client.exec("BEGIN IMMEDIATE")
    copy(COPY_LOAD, THE_STAGED)
    client.exec("COMMIT")
    assert era_of(ask(site.url(1), ERA)) == 2


def test_a_copy_of_a_member_is_no_way_into_its_cluster(site):
    site.restore("a1")
    nodes = site.cluster("a", 1, 2, 3)
    run(site.url(1), "INSERT INTO t VALUES ('live')")
    kill(nodes[3])
    subprocess.run(["cp", "-a", site.folder / "a3", site.folder / "drill"], check=True)
    for target in (site.folder / "drill", site.embedded("drill"), site.folder / "a2"):
        assert "belongs to a cluster" in cli("restore", site.backup(), target, "--replace", status=1)
    assert ask(site.url(1, 2), "SELECT side FROM t") == [("live",)]


def test_a_replacement_waits_for_a_leader_no_longer_than_its_timeout(site):
    assert "no leader" in cli("restore", site.backup(), f"dqlite://{site.at(1)}?timeout=1s", "--replace", status=1)
