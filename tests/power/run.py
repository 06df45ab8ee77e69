"""Cuts the power of real nodes at each flush of their disks. README.md says what must hold afterwards."""

from __future__ import annotations

import argparse
import os
import random
import shutil
import subprocess
import sys
from collections import Counter, defaultdict
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "bindings/python/src"), str(ROOT / "bindings/testing")]
sys.path += [str(ROOT / "tests/faults"), str(ROOT / "tests/faults/operations")]
os.environ.setdefault("QUORATE_LIBRARY", str(ROOT / "target/debug/libquorate.so"))
os.environ["PATH"] += ":/usr/sbin:/sbin"

import causes  # noqa: E402
import crowd  # noqa: E402
import mounts  # noqa: E402
import sheets  # noqa: E402
from commits import SEVERAL  # noqa: E402
from journal import Cut, Journal, cuts  # noqa: E402
from lives import LIVES, Life, directory  # noqa: E402
from nodes import DATABASES, TABLE, Failure, Nodes, command, content  # noqa: E402
from not_run import not_run  # noqa: E402

# The end of the first process there ends all others, and with them the mounts.
NAMESPACES = ["setpriv", "--pdeathsig", "KILL", "unshare", "--mount", "--net", "--pid", "--kill-child", "--mount-proc"]
# The cuts of each operation unless `--cuts` is given, for a life whose flushes are many and alike.
SAMPLES = {"crowd": 30, "parts": 60, "cluster-parts": 30}


def check_edition(edition: int, acknowledged: int) -> None:
    if edition - acknowledged not in (0, 1):
        raise Failure(f"the large transaction {acknowledged} was acknowledged, and {edition} is there")


def check(cut: Cut, chance: random.Random, counts: Counter[str]) -> list[str]:
    """Start the machines after a cut, and fail unless they serve all rows. Return what the nodes have said."""
    plan = cut.plan
    if plan.get("again"):
        command(plan["again"])
    if "edition" in plan and len(plan["nodes"]) == 1:
        shutil.rmtree("closed", ignore_errors=True)
        command(["backup", str(directory(0)), "closed"])
        check_edition(sheets.edition_in_file(next(Path("closed").glob("*/large.sqlite"))), plan["edition"])
    order = chance.sample(range(len(plan["nodes"])), len(plan["nodes"]))
    late = order[2:] if plan.get("any_two") else []
    with Nodes() as nodes:
        if plan.get("waits"):
            for number in 1, 2:
                nodes.launch(number, plan["nodes"][number])
            nodes.wait_for("the warning", lambda: "that only 127.0.0.1:9001" in nodes.output(1) or None)
        for number in set(order) - set(late) - set(nodes.processes):
            nodes.launch(number, plan["nodes"][number])
        nodes.wait_until_ready()
        for database in DATABASES:
            with nodes.pool(database) as pool:
                nodes.execute(pool, TABLE)
                nodes.execute(pool, "REPLACE INTO power VALUES (0, NULL)")
                found = dict(nodes.select(pool, "SELECT id, content FROM power"))
                if lost := [n for name, n, size in cut.rows if name == database and found.get(n) != content(n, size)]:
                    raise Failure(f"{database} has lost the acknowledged rows {lost}")
                if (verdict := nodes.select(pool, "PRAGMA integrity_check")) != [("ok",)]:
                    raise Failure(f"{database} is corrupt: {verdict}")
                if plan.get("released") and database == "main" and len(nodes.select(pool, "SELECT 1 FROM fruit")) != 2:
                    raise Failure("the rows of the release are lost")
        if "edition" in plan:
            with nodes.pool("large") as pool:
                check_edition(sheets.edition_of(nodes.select(pool, sheets.SUMMARY)[0]), plan["edition"])
                if (verdict := nodes.select(pool, "PRAGMA integrity_check")) != [("ok",)]:
                    raise Failure(f"large is corrupt: {verdict}")
                nodes.execute(pool, sheets.write(3))
        if plan.get("crowd"):
            counts.update(crowd.check(cut.calls, nodes))
        for number in late:
            nodes.launch(number, plan["nodes"][number])
        nodes.wait_until_ready()
        said = [nodes.output(number) for number in order]
    if not plan.get("damaged") and any("is damaged" in text for text in said):
        raise Failure(f"the cut is taken for damage: {said}")
    for folder in (Path(words[words.index("--dir") + 1]) for words in plan["nodes"] if not plan.get("released")):
        timing = folder / "quorate-timing.yaml"
        if not timing.exists() or not timing.read_text():
            raise Failure(f"{folder} has lost its fast elections")
    return said


def choose(journal: Path, count: int, most: int | None, options: argparse.Namespace) -> dict[str, list[int]]:
    """Return the numbers of the cuts to try, by their operations."""
    numbers = defaultdict(list)
    for cut in cuts(journal, count):
        if not options.operations or cut.operation in options.operations:
            found = numbers[cut.operation]
            if not cut.plan.get("crowd") or len(crowd.open_writes(cut.calls)) >= SEVERAL:
                found.append(cut.number)
    chance = random.Random(options.seed)
    for operation, found in numbers.items():
        if not found:
            raise Failure(f"no cut of {operation} has several open writes")
        numbers[operation] = chance.sample(found, min(len(found), most or len(found)))
        print(f"    {operation}: {len(numbers[operation])} of {len(found)} cuts", flush=True)
    return numbers


def try_life(name: str, options: argparse.Namespace, counts: Counter[str]) -> None:
    count, live = LIVES[name]
    path = Path("journal").resolve()
    print(f"{name}, on {options.file_system}:", flush=True)
    with mounts.recorded(options.file_system, count, path), Nodes() as nodes:
        life = Life(Journal(path), nodes)
        live(life)
        life.begin(None)
        os.close(life.journal.descriptor)
    chosen = choose(path, count, options.cuts or SAMPLES.get(name), options)
    for cut in cuts(path, count):
        if cut.number not in chosen.get(cut.operation, ()):
            continue
        chance = random.Random(f"{options.seed} {cut.number}")
        counts["cuts"] += 1
        with mounts.after(cut, options.file_system, chance), causes.injected():
            left = ", ".join(sorted(f"{file} ({file.stat().st_size})" for file in Path().glob("disk*/*/data/*")))
            try:
                counts["with a torn write"] += any("is incomplete" in text for text in check(cut, chance, counts))
            except (Failure, sheets.Torn) as failure:
                counts["failed"] += 1
                print(f"FAILED: cut {cut.number}, in {cut.operation}: {failure}\n    it has left {left}", flush=True)
                if options.no_sync:
                    return


def try_all(options: argparse.Namespace) -> int:
    mounts.run("ip", "link", "set", "lo", "up")
    counts = Counter({"cuts": 0, "with a torn write": 0, "failed": 0})
    top = ROOT / "target/power"
    top.mkdir(parents=True, exist_ok=True)
    for name in options.lives:
        with mounts.mounted("tmpfs", top, "-t", "tmpfs"):
            os.chdir(top)
            if options.no_sync:
                mounts.run("cc", "-shared", "-fPIC", "-o", "no_sync.so", ROOT / "tests/power/no_sync.c")
                os.environ.update(LD_PRELOAD=f"{top}/no_sync.so", NO_SYNC=options.no_sync)
            try:
                with causes.watched():
                    try_life(name, options, counts)
            finally:
                os.environ.pop("LD_PRELOAD", None)
                os.chdir("/")
    print(", ".join(f"{count} {what}" for what, count in counts.items()))
    if options.no_sync:
        print(f"without the syncs of {options.no_sync}, a cut must fail:", "one did" if counts["failed"] else "NONE DID")
    return int(not counts["cuts"] or bool(counts["failed"]) != bool(options.no_sync))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--lives", nargs="+", choices=LIVES, default=list(LIVES))
    parser.add_argument("--operations", nargs="+", metavar="NAME", help="cut only these")
    parser.add_argument("--cuts", type=int, help="try only this many of each operation")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--file-system", choices=mounts.FILE_SYSTEMS, default="ext4")
    parser.add_argument("--no-sync", metavar="PATTERN", help="drop the syncs of these paths, and expect a cut to fail")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.inside:
        return try_all(options)
    has_devices = all(os.access(device, os.W_OK) for device in ("/dev/fuse", "/dev/loop-control"))
    if not has_devices or subprocess.run([*NAMESPACES, "true"], capture_output=True).returncode:
        not_run("the power cuts", "they need root, /dev/fuse and loop devices")
        return 0
    return subprocess.run([*NAMESPACES, sys.executable, *sys.argv, "--inside"]).returncode


if __name__ == "__main__":
    sys.exit(main())
