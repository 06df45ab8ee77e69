"""The option `extensions`, with the library of extension.c. test_real_extensions.py has those of others."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from urllib.parse import quote

import pytest
import quorate
from cluster import loopback
from dqlite_testing import DqliteNodes
from dqlite_testing.cluster import FAST_ELECTIONS
from dqlite_testing.node import Node, NotReady, default_program
from processes import wait_for

SCHEMA = """
    CREATE TABLE word (text TEXT COLLATE by_length PRIMARY KEY, n, doubled AS (twice(n)) STORED) WITHOUT ROWID;
    CREATE INDEX by_twice ON word (twice(n));
    CREATE VIRTUAL TABLE stored USING digits;
    CREATE TABLE plain AS SELECT 'é' AS text;
    INSERT INTO word VALUES ('apple', 1), ('fig', 2), ('pear', 3)
"""
QUERY = "SELECT group_concat(text || doubled), (SELECT sum(digit) FROM stored), upper('a') FROM word"
ANSWER = ("fig4,pear6,apple2", 45, "<a>")
OVERRIDDEN = "SELECT upper(text) FROM plain"


def build(file: Path, also: str = "(void)0", entry: str = "sqlite3_extension_init") -> Path:
    file.parent.mkdir(exist_ok=True)
    source = Path(__file__).with_name("extension.c")
    subprocess.run(["cc", "-shared", "-fPIC", f"-DALSO={also}", f"-DENTRY={entry}", "-o", file, source], check=True)
    return file


@pytest.fixture(scope="module")
def library(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return build(tmp_path_factory.mktemp("extension") / "a, \\ü" / "libOur_2nd.1.so", entry="sqlite3_ournd_init")


@pytest.fixture
def url(tmp_path: Path) -> str:
    return f"dqlite://{tmp_path}/data/main"


def cli(*words: str | Path, status: int = 0) -> str:
    done = subprocess.run([default_program(), *words], capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


def python(program: str, *words: str | Path, **environment: str) -> str:
    command = [sys.executable, "-c", f"import sys, quorate\n{program}", *words]
    return subprocess.check_output(command, env=os.environ | environment, text=True, timeout=60)


def fill(pool: quorate.Pool) -> None:
    for statement in SCHEMA.split(";"):
        pool.exec(statement)


@contextmanager
def running(*command: str | Path) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


@pytest.mark.parametrize("process", ["separate", "caller"])
def test_each_query_has_the_extension(url: str, library: Path, process: str) -> None:
    with quorate.Pool(url, extensions=[library, library], node_process=process) as pool, quorate.Pool(url) as other:
        fill(pool)
        for one in (pool, other):
            assert one.query_row(QUERY) == ANSWER
            assert {one.query_row(OVERRIDDEN) for _ in range(50)} == {("<é>",)}
        with pytest.raises(quorate.Error, match="not authorized: load_extension"):
            pool.query_row("SELECT load_extension(?)", (str(library),))
        # Another node of the process has none of it.
        with quorate.Pool(":memory:", node_process=process) as plain:
            assert plain.query_row("SELECT upper('a')") == ("A",)


def test_a_reader_asks_a_node_that_has_got_an_extension_since_it_connected(url: str, library: Path) -> None:
    # A connection opens its reader at the second query that could use one.
    program = (
        "import quorate, sys\n"
        "url, query = sys.argv[1:]\n"
        "pool = quorate.Pool(url, log=lambda _, text: 'in process' in text and print(text.split()[-1]))\n"
        "pool.exec('CREATE TABLE plain AS SELECT 1 AS text')\n"
        "held = [pool.connection(autocommit=True) for _ in range(5)]\n"
        "rows = {one.execute(query).fetchall()[0] for count, one in enumerate(held) for _ in range(count)}\n"
        "print(rows, pool.stats()['local_reads'] > 0)\n"
        "input()\n"
        "print({one.execute(query).fetchall()[0] for one in held * 10})\n"
        "input()"
    )
    with running(sys.executable, "-uc", program, url, OVERRIDDEN) as reader:
        assert reader.stdin and reader.stdout
        host = int(reader.stdout.readline())
        assert reader.stdout.readline() == "{('1',)} True\n"
        reader.send_signal(signal.SIGSTOP)
        os.waitpid(reader.pid, os.WUNTRACED)
        os.kill(host, signal.SIGKILL)
        with quorate.Pool(url, extensions=library) as pool:
            pool.exec("UPDATE plain SET text = 2")
            reader.send_signal(signal.SIGCONT)
            reader.stdout.readline()
            print(file=reader.stdin, flush=True)
            assert reader.stdout.readline() == "{('<2>',)}\n"


def test_a_follower_without_the_extension_asks_the_leader(library: Path, tmp_path: Path) -> None:
    class Nodes(DqliteNodes):
        def node_id(self, index: int) -> None:
            return None

    with Nodes(tmp_path / "nodes", loopback(), 2, arguments=["--extension", library]) as nodes:
        address, options = f"{loopback()}:9003", {"join": nodes.address(0), "max_staleness": "1h", "node_linger": 0}
        with quorate.Pool(f"dqlite://{tmp_path}/third/main", address=address, **options) as follower:
            fill(follower)
            with quorate.Cluster(nodes.url()) as cluster:
                wait_for("three voters", lambda: [str(node.role) for node in cluster.nodes()] == ["voter"] * 3 or None)
            assert {follower.query_row(OVERRIDDEN) for _ in range(1000)} == {("<é>",)}


def test_a_path_is_written_as_for_sqlite(url: str, library: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    build(tmp_path / "geo2.so", entry="sqlite3_geo2_init")
    (tmp_path / "geo2").mkdir()
    escaped = str(library).replace("\\", "\\\\").replace(",", "\\,")
    for value in ("./geo2", "./geo2.so", escaped.removesuffix(".so"), f"./geo2, {escaped}"):
        with quorate.Pool(f"{url}?extensions={quote(value)}") as pool:
            assert pool.query_row("SELECT twice(2)") == (4,)
    with pytest.raises(quorate.Error, match=r"cannot load the extension geo2.so: .* write \./NAME"):
        quorate.Pool(url, extensions="geo2.so")
    program = "db = quorate.connect(':memory:'); db.load_extension('geo2'); print(*db.execute('SELECT twice(2)'))"
    assert python(program, QUORATE_EXTENSIONS="geo2", LD_LIBRARY_PATH=str(tmp_path)) == "(4,)\n"


@pytest.mark.parametrize(
    ("also", "cause"),
    [
        ('*message = sqlite3_mprintf("no licence"); return SQLITE_ERROR', "its entry point has failed: no licence; correct"),
        ("return SQLITE_NOMEM", "its entry point has failed: out of memory"),
        ('sqlite3_exec(db, "CREATE TABLE own (n)", 0, 0, 0)', "other SQL than a SELECT without tables"),
        ('sqlite3_stmt *kept; sqlite3_prepare(db, "SELECT 1", -1, &kept, 0)', "leaves a prepared statement"),
        ("sqlite3_commit_hook(db, on_commit, 0)", "needs the hook itself that it sets with sqlite3_commit_hook"),
        ("sqlite3_progress_handler(db, 1, on_commit, 0)", "sqlite3_progress_handler"),
        ("void absent(void); absent()", "undefined symbol: absent; check that"),
        ("abort()", "an extension may be at fault"),
    ],
)
def test_an_extension_that_fails_stops_the_start(url: str, tmp_path: Path, also: str, cause: str) -> None:
    with pytest.raises(quorate.Error, match=cause):
        quorate.Pool(url, extensions=build(tmp_path / "bad.so", also))


def test_a_file_that_does_not_load_stops_the_start(library: Path, tmp_path: Path) -> None:
    (tmp_path / "text.so").write_text("no library " * 20)
    (tmp_path / "cut.so").write_bytes(library.read_bytes()[:5000])
    shutil.copy(library, tmp_path / "other1.so")
    for name, cause in [
        ("missing", "missing: cannot open shared object file"),
        ("text", "text.so: invalid ELF header"),
        ("cut", "the file is incomplete"),
        ("other1", "no entry point sqlite3_extension_init or sqlite3_other_init or sqlite3_other1_init; if that is"),
    ]:
        arguments = ["--extension", str(library), "--extension", str(tmp_path / name)]
        with Node(f"{loopback()}:9001", tmp_path / "data", tmp_path / "log", arguments=arguments) as node:
            with pytest.raises(NotReady, match=f"cannot load the extension {tmp_path}/{name}.*{cause}"):
                node.wait_until_ready()
            assert node.wait() != 0
    with Node(f"{loopback()}:9001", tmp_path / "data", tmp_path / "log", arguments=["--extension", library]) as node:
        node.wait_until_ready()


def test_a_library_that_another_sqlite_has_loaded_is_refused(url: str, library: Path) -> None:
    program = (
        "import ctypes; ctypes.CDLL(sys.argv[2], int(sys.argv[3]))\n"
        "try: quorate.Pool(sys.argv[1], extensions=sys.argv[2:3], node_process='caller')\n"
        "except quorate.Error as error: print(error)"
    )
    for mode in (os.RTLD_LOCAL, os.RTLD_GLOBAL):
        assert "another SQLite of this process" in python(program, url, library, str(mode))


def test_an_entry_point_may_do_what_is_usual(tmp_path: Path) -> None:
    also = (
        "if (calls == 1) sqlite3_auto_extension((void (*)(void))add_later);"
        "sqlite3_reset_auto_extension(); sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_LOAD_EXTENSION, 1, 0);"
        'return sqlite3_exec(db, "SELECT fts5(NULL), twice(1)", 0, 0, message) ?: SQLITE_OK_LOAD_PERMANENTLY'
    )
    file = build(tmp_path / "usual.so", also)
    with quorate.Pool(":memory:", extensions=file, node_process="caller") as pool:
        assert pool.query_row("SELECT later(2), md5('') IS NOT NULL") == (4, 1)
        with pytest.raises(quorate.Error, match="not authorized: load_extension"):
            pool.query_row("SELECT load_extension(?)", (str(file),))
        with quorate.Pool(":memory:", node_process="caller") as plain, pytest.raises(quorate.Error, match="no such function"):
            plain.query_row("SELECT later(2)")


def test_a_statement_keeps_to_the_rules_of_the_node(url: str, library: Path) -> None:
    with quorate.Pool(url, extensions=library) as pool:
        pool.exec("CREATE TABLE t (n)")
        assert pool.query_row("SELECT hoard(1), hoard(64)") == (1, 0)
        for statement in ("SELECT take_hook()", "INSERT INTO t VALUES (take_hook())"):
            with pytest.raises(quorate.Error, match="has called sqlite3_commit_hook"):
                pool.exec(statement)
        assert pool.exec("INSERT INTO t VALUES (1)") and pool.query_row("SELECT count(*) FROM t") == (1,)


def test_a_function_writes_only_in_the_transaction_of_its_client(url: str, library: Path) -> None:
    with quorate.Pool(url, extensions=library), closing(quorate.connect(url, isolation_level=None)) as db:
        db.execute("CREATE TABLE t (n)")
        with pytest.raises(quorate.DatabaseError, match="readonly"):
            db.execute("SELECT run('INSERT INTO t VALUES (1)')")
        for statement in ("SELECT run('SAVEPOINT s')", "INSERT INTO t VALUES (run('BEGIN'))"):
            with pytest.raises(quorate.DatabaseError, match="cannot begin or end a transaction"):
                db.execute(statement)
        db.execute("BEGIN IMMEDIATE")
        db.execute("SELECT run('SAVEPOINT s; INSERT INTO t VALUES (2); RELEASE s')")
        with pytest.raises(quorate.DatabaseError, match="cannot begin or end a transaction"):
            db.execute("SELECT run('COMMIT; BEGIN; INSERT INTO t VALUES (3); COMMIT')")
        assert db.execute("SELECT keep('RELEASE a')").fetchall() == [(0,)]
        db.execute("COMMIT")
        db.execute("SAVEPOINT a").execute("INSERT INTO t VALUES (4)").execute("SELECT run('SAVEPOINT a; RELEASE a')")
        with pytest.raises(quorate.DatabaseError, match="cannot begin or end a transaction"):
            db.execute("SELECT run('RELEASE a; INSERT INTO t VALUES (5)')")
        assert db.execute("SELECT keep(NULL)").fetchall() == [(23,)]  # SQLITE_AUTH
        db.execute("ROLLBACK")
        assert db.execute("SELECT n, file_name() FROM t").fetchall() == [(2, "")]


def test_no_connection_lacks_an_extension_that_fails_later(tmp_path: Path) -> None:
    file = build(tmp_path / "moody.so", f'if (access("{tmp_path}/fails", F_OK) == 0) return SQLITE_CANTOPEN')
    with DqliteNodes(tmp_path / "nodes", loopback(), 1, arguments=["--extension", file]) as nodes:
        (tmp_path / "fails").touch()
        with quorate.Pool(nodes.url()) as pool:
            with pytest.raises(quorate.Error):
                pool.query_row("SELECT 1", timeout=0.5)
            cause = "cannot give a connection the extension moody: its entry point has failed: unable to open"
            wait_for("the warning", lambda: cause in nodes.running(0).output() or None)
            (tmp_path / "fails").unlink()
            assert pool.query_row("SELECT twice(2)") == (4,)


def test_a_node_that_runs_without_the_extension_is_refused(url: str, library: Path, tmp_path: Path) -> None:
    other, refusal = build(tmp_path / "other" / library.name, "calls++"), "already runs, without the extension"
    with quorate.Pool(url, extensions=other) as pool:
        with pytest.raises(quorate.Error, match=refusal):
            quorate.Pool(url, extensions=library)
        assert refusal in cli("sql", f"{url}?extensions={build(tmp_path / 'third.so')}", "SELECT 1", status=2)
        with quorate.Pool(url, extensions=shutil.copy(other, tmp_path / "copy.so")):
            assert pool.query_row("SELECT twice(2)") == (4,)
    with Node(f"{loopback()}:9001", tmp_path / "served", tmp_path / "log") as node:
        node.wait_until_ready()
        with pytest.raises(quorate.Error, match=refusal):
            quorate.Pool(f"dqlite://{tmp_path}/served/main", extensions=library)


def test_an_archiver_leaves_the_start_to_a_program_with_extensions(url: str, library: Path, tmp_path: Path) -> None:
    with quorate.Pool(url, extensions=library) as pool:
        fill(pool)
    with running(default_program(), "backup", "--follow", tmp_path / "data", tmp_path / "archive"):
        restore = [default_program(), "restore", tmp_path / "archive", tmp_path / "restored"]
        wait_for("a base backup", lambda: subprocess.call(restore) == 0 or None)
        hosts: list[int] = []

        def note(level: object, message: str) -> None:
            hosts.extend(map(int, re.findall(r"runs in process (\d+)", message)))

        with quorate.Pool(url, extensions=library, log=note) as pool, quorate.Pool(url) as plain:
            assert pool.query_row(QUERY) == ANSWER
            os.kill(hosts[-1], signal.SIGKILL)
            assert "<a>" in cli("sql", url, "SELECT upper('a')")
            assert plain.query_row(QUERY) == ANSWER
    with quorate.Pool(f"dqlite://{tmp_path}/restored/main", extensions=library) as pool:
        assert pool.query_row(QUERY) == ANSWER


def test_the_tools_need_no_library(url: str, library: Path, tmp_path: Path) -> None:
    with quorate.Pool(url, extensions=library) as pool:
        fill(pool)
    restored = f"dqlite://{tmp_path}/restored/main"
    cli("backup", tmp_path / "data", tmp_path / "backups")
    cli("restore", tmp_path / "backups", tmp_path / "restored")
    cli("restore", tmp_path / "backups", tmp_path / "restored", "--replace")
    cli("dump", restored, tmp_path / "dump")
    cli("restore", tmp_path / "dump/main", f"dqlite://{tmp_path}/restored/second")
    cli("check", restored)
    assert "USING digits" in cli("sql", restored, ".schema") and "stored" in cli("sql", restored, ".tables")
    assert "no such module: digits" in cli("sql", restored, "SELECT * FROM stored", status=1)
    for name in ("main", "second"):
        with quorate.Pool(f"dqlite://{tmp_path}/restored/{name}", extensions=library) as pool:
            assert pool.query_row(QUERY) == ANSWER


@pytest.mark.parametrize(
    "schema",
    [
        "CREATE TABLE t (a); CREATE INDEX i ON t (upper(a))",
        "CREATE TABLE t (a); CREATE INDEX i ON t (a) WHERE upper(a) = 'X'",
        "CREATE TABLE t (a, b AS (upper(a)) UNIQUE)",
        "CREATE TABLE t (a COLLATE NOCASE UNIQUE)",
    ],
)
def test_a_replaced_function_is_no_damage(url: str, tmp_path: Path, schema: str, monkeypatch: pytest.MonkeyPatch) -> None:
    file = build(tmp_path / "own.so", 'sqlite3_create_collation(db, "NOCASE", SQLITE_UTF8, NULL, by_length)')
    with quorate.Pool(url, extensions=file) as pool:
        pool.exec(f"{schema}; INSERT INTO t (a) VALUES ('x'), ('bb'), ('aaa'), ('X')")
        assert "checked only in part" in cli("backup", tmp_path / "data", tmp_path / "backups")
    # Nothing else tells it from damage.
    assert "is damaged" in cli("backup", tmp_path / "data", tmp_path / "backups", status=1)
    assert "is damaged" in cli("restore", tmp_path / "backups", tmp_path / "refused", status=1)
    monkeypatch.setenv("QUORATE_EXTENSIONS", str(file))
    assert "checked only in part" in cli("backup", tmp_path / "data", tmp_path / "backups")
    cli("restore", tmp_path / "backups", tmp_path / "restored")
    with quorate.Pool(f"dqlite://{tmp_path}/restored/main", extensions=file) as pool:
        assert pool.query_row("PRAGMA integrity_check") == ("ok",)


def test_check_names_a_node_with_another_list(library: Path, tmp_path: Path) -> None:
    with DqliteNodes(tmp_path / "nodes", loopback(), 3, arguments=[*FAST_ELECTIONS, "--extension", library]) as nodes:
        assert "each node has libOur_2nd.1 (SHA-256 " in cli("check", nodes.url())
        other = build(tmp_path / library.name, "calls++")
        for arguments, status, text in [([], 1, "; none at "), (["--extension", other], 0, "different files")]:
            nodes.kill(2)
            nodes.arguments = [*FAST_ELECTIONS, *arguments]
            nodes.restart(2)
            nodes.leader()
            report = " ".join(cli("check", nodes.url(), status=status).split())
            assert text in report and (status == 0 or text + nodes.address(2) in report)


def test_load_extension_compares_the_content(url: str, library: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    copy, other = shutil.copy(library, tmp_path / "copy.so"), build(tmp_path / library.name, "calls++")
    with (
        closing(quorate.connect(f"dqlite://{tmp_path}/without/main")) as db,
        pytest.raises(quorate.NotSupportedError) as refusal,
    ):
        db.load_extension(str(library))
    [advice] = re.findall(r"set QUORATE_EXTENSIONS=(.*) or the option", str(refusal.value))
    monkeypatch.setenv("QUORATE_EXTENSIONS", advice)
    with closing(quorate.connect(f"dqlite://{tmp_path}/with/main")) as db:
        db.enable_load_extension(True)
        db.load_extension(str(copy).removesuffix(".so"))
        db.load_extension(str(library), entrypoint="sqlite3_ournd_init")
        assert db.execute("SELECT twice(2)").fetchall() == [(4,)] and not db.in_transaction
        for name, entry, cause in [(other, None, "--extension"), (copy, "other", "entry point"), ("/no", None, "no such file")]:
            with pytest.raises(quorate.NotSupportedError, match=cause):
                db.load_extension(str(name), entrypoint=entry)
    with quorate.Pool(url, extensions="") as pool:
        assert pool.query_row("SELECT upper('a')") == ("A",)
    with quorate.Node(1, address := f"{loopback()}:9001", tmp_path / "node"), quorate.Pool(f"dqlite://{address}/main") as pool:
        assert pool.query_row("SELECT upper('a')") == ("<a>",)


def test_a_watch_wakes_for_what_an_extension_may_read(url: str, library: Path) -> None:
    with quorate.Pool(url, extensions=[library]) as pool:
        pool.exec(f"{SCHEMA}; CREATE VIEW hidden AS SELECT run('SELECT * FROM plain')")
        for name in ("hidden", "stored"):
            with pool.watch([name]) as watch:
                pool.exec("INSERT INTO plain VALUES ('new')")
                assert watch.wait(30), name


def test_python_takes_paths_in_any_form(url: str, library: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for value in (bytes(library), {library}, iter([str(library)])):
        with quorate.Pool(url, extensions=value) as pool:
            assert pool.query_row("SELECT twice(2)") == (4,)
    with quorate.Pool(url, extensions=None) as pool, pytest.raises(quorate.Error, match="no such function"):
        pool.query_row("SELECT twice(2)")
    with pytest.raises(TypeError, match="a path or a list"):
        quorate.Pool(url, extensions=3)
    monkeypatch.setenv("QUORATE_EXTENSIONS", str(library).replace(",", "\\,"))
    with quorate.Pool(url, extensions=None) as pool:
        assert pool.query_row("SELECT twice(2)") == (4,)
