"""Measures continuous backup: its cost for writers, what the loss of all nodes loses, and the time and memory of a restore.

    make bench-archive [ARGUMENTS='writes loss sizes commits']

The data goes to TMPDIR, which must be on a real disk.
"""

from __future__ import annotations

import argparse
import random
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from statistics import median

from archives import PROGRAM, Archiver, Nodes, files, periods, quorate, restored, run

TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, body)"
ROUNDS, LOSSES = 15, 5


@contextmanager
def writing(url: str, writers: int) -> Iterator[dict[int, float]]:
    """Insert rows during the block, and yield when each was acknowledged."""
    acknowledged: dict[int, float] = {}
    ends = threading.Event()

    def write() -> None:
        with suppress(quorate.Error):
            while not ends.is_set():
                number = pool.exec("INSERT INTO t (body) VALUES (hex(randomblob(20)))").last_insert_id
                acknowledged[number] = time.monotonic()

    with quorate.Pool(url, pool_max_conns=writers, timeout=2) as pool, ThreadPoolExecutor(writers) as threads:
        running = [threads.submit(write) for _ in range(writers)]
        try:
            yield acknowledged
        finally:
            ends.set()
        for one in running:
            one.result()


def writes(top: Path) -> None:
    for writers in (1, 16):
        rates: dict[bool, list[float]] = {False: [], True: []}
        with Nodes(top / f"nodes{writers}", 3) as nodes:
            run("sql", nodes.url(), TABLE)
            for turn in range(2 * ROUNDS):
                is_archived, archive = turn % 4 in (1, 2), top / f"archive{writers}-{turn}"
                with ExitStack() as stack:
                    if is_archived:
                        stack.enter_context(Archiver(nodes.url(), archive))
                    rows, began = stack.enter_context(writing(nodes.url(), writers)), time.monotonic()
                    time.sleep(2)
                    rates[is_archived].append(len(rows) / (time.monotonic() - began))
                assert not is_archived or len(periods(archive)) == 1
        ratio = median(one / other for one, other in zip(rates[True], rates[False]))
        print(f"{writers} writers: {median(rates[False]):.0f} a second, and {ratio:.2f} of that with the archiver")


def lose_site(top: Path) -> float:
    """Kill the nodes and the archiver at once. Return the age of the oldest write that is lost, in seconds."""
    top.mkdir()
    archive = top / "archive"
    with Nodes(top / "nodes", 3) as nodes, ExitStack() as site:
        run("sql", nodes.url(), TABLE)
        archiver = Archiver(nodes.url(), archive)
        archiver.start()
        site.callback(archiver.end, signal.SIGKILL)
        archiver.catch_up()
        with writing(nodes.url(), 8) as rows:
            time.sleep(random.uniform(4, 6))
            site.close()
            nodes.destroy()
    found = restored(archive, read=lambda database: {n for (n,) in database.execute("SELECT id FROM t")})["app"]
    end = max(rows.values())
    return end - min((at for number, at in rows.items() if number not in found), default=end)


def loss(top: Path) -> None:
    lost = [lose_site(top / str(turn)) for turn in range(LOSSES)]
    print(f"lost on disk: {median(lost):.2f} s, at most {max(lost):.2f} s")


def time_restore(what: str, archive: Path) -> None:
    with tempfile.TemporaryDirectory() as top, Nodes(Path(top)) as target:
        command = ["/usr/bin/time", "-f", "%e %M", PROGRAM, "restore", str(archive), target.url("")]
        done = subprocess.run(command, capture_output=True, text=True, check=True)
    seconds, memory = done.stderr.split()[-2:]
    size = sum(path.stat().st_size for path in files(archive)) / 1e6
    print(f"{what}: {size:.0f} MB of files, {seconds} s, {int(memory) / 1000:.0f} MB of memory; {done.stdout.splitlines()[0]}")


def sizes(top: Path) -> None:
    # Four rows fill a page.
    fill = "WITH n (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n LIMIT 9766) "
    fill += "INSERT INTO t (body) SELECT CAST(randomblob(500) || zeroblob(500) AS BLOB) FROM n"
    for megabytes in (100, 1000):
        with Nodes(top / f"nodes{megabytes}") as nodes:
            for sql in [TABLE, *[fill] * (megabytes // 10)]:
                run("sql", nodes.url(), sql)
            with Archiver(nodes.url(), archive := top / f"archive{megabytes}"):
                pass
        time_restore(f"{megabytes} MB", archive)


def commits(top: Path) -> None:
    # In memory, the commits are made sooner.
    with tempfile.TemporaryDirectory(dir="/dev/shm") as memory, Nodes(Path(memory)) as nodes, quorate.Pool(nodes.url()) as pool:
        pool.exec(TABLE)
        with Archiver(nodes.url(), archive := top / "archive") as archiver:
            for count in range(1, 1_000_001):
                pool.exec("REPLACE INTO t VALUES (?, ?)", (count % 10000, count))
                if count in (100_000, 1_000_000):
                    archiver.catch_up()
                    assert len(files(archive, "base")) == 1
                    time_restore(f"{count} commits", archive)


def main() -> None:
    parts = {part.__name__: part for part in (writes, loss, sizes, commits)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", help="all without one")
    names = parser.parse_args().parts or list(parts)
    if unknown := set(names) - set(parts):
        parser.error(f"there is no part {', '.join(unknown)}; there are {', '.join(parts)}")
    for name in names:
        with tempfile.TemporaryDirectory() as top:
            parts[name](Path(top))


if __name__ == "__main__":
    main()
