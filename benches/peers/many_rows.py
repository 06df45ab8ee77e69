"""Many rows into a real Picodata, beside picodata-go and picopyn: rate and memory. With --kill, an instance is killed amid
a load, and the outcome that the error gives for each row is compared with the table.

    QUORATE_PICODATA=PATH make bench-many-rows [ARGUMENTS='--layout 1 --rows 1000000 --peer-rows 20000']

Each measurement is a process of its own, and includes connecting. It writes rows of an integer, a text and a double.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path

from build import ENVIRONMENT, GO, HERE, PREFIX, TARGET, run

os.environ.update(ENVIRONMENT)
sys.path[:0] = [str(HERE.parents[1] / "bindings/testing"), ENVIRONMENT["PYTHONPATH"]]

import quorate  # noqa: E402
from cluster import loopback  # noqa: E402
from real_picodata import RealPicodata  # noqa: E402

GO_PROGRAM = TARGET / "peers/manyrows"
VENV = TARGET / "peers/picopyn"
PICOPYN = "picopyn==3.2.0"
UNLIMITED = "OPTION (sql_motion_row_max = 0, sql_vdbe_opcode_max = 0)"


def build() -> None:
    run("go", "build", "-o", GO_PROGRAM, "./manyrows", cwd=HERE / "go", env={**os.environ, "GOTOOLCHAIN": GO})
    if not VENV.exists():
        run(sys.executable, "-m", "venv", VENV)
    run(VENV / "bin/pip", "install", "--quiet", "--disable-pip-version-check", PICOPYN)


def empty_table(cluster: RealPicodata) -> None:
    cluster.rows("DROP TABLE IF EXISTS load")
    cluster.rows("CREATE TABLE IF NOT EXISTS load (id INTEGER PRIMARY KEY, name TEXT, amount DOUBLE)")


def measure(cluster: RealPicodata, command: list[str], rows: int) -> tuple[float, float, float]:
    """Return the rows per second, the client's processor time for a row in µs, and its peak memory in MB."""
    empty_table(cluster)
    with tempfile.NamedTemporaryFile("r") as usage:
        began = time.perf_counter()
        # The peak of a child includes that of the process which starts it, and this one is small.
        said = subprocess.check_output(["/usr/bin/time", "-f", "%U %S %M", "-o", usage.name, *command], text=True)
        seconds = time.perf_counter() - began if command[0].endswith("quorate") else float(said)
        user, system, peak = map(float, usage.read().split())
    found = cluster.rows(f"SELECT count(*), sum(id) FROM load {UNLIMITED}")
    if found != [[str(rows), str(rows * (rows + 1) // 2)]]:
        raise RuntimeError(f"the table has {found} after {rows} rows")
    return rows / seconds, (user + system) / rows * 1e6, peak / 1024


def compare(cluster: RealPicodata, options: argparse.Namespace, directory: Path) -> None:
    python = [str(VENV / "bin/python"), str(HERE / "python/many_rows.py")]
    ours, wide = cluster.url(), f"{cluster.url()}?rows_in_flight=4096"
    theirs = ours.replace("picodata://", "postgres://").split(",")[0].removesuffix("/any") + "/any?sslmode=disable"
    contenders = [
        ("picodata-go SendBatch", [str(GO_PROGRAM), "picodata-go", theirs], options.peer_rows),
        ("picopyn executemany", [*python, "picopyn", theirs], options.peer_rows),
    ]
    for rows in options.rows:
        file = directory / f"{rows}.csv"
        with file.open("w") as out:
            out.write("id,name,amount\n")
            out.writelines(f"{n},name {n},{n / 4}\n" for n in range(1, rows + 1))
        contenders += [
            ("Go ExecMany", [str(GO_PROGRAM), "quorate", ours], rows),
            ("Go ExecMany, rows_in_flight=4096", [str(GO_PROGRAM), "quorate", wide], rows),
            ("Python executemany", [*python, "quorate", ours], rows),
            ("shell .import", [str(PREFIX / "bin/quorate"), "sql", ours, f".import {file} load"], rows),
        ]
    print("| driver | rows | rows/s | times the first | client µs/row | peak MB |\n| --- | --- | --- | --- | --- | --- |")
    first = None
    for name, command, rows in contenders:
        if any(word in name for word in options.only):
            rate, processor, memory = measure(cluster, command if "import" in name else [*command, str(rows)], rows)
            first = first or rate
            print(f"| {name} | {rows:,} | {rate:,.0f} | {rate / first:.1f} | {processor:.1f} | {memory:.0f} |", flush=True)


def kill_amid_load(cluster: RealPicodata, victim: int, rows: int, in_flight: int) -> bool:
    """Return whether the table agrees with the outcome of every row."""
    empty_table(cluster)
    # A moment later, so that it meets a statement as well as the time between two.
    killer = threading.Timer(0.05, cluster.kill, [victim])

    def values() -> Iterator[tuple[int, str, float]]:
        for n in range(1, 100 * rows):
            if n == rows // 2:
                killer.start()
            yield n, f"name {n}", n / 4

    with quorate.connect(cluster.url(), timeout="5s", rows_in_flight=in_flight) as connection:
        try:
            connection.executemany("INSERT INTO load VALUES (?, ?, ?)", values())
            raise RuntimeError("the load has not failed")
        except quorate.Error as error:
            message, outcomes = str(error), error.row_outcomes
    assert outcomes is not None
    killer.join()
    cluster.restart(victim)
    cluster.wait_until_balanced()
    stored = [int(row[0]) for row in cluster.rows(f"SELECT id FROM load {UNLIMITED}")]
    found = dict.fromkeys(quorate.RowOutcome, 0)
    for row in set(stored):
        found[outcomes.of(row)] += 1
    written, unknown = quorate.RowOutcome.WRITTEN, quorate.RowOutcome.UNKNOWN
    wrong = outcomes.count(written) - found[written], found[quorate.RowOutcome.NOT_WRITTEN], len(stored) - len(set(stored))
    print(f"instance {victim} killed, rows_in_flight={in_flight}: {message}")
    print(
        f"  written {outcomes.count(written)}, not written {outcomes.count(quorate.RowOutcome.NOT_WRITTEN)}, "
        f"unknown {outcomes.count(unknown)} (of those in the table: {found[unknown]}); "
        "lost {}, ghost {}, doubled {}".format(*wrong),
        flush=True,
    )
    return not any(wrong)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--layout", default="3", help="the replicasets, as bindings/testing/cluster.py takes them")
    parser.add_argument("--rows", type=int, nargs="+", default=[100_000, 1_000_000])
    parser.add_argument("--peer-rows", type=int, default=100_000)
    parser.add_argument("--only", nargs="+", default=[""], help="measure the drivers that have one of these in their name")
    parser.add_argument("--kill", action="store_true", help="kill each instance in turn, amid a load of the first --rows")
    options = parser.parse_args()
    if not options.kill:
        build()
    with tempfile.TemporaryDirectory(prefix="quorate-many-rows-") as directory:
        cluster = RealPicodata(Path(directory), loopback(), options.layout)
        try:
            cluster.start()
            if not options.kill:
                compare(cluster, options, Path(directory))
                return 0
            agreed = [kill_amid_load(cluster, one, options.rows[0], (256, 4096)[one % 2]) for one in range(cluster.count)]
            return 0 if all(agreed) else 1
        finally:
            cluster.end()


if __name__ == "__main__":
    sys.exit(main())
