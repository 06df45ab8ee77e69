"""Databases in a directory, whose node runs for as long as they are open."""

from __future__ import annotations

import os
import shutil
import signal
import sqlite3
import subprocess
import textwrap
import threading
import time
from pathlib import Path

import pytest
import quorate
import sqlalchemy as sa

import programs


@pytest.fixture
def own(tmp_path: Path) -> str:
    """The connection string of a database in a directory that does not exist yet."""
    return f"dqlite://{tmp_path}/data/app"


def count(url: str) -> int:
    with quorate.connect(url) as connection:
        (found,) = connection.execute("SELECT count(*) FROM item").fetchall()
    return int(found[0])


def make(url: str) -> None:
    with quorate.connect(url) as connection:
        connection.execute("CREATE TABLE item (a INTEGER, b TEXT)")


def test_one_line_opens_a_persistent_database(own: str, tmp_path: Path) -> None:
    program = """
        import quorate, sys
        with quorate.connect(sys.argv[1]) as connection:
            connection.execute("CREATE TABLE item (a INTEGER)")
            connection.execute("INSERT INTO item VALUES (7)")
            print(connection.execute("SELECT a FROM item").fetchall())
    """
    assert programs.run(program, own) == "[(7,)]\n"
    assert count(own) == 1
    with quorate.Pool(own) as pool:
        assert pool.query_row("SELECT a FROM item") == (7,)


def test_a_copy_is_a_database_of_sqlite(own: str, tmp_path: Path) -> None:
    make(own)
    with quorate.Cluster(own) as cluster:
        for name, content in cluster.dump("app").items():
            (tmp_path / name).write_bytes(content)
    copy = sqlite3.connect(tmp_path / "app")
    assert copy.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
    assert copy.execute("SELECT * FROM item").fetchall() == []
    copy.close()


def test_a_closed_connection_lets_go_of_the_directory(own: str, tmp_path: Path) -> None:
    closed = []
    for number in range(5):
        with quorate.connect(own) as connection:
            connection.execute("CREATE TABLE item (a INTEGER, b TEXT)")
            connection.execute("INSERT INTO item VALUES (?, '')", (number,))
        closed.append(connection)
        shutil.copytree(tmp_path / "data", tmp_path / str(number))
        shutil.rmtree(tmp_path / "data")
        assert count(f"dqlite://{tmp_path}/{number}/app") == 1
    # The pool of a closed connection still serves calls.
    assert closed[0].pool.query_row("SELECT 7") == (7,)


def test_a_removed_directory_takes_no_commit_and_opens_anew(own: str, tmp_path: Path) -> None:
    make(own)
    old = quorate.connect(own)
    old.execute("INSERT INTO item VALUES (1, '')")
    (tmp_path / "data/info.yaml").unlink()
    with pytest.raises(quorate.OperationalError):
        old.commit()
    (tmp_path / "data").rename(tmp_path / "gone")
    make(own)
    assert count(own) == 0
    old.close()


def test_the_node_is_no_child_and_ends_the_transaction_of_a_parent(own: str) -> None:
    make(own)
    program = """
        import os, quorate, sys
        connection = quorate.connect(sys.argv[1])
        try:
            os.wait()
        except ChildProcessError:
            pass
        connection.execute("INSERT INTO item VALUES (1, 'parent')")
        into, out = os.pipe()
        if os.fork() > 0:
            os.read(into, 1)
            os._exit(0)
        # The child has copies of the parent's sockets.
        own = quorate.connect(sys.argv[1], autocommit=True, busy_timeout="20s")
        os.write(out, b"x")
        own.execute("INSERT INTO item VALUES (2, 'child')")
        print(own.execute("SELECT b FROM item").fetchall())
    """
    assert programs.run(program, own) == "[('child',)]\n"


def test_threads_share_the_node(own: str) -> None:
    make(own)
    failures: list[BaseException] = []

    def work(number: int) -> None:
        try:
            for _ in range(5):
                # Each thread may be the first or the last to use the node.
                with quorate.connect(own) as connection:
                    connection.execute("INSERT INTO item VALUES (?, '')", (number,))
        except BaseException as failure:
            failures.append(failure)

    threads = [threading.Thread(target=work, args=(number,)) for number in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(30)
    assert failures == []
    assert count(own) == 40


WRITER = """
    import quorate, sys
    connection = quorate.connect(sys.argv[1], autocommit=True)
    print("open", flush=True)
    sys.stdin.readline()
    for number in range(int(sys.argv[2])):
        connection.execute("INSERT INTO item VALUES (?, '')", (number,))
        print(number, flush=True)
"""


def test_processes_share_the_node_and_take_it_over(own: str) -> None:
    make(own)
    # The first process runs the node, and is killed while it writes.
    own += "?node_process=caller"
    first = programs.start(WRITER, own, 10**6)
    assert programs.line(first) == "open"
    others = [programs.start(WRITER, own, 100) for _ in range(2)]
    for other in others:
        assert programs.line(other) == "open"
    for process in (first, *others):
        assert process.stdin is not None
        process.stdin.write("\n")
        process.stdin.flush()
    while programs.line(first) != "20":
        pass
    first.kill()
    acknowledged = 21 + len(first.communicate()[0].splitlines())
    for other in others:
        output, errors = other.communicate(timeout=30)
        # A write that was in progress at the node may have been applied or not, and is not retried.
        assert "outcome unknown" in errors or other.returncode == 0, errors
        acknowledged += len(output.splitlines())
    assert acknowledged <= count(own) <= acknowledged + 3


ENDS = {
    "a connection": "kept = quorate.connect(url)",
    "a transaction": "kept = quorate.connect(url); kept.execute(\"INSERT INTO item VALUES (1, '')\")",
    "rows": "kept = quorate.Pool(url).query('SELECT 1 UNION ALL SELECT 2')",
    "functions": "kept = quorate.Pool(url, log=lambda *_: None, on_event=lambda _: None); kept.exec('SELECT 1')",
    "a cluster": "kept = quorate.Cluster(url, log=lambda *_: None); kept.nodes()",
    "threads": """
import threading, time
pool = quorate.Pool(url, log=lambda *_: None)
def work():
    while True: pool.exec("SELECT 1")
for _ in range(3): threading.Thread(target=work, daemon=True).start()
time.sleep(0.1)
""",
    "an engine": """
import sqlalchemy
engine = sqlalchemy.create_engine(url.replace("dqlite:///", "quorate+dqlite:////"))
kept = engine.connect()
kept.exec_driver_sql("SELECT 1")
""",
    "an exit handler": """
import atexit
pool = quorate.Pool(url)
atexit.register(pool.close)
atexit.register(lambda: pool.exec("SELECT 1"))
""",
}


def test_a_program_that_closed_nothing_ends_immediately(tmp_path: Path) -> None:
    begin = """
import quorate, sys
url = sys.argv[1]
quorate.connect(url).execute("CREATE TABLE item (a INTEGER, b TEXT)")
"""
    processes = {what: programs.start(begin + text, f"dqlite://{tmp_path}/{what}/app") for what, text in ENDS.items()}
    for what, process in processes.items():
        assert programs.ended(process, 15) == "", what
    # A node that ended this way starts again.
    assert count(f"dqlite://{tmp_path}/a transaction/app") == 0


def test_callbacks_of_an_unclosed_pool_do_not_abort_the_program(dqlite: str) -> None:
    assert programs.run("import quorate, sys; url = sys.argv[1]\n" + ENDS["functions"], dqlite) == ""


@pytest.mark.parametrize("pool", ["kept = pool()", "pool()"])
def test_a_search_that_goes_on_does_not_abort_the_program(pool: str) -> None:
    program = """
        import quorate, random, time
        def dial(address, seconds):
            time.sleep(random.uniform(0, 0.05))
            raise OSError("no such way")
        def pool():
            made = quorate.Pool("dqlite://127.0.0.1:1,127.0.0.1:2,127.0.0.1:3/app", dial=dial, timeout=0.2)
            try:
                made.exec("SELECT 1")
            except quorate.OperationalError:
                return made
    """
    processes = [programs.start(textwrap.dedent(program) + pool) for _ in range(5)]
    for process in processes:
        assert programs.ended(process) == ""


def test_a_thread_that_begins_during_the_exit_does_not_abort_the_program(tmp_path, monkeypatch):
    late = tmp_path / "late_threads.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", late, programs.ROOT / "tests/data/late_threads.c", "-ldl"], check=True)
    monkeypatch.setenv("LD_PRELOAD", str(late))
    program = """
        import quorate, sys, time
        def dial(address, seconds):
            raise OSError("no such way")
        class SlowExit:
            def __del__(self, sleep=time.sleep):
                sleep(1.5)
        sys.slow_exit = SlowExit()
        try:
            quorate.Pool("dqlite://127.0.0.1:1,127.0.0.1:2/app", dial=dial, timeout=0.2).exec("SELECT 1")
        except quorate.OperationalError:
            pass
    """
    assert programs.run(program) == ""


@pytest.mark.parametrize("process", ["separate", "caller"])
def test_a_child_works_after_its_parent_has_ended(own: str, process: str) -> None:
    make(own)
    output = programs.run(
        """
        import os, quorate, sys, time
        connection = quorate.connect(sys.argv[1], autocommit=True, node_process=sys.argv[2])
        connection.execute("SELECT 1")
        parent = os.getpid()
        if os.fork() > 0:
            # The node is not stopped, and the test waits for the output first.
            os._exit(0)
        while os.getppid() == parent:
            time.sleep(0.01)
        own = quorate.connect(sys.argv[1], autocommit=True, timeout=10)
        own.execute("INSERT INTO item VALUES (1, 'without')")
        print("child", flush=True)
        """,
        own,
        process,
    )
    assert output == "child\n"


def test_children_use_the_node_of_their_parent_and_outlive_it(own: str) -> None:
    make(own)
    output = programs.run(
        """
        import os, quorate, sys, threading, time
        url = sys.argv[1]
        connection = quorate.connect(url, autocommit=True)
        # Another thread opens pools while the process is forked.
        threading.Thread(target=lambda: [quorate.connect(url, timeout=n).close() for n in range(20, 60)]).start()
        parent = os.getpid()
        into, out = os.pipe()
        for number in range(6):
            if os.fork() == 0:
                try:
                    connection.execute("SELECT 1")
                except quorate.InterfaceError as error:
                    assert error.kind == "forked"
                own = quorate.connect(url, autocommit=True)
                own.execute("INSERT INTO item VALUES (?, 'with')", (number,))
                os.write(out, b"x")
                if number == 5:
                    # Until the parent and its node are gone.
                    while os.getppid() == parent:
                        time.sleep(0.01)
                    own.execute("INSERT INTO item VALUES (?, 'without')", (number,))
                    print("child", flush=True)
                sys.exit()
        for _ in range(6):
            os.read(into, 1)
        connection.execute("INSERT INTO item VALUES (9, 'parent')")
        print("parent", flush=True)
        """,
        own,
    )
    assert output == "parent\nchild\n"
    assert count(own) == 8


def test_ctrl_c_ends_a_working_program(own: str) -> None:
    make(own)
    process = programs.start(WRITER, own, 10**6)
    assert process.stdin is not None
    process.stdin.write("\n")
    process.stdin.flush()
    while programs.line(process) != "5":
        pass
    process.send_signal(signal.SIGINT)
    output, errors = process.communicate(timeout=10)
    assert process.returncode == -signal.SIGINT, errors
    assert errors.endswith("KeyboardInterrupt\n")
    assert count(own) >= 6 + len(output.splitlines())


@pytest.mark.timed
def test_ctrl_c_ends_the_wait_for_a_node(own: str, tmp_path: Path) -> None:
    # This node admits no other process, so another one waits until it stops.
    with quorate.Node(1, programs.address(), tmp_path / "data"):
        process = programs.start(
            """
            import quorate, sys
            print("opens", flush=True)
            quorate.connect(sys.argv[1])
            """,
            own,
        )
        assert programs.line(process) == "opens"
        time.sleep(0.3)
        start = time.monotonic()
        process.send_signal(signal.SIGINT)
        _, errors = process.communicate(timeout=10)
        assert time.monotonic() - start < 5
        assert errors.endswith("KeyboardInterrupt\n"), errors


def test_ctrl_c_in_a_function_that_dials_ends_the_call() -> None:
    process = programs.start(
        """
        import os, quorate, sys, time
        def dial(address, timeout):
            print("dials", flush=True)
            # CPython sleeps through a signal that arrives just before its system call.
            while True:
                time.sleep(0.05)
        try:
            quorate.Cluster(sys.argv[1], dial=dial).leader(timeout=60)
        except KeyboardInterrupt:
            # A number that stands for nothing must not be taken for a socket: 0 is standard input.
            os.fstat(0)
            print("interrupted")
        """,
        # With a single address, the calling thread is the one that dials; a pool uses another thread as well.
        f"dqlite://{programs.address()}/app",
    )
    assert programs.line(process) == "dials"
    process.send_signal(signal.SIGINT)
    assert programs.ended(process, 10) == "interrupted\n"


def test_sqlalchemy_has_paths_as_for_sqlite(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    metadata = sa.MetaData()
    item = sa.Table("item", metadata, sa.Column("a", sa.Integer, primary_key=True))
    urls = ["quorate+dqlite:///data/app", f"quorate+dqlite:///{tmp_path}/data/app", "quorate+dqlite:///./data/app?timeout=9s"]
    for number, url in enumerate(urls):
        engine = sa.create_engine(url)
        metadata.create_all(engine)
        with engine.begin() as connection:
            connection.execute(item.insert())
            assert connection.scalar(sa.select(sa.func.count()).select_from(item)) == number + 1
        engine.dispose()
    assert (tmp_path / "data/info.yaml").exists()


def test_a_path_that_lacks_a_slash_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    with pytest.raises(sa.exc.ArgumentError, match="write four slashes for /etc/app"):
        sa.create_engine("quorate+dqlite:///etc/app").connect()
    for url in ("quorate+dqlite:///app", "quorate+dqlite:///data/"):
        with pytest.raises(sa.exc.ProgrammingError, match=r"names no host|no database"):
            sa.create_engine(url).connect()
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("dialect", ["quorate", "quorate+picodata", "postgresql+quorate"])
def test_a_path_of_a_database_on_servers_names_the_dialect_for_it(dialect: str) -> None:
    # Calls create_connect_args, since an accepted URL would be tried on the default host.
    url = sa.make_url(f"{dialect}:///data/app")
    with pytest.raises(sa.exc.ArgumentError, match=r"quorate\+dqlite:///directory/name"):
        url.get_dialect()().create_connect_args(url)


@pytest.mark.parametrize("option", ["storage=disk", "quota=50MiB"])
def test_a_limit_of_memory_that_comes_too_late_is_told_once(own: str, tmp_path: Path, option: str) -> None:
    program = """
        import quorate, sys
        for _ in range(3):
            quorate.connect(sys.argv[1]).execute("SELECT 1").connection.close()
    """
    with quorate.connect(own) as first:
        first.execute("SELECT 1")
        _, errors = programs.start(program, f"{own}?{option}").communicate(timeout=30)
    assert errors.count(f"such as {option.partition('=')[0]}, take effect only when it starts") == 1
    same = f"dqlite://{tmp_path}/same/app?{option}"
    with quorate.connect(same) as first:
        first.execute("SELECT 1")
        programs.run(program, same)


def test_a_path_from_a_file_with_crlf_makes_no_second_directory(own: str, tmp_path: Path) -> None:
    make(own)
    with pytest.raises(quorate.Error, match="carriage return"):
        quorate.Node(1, programs.address(), f"{tmp_path}/data\r").start()
    assert os.listdir(tmp_path) == ["data"]
