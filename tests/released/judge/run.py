"""Runs the same programs on a release and on a later build, and fails for each difference that is not listed. See README.md."""

from __future__ import annotations

import argparse
import json
import lzma
import sys
import tempfile
from collections import Counter
from functools import cache
from pathlib import Path

from builds import ROOT, TODAY, Build, Side

sys.path += [str(ROOT / folder) for folder in ("tests/conformance", "tests/manual", "bindings/testing")]

import servers
from differences import LIMITS, reason_for
from dqlite_testing import DqliteNodes
from sources import SOURCES, World

RECORDINGS = Path(__file__).parent / "recordings"
RECORDED = ["times", "columns", "parameters", "wrappers", "shell", "signatures", "costs"]
# Those whose inputs are the release's own.
OF_RELEASE = ["values", "conformance", "examples"]
ON_A_NODE = ["times", "columns", "values", "conformance", "sessions"]
COMPILED = ["columns", "parameters", "wrappers", *OF_RELEASE]
AS_0_3 = "compatibility=0.3&"
MISSING = "(missing)"


def combinations(old: Build, new: Build, is_recorded: bool) -> dict[str, tuple[Side, list[str]]]:
    """Return the sides that have to do what the release does alone, each with the sources that it can affect."""
    found = {"rebuilt": (Side(new, new, new, new), RECORDED if is_recorded else list(SOURCES))}
    releases = [line.split()[:2] for line in (ROOT / "tests/released/releases.txt").read_text("utf-8").splitlines()]
    if [old.name, "0.3.0"] in releases:
        # Costs are judged from 0.4 on.
        found["rebuilt"] = found["rebuilt"][0], [source for source in found["rebuilt"][1] if source != "costs"]
    if new.name == TODAY and [old.name, "0.3.0"] in releases:
        found["option"] = (
            Side(new, new, new, new, AS_0_3),
            ["times", "columns", "parameters", "shell", *["conformance"] * (not is_recorded)],
        )
    if not is_recorded:
        found["old-data"] = Side(new, new, new, old), ["times", "columns"]
        found["old-binary"] = Side(old, new, new, new), COMPILED
        found["old-client"] = Side(old, old, new, old), ON_A_NODE
        found["old-node"] = Side(new, new, old, new), ON_A_NODE
    return found


@cache
def observe(source: str, side: Side, old: Build, postgres: servers.Postgres) -> dict[str, str]:
    program, environment = side.node.folder / "quorate", side.node.environment
    with (
        tempfile.TemporaryDirectory(prefix="quorate-judge-") as folder,
        DqliteNodes(Path(folder, "node"), servers.HOST, 1, program=program, environment=environment) as nodes,
    ):
        seen = dict(SOURCES[source](World(side, old, Path(folder), nodes.addresses()[0], postgres)))
    if not seen:
        raise RuntimeError(f"{source} has observed nothing")
    return seen


def judge(old: Build, new: Build, asked: argparse.Namespace, postgres: servers.Postgres) -> int:
    """Print the differences between two builds, and return the number of those that are not listed."""

    def seen(source: str, side: Side) -> dict[str, str]:
        return observe(source, side, old if source in OF_RELEASE else new, postgres)

    recording, alone = RECORDINGS / f"{old.name}.json.xz", Side(old, old, old, old)
    if asked.record:
        sources = combinations(old, new, is_recorded=True)["rebuilt"][1]
        recording.write_bytes(lzma.compress(json.dumps({one: seen(one, alone) for one in sources}, indent=0).encode()))
    recorded = json.loads(lzma.decompress(recording.read_bytes())) if asked.recorded else {}
    compared, faults, listed = Counter[str](), 0, Counter[str]()
    for name, (side, sources) in combinations(old, new, asked.recorded).items():
        for source in sources:
            if name not in (asked.combination or [name]) or source not in (asked.source or [source]):
                continue
            before, after = recorded.get(source) or seen(source, alone), seen(source, side)
            for key, was in before.items():
                # Python has no binaries.
                if key not in after and name == "old-binary" and (source == "examples" or " python " in key):
                    continue
                compared[name] += 1
                now = after.get(key, MISSING)
                is_still_wrong = (
                    now.startswith("wrong") and source in RECORDED and (side.bindings.name == TODAY or source == "costs")
                )
                # A count may shrink, and differ by a tenth with the version of SQLite.
                if source == "costs" and (now == "right" or (now.isdigit() and int(now) <= 1.1 * int(was))):
                    continue
                if now == was and (not is_still_wrong or LIMITS.match(key)):
                    continue
                if reason := now not in (MISSING, was) and reason_for(f"{old.name} {name} {source} {key}", was, now):
                    listed[reason] += 1
                faults += not reason
                if not reason or asked.verbose:
                    print("listed" if reason else "FAULT", old.name, name, source, f"{key}\t{was:.300}\t{now:.300}", flush=True)
    if not compared:
        raise RuntimeError("no source runs in such a combination")
    print(f"{old.name} and {new.name}: {sum(compared.values())} comparisons {dict(compared)}")
    print(*(f"{count:8} {reason}\n" for reason, count in listed.most_common()), sep="", end="")
    print(f"{sum(listed.values()):8} listed differences in all, and {faults} faults", flush=True)
    return faults


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("releases", nargs="*", help="each that has a recording, unless given")
    parser.add_argument("--new", default=TODAY, help="a later release, in place of today's code")
    parser.add_argument("--source", action="append", choices=SOURCES)
    parser.add_argument("--combination", action="append", help="such as rebuilt or old-binary")
    parser.add_argument("--record", action="store_true", help="first write the recording of each release")
    parser.add_argument("--recorded", action="store_true", help="compare with the recordings, and build no release")
    parser.add_argument("--verbose", action="store_true", help="print the listed differences too")
    asked = parser.parse_args()
    releases = asked.releases or sorted(path.name.partition(".")[0] for path in RECORDINGS.iterdir())
    with tempfile.TemporaryDirectory(prefix="quorate-judge-") as folder:
        # PostgreSQL runs as another user if this process runs as root.
        Path(folder).chmod(0o755)
        postgres = servers.Postgres(Path(folder))
        try:
            return int(sum(judge(Build(name), Build(asked.new), asked, postgres) for name in releases) > 0)
        finally:
            postgres.end()


if __name__ == "__main__":
    sys.exit(main())
