"""What the VFS and the node refuse, and what they say then."""

import random
import sqlite3
import struct
import subprocess
import sys
from contextlib import closing, suppress

import pytest
from dqlite_testing import STOCK_NODE, DqliteNodes, wire
from places import Members, connect, value
from support import Certificates, host

OPENS_PAGES = 0x50414745 << 32
VIEW, VIEW_PAGES, OUTCOME = 18, 20, 22


@pytest.fixture
def refusal(capfd):
    def run(uri, sql="SELECT * FROM sqlite_schema"):
        """Return the name of the error, and its cause."""
        capfd.readouterr()
        with pytest.raises(sqlite3.Error) as refused, connect(uri) as db:
            db.executescript(sql)
        return refused.value.sqlite_errorname, capfd.readouterr().err

    return run


@pytest.mark.parametrize(
    ("name", "cause"),
    [
        ("missing/data?", "there is no directory"),
        ("data?mode=rw&", "there is no directory"),
        ("file.db?", "quorate restore FILE"),
        (".?", "has no database, but other files"),
        ("data?timout=1s&", 'did you mean "timeout"'),
        ("data?immutable=1&", "use mode=ro"),
        ("data?on_connect=PRAGMA foreign_keys = ON&", "is for the driver"),
        ("data?host=nowhere&", "port"),
        ("file:data%3Fhost=nowhere?", "has taken a URI for a path"),
    ],
)
def test_a_wrong_place_is_refused_and_left_alone(refusal, tmp_path, name, cause):
    (tmp_path / "file.db").write_text("the user's")
    code, message = refusal(f"file:{tmp_path}/{name}vfs=quorate")
    assert code == "SQLITE_CANTOPEN" and cause in message
    assert [(file.name, file.read_text()) for file in tmp_path.iterdir()] == [("file.db", "the user's")]


def test_files_beside_the_directory_are_no_journal_of_it(tmp_path):
    for ending in "journal", "wal":
        (tmp_path / f"data-{ending}").write_text("the user's")
    with connect(f"file:{tmp_path}/data?vfs=quorate&node_linger=0") as db:
        db.executescript(
            "CREATE TABLE t (a); PRAGMA journal_mode = PERSIST; INSERT INTO t VALUES (1); PRAGMA journal_mode = DELETE"
        )
    assert [file.read_text() for file in tmp_path.glob("data-[jw]*")] == ["the user's"] * 2


@pytest.mark.parametrize("size", [1024, 8192])
@pytest.mark.parametrize("is_empty", [True, False])
def test_a_copy_with_another_page_size_changes_nothing(tmp_path, size, is_empty):
    with connect(f"file:{tmp_path}/source.db") as source, connect(f"file:{tmp_path}/data?vfs=quorate&node_linger=0") as db:
        source.executescript(f"PRAGMA page_size = {size}; CREATE TABLE other AS SELECT randomblob(50000)")
        if not is_empty:
            db.execute("CREATE TABLE t (a)")
        with pytest.raises(sqlite3.OperationalError, match="readonly"):
            source.backup(db)
        assert "4096 bytes" in value(db, "PRAGMA quorate_error")
        with connect(f"file:{tmp_path}/data?vfs=quorate") as other:
            assert value(other, "SELECT count(*) FROM sqlite_schema") == (not is_empty)


def test_a_stock_server_is_refused(refusal, tmp_path):
    with DqliteNodes(tmp_path, host(), 1, program=STOCK_NODE) as nodes:
        code, message = refusal(f"file:test?vfs=quorate&host={nodes.address(0)}")
    assert code == "SQLITE_CANTOPEN" and "use the driver" in message


def test_a_quota_refuses_a_commit_and_keeps_the_connection(tmp_path):
    with connect(f"file:{tmp_path}/data?vfs=quorate&quota=4MiB&node_linger=0") as db:
        db.execute("CREATE TABLE t (a)")
        for size in 5, 30:
            with pytest.raises(sqlite3.OperationalError, match="full"):
                db.execute("INSERT INTO t VALUES (randomblob(?))", (size << 20,))
            assert "quota" in value(db, "PRAGMA quorate_error")
        db.execute("INSERT INTO t VALUES (1)")
        assert db.execute("SELECT * FROM t").fetchall() == [(1,)]


def test_roles_hold(refusal, tmp_path):
    tls = Certificates(tmp_path / "tls")
    for name, role, database in ("reader", "read", "test"), ("writer", "write", "test"), ("stranger", "write", "other"):
        tls.issue(name, role, database)
    with Members(tmp_path / "nodes", 1, tls.of_node) as nodes:
        with connect(nodes.uri(tls.options("writer"))) as db:
            db.execute("CREATE TABLE t AS SELECT 1 AS a")
        with connect(nodes.uri(tls.options("reader"))) as db:
            assert value(db, "SELECT a FROM t") == 1
        for name, sql in ("reader", "DELETE FROM t"), ("stranger", "SELECT * FROM t"):
            code, message = refusal(nodes.uri(tls.options(name)), sql)
            assert code == "SQLITE_AUTH" and f'"{name}"' in message


def test_a_schema_that_the_node_cannot_read_does_not_concern_it(tmp_path):
    with Members(tmp_path, 1) as nodes:
        for sql in (
            "CREATE TABLE t (a); CREATE VIEW v AS SELECT 1; UPDATE sqlite_schema SET sql = 'LATER' WHERE name = 'v'",
            "INSERT INTO t VALUES (1)",
        ):
            with connect(nodes.uri()) as db:
                db.executescript(f"PRAGMA writable_schema = ON; {sql}")


class PageClient(wire.Client):
    def __init__(self, address):
        super().__init__(address, 30)
        self.socket.sendall(
            wire.request(wire.OPEN, wire.text("test") + wire.word(OPENS_PAGES) + wire.text(""), extra=wire.OPENS_NATIVE)
        )
        self.receive()

    def copy(self, action, first, second, name=""):
        return self.ask(wire.COPY, b"".join(map(wire.word, (action, first, second))) + wire.text(name))

    def entry_and_size(self):
        return struct.unpack_from("<QQ", self.copy(VIEW, 0, 0), 16)

    def put(self, pages, size, base):
        items = b"".join(wire.word(number) + page for number, page in pages)
        self.ask(wire.EXEC_SQL, wire.word(0) + wire.text(f"SELECT quorate_put_pages(x'{items.hex()}', {size}, {base}, 1)"))


def test_pages_need_the_lock_and_the_present_base(tmp_path):
    with Members(tmp_path, 1) as nodes, nodes.driver() as driver:
        driver.execute("CREATE TABLE t AS SELECT 1 AS a")
        with closing(PageClient(nodes.address(0))) as client:
            entry, size = client.entry_and_size()
            old = [(2, client.copy(VIEW_PAGES, entry, 2 << 16 | 1))]
            with pytest.raises(wire.Failure, match="code 21"):
                client.put(old, size, entry)
            driver.execute("UPDATE t SET a = 2")
            for base in entry, 0:
                client.exec("BEGIN IMMEDIATE")
                with pytest.raises(wire.Failure, match="code 517"):
                    client.put(old, size, base)
                with pytest.raises(wire.Failure):
                    client.exec("COMMIT")
            for sql in "SELECT * FROM t", "DELETE FROM t", "SAVEPOINT a", "PRAGMA page_size", "SELECT random()":
                with pytest.raises(wire.Failure, match=r"not authorized|prohibited"):
                    client.exec(sql)
        assert value(driver, "SELECT a FROM t") == 2
        with pytest.raises(Exception, match="no such function"):
            driver.execute("SELECT quorate_put_pages(x'', 1, 1, 1)")


def test_no_page_stops_a_node_or_touches_another_database(tmp_path, seed):
    def damaged(page):
        page = bytearray(page)
        for _ in range(chance.choice([0, 1, 1, 3])):
            page[chance.randrange(chance.choice([108, 4096]))] = chance.choice([0, 1, 255, chance.randrange(256)])
        return bytes(page)

    chance, commits = random.Random(seed), 0
    with Members(tmp_path, 3, ["--snapshot-threshold", "64", "--snapshot-trailing", "64"]) as nodes:
        with connect(nodes.uri("database=other")) as other, connect(nodes.uri()) as db:
            for one in other, db:
                one.execute("CREATE TABLE t AS SELECT 7 AS a, randomblob(20000)")
        with closing(PageClient(leader := nodes.address(nodes.leader()))) as client:
            first = client.copy(VIEW_PAGES, client.entry_and_size()[0], 1 << 16 | 1)
            for _ in range(600):
                entry, size = client.entry_and_size()
                new_size = max(1, size + chance.choice([0, 0, 0, 1, 2, -1, -2, -size]))
                numbers = {
                    chance.randint(1, new_size),
                    *range(size + 1, new_size + 1),
                    *chance.choice([[1], [1], [], [0], [size + 9], [1 << 32]]),
                }
                header = first[:28] + struct.pack(">I", chance.choice([new_size] * 5 + [0, 1 << 31])) + first[32:]
                pages = [(number, damaged(header) if number == 1 else chance.randbytes(4096)) for number in sorted(numbers)]
                client.exec("BEGIN IMMEDIATE")
                try:
                    client.put(pages, chance.choice([new_size] * 5 + [0, size]), entry)
                    client.exec("COMMIT")
                    commits += 1
                except wire.Failure:
                    with pytest.raises(wire.Failure):
                        client.exec("COMMIT")
                with suppress(wire.Failure):
                    action, bits = chance.choice([VIEW, VIEW_PAGES, OUTCOME]), chance.choice([4, 18, 64])
                    client.copy(action, chance.choice([0, 1, entry, -1]), chance.getrandbits(bits))
                with suppress(wire.Failure), closing(wire.Client(leader, 30)) as reader:
                    reader.open("test").query("PRAGMA integrity_check")
        assert commits > 60
        for index in range(3):
            assert nodes.running(index).poll() is None
            nodes.kill(index)
            nodes.restart(index)
        with connect(nodes.uri("database=other")) as other:
            assert (value(other, "SELECT a FROM t"), value(other, "PRAGMA integrity_check")) == (7, "ok")


@pytest.mark.parametrize("mode", ["ro", "rw"])
def test_a_mistyped_name_is_no_new_database_without_the_mode_for_that(refusal, tmp_path, mode):
    with Members(tmp_path, 1) as nodes, connect(nodes.uri(f"mode={mode}")) as early:
        code, message = refusal(nodes.uri(f"mode={mode}"))
        assert code == "SQLITE_CANTOPEN" and "never been written" in message
        with connect(nodes.uri()) as db:
            db.execute("CREATE TABLE t AS SELECT 1")
        assert value(early, "SELECT * FROM t") == 1


@pytest.mark.parametrize(("size", "answer"), [(4096, []), (8192, [("4096",)])])
def test_a_page_size_is_answered_without_an_error(tmp_path, size, answer):
    with connect(f"file:{tmp_path}/data?vfs=quorate&node_linger=0") as db:
        assert db.execute(f"PRAGMA page_size = {size}").fetchall() == answer


def test_vacuum_into_leaves_a_database_alone(tmp_path):
    target = f"file:{tmp_path}/target?vfs=quorate&node_linger=0"
    with connect(":memory:") as db, connect(target) as other:
        other.execute("PRAGMA user_version = 42")
        with pytest.raises(sqlite3.OperationalError, match="output file already exists"):
            db.executescript(f"CREATE TABLE t (a); VACUUM INTO '{target}'")
        assert value(other, "PRAGMA user_version") == 42


@pytest.mark.parametrize("name", ["missing/data", "data?mode=ro"])
def test_as_the_default_it_refuses_a_missing_path_at_the_open(tmp_path, name):
    program = """
import os, sqlite3, sys
loader = sqlite3.connect(":memory:")
loader.enable_load_extension(True)
loader.load_extension(os.environ["QUORATE_LIBRARY"], entrypoint="sqlite3_quorate_default_init")
sqlite3.connect(sys.argv[1], uri=True)
"""
    done = subprocess.run([sys.executable, "-c", program, f"file:{tmp_path}/{name}"], capture_output=True, text=True)
    assert "there is no directory" in done.stderr and "unable to open" in done.stderr
