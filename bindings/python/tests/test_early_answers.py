"""`early_answers`, while a commit cannot become durable. tests/schedules and tests/faults have generated races and faults."""

from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager, suppress

import pytest
import quorate
from cluster import loopback
from dqlite_testing import DqliteNodes, wire

from clusters import wait_for

COUNT = "SELECT count(*) FROM t"
LONG, MOMENT = 30, 0.15


class Voters(DqliteNodes):
    """Each commit needs both. A leader without a majority keeps leading for 15 times the latency."""

    def __init__(self, folder, latency, first_port):
        self.first_port = first_port
        super().__init__(folder, loopback(), 2, arguments=["--network-latency", str(latency)])

    def pool(self, **options):
        return quorate.Pool(self.url(), busy_timeout=LONG, **options)

    def has_waiting_writer(self):
        def ask(client):
            return wire.word(3) in client.ask(wire.COPY, wire.word(wire.SESSIONS) + bytes(24))

        return wire.ask_once(self.address(self.leader()), LONG, ask)


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with Voters(tmp_path_factory.mktemp("early"), 1000, 8901) as nodes:
        yield nodes


@pytest.fixture
def threads():
    with ThreadPoolExecutor(4) as threads:
        yield threads


@contextmanager
def stalled(nodes, threads, behind):
    """Run `behind` just behind a commit of one row, which lacks its majority during the block."""
    with nodes.pool() as pool, pool.connection() as first:
        pool.exec("DROP TABLE IF EXISTS t; CREATE TABLE t (v UNIQUE)")
        first.execute("INSERT INTO t VALUES (1)")
        result, follower = threads.submit(behind), 1 - nodes.leader()
        wait_for(nodes.has_waiting_writer)
        nodes.freeze(follower)
        commit = threads.submit(first.commit)
        try:
            yield result, commit
        finally:
            nodes.thaw(follower)
            wait([commit])


@pytest.mark.parametrize(
    "steps",
    [
        ["BEGIN IMMEDIATE", "COMMIT"],
        ["BEGIN IMMEDIATE", "ROLLBACK"],
        ["BEGIN", "INSERT INTO t VALUES (2)", "COMMIT"],
        ["BEGIN", "INSERT INTO t VALUES (zeroblob(2000000))", "COMMIT"],
        ["SAVEPOINT s", "DELETE FROM t WHERE v = 0", "RELEASE s"],
        ["BEGIN IMMEDIATE", "INSERT INTO t VALUES (1)"],
        ["BEGIN IMMEDIATE", "PRAGMA delete_database", "COMMIT"],
    ],
    ids=" ".join,
)
def test_only_the_end_of_a_transaction_and_an_error_wait(nodes, threads, steps):
    *before, last = steps
    with nodes.pool(early_answers=True) as pool, pool.connection(autocommit=True) as connection:

        def read():
            for sql in before:
                connection.execute(sql)
            return connection.execute("SELECT min(v) FROM t").fetchall()

        with stalled(nodes, threads, read) as (seen, first_commit):
            assert seen.result(LONG) == [(1,)]
            # By then the node's loop serves the connection again.
            assert not wait([first_commit], MOMENT).done
            end = threads.submit(connection.execute, last)
            assert not wait([first_commit, end], MOMENT).done
        assert isinstance(end.exception(LONG), quorate.IntegrityError if last.startswith("INSERT") else type(None))
        connection.rollback()


@pytest.mark.parametrize(
    ("options", "sql"),
    [
        ({}, "BEGIN IMMEDIATE; ROLLBACK"),
        ({"early_answers": True}, "UPDATE t SET v = 2 RETURNING v"),
        ({"early_answers": True}, "UPDATE t SET v = 2 WHERE v = 0"),
    ],
)
def test_other_connections_and_statements_wait(nodes, threads, options, sql):
    with nodes.pool(**options) as pool, pool.connection(autocommit=True) as connection:
        with stalled(nodes, threads, lambda: connection.execute(sql.partition(";")[0])) as (answer, _):
            assert not wait([answer], 2 * MOMENT).done
        answer.result(LONG)
        connection.rollback()


@pytest.mark.parametrize("once", [False, True])
def test_a_transaction_that_has_seen_a_lost_commit_runs_again(tmp_path, threads, once):
    with Voters(tmp_path, 100, 8911) as nodes, nodes.pool(early_answers=True, exactly_once=once, timeout=60) as pool:
        seen = []

        def add(connection):
            connection.begin()
            seen.extend(connection.execute(COUNT).fetchone())
            if len(seen) == 1:
                wait_for(lambda: commits and commits[0].done())
            connection.execute("INSERT INTO t VALUES (?)", (10 + seen[-1],))

        commits = []
        with stalled(nodes, threads, lambda: pool.run_transaction(add)) as (result, first_commit):
            commits.append(first_commit)
            with suppress(quorate.OperationalError):
                first_commit.result(LONG)
            assert seen == [1] and first_commit.exception().outcome == quorate.Outcome.UNKNOWN
        result.result(60)
        # The next leader may have committed the first one after all.
        assert len(seen) == 2
        assert sorted(pool.query("SELECT v FROM t")) == [[(10,)], [(1,), (11,)]][seen[1]]
