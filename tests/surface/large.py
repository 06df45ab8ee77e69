"""Has three nodes commit, dump and free a lot, and watches their loops meanwhile. See README.md."""

from __future__ import annotations

import argparse
import sqlite3
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from run import Client, Cluster, Failure, Fault, not_run, wire, word

PATIENCE = 120


def rows(count: int, size: int) -> str:
    numbers = f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {count})"
    return f"{numbers} SELECT i, CAST(printf('%.*c', {size}, char(48 + i % 70)) AS BLOB) AS b FROM n"


def wait_for(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not condition():
        if time.monotonic() > deadline:
            raise Fault(f"waited in vain for {what}")
        time.sleep(0.02)


class Watcher:
    """Asks a node who leads, which only its loop answers. What that computes meanwhile depends little on the load."""

    def __init__(self, cluster: Cluster, index: int) -> None:
        self.client = cluster.enter_context(closing(Client(cluster.addresses[index], PATIENCE)))
        threads = Path(f"/proc/{cluster.nodes[index].pid}/task")
        self.loop = threads
        wait_for("the loop", lambda: self.find_loop(threads))
        self.longest_work = self.longest_wait = 0.0
        self.ended = cluster.ended
        threading.Thread(target=self.watch, daemon=True).start()

    def find_loop(self, threads: Path) -> bool:
        with suppress(OSError, StopIteration):
            self.loop = next(one for one in threads.iterdir() if (one / "wchan").read_text() in ("ep_poll", "do_epoll_wait"))
        return self.loop != threads

    def cpu_time(self) -> float:
        return int((self.loop / "schedstat").read_text().split()[0]) / 1e9

    def watch(self) -> None:
        # The cluster notices a node that has ended.
        with suppress(OSError):
            while not self.ended.wait(0.005):
                work, began = self.cpu_time(), time.monotonic()
                self.client.leader()
                self.longest_work = max(self.longest_work, self.cpu_time() - work)
                self.longest_wait = max(self.longest_wait, time.monotonic() - began)


class Scenes:
    def __init__(self, cluster: Cluster, megabytes: int) -> None:
        self.cluster, self.megabytes = cluster, megabytes
        self.watchers = [Watcher(cluster, index) for index in range(3)]
        began = time.thread_time()
        bytearray(b"x") * (megabytes << 20)
        self.one_copy = time.thread_time() - began
        self.stalls = 0
        print(f"filling {megabytes} MiB takes {self.one_copy * 1000:.0f} ms")

    def client(self, index: int = 0) -> Client:
        return self.cluster.enter_context(closing(Client(self.cluster.addresses[index], PATIENCE)))

    def applied(self, index: int) -> int:
        with closing(Client(self.cluster.addresses[index], PATIENCE)) as client:
            return client.progress().applied

    def settle(self) -> None:
        wait_for("the followers", lambda: len({self.applied(index) for index in range(3)}) == 1)
        wait_for("the node to be idle", self.cluster.is_idle)

    @contextmanager
    def scene(self, name: str) -> Iterator[None]:
        for watcher in self.watchers:
            watcher.longest_work = watcher.longest_wait = 0
        began = time.monotonic()
        yield
        time.sleep(0.05)
        self.settle()
        self.cluster.check()
        work, wait = max(one.longest_work for one in self.watchers), max(one.longest_wait for one in self.watchers)
        is_stall = work > self.one_copy / 2
        self.stalls += is_stall
        figures = f"longest work {work * 1000:.0f} ms, wait {wait * 1000:.0f} ms"
        print(f"{name}: {time.monotonic() - began:.1f} s, {figures}{', STALL' * is_stall}", flush=True)

    def dump(self, index: int) -> bytes:
        with closing(Client(self.cluster.addresses[index], PATIENCE)) as client:
            return client.dump("large")["large"]

    def compare(self, dump: bytes, count: int) -> None:
        """All nodes have the same bytes, and SQLite finds the rows in them."""
        if any(self.dump(index) != dump for index in (1, 2)):
            raise Fault("the nodes differ")
        file = self.cluster.folder / "dump"
        file.write_bytes(dump)
        with closing(sqlite3.connect(file)) as judge:
            found = judge.execute(f"SELECT count(*) FROM ({rows(count, 100000)}) AS r JOIN t ON t.i = r.i AND t.b = r.b")
            if found.fetchall() != [(count,)] or judge.execute("PRAGMA integrity_check").fetchall() != [("ok",)]:
                raise Fault("the dump is wrong")

    def run(self) -> None:
        count, writer = self.megabytes * 10, self.client().open("large")
        writer.exec("CREATE TABLE t (i INTEGER PRIMARY KEY, b)")
        with self.scene("commit"):
            writer.exec(f"INSERT INTO t {rows(count, 100000)}")
        with self.scene("dump"):
            dump = self.dump(0)
        self.compare(dump, count)
        with self.scene("shrink"):
            writer.exec("DELETE FROM t WHERE i > 10; VACUUM")
        self.compare(self.dump(0), 10)
        with self.scene("a closed connection with a transaction"):
            holder = self.client().open("large")
            holder.exec(f"BEGIN; CREATE TABLE u AS {rows(count * 2, 100000)}")
            holder.close()
            wait_for("the lock", lambda: succeeds(writer, "CREATE TABLE u (a)"))
        with self.scene("a closed connection with a temporary table"):
            holder = self.client().open("large")
            holder.exec(f"CREATE TEMP TABLE u AS {rows(count * 2, 100000)}")
            holder.close()
        with self.scene("an abandoned sort"):
            holder = self.client().open("large")
            holder.start_query(f"SELECT * FROM ({rows(count * 200, 500)}) ORDER BY -i")
            holder.socket.recv(1)
            holder.close()
        # A pin keeps the pages in the WAL, whose checksums SQLite verifies when that node opens the database.
        self.client(1).pin("large")
        with self.scene("commit beside a backup"):
            writer.exec(f"REPLACE INTO t {rows(count // 4, 100000)}")
        self.cluster.ended.set()
        self.client().ask(wire.TRANSFER, word(2))
        wait_for("the new leader", lambda: self.client(1).leader().id == 2)
        if word(count // 4) not in self.client(1).open("large").query("SELECT count(*) FROM t"):
            raise Fault("the new leader lacks rows")


def succeeds(client: Client, sql: str) -> bool:
    with suppress(Failure):
        client.exec(sql)
        return True
    return False


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=int, default=300, help="the size of a commit")
    parser.add_argument("--untimed", action="store_true", help="a stall is no fault, as under a sanitizer")
    options = parser.parse_args()
    with Cluster() as cluster:
        cluster.start(3)
        if not cluster.is_engine:
            not_run("tests/surface/large.py", "it needs the engine")
            return 0
        cluster.note_start()
        scenes = Scenes(cluster, options.megabytes)
        try:
            scenes.run()
        except (Fault, Failure, OSError) as error:
            print(f"FAULT: {error}\n{cluster.log.read_text(errors='replace')[-6000:]}")
            return 1
    return int(scenes.stalls > 0 and not options.untimed)


if __name__ == "__main__":
    sys.exit(main())
