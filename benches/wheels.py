"""Compare wheels, each with its engine: point SELECTs, and INSERTs from 1 and 64 threads, in a directory and on 3 nodes.

    python3 benches/wheels.py [--rounds 5] [--seconds 2] OLD.whl NEW.whl

The wheels take turns, so that a loaded machine slows all. Each figure is the median of the rounds, in calls a second.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
import zipfile
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "bindings/testing"))

from dqlite_testing import DqliteNodes

HOST = f"127.81.{os.getpid() >> 8 & 255}.{1 + os.getpid() % 250}"


def rate(call: Callable[[int], object], threads: int, seconds: float) -> float:
    start = time.monotonic()

    def work(_: int) -> int:
        count = 0
        while time.monotonic() < start + seconds:
            call(count)
            count += 1
        return count

    with ThreadPoolExecutor(threads) as workers:
        return sum(workers.map(work, range(threads))) / (time.monotonic() - start)


def client(url: str, seconds: float) -> None:
    """Print the figures of one round. Runs in a process that has one of the wheels."""
    import quorate

    with quorate.Pool(f"{url}?pool_max_conns=64") as pool:
        pool.exec("CREATE TABLE item (id INTEGER PRIMARY KEY, name TEXT)")

        def insert(number: int) -> None:
            pool.exec("INSERT INTO item (name) VALUES (?)", (f"item {number}",))

        def select(number: int) -> None:
            pool.query_row("SELECT name FROM item WHERE id = ?", (1 + number % 100,))

        for number in range(100):
            insert(number)
        figures = {
            "point SELECT": rate(select, 1, seconds),
            "INSERT, 1 writer": rate(insert, 1, seconds),
            "INSERT, 64 writers": rate(insert, 64, seconds),
        }
    print(json.dumps(figures))


@contextlib.contextmanager
def database(package: Path, nodes: int) -> Iterator[str]:
    """Yield the connection string of a new database: in a directory if `nodes` is 0."""
    with tempfile.TemporaryDirectory() as data:
        cluster = DqliteNodes(Path(data), HOST, nodes, arguments=[], program=package / "quorate/quorate", environment={})
        with cluster:
            yield f"dqlite://{cluster.address(0) if nodes else data}/main"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--client", help=argparse.SUPPRESS)
    parser.add_argument("wheels", nargs="*", type=Path)
    arguments = parser.parse_args()
    if arguments.client:
        client(arguments.client, arguments.seconds)
        return
    with tempfile.TemporaryDirectory() as work:
        packages = [Path(work, str(index)) for index in range(len(arguments.wheels))]
        for wheel, package in zip(arguments.wheels, packages):
            with zipfile.ZipFile(wheel) as content:
                content.extractall(package)
            (package / "quorate/quorate").chmod(0o755)
            engine = (package / "quorate/engine/version").read_text("utf-8").strip()
            library = (package / "quorate/libquorate.so").stat().st_size
            print(f"{wheel}: {wheel.stat().st_size / 1e6:.1f} MB, library {library / 1e6:.1f} MB, dqlite {engine}")
        for nodes, place in ((0, "a directory"), (3, "three nodes")):
            rounds: dict[Path, list[dict[str, float]]] = {package: [] for package in packages}
            for package in packages * arguments.rounds:
                with database(package, nodes) as url:
                    command = [sys.executable, "-S", __file__, "--client", url, "--seconds", str(arguments.seconds)]
                    rounds[package].append(json.loads(subprocess.check_output(command, env={"PYTHONPATH": str(package)})))
            for name in rounds[packages[0]][0]:
                medians = [statistics.median(one[name] for one in rounds[package]) for package in packages]
                cells = (f"{median:8,.0f} ({median / medians[0]:.2f})" for median in medians)
                print(f"{place:12} {name:19}", *cells)


if __name__ == "__main__":
    main()
