"""Neither data nor one statement makes a node run out of memory."""

import signal
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing, suppress

import pytest
import quorate
from dqlite_testing import wire
from support import PATIENCE, InMemory, Nodes, cli, until

FULL, MIB = 13, 1 << 20
ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)"


def value(pool, sql):
    [(found,)] = pool.query(sql)
    return found


def fill(pool, size=200_000):
    """Return the number of rows that were acknowledged."""
    for rows in range(400 * MIB // size):
        try:
            pool.exec("INSERT INTO t VALUES (randomblob(?))", (size,))
        except quorate.Error as error:
            assert (error.code, error.outcome) == (FULL, quorate.Outcome.REJECTED) and "quota of" in str(error), error
            return rows
    pytest.fail("no write was refused")


def test_a_cluster_is_filled_restarted_emptied_and_filled_again(tmp_path, limit, is_long):
    memory = (700 if is_long else 400) * MIB
    with InMemory(tmp_path, ["auto"] * 3, [limit(4 * memory), limit(memory), limit(memory)]) as nodes:
        for turn, empties in enumerate(["DROP TABLE t", "DELETE FROM t WHERE rowid > 0", "DELETE FROM t; VACUUM"]):
            with quorate.Pool(nodes.url()) as pool:
                pool.exec("CREATE TABLE IF NOT EXISTS t (a)")
                rows = fill(pool)
            assert memory / 16 < rows * 200_000 < memory / 5
            nodes.check()
            nodes.end()
            nodes.limits[0] = limit(memory)
            for index in range(3):
                nodes.launch(index)
            for index in range(3):
                nodes.running(index).wait_until_ready(PATIENCE)
            cli("backup", nodes.url(), tmp_path / f"backup{turn}")
            with quorate.Pool(nodes.url()) as pool:
                assert (fill(pool), value(pool, "SELECT count(*) FROM t"), value(pool, "PRAGMA quick_check")) == (0, rows, "ok")
                pool.exec(empties)
        with quorate.Pool(nodes.url()) as pool:
            assert fill(pool) == rows
        nodes.check()


def test_large_work_fails_by_itself(tmp_path, limit):
    with InMemory(tmp_path, ["1GiB"], [limit(400 * MIB)]) as nodes, quorate.Pool(nodes.url()) as pool:
        pool.exec("CREATE TABLE t (a); CREATE TABLE beats (a)")

        def fails(sql, *values):
            with pytest.raises(quorate.Error, match="memory limit") as caught:
                pool.query(sql, values)
            assert (caught.value.code, caught.value.outcome) == (FULL, quorate.Outcome.REJECTED)

        with ThreadPoolExecutor() as threads:
            # A sort would move to the disk.
            gathers = f"{ENDLESS} SELECT length(group_concat(hex(zeroblob(9000)))) FROM (SELECT i FROM n LIMIT 30000)"
            reads = [threads.submit(fails, gathers) for _ in range(3)]
            while not all(read.done() for read in reads):
                pool.exec("INSERT INTO beats VALUES (1)")
            assert [read.result() for read in reads] == [None] * 3
        fails(f"{ENDLESS} INSERT INTO t SELECT zeroblob(9000) FROM n")
        fails(f"{ENDLESS} INSERT INTO t SELECT zeroblob(100000) FROM n LIMIT 2200")
        fails("SELECT zeroblob(220000000)")
        fails("SELECT length(?)", bytes(400 * MIB))
        with pytest.raises(quorate.Error, match="memory limit"), pool.connection() as connection:
            while True:
                connection.execute("INSERT INTO t VALUES (zeroblob(500000))")
        assert value(pool, "SELECT count(*) FROM t") == 0
        nodes.check()


def test_a_batch_deletes_nothing_whose_copy_lacks_memory(tmp_path, limit):
    with InMemory(tmp_path, ["1GiB"], [limit(400 * MIB)]) as nodes, quorate.Pool(nodes.url()) as pool:
        pool.exec(f"CREATE TABLE archive (a); CREATE TABLE t (a); {ENDLESS} INSERT INTO t SELECT i FROM n LIMIT 1000")
        for size in (220_000, 400_000):
            steps = ["BEGIN IMMEDIATE", f"INSERT INTO archive SELECT zeroblob({size}) FROM t", "DELETE FROM t", "COMMIT"]
            assert isinstance(pool.send_batch([(sql, ()) for sql in steps])[-1], quorate.Error)
            assert value(pool, "SELECT count(*) FROM t") == 1000
        nodes.check()


def test_a_transaction_of_any_size_commits_or_fails_by_itself(tmp_path, limit):
    with InMemory(tmp_path, ["1GiB"], [limit(400 * MIB)]) as nodes, quorate.Pool(nodes.url()) as pool:
        pool.exec("CREATE TABLE t (a)")
        # The first that is accepted leaves the least room.
        for rows in range(2000, 0, -100):
            try:
                pool.exec(f"{ENDLESS} INSERT INTO t SELECT zeroblob(100000) FROM n LIMIT {rows}")
                break
            except quorate.Error as error:
                assert (error.code, error.outcome) == (FULL, quorate.Outcome.REJECTED), error
        pool.exec("INSERT INTO t VALUES (1)")
        assert rows < 2000 and value(pool, "SELECT count(*) FROM t") == rows + 1
        nodes.check()


def test_a_full_table_can_be_dropped_after_failures_have_split_the_heap(tmp_path, limit):
    with InMemory(tmp_path, ["auto"], [limit(400 * MIB)]) as nodes, quorate.Pool(nodes.url()) as pool:
        pool.exec("CREATE TABLE t (a)")
        rows = fill(pool)
        for size in range(1500, 0, -100):
            with pytest.raises(quorate.Error, match=r"memory limit|quota of"):
                pool.exec(f"{ENDLESS} INSERT INTO t SELECT zeroblob(100000) FROM n LIMIT {size}")
        pool.exec("BEGIN; DROP TABLE t; CREATE TABLE t (a); COMMIT")
        assert fill(pool) == rows


def test_concurrent_writers_of_several_databases_share_the_quota_of_a_follower(tmp_path):
    with Nodes(tmp_path, [None, "8MiB"]) as nodes, quorate.Pool(nodes.url("a")) as one, quorate.Pool(nodes.url("b")) as other:
        for pool in (one, other):
            pool.exec("CREATE TABLE t AS SELECT zeroblob(1000000) AS a")
        with ThreadPoolExecutor(8) as threads:
            rows = list(threads.map(lambda pool: fill(pool, 20_000), [one, other] * 4))
        assert [value(pool, "SELECT count(*) - 1 FROM t") for pool in (one, other)] == [sum(rows[::2]), sum(rows[1::2])]
        assert 0 <= 8 * MIB - 4096 * sum(value(pool, "PRAGMA page_count") for pool in (one, other)) < 30_000
        until("the metric", lambda: nodes.metric("limit") == 8 * MIB)
        with closing(wire.Client(nodes.address(0), PATIENCE)) as plain, pytest.raises(wire.Failure, match="quota of 8388608"):
            plain.open("a").exec("BEGIN; INSERT INTO t VALUES (zeroblob(100000)); COMMIT")
        cli("sql", nodes.url("a"), f".dump {tmp_path}/a.db")
        refusal = cli("restore", tmp_path / "a.db", nodes.url("c"), status=1)
        assert "quota of" in refusal and f"the voter {nodes.address(1)} sets" in refusal
        one.exec("DELETE FROM t; VACUUM")
        assert fill(other) > 0
        other.exec("BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT")
        assert fill(one) > 35


def test_another_database_has_the_room_as_soon_as_a_vacuum_returns(tmp_path):
    with Nodes(tmp_path, ["1MiB"] * 2) as nodes, quorate.Pool(nodes.url("a")) as one, quorate.Pool(nodes.url("b")) as other:
        # The node counts its databases at each tick of raft, which has to fall amid the commit of a VACUUM.
        for pool in [one, other] * 200:
            pool.exec("CREATE TABLE t AS SELECT zeroblob(600000) AS a; DROP TABLE t; VACUUM")


def test_the_room_of_a_pending_vacuum_is_given_out_once(tmp_path):
    def insert(pool):
        with suppress(quorate.OperationalError):
            pool.exec("INSERT INTO t VALUES (zeroblob(600000))")

    with Nodes(tmp_path, ["1MiB"] * 2) as nodes, quorate.Pool(nodes.url("a")) as one, quorate.Pool(nodes.url("b")) as other:
        one.exec("CREATE TABLE t AS SELECT zeroblob(700000) AS a; DELETE FROM t")
        other.exec("CREATE TABLE t (a)")
        follower = nodes.running(1 - nodes.leader())
        with ThreadPoolExecutor() as threads:
            follower.send_signal(signal.SIGSTOP)
            calls = []
            for call in (one.exec, "VACUUM"), (insert, other), (insert, one):
                calls.append(threads.submit(*call))
                # No order may exceed the quota; this makes the critical one likely.
                wait(calls, 0.05)
            follower.send_signal(signal.SIGCONT)
        assert [call.exception() for call in calls] == [None] * 3
        assert sum(value(pool, "SELECT count(*) FROM t") for pool in (one, other)) == 1


def test_a_discarded_commit_frees_no_room_while_the_next_transaction_is_open(tmp_path):
    def is_refused():
        try:
            other.exec("CREATE TABLE t AS SELECT zeroblob(600000) AS a; DROP TABLE t; VACUUM")
        except quorate.OperationalError as error:
            return error.code == FULL
        return False

    with (
        Nodes(tmp_path, ["1MiB"]) as nodes,
        quorate.Pool(nodes.url("b")) as other,
        closing(wire.Client(nodes.address(0), PATIENCE).open("a")) as client,
    ):
        client.exec("PRAGMA auto_vacuum = FULL")
        client.exec("VACUUM; CREATE TABLE t (a NOT NULL); INSERT INTO t VALUES (zeroblob(700000)), (0)")
        with pytest.raises(wire.Failure, match="NOT NULL"):
            client.exec("UPDATE OR FAIL t SET a = nullif(rowid, 2)")
        client.exec("BEGIN IMMEDIATE")
        until("the quota to count the rows again", is_refused)


def test_rows_can_be_deleted_above_the_quota_although_that_takes_pages(tmp_path):
    url = f"dqlite://{tmp_path}/data/shop?node_process=caller&node_linger=0"
    with quorate.Pool(url) as pool:
        pool.exec("""CREATE TABLE t AS SELECT zeroblob(4000000) AS a; CREATE TABLE u AS SELECT 1 AS a;
            CREATE TRIGGER audit AFTER DELETE ON u BEGIN INSERT INTO t VALUES (zeroblob(20000)); END""")
    with quorate.Pool(url + "&quota=2MB") as pool:
        assert fill(pool) == 0
        pool.exec("DELETE FROM u")
        with pytest.raises(quorate.Error, match="quota of"):
            for _ in range(100):
                pool.exec("BEGIN; INSERT INTO u VALUES (1); DELETE FROM u; COMMIT")
        assert value(pool, "PRAGMA page_count") * 4096 < 4_200_000
        pool.exec("INSERT INTO u VALUES (1)")
        pool.exec("WITH old(a) AS (VALUES (1)) DELETE FROM u WHERE a IN old")


@pytest.mark.parametrize("ask", ["exec", "query"])
@pytest.mark.parametrize("extra", [0, wire.OPENS_NATIVE])
@pytest.mark.parametrize("end", ["COMMIT", "RELEASE a"])
def test_a_refused_commit_ends_its_transaction(tmp_path, end, extra, ask):
    with Nodes(tmp_path, ["1MiB"]) as nodes, closing(wire.Client(nodes.address(0), PATIENCE)) as client:
        client.socket.sendall(wire.request(wire.OPEN, wire.text("test") + bytes(16), extra=extra))
        client.receive()
        client.exec("CREATE TABLE t (a); SAVEPOINT a; INSERT INTO t VALUES (1); SAVEPOINT b")
        client.exec("INSERT INTO t VALUES (zeroblob(2000000))")
        for sql, message in ((end, "quota of"), ("ROLLBACK TO b", "no such savepoint"), ("COMMIT", "no transaction")):
            with pytest.raises(wire.Failure, match=message):
                getattr(client, ask)(sql)
