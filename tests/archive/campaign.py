"""Archives a workload under faults, and compares restores to random moments with plain SQLite. README.md has the details."""

from __future__ import annotations

import argparse
import fcntl
import hashlib
import os
import random
import signal
import struct
import subprocess
import sys
import threading
import time
import uuid
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from pathlib import Path

from archives import ROOT, Archiver, Nodes, Refused, causes, files, now, periods, restored
from workload import Workload

sys.path.append(str(ROOT / "tests/faults"))
os.environ["PATH"] += ":/usr/sbin:/sbin"

from network import Network, run
from not_run import not_run

# The end of the first process there ends all others, and with them the mounts.
NAMESPACES = ["setpriv", "--pdeathsig", "KILL", "unshare", "--mount", "--pid", "--kill-child", "--mount-proc"]
# EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH, of <linux/ext4.h>: all that is not synced is lost.
SHUTDOWN = (0x8004587D, struct.pack("I", 2))
NODES, ARCHIVER = [0, 1, 2], 3
FAULTS = [(how, whom) for how in ("kill", "partition", "power cut") for whom in ("leader", "archiver", "all")]


class Site(Nodes):
    """Four machines, each with its own address, disk and boot id."""

    def __init__(self, top: Path) -> None:
        self.network = Network(4)
        # An unmount has to reach the namespace of each node.
        run("mount", "--make-shared", "-t", "tmpfs", "tmpfs", top)
        super().__init__(top, len(NODES), ["--storage", "disk"])
        for machine in [*NODES, ARCHIVER]:
            (top / str(machine)).mkdir()
            run("mkfs.ext4", "-q", top / f"{machine}.image", "1G")
            self.boot(machine)
            (top / f"{machine}/lost+found").rmdir()
        self.archiver = Archiver(self.url(), top / f"{ARCHIVER}/archive", log=top / "archiver.log")
        self.archiver.monitor = f"{self.host_of(ARCHIVER)}:9100"
        self.archiver.command[:0] = self.network.prefix(ARCHIVER)

    def boot(self, machine: int) -> None:
        disk = self.directory / str(machine)
        disk.with_suffix(".boot").write_text(f"{uuid.uuid4()}\n")
        # Without noauto_da_alloc, ext4 makes up for a missing fsync before a rename.
        run("mount", "-o", "loop,noauto_da_alloc,noinit_itable", disk.with_suffix(".image"), disk)

    def host_of(self, index: int) -> str:
        return self.network.host(index)

    def prefix(self, index: int) -> list[str]:
        boot = ["sh", "-c", 'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"', f"{self.directory}/{index}.boot"]
        return [*self.network.prefix(index), "unshare", "--mount", "--propagation", "slave", *boot]

    def suffer(self, how: str, machines: list[int], seconds: float) -> None:
        if how == "partition":
            for machine in machines:
                self.network.firewall(machine, [other for other in [*NODES, ARCHIVER] if other != machine], False)
            time.sleep(3 * seconds)
            for machine in machines:
                self.network.remove_firewall(machine)
            return
        for machine in machines:
            self.archiver.end(signal.SIGKILL) if machine == ARCHIVER else self.kill(machine)
            if how == "power cut":
                disk = os.open(self.directory / str(machine), os.O_RDONLY)
                fcntl.ioctl(disk, *SHUTDOWN)
                os.close(disk)
                run("umount", self.directory / str(machine))
                self.boot(machine)
        time.sleep(seconds)
        for machine in machines:
            self.archiver.start() if machine == ARCHIVER else self.launch(machine)


def judge(archive: Path, workloads: dict[str, Workload], at: datetime, is_covered: bool) -> str:
    try:
        found = restored(archive, "--at", at)
    except Refused as refusal:
        if not is_covered:
            return "refused in a gap"
        # The second is from the copy of a database that has only been vacuumed.
        if "there was no database at" not in str(refusal) and "no database with a table" not in str(refusal):
            raise
        found = {}
    assert is_covered and found.keys() <= workloads.keys(), (at, found)
    for name, workload in workloads.items():
        assert found.get(name) in workload.possible(at), f"{name} at {at} differs from SQLite"
    return "equal" if all(len(one.possible(at)) == 1 for one in workloads.values()) else "equal, beside an open commit"


def campaign(options: argparse.Namespace) -> None:
    chance, ends, sums = random.Random(options.seed), threading.Event(), {}
    (top := ROOT / "target/archive-campaign").mkdir(parents=True, exist_ok=True)
    with Site(top) as site, site.archiver as archiver, ThreadPoolExecutor(3) as threads:
        workloads = {name: Workload(site.url(name), f"{options.seed} {name}") for name in ("one", "two", "three")}
        began, writers = now(), [threads.submit(one.run, ends) for one in workloads.values()]
        try:
            for how, whom in chance.sample(FAULTS * options.rounds, len(FAULTS) * options.rounds):
                machines = {"leader": [site.leader()], "archiver": [ARCHIVER], "all": [ARCHIVER, *NODES]}[whom]
                time.sleep(chance.uniform(0.5, 3))
                new = (path for path in files(archiver.archive) if path not in sums)
                sums.update({path: hashlib.sha256(path.read_bytes()).digest() for path in new})
                with causes.injected():
                    site.suffer(how, machines, chance.uniform(0.2, 1.2))
                    # A fault lasts until the nodes have started again, and have elected a leader.
                    site.leader()
        finally:
            ends.set()
        for writer in writers:
            writer.result()
        ended = now()
        archiver.catch_up()
    changed = [path for path in sums if path.exists() and hashlib.sha256(path.read_bytes()).digest() != sums[path]]
    assert not changed, changed
    covered, verdicts = periods(archiver.archive), Counter[str]()
    assert judge(archiver.archive, workloads, ended, True) == "equal"
    while sum(verdicts.values()) - verdicts["refused in a gap"] < options.restores:
        at = began + chance.random() * (ended - began)
        verdicts[judge(archiver.archive, workloads, at, any(start <= at <= end for start, end in covered))] += 1
    print(f"{len(FAULTS) * options.rounds} faults, {len(covered) - 1} gaps, {len(files(archiver.archive))} files")
    print("commits:", dict(sum((one.kinds for one in workloads.values()), Counter())))
    print("restores:", dict(verdicts))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=6, help="how often each fault happens")
    parser.add_argument("--restores", type=int, default=200)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.inside:
        with causes.watched():
            campaign(options)
    elif not os.access("/dev/loop-control", os.W_OK) or subprocess.run([*NAMESPACES, "true"], capture_output=True).returncode:
        not_run("the campaign of the archiver", "it needs root and loop devices")
    else:
        return subprocess.run([*NAMESPACES, sys.executable, *sys.argv, "--inside"]).returncode
    return 0


if __name__ == "__main__":
    sys.exit(main())
