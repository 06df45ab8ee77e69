"""Runs tenants, readers and backups on three nodes with TLS, whose resources must stay level. See README.md."""

from __future__ import annotations

import argparse
import random
import sys
import time
from collections import Counter
from contextlib import closing

from faults import FAILURES, Fault
from nodes import Nodes, add_options, started
from shared import not_run
from tenants import Workload
from usage import Usage, cpu_time

# The least seconds between two steps, and between two backups.
STEP, BACKUP = 0.1, 30
# Memory and disk rise and fall with each snapshot, so a mean needs several of them.
LEAST_MINUTES, LEAST_SNAPSHOTS = 10, 12
# An election ends the forgotten reader, so many of them would hide what it holds.
MOST_ELECTIONS = 2


class Soak:
    def __init__(self, nodes: Nodes, options: argparse.Namespace) -> None:
        self.nodes, self.options, self.usage = nodes, options, Usage(nodes)
        self.began, self.first_cpu_time, self.cpu_time = time.monotonic(), cpu_time(nodes), 0.0
        self.counts = Counter(faults=0, elections=0, backups=0)

    def elapsed(self) -> float:
        return time.monotonic() - self.began

    def fail(self, what: object) -> None:
        self.counts["faults"] += 1
        print(f"FAULT after {self.elapsed():.0f} s: {what}", flush=True)

    def back_up(self, workload: Workload) -> None:
        self.counts["backups"] += 1
        try:
            workload.back_up()
        except Fault as fault:
            self.fail(fault)

    def work(self, workload: Workload) -> None:
        while (third := int(self.elapsed() * 3 / (self.options.minutes * 60))) < 3:
            workload.step()
            self.nodes.check_alive()
            self.usage.sample(third)
            if self.elapsed() > (self.counts["backups"] + 1) * BACKUP:
                self.back_up(workload)
            self.cpu_time = cpu_time(self.nodes) - self.first_cpu_time
            time.sleep(max(STEP, self.cpu_time * 100 / self.options.cpu - self.elapsed()))
        self.back_up(workload)
        workload.finish()

    def run(self) -> None:
        chance = random.Random(self.options.seed)
        self.nodes.find_leader()
        while True:
            # A leader uses more than a follower, so it is always the same node.
            self.nodes.transfer(0)
            try:
                with closing(Workload(self.nodes, chance, self.counts)) as workload:
                    return self.work(workload)
            except FAILURES as error:
                if isinstance(error, Fault) or self.counts["elections"] == MOST_ELECTIONS or not self.nodes.had_election():
                    raise
                self.counts["elections"] += 1
                print(f"an election after {self.elapsed():.0f} s, so the clients begin again: {error}", flush=True)

    def judge_levels(self) -> None:
        if self.options.minutes < LEAST_MINUTES:
            not_run("the levels of tests/bystanders/soak.py", f"they need {LEAST_MINUTES} minutes")
            return
        if len(self.usage.snapshots) < LEAST_SNAPSHOTS:
            self.fail(f"fewer than {LEAST_SNAPSHOTS} snapshots")
        for growth in self.usage.growths():
            self.fail(growth)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=45)
    parser.add_argument("--cpu", type=float, default=15, help="the percent of one core that all processes may use together")
    parser.add_argument("--seed", type=int, default=1)
    add_options(parser)
    options = parser.parse_args()
    with started(options, has_tls=True) as nodes:
        soak = Soak(nodes, options)
        try:
            soak.run()
            soak.judge_levels()
        except FAILURES as error:
            soak.fail(f"{error}\n{nodes.last_words()}")
    print(soak.usage.table())
    print(*(f"{number} {name}," for name, number in soak.counts.items()), f"{len(soak.usage.snapshots)} snapshots", end=" ")
    print(f"in {soak.elapsed() / 60:.1f} minutes, at {soak.cpu_time / soak.elapsed():.0%} of a core")
    return int(soak.counts["faults"] > 0)


if __name__ == "__main__":
    sys.exit(main())
