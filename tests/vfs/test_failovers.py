"""Transactions whose connection or leader is lost."""

import shutil
import socket
import sqlite3
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext, suppress

import pytest
from places import Members, connect, value
from support import Certificates, cli, until
from test_isolation import FILL
from vfs_testing import NOT_LEADER, OUTCOME_UNKNOWN


@pytest.fixture
def nodes(tmp_path):
    with Members(tmp_path) as started:
        with started.driver() as driver:
            driver.executescript(f"CREATE TABLE t AS {FILL}; CREATE TABLE u AS {FILL}; CREATE TABLE log (a)")
        yield started


@pytest.fixture
def uri(nodes, where):
    with nullcontext(nodes.uri()) if where == "client" else nodes.joined() as found:
        yield found


@pytest.mark.parametrize("fault", ["kill", "freeze"])
@pytest.mark.parametrize("where", ["client", "follower"])
def test_a_transaction_goes_on_if_nothing_else_has_committed(nodes, uri, fault):
    with connect(uri) as db:
        db.executescript("BEGIN; UPDATE t SET n = 1 WHERE id < 10")
        getattr(nodes, fault)(nodes.leader())
        db.executescript("UPDATE u SET n = 1; COMMIT")
    with nodes.driver() as driver:
        assert driver.execute("SELECT sum(n) FROM t UNION ALL SELECT sum(n) FROM u").fetchall() == [(9,), (400,)]


@pytest.mark.parametrize("then", ["SELECT 1", "COMMIT", "SELECT count(*) FROM log", "INSERT INTO log VALUES (2)"])
@pytest.mark.parametrize("where", ["client"])
def test_a_refused_commit_can_only_be_rolled_back(nodes, uri, then):
    with connect(uri) as db, nodes.driver() as driver:
        db.executescript("PRAGMA cache_size = 1; BEGIN; INSERT INTO log SELECT t.id FROM t, u LIMIT 20000")
        nodes.kill(nodes.leader())
        driver.execute("UPDATE t SET n = 5")
        with pytest.raises(sqlite3.OperationalError, match="locked"):
            db.execute("COMMIT")
        with pytest.raises(sqlite3.OperationalError, match="I/O"):
            assert db.execute(then).fetchall() in ([], [(1,)], [(20000,)])
            db.execute("COMMIT")
        assert not db.in_transaction
        db.execute("INSERT INTO log VALUES (3)")
        assert driver.execute("SELECT * FROM log").fetchall() == db.execute("SELECT * FROM log").fetchall() == [(3,)]


@pytest.mark.parametrize("where", ["client", "follower"])
def test_after_another_commit_it_fails_as_busy_and_a_read_goes_on(nodes, uri, where):
    with connect(uri) as db, connect(uri) as reader:
        db.executescript("BEGIN; INSERT INTO log VALUES (1)")
        reader.execute("BEGIN")
        assert value(reader, "SELECT count(*) FROM log") == 0
        nodes.kill(nodes.leader())
        with nodes.driver() as driver:
            driver.execute("UPDATE t SET n = 5")
            with pytest.raises(sqlite3.OperationalError) as refused:
                db.execute("COMMIT")
            assert (refused.value.sqlite_errorname, db.in_transaction) == ("SQLITE_BUSY", True)
            db.execute("ROLLBACK")
            assert value(driver, "SELECT count(*) FROM log") == value(db, "SELECT count(*) FROM log") == 0
        assert value(reader, "SELECT sum(n) FROM u") == 0
        if where == "follower":
            assert value(reader, "SELECT sum(n) FROM t") == 0
        else:
            # Only the lost leader had the pages that were replaced since.
            with pytest.raises(sqlite3.OperationalError, match="locked"):
                value(reader, "SELECT sum(n) FROM t")
        reader.execute("ROLLBACK")
        assert value(reader, "SELECT sum(n) FROM t") == 2000


class Cutter:
    """Stands in front of a node. Once it is armed, it cuts the connection that next sends pages."""

    def __init__(self, address, target):
        self.target, self.is_armed, self.passes_request = target, False, True
        self.has_cut, self.may_go_on = threading.Event(), threading.Event()
        self.listener = socket.create_server(address)
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with suppress(OSError):
            while True:
                client = self.listener.accept()[0]
                try:
                    node, is_cut = socket.create_connection(self.target), threading.Event()
                except ConnectionRefusedError:
                    client.close()
                    continue
                for direction in self.pass_requests, self.pass_answers:
                    threading.Thread(target=direction, args=(client, node, is_cut), daemon=True).start()

    def run(self, statement, passes_request, meanwhile):
        """The client learns of the cut after `meanwhile`, whose nodes would end with another thread than this."""
        self.is_armed, self.passes_request = True, passes_request
        with ThreadPoolExecutor(1) as thread:
            done = thread.submit(statement)
            try:
                assert self.has_cut.wait(60)
                meanwhile()
            finally:
                self.may_go_on.set()
            done.result()

    def pass_requests(self, client, node, is_cut):
        with suppress(OSError), client, node:
            while data := client.recv(1 << 20):
                # A COMMIT is the last request of its message: EXEC, with COMMITS_BATCH.
                if self.is_armed and b"\x05\x00\x34\x4e" in data[-32:]:
                    self.is_armed = False
                    is_cut.set()
                    if self.passes_request:
                        node.sendall(data)
                    else:
                        node.shutdown(socket.SHUT_RDWR)
                    self.has_cut.set()
                    self.may_go_on.wait()
                    client.shutdown(socket.SHUT_RDWR)
                    return
                node.sendall(data)
            node.shutdown(socket.SHUT_RDWR)

    def pass_answers(self, client, node, is_cut):
        with suppress(OSError):
            while (data := node.recv(1 << 20)) and not is_cut.is_set():
                client.sendall(data)
            if not is_cut.is_set():
                client.shutdown(socket.SHUT_RDWR)


class Behind(Members):
    def options(self, index):
        return [*self.arguments, "--bind", f"{self.host_of(index)}:9002"]


@pytest.fixture
def cut(tmp_path):
    nodes = Behind(tmp_path, 1)
    cutter = Cutter((nodes.host_of(0), 9001), (nodes.host_of(0), 9002))
    with cutter.listener, nodes:
        yield nodes, cutter
        cutter.listener.shutdown(socket.SHUT_RDWR)


@pytest.mark.parametrize("size", [10, 2 << 20, 9 << 20], ids=["shared", "own entry", "parts"])
@pytest.mark.parametrize("then", ["nothing", "a commit", "a restart"])
@pytest.mark.parametrize("arrives", [True, False])
def test_a_commit_without_an_answer_is_settled(cut, arrives, then, size):
    def meanwhile():
        with nodes.driver() as driver:
            if arrives:
                until("the commit", lambda: value(driver, "SELECT count(*) FROM log") == 1)
            if then != "nothing":
                driver.execute("INSERT INTO log VALUES ('other')")
        if then == "a restart":
            nodes.kill(0)
            nodes.restart(0)

    nodes, cutter = cut
    with connect(nodes.uri()) as db:
        db.execute("CREATE TABLE log (a)")
        with nullcontext() if arrives or then == "nothing" else pytest.raises(sqlite3.OperationalError, match="locked"):
            cutter.run(lambda: db.execute("INSERT INTO log VALUES (randomblob(?))", (size,)), arrives, meanwhile)
        assert value(db, "SELECT count(*) FROM log WHERE a <> 'other'") == (arrives or then == "nothing")


def test_an_outcome_that_cannot_be_learnt_has_its_own_code(cut):
    nodes, cutter = cut
    with connect(nodes.uri("timeout=2s")) as db:
        db.execute("CREATE TABLE log (a)")
        with pytest.raises(sqlite3.OperationalError) as first:
            cutter.run(lambda: db.execute("INSERT INTO log VALUES (1)"), True, lambda: nodes.kill(0))
        with pytest.raises(sqlite3.OperationalError) as second:
            db.execute("INSERT INTO log VALUES (1)")
        assert (first.value.sqlite_errorcode, second.value.sqlite_errorcode) == (OUTCOME_UNKNOWN, NOT_LEADER)
        nodes.restart(0)
        db.execute("INSERT INTO log VALUES (2)")


def test_the_ids_of_commits_disturb_no_copy(tmp_path):
    with connect(f"file:{tmp_path}/data?vfs=quorate&node_linger=0") as db:
        db.execute("CREATE TABLE log (a)")
        for size in 10, 2 << 20, 9 << 20:
            db.execute("INSERT INTO log VALUES (randomblob(?))", (size,))
    cli("backup", tmp_path / "data", tmp_path / "copy")
    with connect(f"file:{next(tmp_path.glob('copy/*/main.sqlite'))}") as copy:
        assert value(copy, "SELECT count(*) FROM log") == 3


def test_half_of_a_statement_is_never_committed(tmp_path):
    """SQLite rolls back only after an I/O error, which a wrong certificate is not."""
    good, bad = Certificates(tmp_path / "good"), Certificates(tmp_path / "bad")
    good.issue("writer", "write", "test")
    with Members(tmp_path / "nodes", 1, good.of_node) as nodes:

        def restart(certificates):
            nodes.kill(0)
            nodes.arguments = certificates.of_node
            nodes.restart(0)

        uri = nodes.uri(good.options("writer"))
        with connect(uri) as db:
            db.executescript(
                f"CREATE TABLE t AS {FILL}; CREATE INDEX large ON t (id, zeroblob(500)); CREATE INDEX small ON t (n)"
            )
        with connect(uri) as db:
            db.executescript("BEGIN; INSERT INTO t (id, n) VALUES (5000, 0)")
            restart(bad)
            with pytest.raises(sqlite3.OperationalError):
                db.execute("INSERT INTO t (id, n) VALUES (1, 0)")
            restart(good)
            with pytest.raises(sqlite3.OperationalError):
                db.execute("COMMIT")
            assert (value(db, "PRAGMA integrity_check"), value(db, "SELECT count(*) FROM t")) == ("ok", 400)


def test_the_cache_of_a_process_does_not_outlive_a_node_that_gets_an_older_copy(tmp_path):
    """The copy's node begins the same term once more."""
    with Members(tmp_path / "nodes", 1) as nodes:
        with nodes.driver() as driver:
            driver.execute("CREATE TABLE t AS SELECT 'kept'")
        nodes.kill(0)
        shutil.copytree(nodes.folder(0), tmp_path / "copy", ignore=shutil.ignore_patterns("*.sock"))
        nodes.restart(0)
        with connect(nodes.uri()) as idle:
            idle.executescript("INSERT INTO t VALUES ('gone');" * 3)
            with connect(nodes.uri()) as db:
                assert value(db, "SELECT count(*) FROM t") == 4
            nodes.kill(0)
            shutil.rmtree(nodes.folder(0))
            shutil.copytree(tmp_path / "copy", nodes.folder(0))
            nodes.restart(0)
            with nodes.driver() as driver, connect(nodes.uri()) as db:
                driver.executescript("".join(f"PRAGMA user_version = {number};" for number in range(1, 10)))
                assert db.execute("SELECT * FROM t").fetchall() == [("kept",)]
