"""The campaign for liveness: incidents, crossed with the age, size and schema of a cluster and with the state of its machines.
tests/faults/README.md describes it. It needs root, for networks of its own.
"""

from __future__ import annotations

import argparse
import multiprocessing
import shutil
import sys
import tempfile
import time
from pathlib import Path
from random import Random
from typing import NamedTuple

import causes
import quorate
from contents import SCHEMAS, Contents
from incidents import DESCRIPTORS, INCIDENTS
from network import run
from nodes import Nodes, Violation, running, until

CONDITIONS = ["sound", "slow-links", "lossy-links", "slow-disks", "few-descriptors"]
SYNC_MILLISECONDS = 2000


class Plan(NamedTuple):
    seed: int
    nodes: int
    condition: str
    is_old: bool
    megabytes: int
    schemas: list[str]
    incidents: list[str]


def plan_of(seed: int, largest: int) -> Plan:
    """The periods of the axes have no common factor, so consecutive seeds go through their product."""
    random, condition = Random(seed), CONDITIONS[seed % 5]
    megabytes = min(largest, [0, 0, 20, 0, 0, 20, 600][seed % 7], 20 if condition.endswith("links") else largest)
    schemas, incidents = random.sample(list(SCHEMAS), 2), random.sample(list(INCIDENTS), 3)
    return Plan(seed, [2, 3, 5][seed % 3], condition, seed % 2 == 0, megabytes, schemas, incidents)


def configure(nodes: Nodes, plan: Plan, random: Random) -> None:
    nodes.write_limit += plan.megabytes / 20
    nodes.catch_up_limit += plan.megabytes / 5
    for options in nodes.options:
        options += ["--failure-domain", str(random.randrange(3)), "--roles-interval", "2000"]
        # A large database has had many snapshots anyway.
        options += ["--snapshot-threshold", "64", "--snapshot-trailing", "64"] * (plan.is_old and plan.megabytes < 100)
    if plan.condition == "few-descriptors":
        nodes.prefix = ["prlimit", f"--nofile={DESCRIPTORS}"]
    elif plan.condition == "slow-disks":
        run("cc", "-shared", "-fPIC", "-o", nodes.folder / "slow.so", Path(__file__).with_name("slow_sync.c"))
        # This replaces the watch of causes.py, since the loop sleeps in its syncs.
        nodes.prefix = ["env", f"LD_PRELOAD={nodes.folder}/slow.so", f"SLOW_SYNC={nodes.folder}/delay"]


def worsen(nodes: Nodes, condition: str) -> None:
    if condition == "slow-disks":
        (nodes.folder / "delay").write_bytes(bytes(SYNC_MILLISECONDS))
        # A start has about a dozen syncs, and an election four.
        nodes.write_limit += 25 * SYNC_MILLISECONDS / 1000
        nodes.catch_up_limit += 60 * SYNC_MILLISECONDS / 1000
    elif condition.endswith("links"):
        nodes.catch_up_limit += 30
    for index in nodes.all:
        if condition == "slow-links":
            run(*f"tc qdisc add dev server{index} root tbf rate 20mbit burst 64k latency 50ms".split())
        elif condition == "lossy-links":
            rule = "type filter hook input priority 1; numgen random mod 100 < 2 drop;"
            run(*nodes.network.prefix(index), "nft", f"table ip loss {{ chain loss {{ {rule} }}; }}")


def await_health(nodes: Nodes, contents: Contents) -> float:
    def changes_roles() -> bool:
        with quorate.Cluster(nodes.url("probe")) as cluster:
            first, end = cluster.nodes(), time.monotonic() + 2.5
            while time.monotonic() < end and cluster.nodes() == first:
                time.sleep(0.05)
            return time.monotonic() < end

    seconds = nodes.await_write()
    until("the roles still change", nodes.catch_up_limit, changes_roles)
    nodes.await_replicas()
    until("no read", nodes.write_limit, contents.verify)
    return seconds


def live(plan: Plan) -> tuple[bool, str]:
    """Return whether the run has passed, and its line of the report."""
    random, folder, step, waits = Random(plan.seed), Path(tempfile.mkdtemp(prefix="quorate-liveness-")), "the set-up", []
    try:
        with causes.watched(), running(plan.nodes, folder) as nodes:
            configure(nodes, plan, random)
            nodes.found()
            contents = Contents(nodes)
            for name in plan.schemas:
                contents.create(name)
            contents.grow(plan.megabytes)
            contents.age(300 * plan.is_old)
            await_health(nodes, contents)
            worsen(nodes, plan.condition)
            for step in plan.incidents:
                with causes.injected("leadership transfer failed" * (step == "fall-behind")):
                    INCIDENTS[step](nodes, contents, random)
                    waits.append(round(await_health(nodes, contents), 1))
    except (Violation, causes.Uncaused, quorate.Error) as error:
        return False, f"{plan}\n  FAILED in {step}: {error}\n  the logs and the directories are in {folder}"
    shutil.rmtree(folder)
    return True, f"{plan}: seconds until a write: {waits}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1, help="of the first run; each further run has the next")
    parser.add_argument("--runs", type=int, default=30)
    parser.add_argument("--jobs", type=int, default=3, help="how many runs go on at a time")
    parser.add_argument("--megabytes", type=int, default=600, help="the most data of a run")
    parser.add_argument("--incidents", nargs="+", choices=INCIDENTS, help="instead of what the seed chooses")
    arguments = parser.parse_args()
    plans = [plan_of(seed, arguments.megabytes) for seed in range(arguments.seed, arguments.seed + arguments.runs)]
    plans = [plan._replace(incidents=arguments.incidents or plan.incidents) for plan in plans]
    passed = 0
    with multiprocessing.get_context("spawn").Pool(arguments.jobs, maxtasksperchild=1) as processes:
        for is_ok, line in processes.imap_unordered(live, plans):
            passed += is_ok
            print(line, flush=True)
    print(f"{passed} passed, {len(plans) - passed} failed")
    return int(passed < len(plans))


if __name__ == "__main__":
    sys.exit(main())
