"""The node of an older release is replaced while the workers of this one use it.

QUORATE_OLD_BUILD names a folder of tests/released/build.sh. Without it, the older release is this one, with a
lower version in its mark on the directory.
"""

import logging
import os
import re
import signal
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from itertools import count
from pathlib import Path

import pytest
import quorate

import programs

# An attempt gives the workers a second to finish their transactions.
pytestmark = pytest.mark.timed
PROGRAM = Path(os.environ["QUORATE_LIBRARY"]).with_name("quorate")
LOWER_MARK = """
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <unistd.h>
#include <linux/fcntl.h>
int fcntl(int file, int command, struct flock *lock) {
    int is_version = (command == F_OFD_GETLK || command == F_OFD_SETLK) && lock->l_start >= 1 << 25;
    if (is_version) lock->l_start--;
    return syscall(SYS_fcntl, file, command, lock);
}
"""


@pytest.fixture(scope="module")
def old(tmp_path_factory):
    """The environment of a worker of the older release."""
    if build := os.environ.get("QUORATE_OLD_BUILD"):
        files = {"LIBRARY": "libquorate.so", "PROGRAM": "quorate", "LIBDQLITE": "engine/libdqlite.so.0"}
        return {"PYTHONPATH": f"{build}/python", **{f"QUORATE_{name}": f"{build}/{file}" for name, file in files.items()}}
    library = tmp_path_factory.mktemp("old") / "lower_mark.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-o", library], input=LOWER_MARK, text=True, check=True)
    return {"LD_PRELOAD": str(library)}


@pytest.fixture
def url(tmp_path):
    return f"dqlite://{tmp_path}/data/shop"


@contextmanager
def old_worker(old, url):
    code = "import quorate, sys; p = quorate.Pool(sys.argv[1]); p.exec('CREATE TABLE t (n UNIQUE)')"
    code += "; print(flush=True); sys.stdin.read()"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", code, url], env=os.environ | old, **pipes) as worker:
        assert worker.stdout.readline()
        yield


def wait_for(condition):
    end = time.monotonic() + 90
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.05)


class Log(list):
    def __call__(self, level, text):
        self.append((level, text))

    def hosts(self):
        return len(set(re.findall(r"runs in process (\d+)", str(self))))

    def warnings(self):
        return [text for level, text in self if level >= logging.WARNING and "older release" in text]


def is_reported(url):
    return "older release" in subprocess.run([PROGRAM, "check", url], capture_output=True, text=True).stdout


@contextmanager
def repeated(*works):
    """Call each function again and again, with new numbers. Yield the list of those numbers."""
    numbers, done, ends = count(), [], threading.Event()

    def repeat(work):
        while not ends.wait(0.005):
            work(number := next(numbers))
            done.append(number)

    with ThreadPoolExecutor(len(works)) as threads:
        running = [threads.submit(repeat, work) for work in works]
        try:
            yield done
            before = len(done)
            wait_for(lambda: len(done) > before + 50 or any(one.done() for one in running))
        finally:
            ends.set()
            for one in running:
                one.result()


@pytest.mark.parametrize("options", ["", "?exactly_once=on"])
def test_no_call_fails(old, url, options):
    log, url, insert = Log(), url + options, "INSERT INTO t VALUES (?)"
    with old_worker(old, url):
        pool, in_transactions, unused = quorate.Pool(url, log=log), quorate.connect(url), quorate.connect(url)
        held, idle = quorate.connect(url, autocommit=True), quorate.connect(url, autocommit=True)
        held.execute("PRAGMA cache_size = 77")
        idle.execute("CREATE TABLE other (n)")
        idle.executemany("INSERT INTO other VALUES (?)", [(1,), (2,), (3,)])
        idle.execute("INSERT INTO other (rowid) VALUES (41), (42)")
        assert is_reported(url)

    def transaction(number):
        in_transactions.execute(insert, [number])
        time.sleep(0.01)
        in_transactions.commit()

    def with_settings(number):
        held.execute(f"{insert} RETURNING n", [number]).fetchall()
        assert held.execute("SELECT n, cache_size FROM t, pragma_cache_size WHERE n = ?", [number]).fetchone() == (number, 77)

    def read_back(number):
        pool.exec(insert, [number])
        assert pool.query_row("SELECT n FROM t WHERE n = ?", [number]) == (number,)

    with pool, in_transactions, unused, held:
        with repeated(transaction, with_settings, read_back, read_back) as done:
            wait_for(lambda: log.hosts() == 2)
        assert unused.execute("SELECT n FROM t ORDER BY n").fetchall() == sorted(zip(done))
        assert options or idle.execute("SELECT last_insert_rowid(), changes()").fetchall() == [(42, 2)]
        idle.close()
        before = pool.stats()["local_reads"]
        wait_for(lambda: pool.query_row("SELECT count(*) FROM t") and pool.stats()["local_reads"] > before)
        assert not is_reported(url)


def test_the_node_stays_while_it_is_needed(old, tmp_path):
    rows = "WITH RECURSIVE s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s LIMIT 3000) SELECT zeroblob(2000) FROM s"

    def stays(name, first, later):
        log, url = Log(), f"dqlite://{tmp_path}/{name}/shop"
        with old_worker(old, url):
            pool, db = quorate.Pool(url, log=log), quorate.connect(url, autocommit=True)
            cursor = db.execute(first)
            if name == "worker":
                wait_for(log.warnings)
        with pool:
            with db:
                wait_for(log.warnings)
                assert log.hosts() == 1 or name == "worker"
                assert name != "result" or len(cursor.fetchall()) == 3000
                db.execute(later)
            wait_for(lambda: log.hosts() == 2)
        (warning,) = log.warnings()
        assert "by itself" in warning and "stop all" not in warning

    needs = [("transaction", "BEGIN", "COMMIT"), ("table", "CREATE TEMP TABLE mine (n)", "SELECT n FROM mine")]
    needs += [("result", rows, "SELECT 1"), ("worker", "SELECT 1", "SELECT 1"), ("version", "PRAGMA data_version", "SELECT 1")]
    with ThreadPoolExecutor(len(needs)) as threads:
        list(threads.map(stays, *zip(*needs)))


@pytest.mark.parametrize(
    ("option", "cause"), [("node_process=caller", "inside another program"), ("address={}", "has an address")]
)
def test_a_node_that_cannot_be_replaced_gets_one_warning(old, url, option, cause):
    log = Log()
    with old_worker(old, f"{url}?{option.format(programs.address())}"):
        for _ in range(2):
            with quorate.Pool(url, log=log) as pool:
                pool.exec("DELETE FROM t")
        assert is_reported(url)
    (warning,) = log.warnings()
    assert cause in warning and "stop all programs" in warning


SITE = """
import json, os, sys
os.environ.update(json.load(open("installation")))
sys.path[:0] = os.environ.get("PYTHONPATH", "").split(":")
import quorate
pool = quorate.Pool(os.environ["URL"])

def application(request, respond):
    with pool.connection() as db:
        db.execute("INSERT INTO t VALUES (?)", [int(request["PATH_INFO"][1:])])
        db.commit()
    respond("200 OK", [])
    return []
"""


def test_gunicorn_is_reloaded_under_writes(old, url, tmp_path):
    (tmp_path / "shop.py").write_text(SITE)
    (tmp_path / "installation").write_text(str(old).replace("'", '"'))
    listener = socket.create_server(("127.0.0.1", 0))

    def request(number):
        with socket.create_connection(listener.getsockname(), 60) as client:
            client.sendall(f"GET /{number} HTTP/1.0\r\n\r\n".encode())
            assert b" 200 " in client.recv(100)

    command = [sys.executable, "-m", "gunicorn", "--workers=3", f"--bind=fd://{listener.fileno()}", "shop"]
    environment = os.environ | {"URL": url, "HOME": str(tmp_path)}
    with listener, subprocess.Popen(command, cwd=tmp_path, env=environment, pass_fds=[listener.fileno()]) as site:
        try:
            with ExitStack() as running:
                with old_worker(old, url):
                    done = running.enter_context(repeated(*[request] * 4))
                    wait_for(lambda: len(done) > 50 and is_reported(url))
                (tmp_path / "next").write_text("{}")
                (tmp_path / "next").rename(tmp_path / "installation")
                site.send_signal(signal.SIGHUP)
                wait_for(lambda: not is_reported(url) or time.sleep(3))
            with quorate.Pool(url) as pool:
                assert pool.query("SELECT n FROM t ORDER BY n").fetchall() == sorted(zip(done))
            print(len(done), "requests")
        finally:
            site.terminate()
