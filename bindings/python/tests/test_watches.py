"""Watches. tests/conformance has what all languages share, and tests/faults generated writes under faults."""

import os
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing

import pytest
import quorate
from cluster import loopback
from dqlite_testing import DqliteNodes, default_program, wire
from quorate import sqlite3

import programs
from clusters import wait_for

LONG = 30
SCHEMA = """
    CREATE TABLE job (id INTEGER PRIMARY KEY, parent REFERENCES other ON DELETE CASCADE, name UNIQUE, bytes);
    CREATE TABLE other (id INTEGER PRIMARY KEY); CREATE TABLE source (name); CREATE TABLE empty (v);
    CREATE TRIGGER copy AFTER INSERT ON source BEGIN INSERT INTO job (name) VALUES (new.name); END;
    INSERT INTO other VALUES (1); INSERT INTO job VALUES (1, 1, 'first', zeroblob(10))"""
CHANGES, AWAIT_CHANGES = 16, 17


class Nodes(DqliteNodes):
    first_port = 8921


@pytest.fixture
def pool(dqlite):
    with quorate.Pool(dqlite, on_connect="PRAGMA foreign_keys = ON") as pool:
        pool.exec(SCHEMA)
        yield pool


@pytest.fixture
def threads():
    with ThreadPoolExecutor(8) as threads:
        yield threads


def command(*arguments):
    subprocess.run([default_program(), *arguments], check=True, capture_output=True)


def write_blob(pool, _):
    with closing(sqlite3.connect(pool.url)) as connection, connection.blobopen("job", "bytes", 1) as blob:
        blob.write(b"new")


def restore(pool, folder):
    command("backup", pool.url, folder / "backup")
    command("restore", folder / "backup", pool.url, "--replace")


@pytest.mark.parametrize(
    "write",
    [
        "INSERT INTO source VALUES ('by a trigger')",
        "DELETE FROM other",
        "REPLACE INTO job (name) VALUES ('first')",
        "PRAGMA foreign_keys = OFF; DELETE FROM job",
        "UPDATE job SET bytes = randomblob(2000000)",
        "ALTER TABLE job ADD COLUMN state DEFAULT 1",
        "VACUUM",
        "BEGIN IMMEDIATE; INSERT INTO other VALUES (2); PRAGMA delete_database; COMMIT",
        write_blob,
        restore,
    ],
)
def test_the_leader_answers_a_held_question_by_itself(pool, dqlite_cluster, tmp_path, write):
    address = dqlite_cluster.tell(f"address {dqlite_cluster.tell('leader')}")
    (root,) = pool.query_row("SELECT rootpage FROM sqlite_master WHERE name = 'job'")

    def question(action, after):
        return b"".join(map(wire.word, (action, after, 1, root, 0)))

    with closing(wire.Client(address, LONG).open(pool.url.rpartition("/")[2])) as client:
        before = wire.Body(client.ask(wire.COPY, question(CHANGES, 0))).number()
        client.send(wire.COPY, question(AWAIT_CHANGES, before))
        pool.exec("INSERT INTO empty VALUES (1)")
        write(pool, tmp_path) if callable(write) else pool.exec(write)
        answer = wire.Body(client.receive().body)
        position, of_all, of_job = answer.number(), answer.number(), answer.number()
        assert position >= max(of_all, of_job) > before + 1


@pytest.mark.parametrize("once", ["on", "off"])
def test_what_changes_no_row_of_a_table_does_not_wake_its_watch(pool, threads, once):
    with quorate.Pool(pool.url, exactly_once=once) as writer:
        # The first receipt creates a table.
        writer.exec("INSERT INTO other VALUES (2)")
        with writer.watch(["JOB", "empty"]) as watch:
            for sql in (
                "INSERT INTO other VALUES (3)",
                "UPDATE job SET name = 'taken' WHERE name = 'none'",
                "INSERT OR IGNORE INTO job (id) VALUES (1)",
                "DELETE FROM empty",
                "BEGIN; DELETE FROM job; ROLLBACK",
                "CREATE TEMP TABLE own AS SELECT * FROM job; DELETE FROM own",
            ):
                writer.exec(sql)
            waiter = threads.submit(watch.wait, LONG)
            assert not wait([waiter], 0.5).done
            writer.exec("DELETE FROM job")
            assert waiter.result()


def test_a_watch_that_begins_amid_a_transaction_sees_its_commit(pool):
    with pool.connection() as connection:
        connection.execute("DELETE FROM job")
        with pool.watch("job") as watch:
            connection.execute("INSERT INTO empty VALUES (1)")
            connection.commit()
            assert watch.wait(LONG)


def test_a_watch_follows_its_table_through_a_rebuild(pool):
    with pool.watch(["job"]) as watch:
        for sql in ("DROP TABLE job", "CREATE TABLE filler (v); CREATE TABLE job (v)", "INSERT INTO job VALUES (1)"):
            pool.exec(sql)
            assert watch.wait(LONG), sql
            wait_for(lambda: not watch.wait(0.15))


def test_polling_without_a_timeout_finds_a_change(pool):
    with pool.watch() as watch:
        pool.exec("DELETE FROM job")
        wait_for(lambda: watch.wait(0))


def test_names_are_text_and_bad_ones_are_refused(pool):
    odd = 'a "b"; --é'
    pool.exec('CREATE TABLE "a ""b""; --é" (v)')
    with pool.watch([odd]) as watch:
        pool.exec('INSERT INTO "a ""b""; --é" VALUES (1)')
        assert watch.wait(LONG)
        for name in ("jobs", "", 'job"', "main.job"):
            with pytest.raises(quorate.DatabaseError, match="no such table"):
                pool.watch(["job", name])
        with pytest.raises(ValueError, match="NUL"):
            pool.watch(["job\0"])
        with pytest.raises(TypeError, match="must be a str"):
            pool.watch([b"job"])
        with pytest.raises(ValueError, match="timeout"):
            watch.wait(-1)


def test_many_watches_share_one_connection_and_wake_apart(pool, threads):
    with quorate.Pool(pool.url) as watching:
        watches = {name: [watching.watch([name]) for _ in range(4)] for name in ("job", "empty")}
        waits = {name: [threads.submit(one.wait, LONG) for one in some] for name, some in watches.items()}
        pool.exec("DELETE FROM job")
        assert [one.result() for one in waits["job"]] == [True] * 4
        assert not any(one.done() for one in waits["empty"])
        assert watching.stats()["connections"] == 0
        names = [open(f"/proc/self/task/{one}/comm").read() for one in os.listdir("/proc/self/task")]  # noqa: SIM115
        assert names.count("quorate-watch\n") == 1
        pool.exec("INSERT INTO empty VALUES (1)")
        assert [one.result() for one in waits["empty"]] == [True] * 4


@pytest.mark.parametrize("closed", ["watch", "pool"])
def test_closing_ends_a_wait(pool, threads, closed):
    watch = pool.watch(["job"])
    waits = [threads.submit(watch.wait) for _ in range(2)]
    time.sleep(0.2)
    {"watch": watch, "pool": pool}[closed].close()
    for one in waits:
        with pytest.raises(quorate.InterfaceError, match=f"the {closed} is closed"):
            one.result(LONG)


def test_a_silent_leader_wakes_a_watch_and_so_does_its_return(tmp_path):
    with Nodes(tmp_path, loopback(), 1) as nodes, quorate.Pool(nodes.url()) as pool, pool.watch() as watch:
        nodes.freeze(0)
        assert watch.wait(0) and watch.wait(0.2)
        began = time.monotonic()
        assert watch.wait(LONG) and watch.wait(LONG)
        # No loop of waits spins meanwhile.
        assert time.monotonic() > began + 2
        nodes.thaw(0)
        wait_for(lambda: not watch.wait(0.15))
        pool.exec("CREATE TABLE t (v)")
        assert watch.wait(LONG)


def test_a_leader_that_goes_silent_before_the_tables_are_looked_up_is_left(tmp_path):
    with Nodes(tmp_path, loopback(), 3) as nodes, quorate.Pool(nodes.url(), timeout=0) as pool:
        pool.exec("CREATE TABLE job (v)")
        with pool.watch(["job"]) as watch:
            pool.exec("CREATE TABLE other (v)")
            assert watch.wait(LONG)
            nodes.freeze(nodes.leader())
            wait_for(lambda: not watch.wait(0.15))
            pool.exec("INSERT INTO job VALUES (1)")
            assert watch.wait(0)


def test_a_view_that_needs_a_function_of_the_program_can_be_watched(tmp_path):
    with closing(sqlite3.connect(f"dqlite://{tmp_path}/main", isolation_level=None)) as connection:
        connection.create_function("twice", 1, lambda value: 2 * value)
        connection.executescript("CREATE TABLE t (v); CREATE VIEW doubled AS SELECT twice(v) FROM t")
        with quorate.Pool(f"dqlite://{tmp_path}/main") as pool, pool.watch(["Doubled"]) as watch:
            connection.execute("INSERT INTO t VALUES (1)")
            assert watch.wait(LONG)


def test_the_next_read_of_a_follower_sees_the_change(tmp_path):
    first = programs.address()
    with quorate.Pool(f"dqlite://{tmp_path}/leader/main", address=first, node_linger=0) as leader:
        leader.exec("CREATE TABLE counter AS SELECT 0 AS n")
        joins = {"address": programs.address(), "join": first, "max_staleness": "1h", "node_linger": 0}
        with quorate.Pool(f"dqlite://{tmp_path}/follower/main", **joins) as follower:
            wait_for(lambda: follower.query_row("SELECT n FROM counter") and follower.stats()["local_reads"], 60)
            with follower.watch(["counter"]) as watch:
                for n in range(1, 50):
                    leader.exec("UPDATE counter SET n = ?", (n,))
                    assert watch.wait(LONG)
                    assert follower.query_row("SELECT n FROM counter") == (n,)
                    wait_for(lambda: not watch.wait(0))


def test_ctrl_c_ends_a_wait_and_a_forked_child_is_refused(tmp_path):
    process = programs.start(
        """
        import os, sys, quorate
        with quorate.Pool(f"dqlite://{sys.argv[1]}/main") as pool, pool.watch() as watch:
            if os.fork() == 0:
                try:
                    watch.wait()
                except quorate.InterfaceError as error:
                    print(error.kind, flush=True)
                watch.close()
                os._exit(0)
            os.wait()
            try:
                print("waiting", flush=True)
                watch.wait()
            except KeyboardInterrupt:
                pool.exec("CREATE TABLE t (v)")
                print(watch.wait())
        """,
        tmp_path,
    )
    assert (programs.line(process), programs.line(process)) == ("forked", "waiting")
    threading.Timer(0.3, process.send_signal, [signal.SIGINT]).start()
    assert programs.ended(process) == "True\n"


def test_a_greenlet_waits_while_others_run():
    program = """
        from gevent import monkey; monkey.patch_all()
        import gevent, quorate
        with quorate.Pool(":memory:") as pool, pool.watch() as watch:
            with gevent.Timeout(0.2, False):
                watch.wait()
            gevent.spawn_later(0.1, pool.exec, "CREATE TABLE t (v)")
            print(watch.wait())
    """
    assert programs.run(program) == "True\n"


def test_the_shell_shows_rows_again_when_they_change(pool):
    query = ".watch SELECT name FROM job WHERE name <> 'not shown'"
    arguments = [default_program(), "sql", pool.url, "--format", "csv", "-c", query]
    with subprocess.Popen(arguments, stdout=subprocess.PIPE, text=True) as shell:
        try:
            assert [programs.line(shell) for _ in range(2)] == ["name", "first"]
            pool.exec("INSERT INTO job (name) VALUES ('not shown')")
            time.sleep(0.4)
            pool.exec("UPDATE job SET name = 'second' WHERE id = 1")
            assert [programs.line(shell) for _ in range(2)] == ["name", "second"]
        finally:
            shell.kill()
    refused = subprocess.run([*arguments[:-1], ".watch DELETE FROM job"], capture_output=True, text=True, check=False)
    assert "only reads" in refused.stderr
