"""What the nodes of a soak use, and whether that stays level."""

from __future__ import annotations

import os
import re
from collections import defaultdict
from contextlib import suppress
from pathlib import Path
from statistics import mean

from faults import Fault
from nodes import Nodes

MEMORY, DESCRIPTORS, DISK = "memory, MiB", "descriptors", "disk, MiB"
# The mean of the last third may exceed that of the second by this share plus this amount. The first third fills the log.
SLACK = {MEMORY: (0.05, 4), DESCRIPTORS: (0, 3), DISK: (0.05, 4)}
# The data is less than 2 MiB. The cap also protects the machine.
MEMORY_CAP = 512


def memory(pid: int) -> float:
    return sum(map(int, re.findall(r"Rss(?:Anon|Shmem):\s*(\d+)", Path(f"/proc/{pid}/status").read_text()))) / 1024


def disk(folder: Path) -> float:
    blocks = 0
    for file in folder.rglob("*"):
        with suppress(FileNotFoundError):
            blocks += file.stat().st_blocks
    return blocks / 2048


def cpu_time(nodes: Nodes) -> float:
    """Return the seconds of the nodes, of this process, and of the commands that it has run."""
    stats = [Path(f"/proc/{node.pid}/stat").read_text().rsplit(")", 1)[1].split() for node in nodes.processes]
    return sum(os.times()[:4]) + sum(int(stat[11]) + int(stat[12]) for stat in stats) / os.sysconf("SC_CLK_TCK")


class Usage:
    def __init__(self, nodes: Nodes) -> None:
        self.nodes = nodes
        self.samples: dict[tuple[str, int], list[list[float]]] = defaultdict(lambda: [[], [], []])
        self.snapshots: set[int] = set()

    def sample(self, third: int) -> None:
        self.snapshots |= {self.nodes.last_snapshot(0)} - {0}
        for index, node in enumerate(self.nodes.processes):
            self.samples[MEMORY, index][third].append(size := memory(node.pid))
            self.samples[DESCRIPTORS, index][third].append(len(os.listdir(f"/proc/{node.pid}/fd")))
            self.samples[DISK, index][third].append(disk(self.nodes.folder(index)))
            if size > MEMORY_CAP:
                raise Fault(f"node {index} has {size:.0f} MiB of memory")

    def growths(self) -> list[str]:
        return [
            f"not level on node {index}: {name}"
            for (name, index), (_, second, last) in sorted(self.samples.items())
            if mean(last) > mean(second) * (1 + SLACK[name][0]) + SLACK[name][1]
        ]

    def table(self) -> str:
        lines = [f"{'mean (peak)':20}" + "".join(f"{f'{name} third':>16}" for name in ("first", "second", "last"))]
        for (name, index), thirds in sorted(self.samples.items()):
            cells = [f"{mean(third):.1f} ({max(third):.0f})" if third else "-" for third in thirds]
            lines.append(f"{name:14}node {index}" + "".join(f"{cell:>16}" for cell in cells))
        return "\n".join(lines)
