"""The operator: does what the manual and the output of the commands say, and nothing else, to get a cluster back."""

from __future__ import annotations

import re
import shutil
import time
from collections import Counter
from collections.abc import Callable

import disks
import probe
from clients import Clients
from ledger import Ledger, cut_by_salvage, left_by_recover
from machines import PATIENCE, Cluster, Machine, Stuck
from probe import Copy
from strikes import Strike

# What a node says if it needs more than another start.
ASKS_FOR_HELP = re.compile(r"quorate salvage|quorate recover|empty directory|move the directory away")
# What a running node says if it has acknowledged writes that its leader lacks.
ASKS_FOR_RECOVERY = re.compile(r"To keep these writes, stop all nodes and run `quorate recover")
# How often a node that ends without such advice is simply started again.
RESTARTS = 3
# The pause between two looks at the cluster, and how long copies may differ without changing, in seconds.
LOOK, STEADY = 0.2, 5.0


class Operator:
    def __init__(self, cluster: Cluster, clients: Clients) -> None:
        self.cluster, self.clients = cluster, clients
        self.ledger = Ledger()
        # The leader and the voters when the cluster was last complete.
        self.leader = cluster.members[0]
        self.voters = [self.leader]
        # What each directory had before and after it was damaged, and how often each node has ended, in the present event.
        self.undamaged: dict[Machine, list[disks.Piece]] = {}
        self.intact: dict[Machine, list[disks.Piece]] = {}
        self.endings: Counter[Machine] = Counter()
        self.actions: Counter[str] = Counter()
        self.strikes: list[Strike] = []
        self.mark = 0

    def wait(self, what: str, condition: Callable[[], object]) -> None:
        """Look after the nodes until something has happened that has to."""
        end = time.monotonic() + PATIENCE
        while not condition():
            if time.monotonic() > end:
                nodes = self.cluster.members
                states = [f"{node}{'' if node.runs() else ' (down)'}: {node.last_words()[:200]}" for node in nodes]
                raise Stuck(f"waited {PATIENCE:.0f} s for {what}; {'; '.join(states)}")
            time.sleep(LOOK)
            for machine in self.cluster.members:
                if machine.process is not None and not machine.runs():
                    self.attend(machine)
                elif machine.runs() and ASKS_FOR_RECOVERY.search(machine.output()):
                    self.cluster.note(f"{machine} says: {machine.last_words()}")
                    self.actions["node refuses its leader"] += 1
                    self.recover([machine])

    def wait_for_writes(self, count: int) -> None:
        now = time.monotonic_ns()
        self.wait(f"{count} writes", lambda: sum(call.kind == "write" for call in self.clients.served_since(now)) >= count)

    def attend(self, machine: Machine) -> None:
        """Deal with a node that has ended by itself."""
        assert machine.process is not None
        cluster, status = self.cluster, machine.process.returncode
        if self.endings[machine] < RESTARTS:
            cluster.note(f"{machine} has ended with status {status}: {machine.last_words()}")
            self.actions["node crashed" if status < 0 else "node ended"] += 1
            self.endings[machine] += RESTARTS if ASKS_FOR_HELP.search(machine.last_words()) else 1
        if self.endings[machine] < RESTARTS:
            cluster.start(machine)
        elif len(cluster.members) == 1:
            self.salvage(machine)
        elif self.voters == [machine]:
            self.recover(cluster.others(machine))
        elif cluster.leader() is not None:
            self.replace(machine)

    def tell(self, *arguments: object) -> tuple[bool, str]:
        done = self.cluster.command(*arguments)
        self.cluster.note(f"quorate {' '.join(map(str, arguments))}\n{done.stdout}")
        return done.returncode == 0, done.stdout

    def do(self, *arguments: object) -> None:
        succeeded, output = self.tell(*arguments)
        if not succeeded:
            raise Stuck(f"quorate {arguments[0]} fails: {output.strip().splitlines()[-1:]}")

    def replace(self, machine: Machine) -> None:
        """The section "Replace a node". The manual promises that this loses nothing."""
        self.actions["replace"] += 1
        self.cluster.note(f"replaces {machine}")
        self.endings[machine] = 0
        machine.empty()
        self.cluster.start(machine)

    def salvage(self, machine: Machine) -> None:
        """The section "Salvage a damaged directory"."""
        self.actions["salvage"] += 1
        _, said = self.tell("salvage", machine.directory)
        if "--yes" not in said:
            raise Stuck(f"{machine} does not start, and quorate salvage offers nothing: {machine.last_words()}")
        kept = re.search(r"The log is kept up to entry (\d+)|all databases will be empty", said)
        if kept:
            given_up = cut_by_salvage(self.undamaged.get(machine, []), int(kept[1] or 0))
            self.ledger.excuse(time.monotonic_ns(), given_up, "salvage")
        self.do("salvage", machine.directory, "--yes")
        self.endings[machine] = 0
        self.cluster.start(machine)

    def recover(self, candidates: list[Machine]) -> None:
        """The section "Recover", with the directories of `candidates` to choose from."""
        self.actions["recover"] += 1
        cluster = self.cluster
        cluster.stop_all()
        previews = {machine: self.tell("recover", machine.directory) for machine in candidates}
        offers = {machine: said for machine, (succeeded, said) in previews.items() if succeeded}
        if not offers:
            raise Stuck("quorate recover accepts no directory")
        chosen = max(offers, key=lambda machine: rank(offers[machine]))
        holdings = {machine.address: disks.held(disks.survey(machine.directory)) for machine in cluster.machines}
        for machine in self.intact.keys() - offers.keys():
            # What lies behind the damage is on the disk too.
            holdings[machine.address] |= disks.held(self.intact[machine])
        removed = re.findall(r"at (\S+) is removed", offers[chosen]) if "removed nodes have are lost" in offers[chosen] else []
        given_up = left_by_recover(holdings, [machine.address for machine in offers], removed)
        self.ledger.excuse(time.monotonic_ns(), given_up, "recover")
        self.do("recover", chosen.directory, "--yes")
        for machine in cluster.others(chosen):
            machine.empty()
        self.endings.clear()
        self.voters = [chosen]
        self.grow(chosen)
        self.clients.restart()

    def grow(self, first: Machine) -> None:
        """Start a node without `--join`, and then the other members."""
        self.cluster.start(first, join=[])
        self.wait(f"the start of {first}", first.is_ready)
        for machine in self.cluster.others(first):
            if not machine.runs():
                self.cluster.start(machine)

    def is_complete(self) -> bool:
        """Report whether all members run and have the roles that they should have."""
        cluster = self.cluster
        leader = cluster.leader() if all(member.is_ready() for member in cluster.members) else None
        roles = probe.roles(leader.address) if leader else {}
        voters = [member for member in cluster.members if roles.get(member.address) == "voter"]
        if leader is None or roles.keys() != {member.address for member in cluster.members}:
            return False
        if len(voters) != cluster.voters or "spare" in roles.values():
            return False
        self.leader, self.voters = leader, voters
        return True

    def restore_service(self) -> None:
        """Start what is down, and wait until the cluster is complete and serves every client."""
        cluster = self.cluster
        for machine in cluster.members:
            if machine.process is None:
                cluster.start(machine)
        self.wait("a complete cluster", self.is_complete)
        # The tables are gone if no disk has held them.
        self.wait("the tables", lambda: cluster.sql("BEGIN IMMEDIATE", *probe.SCHEMA, "COMMIT"))
        self.clients.work()
        now, everyone = time.monotonic_ns(), self.clients.processes.keys()
        self.wait("a call of each client", lambda: everyone <= {call.client for call in self.clients.served_since(now)})

    def copies(self) -> dict[str, Copy]:
        """Return the copy of each running node, once they are equal, or have all arrived at the last write and stay as
        they are. The clients have to pause."""
        self.mark += 1
        self.wait("a write of the operator", lambda: self.cluster.sql(f"INSERT INTO mark VALUES ({self.mark})"))
        found: dict[str, Copy] = {}
        changed = time.monotonic()

        def are_final() -> bool:
            nonlocal found, changed
            answers = {str(member): probe.copy(member.address) for member in self.cluster.members}
            before, found = found, {node: copy for node, copy in answers.items() if copy is not None}
            if found != before:
                changed = time.monotonic()
                self.cluster.note("copies: " + "; ".join(f"{node}: {copy}" for node, copy in answers.items()))
            if len(found) < len(answers) or any(copy.mark < self.mark and not copy.flaw for copy in found.values()):
                return False
            if len(set(found.values())) == 1:
                return True
            time.sleep(1)
            return found == before and time.monotonic() - changed > STEADY

        self.wait("every node to have the last write", are_final)
        return found

    def close_event(self) -> None:
        self.wait("a complete cluster", self.is_complete)
        self.undamaged.clear()
        self.intact.clear()
        self.endings.clear()
        for machine in self.cluster.members:
            for folder in machine.directory.glob("quorate-copy-*"):
                shutil.rmtree(folder)

    def copy_on_disk(self, machine: Machine) -> Copy:
        """Return what a node makes of its own disk, with no other node running. This ends its cluster."""
        cluster = self.cluster
        self.do("recover", machine.directory, "--yes")
        cluster.start(machine, join=[])
        end = time.monotonic() + PATIENCE
        while machine.runs() and time.monotonic() < end:
            # A leader applies its whole log before its first statement.
            if machine.is_ready() and cluster.sql("SELECT 1", at=[machine]) and (copy := probe.copy(machine.address)):
                cluster.stop(machine)
                return copy
            time.sleep(LOOK)
        raise Stuck(f"{machine} does not work by itself: {machine.last_words()}")


def rank(preview: str) -> tuple[int, ...]:
    """Return the place of a directory by the rule of `quorate recover --help`, and by what the command says of it."""
    last = re.search(r"last entry +term (\d+), index (\d+)", preview)
    if last is None:
        raise Stuck(f"quorate recover shows no last entry: {preview}")
    return "This node has founded" not in preview, int(last[1]), int(last[2])
