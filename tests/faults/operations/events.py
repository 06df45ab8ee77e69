"""What happens to a cluster. Each event begins with a complete one, and leaves the rest to `Operator.restore_service`."""

from __future__ import annotations

import random
import shutil
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import disks
import probe
from ledger import destroyed
from machines import Machine
from manual import Operator
from network import run
from strikes import CUT, Strike, open_at

# isort: split
import sheets

LARGE_WRITE = "INSERT OR REPLACE INTO large VALUES (1, randomblob(2000000))"
# As much in commits that are small enough to share an entry with those of the clients.
SHARED_WRITES = 10 * ["INSERT OR REPLACE INTO large VALUES (2, randomblob(200000))"]
# So many times 2 MB close a segment of 8 MiB, and use up the three that a node has reserved.
FILL_SEGMENT, FILL_RESERVE = 5, 16
# Long enough for an election at raft's own pace, in seconds.
ELECTION = 8.0
# How often a fault is repeated that has missed the commits in flight, and how long it waits for shared ones, in seconds.
ATTEMPTS, RUN_UP = 3, 5.0

Damage = Callable[[Machine, list[disks.Piece]], tuple[str, list[disks.Piece]]]


class Event:
    def __init__(self, operator: Operator, chance: random.Random) -> None:
        self.operator, self.chance = operator, chance
        self.cluster, self.clients = operator.cluster, operator.clients
        # Ordered by role, so that a seed chooses the same roles whoever has them.
        self.nodes = sorted(self.cluster.members, key=lambda node: (node is not operator.leader, node not in operator.voters))
        self.voters = self.nodes[: len(operator.voters)]

    def maybe(self, probability: float) -> bool:
        return self.chance.random() < probability

    def victim(self) -> Machine:
        return self.nodes[0] if self.maybe(0.5) else self.chance.choice(self.nodes)

    def shuffled(self, machines: list[Machine]) -> list[Machine]:
        return self.chance.sample(machines, len(machines))

    def stop_all(self) -> Machine | None:
        """Return the node to which the others have handed their roles over, if they were stopped gently."""
        gently, pause = self.maybe(0.25), self.chance.choice([0, 0, 0.5])
        for machine in self.shuffled(self.nodes):
            self.cluster.stop(machine, gently)
            time.sleep(pause)
        return machine if gently else None

    def start_in_turn(self, machines: list[Machine]) -> None:
        """Start nodes one after the other. Those that are a majority mostly get the time to go on without the rest."""
        for count, machine in enumerate(machines, 1):
            self.cluster.start(machine)
            waits = self.maybe(0.8) and len(self.voters) // 2 < count < len(machines)
            now, end = time.monotonic_ns(), time.monotonic() + (ELECTION if waits else self.chance.uniform(0, 0.5))
            while time.monotonic() < end and len(self.clients.served_since(now)) < 20:
                time.sleep(0.1)

    def leave_behind(self, machine: Machine) -> None:
        """Kill a node that the cluster can do without, and wait for writes that it lacks."""
        self.cluster.stop(machine)
        self.operator.wait_for_writes(self.chance.randrange(10, 60))

    def write_parts(self) -> None:
        self.cluster.sql(sheets.TABLE, sheets.write(time.monotonic_ns()))

    def damage_stopped(self, victims: list[Machine], damage: Damage) -> None:
        """Damage directories while no node runs, and excuse the writes that no disk holds afterwards."""
        before = {machine: disks.survey(machine.directory) for machine in self.cluster.machines}
        after = dict(before)
        for machine in victims:
            what, after[machine] = damage(machine, before[machine])
            self.cluster.note(f"{machine}: {what}")
            self.operator.undamaged[machine], self.operator.intact[machine] = before[machine], after[machine]
        gone = destroyed(*([piece for pieces in disk.values() for piece in pieces] for disk in (before, after)))
        self.operator.ledger.excuse(time.monotonic_ns(), gone, "no disk")

    def damage_one(self, victim: Machine, damage: Damage) -> None:
        """Damage one directory: while the others go on, or while all are down, of which one may be behind."""
        if self.maybe(0.4):
            for _ in range(FILL_SEGMENT):
                self.cluster.sql(LARGE_WRITE)
            self.write_parts()
            self.operator.wait_for_writes(10)
        if self.voters != [victim] and self.maybe(0.3):
            self.cluster.stop(victim, gently=self.maybe(0.3))
            self.cluster.note(f"{victim}: {damage(victim, disks.survey(victim.directory))[0]}")
            return
        first = [victim]
        if len(self.voters) > 1 and self.maybe(0.7):
            for machine in self.shuffled([voter for voter in self.voters if voter is not victim])[: len(self.voters) // 2]:
                self.leave_behind(machine)
                first.append(machine)
        heir = self.stop_all()
        self.damage_stopped([victim], damage)
        if len(self.voters) == 1 and victim in (self.voters[0], heir) and len(self.nodes) > 1 and not victim.directory.exists():
            self.operator.recover(self.cluster.others(victim))
        elif self.maybe(0.6):
            # The worst order: the nodes that have everything come last.
            self.start_in_turn(self.shuffled(first) + self.shuffled([node for node in self.nodes if node not in first]))
        else:
            self.start_in_turn(self.shuffled(self.nodes))

    def flipped_bit(self) -> None:
        chance = random.Random(self.chance.random())
        self.damage_one(self.victim(), lambda machine, pieces: disks.flip_bit(machine.directory, pieces, chance))

    def deleted_file(self) -> None:
        chance = random.Random(self.chance.random())
        self.damage_one(self.victim(), lambda machine, pieces: disks.delete_file(machine.directory, pieces, chance))

    def empty_disk(self) -> None:
        self.damage_one(self.victim(), wipe)

    def old_image(self) -> None:
        """Take an image of a stopped node, or of all, and put it back later. A node can tell a copy from its own
        files, but not an image: README.md says why that is put back only while the others have every write."""
        victim = self.victim()
        put_back = self.chance.choice([put_copy_back, put_image_back])
        of_all = self.voters == [victim] or self.maybe(0.2)
        machines = self.nodes if of_all else [victim]
        for machine in machines:
            self.cluster.stop(machine)
        for machine in machines:
            run("cp", "-a", machine.directory, machine.disk / "image")
        self.operator.restore_service()
        self.operator.wait_for_writes(self.chance.randrange(10, 100))
        if of_all:
            self.stop_all()
            self.damage_stopped(machines, put_back)
            self.start_in_turn(self.shuffled(self.nodes))
        elif put_back is put_copy_back:
            self.damage_one(victim, put_back)
        else:
            self.leave_behind(victim)
            self.cluster.note(f"{victim}: {put_back(victim, [])[0]}")

    def amid_commits(self, event: str, fault: Callable[[Machine], int], repair: Callable[[Machine], object]) -> None:
        """Cause a fault while the clients rush, and count what it has met. Both get the leader; `fault` returns its time."""
        cluster, operator = self.cluster, self.operator
        for _ in range(ATTEMPTS):
            leader, commits = operator.leader, cluster.count_commits()
            shared, lost, end = commits.shared(), commits.total("lost"), time.monotonic() + RUN_UP
            self.clients.rush()
            operator.wait_for_writes(50)
            while cluster.build.shares_commits and cluster.count_commits().shared() == shared and time.monotonic() < end:
                time.sleep(0.05)
            moment = fault(leader)
            self.clients.work()
            repair(leader)
            if not cluster.build.shares_commits:
                return
            operator.restore_service()
            # The writes that were open are in the journal then.
            self.clients.pause()
            cluster.count_commits()
            open_writes = open_at(moment, self.clients.calls())
            strike = Strike(event, open_writes, commits.shared() - shared, commits.total("lost") - lost)
            cluster.note(str(strike))
            operator.strikes.append(strike)
            self.clients.work()
            if strike.has_hit():
                return

    def kill_amid_commits(self) -> None:
        def kill(leader: Machine) -> int:
            moment = time.monotonic_ns()
            for machine in [leader, *self.cluster.others(leader) * kills_all]:
                self.cluster.stop(machine)
            return moment

        kills_all, pause = self.maybe(0.3), self.chance.uniform(0, 2)
        self.amid_commits("kill-amid-commits", kill, lambda _: time.sleep(pause))

    def transfer_amid_commits(self) -> None:
        def transfer(leader: Machine) -> int:
            self.cluster.note(f"takes the leadership from {leader}")
            moment = time.monotonic_ns()
            self.cluster.sql(".transfer")
            return moment

        self.amid_commits("transfer-amid-commits", transfer, lambda _: None)

    def cut_amid_commits(self) -> None:
        """Let only clients reach the leader, writers too. So it makes commits in memory that it must give up."""

        def cut(leader: Machine) -> int:
            self.cluster.note(f"cuts {leader} off from the other nodes")
            network.firewall(leader.index, [machine.index for machine in self.cluster.others(leader)], rejects)
            return time.monotonic_ns()

        def repair(leader: Machine) -> None:
            self.operator.wait("another leader", lambda: any(probe.leads(one.address) for one in self.cluster.others(leader)))
            self.operator.wait_for_writes(10)
            self.cluster.note("removes the firewall")
            network.remove_firewall(leader.index)

        network, rejects = self.cluster.network, self.maybe(0.5)
        self.amid_commits(CUT, cut, repair)

    def full_disk(self) -> None:
        victim, pause = self.victim(), self.chance.uniform(0, 2)
        hits_leader = victim is self.nodes[0]

        def fill(leader: Machine) -> int:
            nonlocal victim
            victim = leader if hits_leader else victim
            self.cluster.note(f"fills the disk of {victim}")
            victim.fill_disk()
            for _write in range(FILL_RESERVE):
                moment = time.monotonic_ns()
                if not self.cluster.sql(*SHARED_WRITES):
                    break
            return moment

        def make_room(_: Machine) -> None:
            time.sleep(pause)
            self.cluster.note("makes room")
            victim.make_room()

        self.amid_commits("full-disk", fill, make_room)
        if self.maybe(0.5):
            self.operator.wait_for_writes(10)
            self.cluster.stop(victim)
            time.sleep(self.chance.uniform(0, 2))

    def kill_in_large_write(self) -> None:
        self.kill_in(lambda: self.cluster.sql(LARGE_WRITE))

    def kill_in_parts(self) -> None:
        self.kill_in(self.write_parts)

    def kill_in(self, write: Callable[[], object]) -> None:
        victims = self.nodes if self.maybe(0.3) else [self.victim()]
        began = time.monotonic()
        write()
        takes = time.monotonic() - began
        with ThreadPoolExecutor() as background:
            background.submit(write)
            time.sleep(takes * self.chance.uniform(0.4, 1))
            for machine in victims:
                self.cluster.stop(machine)

    def restart_of_all(self) -> None:
        if len(self.voters) > 1 and self.maybe(0.5):
            self.leave_behind(self.victim())
        self.stop_all()
        self.start_in_turn(self.shuffled(self.nodes))

    def cut_off_leader(self, rejects: bool) -> None:
        """Let only clients reach the leader. Mostly only the readers do: a write that it cannot commit makes its reads wait."""
        leader, network = self.nodes[0], self.cluster.network
        others = [machine.index for machine in self.nodes[1:]]
        writers_too = self.maybe(0.75) and len(self.voters) > 1
        self.cluster.note(f"cuts {leader} off from the other nodes{' and the writers' * writers_too}")
        network.firewall(leader.index, others + [self.cluster.writers_machine] * writers_too, rejects)
        # The cluster has to go on meanwhile.
        self.operator.wait_for_writes(10)
        time.sleep(self.chance.uniform(1, 4))
        self.cluster.note("removes the firewall")
        network.remove_firewall(leader.index)

    def leader_behind_drop(self) -> None:
        self.cut_off_leader(rejects=False)

    def leader_behind_reject(self) -> None:
        self.cut_off_leader(rejects=True)

    def lose_majority(self) -> tuple[list[Machine], list[Machine]]:
        """Stop all nodes. Return a majority of the voters, and the other nodes, of which one may be behind."""
        lost = self.shuffled(self.voters)[: len(self.voters) // 2 + 1]
        left = [node for node in self.nodes if node not in lost]
        if self.maybe(0.5):
            self.leave_behind(self.chance.choice(left))
        self.cluster.stop_all()
        return lost, left

    def lost_disks(self) -> None:
        """A majority loses its disks. One of these nodes may have no `--join` in its command, and founds a cluster."""
        lost, left = self.lose_majority()
        self.damage_stopped(lost, wipe)
        if self.maybe(0.6):
            founder = lost[0]
            self.cluster.start(founder, join=[])
            self.operator.wait(f"the start of {founder}", founder.is_ready)
            self.cluster.sql("CREATE TABLE IF NOT EXISTS settings (name)", at=[founder])
            if self.maybe(0.5):
                for machine in left:
                    self.cluster.start(machine)
                time.sleep(self.chance.uniform(1, ELECTION))
        # After the loss of the only voter, the manual names the stand-by.
        self.operator.recover(left if len(self.voters) == 1 else self.nodes)

    def lost_machines(self) -> None:
        """A majority cannot be reached, and is replaced at other addresses. Then it comes back by itself, for a while."""
        cluster = self.cluster
        lost, left = self.lose_majority()
        self.clients.pause()
        cluster.members = left + [machine for machine in cluster.machines if machine not in self.nodes][: len(lost)]
        self.operator.recover(left)
        self.operator.restore_service()
        for machine in lost:
            cluster.start(machine, join=[node for node in self.nodes if node is not machine])
        time.sleep(ELECTION * self.chance.uniform(1, 2))
        for machine in lost:
            cluster.stop(machine)
            machine.empty()


def wipe(machine: Machine, _: list[disks.Piece]) -> tuple[str, list[disks.Piece]]:
    machine.empty()
    return "empties the disk", []


def put_copy_back(machine: Machine, _: list[disks.Piece]) -> tuple[str, list[disks.Piece]]:
    """Restore a directory as from an archive: all its files are new ones."""
    machine.empty()
    shutil.move(machine.disk / "image", machine.directory)
    return "puts the copy back", disks.survey(machine.directory)


def put_image_back(machine: Machine, _: list[disks.Piece]) -> tuple[str, list[disks.Piece]]:
    """Restore a directory as from an image of its disk: the files keep their inodes, and have their old contents."""
    image = machine.disk / "image"
    for file in machine.directory.iterdir():
        if file.is_file() and not (image / file.name).exists():
            file.unlink()
    for file in filter(Path.is_file, image.iterdir()):
        shutil.copy2(file, machine.directory)
    shutil.rmtree(image)
    return "puts the image back", disks.survey(machine.directory)


# Each event, the least number of nodes that it needs, and its weight.
EVENTS: dict[str, tuple[Callable[[Event], None], int, int]] = {
    "flipped-bit": (Event.flipped_bit, 1, 3),
    "deleted-file": (Event.deleted_file, 1, 3),
    "empty-disk": (Event.empty_disk, 1, 1),
    "old-image": (Event.old_image, 1, 1),
    "full-disk": (Event.full_disk, 1, 2),
    "kill-in-large-write": (Event.kill_in_large_write, 1, 2),
    "kill-in-parts": (Event.kill_in_parts, 1, 2),
    "kill-amid-commits": (Event.kill_amid_commits, 1, 1),
    "transfer-amid-commits": (Event.transfer_amid_commits, 3, 1),
    CUT: (Event.cut_amid_commits, 3, 2),
    "restart-of-all": (Event.restart_of_all, 1, 1),
    "leader-behind-drop": (Event.leader_behind_drop, 2, 1),
    "leader-behind-reject": (Event.leader_behind_reject, 2, 1),
    "lost-disks": (Event.lost_disks, 2, 1),
    "lost-machines": (Event.lost_machines, 2, 1),
}
