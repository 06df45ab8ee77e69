"""The processes and the files that the tests and the benchmark of archives share."""

from __future__ import annotations

import hashlib
import itertools
import os
import re
import shutil
import signal
import sqlite3
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import unquote

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "bindings/python/src"), str(ROOT / "bindings/testing")]
PROGRAM = os.environ.setdefault("QUORATE_PROGRAM", str(ROOT / "target/debug/quorate"))
os.environ.setdefault("QUORATE_LIBRARY", str(Path(PROGRAM).with_name("libquorate.so")))
# No test may reach a remote of the user's.
os.environ["RCLONE_CONFIG"] = os.devnull

import causes  # noqa: E402
import quorate  # noqa: E402
from dqlite_testing import DqliteNodes, Node  # noqa: E402
from processes import DEADLINE, wait_for  # noqa: E402

__all__ = ["causes", "quorate", "wait_for"]

FORM = "%Y-%m-%dT%H:%M:%S.%f%z"
TABLE = "CREATE TABLE t (n INTEGER PRIMARY KEY, body)"
DELETE_DATABASE = "BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT"
HOST = f"127.{128 + (os.getpid() >> 16)}.{os.getpid() >> 8 & 255}.{os.getpid() & 255}"
PORTS = itertools.count(9001, 5)


class Refused(Exception):
    """A command has failed, with this on its standard error."""


def run(*words: object) -> str:
    done = subprocess.run([PROGRAM, *map(str, words)], capture_output=True, text=True, timeout=600, stdin=subprocess.DEVNULL)
    if done.returncode:
        assert done.returncode in (1, 2) and "restored to" not in done.stdout, done
        raise Refused(done.stderr)
    return done.stdout


def numbers(archive: object, *options: object) -> list[int]:
    return restored(archive, *options, read=lambda database: [n for (n,) in database.execute("SELECT n FROM t")])["app"]


def insert(url: str, number: int) -> datetime:
    """Return a moment after the commit."""
    run("sql", url, f"INSERT INTO t (n) VALUES ({number})")
    return now()


def now() -> datetime:
    return datetime.now(UTC)


def moment(text: str) -> datetime:
    return datetime.strptime(text, FORM if ":" in text else re.sub("[-:]", "", FORM))


def files(archive: Path, kind: str = "*") -> list[Path]:
    """Return the files of an archive in their order."""
    found = [Path(folder, name) for folder, _, names in os.walk(archive) for name in names]
    chosen = [path for path in found if path.match(f"*.{kind}.lz4")]
    return sorted(chosen, key=lambda path: (path.relative_to(archive).parts[0], path.name[:10], "base" in path.name))


def end_of(file: Path) -> datetime:
    return moment(file.name.split("-")[2])


def periods(archive: object) -> list[tuple[datetime, datetime]]:
    listing = run("restore", archive, "--list", "--window", "1ms")
    return [(moment(start), moment(end)) for start, end in re.findall(r"covers (\S+) to (\S+Z)", listing)]


def digest(database: sqlite3.Connection) -> str | None:
    """Return a digest of the schema and the rows, or None for an empty database."""
    schema = database.execute("SELECT type, name, sql FROM sqlite_master ORDER BY name").fetchall()
    rows = [database.execute(f'SELECT * FROM "{name}" ORDER BY 1').fetchall() for kind, name, _ in schema if kind == "table"]
    return hashlib.sha256(repr((schema, rows)).encode()).hexdigest() if schema else None


def restored(archive: object, *options: object, read=digest) -> dict:
    """Restore into a new directory, and return what `read` finds in each database, with plain SQLite."""
    with tempfile.TemporaryDirectory() as top:
        run("restore", archive, f"dqlite://{top}/data/?node_linger=0", *options)
        found = {}
        for path in Path(run("backup", f"{top}/data", f"{top}/copy").strip()).glob("*.sqlite"):
            with closing(sqlite3.connect(path)) as database:
                assert database.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
                found[unquote(path.stem)] = read(database)
        return found


class Nodes(DqliteNodes):
    """A cluster with the default timeouts, which ends with its block."""

    def __init__(self, directory: Path, count: int = 1, more: Sequence[object] = (), before: Sequence[str] = ()) -> None:
        super().__init__(directory, HOST, count, arguments=list(map(str, more)))
        self.first_port, self.before = next(PORTS), list(before)

    def prefix(self, index: int) -> list[str]:
        return self.before

    def url(self, database: str = "app") -> str:
        return super().url(database)

    def destroy(self) -> None:
        for process in self.processes:
            process.kill()
        self.end()
        for index in range(self.count):
            shutil.rmtree(self.folder(index))


@contextmanager
def serving(directory: Path, address: str) -> Iterator[str]:
    """Run `quorate node` in a directory, whatever its id. Yield the connection string of `app`."""
    with Node(address, directory, directory.with_suffix(".log")) as node:
        node.wait_until_ready(DEADLINE)
        yield f"dqlite://{address}/app"


@contextmanager
def moved_copy(nodes: Nodes, directory: Path) -> Iterator[str]:
    """Run a copy of the only node, which has its cluster's ID, at another address. Yield that."""
    nodes.kill(0)
    shutil.copytree(nodes.folder(0), directory, ignore=shutil.ignore_patterns("*.sock"))
    nodes.restart(0)
    with Node(f"{HOST}:{next(PORTS)}", directory, directory.with_suffix(".log"), node_id=1, arguments=["--moved"]) as node:
        node.wait_until_ready(DEADLINE)
        yield node.address


class Archiver:
    """`quorate backup --follow`. Its block begins when it has a base backup, and ends with a clean stop."""

    def __init__(self, source: object, archive: Path, *options: str, log: Path | None = None) -> None:
        self.archive, self.log, self.monitor = archive, log or archive.with_suffix(".log"), f"{HOST}:{next(PORTS)}"
        self.command = ["setpriv", "--pdeathsig", "KILL", PROGRAM, "backup", "--follow", str(source), str(archive), *options]

    def start(self, before: Sequence[str] = ()) -> None:
        with self.log.open("ab") as log:
            command = [*before, *self.command, "--monitor", self.monitor]
            self.process = subprocess.Popen(command, stderr=log, start_new_session=True)

    def end(self, how: signal.Signals = signal.SIGTERM) -> int:
        """SIGKILL also ends its uploads."""
        if how == signal.SIGKILL and self.process.poll() is None:
            os.killpg(self.process.pid, how)
        self.process.send_signal(how)
        self.process.send_signal(signal.SIGCONT)
        return self.process.wait(DEADLINE)

    def metrics(self) -> dict[str, float]:
        def ask() -> str | None:
            assert self.process.poll() is None, self.log.read_text()
            try:
                direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
                return direct.open(f"http://{self.monitor}/metrics").read().decode()
            except OSError:
                return None

        lines = re.findall(r"^quorate_archive_(\w+) (.*)", wait_for("the metrics", ask), re.MULTILINE)
        return {name: float(value) for name, value in lines}

    def catch_up(self, lag: str = "lag_seconds") -> None:
        """Wait until the lag says that all commits so far can be restored."""
        self.metrics()
        asked = now()
        wait_for("the archive", lambda: (now() - asked).total_seconds() > self.metrics()[lag] or None)

    def upload(self) -> None:
        self.catch_up("remote_lag_seconds")

    def await_log(self, words: str) -> None:
        wait_for(repr(words), lambda: words in self.log.read_text() or None)

    def __enter__(self) -> Archiver:
        self.start()
        self.catch_up()
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        status = self.end(signal.SIGKILL if failure else signal.SIGTERM)
        if failure:
            print(self.log.read_text())
        assert failure or status == 0, self.log.read_text()
