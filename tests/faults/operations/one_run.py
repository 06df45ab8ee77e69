"""One run: a cluster, the events that its seed chooses, and the verdict. It takes a network of its own for its process."""

from __future__ import annotations

import random
import shutil
import sys
import tempfile
import time
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

sys.path.append(str(Path(__file__).resolve().parents[3] / "bindings/testing"))

import causes
import history
from clients import Clients
from events import EVENTS, Event
from ledger import REFUSED_FORMS, Call, Failure, compare
from machines import Build, Cluster, Stuck
from manual import Operator
from probe import Copy
from strikes import Strike

SIZES = [1, 2, 3, 5, 3]
EVENTS_OF_A_RUN = 4
# The writes before the first event, of which none may fail.
CALM_WRITES = 300


class Plan(NamedTuple):
    seed: int
    size: int
    voters: int
    # Those of each node.
    options: list[str]
    events: list[str]


@dataclass
class Result:
    plan: Plan
    # The calls by kind and outcome, the events, the operator's actions, and the excused writes by their reason.
    calls: Counter[str] = field(default_factory=Counter)
    events: Counter[str] = field(default_factory=Counter)
    actions: Counter[str] = field(default_factory=Counter)
    excused: Counter[str] = field(default_factory=Counter)
    # The writes by their form, if they were answered. For `constraint`, only the errors count.
    answers: Counter[str] = field(default_factory=Counter)
    strikes: list[Strike] = field(default_factory=list)
    # Each with the event in which it came.
    failures: list[tuple[str, Failure]] = field(default_factory=list)
    folder: Path | None = None


def plan(seed: int, size: int | None, events: list[str] | None) -> Plan:
    chance = random.Random(seed)
    size = size or SIZES[seed % len(SIZES)]
    voters = chance.choice({1: [1], 2: [1], 3: [3], 5: [3, 5]}[size])
    options = ["--roles-interval", "2000", "--voters", str(max(voters, 3))]
    options += chance.choice([[], ["--snapshot-threshold", "64", "--snapshot-trailing", "128"]])
    weights = {name: weight for name, (_, least, weight) in EVENTS.items() if size >= least}
    names = [name for name in events or [] if name in weights]
    return Plan(seed, size, voters, options, names or chance.choices(list(weights), list(weights.values()), k=EVENTS_OF_A_RUN))


class Run:
    def __init__(self, plan: Plan, operator: Operator) -> None:
        self.plan, self.operator = plan, operator
        self.cluster, self.clients, self.ledger = operator.cluster, operator.clients, operator.ledger
        self.result = Result(plan, actions=operator.actions, strikes=operator.strikes)
        # When each event began.
        self.times = [(0, "the start")]
        # The operator's reads of the copies.
        self.reads: list[Call] = []

    def fail(self, failures: list[Failure]) -> None:
        self.result.failures += [(self.times[-1][1], failure) for failure in failures]

    def check(self) -> Copy:
        """Bring the cluster back, and judge its copies."""
        self.operator.restore_service()
        self.clients.pause()
        begin = time.monotonic_ns()
        copies = self.operator.copies()
        self.fail(compare(copies))
        copy = copies[str(self.operator.leader)]
        if not copy.flaw:
            self.fail(self.ledger.audit(self.clients.calls(), copy))
            self.reads += history.final_reads(self.clients.calls(), copy.debits, begin, time.monotonic_ns())
        return copy

    def carry_out(self) -> None:
        """Cause the events. After a failure, nothing more can be promised of the cluster, so the run ends."""
        self.operator.grow(self.cluster.members[0])
        copy = self.check()
        self.clients.rush()
        self.operator.wait_for_writes(CALM_WRITES)
        for number, name in enumerate(self.plan.events, 1):
            if self.result.failures:
                return
            self.clients.work()
            self.operator.wait_for_writes(20)
            self.operator.close_event()
            self.times.append((time.monotonic_ns(), f"event {number}, {name}"))
            self.cluster.note(f"=== {self.times[-1][1]}; {self.operator.leader} leads")
            self.result.events[name] += 1
            # The tables are gone if no disk has held them.
            with causes.injected("no such table"):
                EVENTS[name][0](Event(self.operator, random.Random(f"{self.plan.seed} {number}")))
                copy = self.check()
        if not self.result.failures:
            self.times.append((time.monotonic_ns(), "the reading of the disks"))
            self.cluster.stop_all()
            on_disks = {f"the disk of {member}": self.operator.copy_on_disk(member) for member in self.cluster.members}
            self.fail(compare({"the running nodes": copy, **on_disks}))

    def judge_history(self) -> None:
        calls = self.clients.calls()
        # A key with a write that is lost, or of which that is not known, says nothing about reads.
        doubtful = self.ledger.lost.union(*(excuse.values for excuse in self.ledger.excuses))
        skipped = {call.key for call in calls if call.kind == "write" and call.values[0] in doubtful}
        judged = [call for call in calls + self.reads if call.key not in skipped]
        for key, failure in history.judge(judged, self.ledger.losses, self.cluster.folder):
            last = max((call.begin for call in calls if call.key == key and call.kind == "write"), default=0)
            self.result.failures.append((max(entry for entry in self.times if entry[0] <= last)[1], failure))
        self.result.calls.update(f"{call.kind} {call.outcome}" for call in calls)
        for call in calls:
            if call.kind == "write":
                is_meant_to_fail = call.form in REFUSED_FORMS
                self.result.answers[call.form] += call.found is not None if is_meant_to_fail else call.outcome == "ok"
        acknowledged = {call.values[0] for call in calls if call.kind == "write" and call.outcome == "ok"}
        for loss in self.ledger.losses:
            self.result.excused[loss.reason] += len(loss.values & acknowledged)
            acknowledged -= loss.values


def live_in(folder: Path, plan: Plan, build: Build, readers: list[str]) -> Result:
    cluster = Cluster(build, folder, plan.size, plan.voters, plan.options)
    cluster.note(str(plan))
    clients = Clients(cluster, readers)
    run = Run(plan, Operator(cluster, clients))
    try:
        try:
            run.carry_out()
        except Stuck as stuck:
            run.fail([Failure("stuck", str(stuck))])
            # A write that is still running would be read without being in the journal.
            if all(process.poll() is None for process in clients.processes.values()):
                clients.pause()
        if run.result.failures:
            run.operator.tell("check", cluster.url(4))
        cluster.stop_all()
        run.judge_history()
    finally:
        clients.end()
        cluster.end(keep_disks=bool(run.result.failures))
    return run.result


def live(plan: Plan, build: Build, readers: list[str]) -> Result:
    folder = Path(tempfile.mkdtemp(prefix=f"quorate-operations-{plan.seed}-"))
    try:
        with causes.watched():
            result = live_in(folder, plan, build, readers)
    except causes.Uncaused as uncaused:
        result.failures.append(("the run", Failure("uncaused", str(uncaused))))
    if result.failures:
        result.folder = folder
    else:
        shutil.rmtree(folder)
    return result
