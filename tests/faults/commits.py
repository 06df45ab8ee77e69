"""Counts what proves that faults have met shared commits: by the nodes' metrics, and by the writes that were open."""

from __future__ import annotations

import http.client
from collections import Counter
from contextlib import closing

MONITOR_PORT = 9101
METRICS = {"quorate_commits_total": "commits", "quorate_commit_entries_total": "entries", "quorate_commits_lost_total": "lost"}
# A fault is amid commits if so many writes are open.
SEVERAL = 2


class Commits:
    """The sums over all nodes and their restarts. What a node does after the last look at it is missing."""

    def __init__(self) -> None:
        self.by_process: dict[int, Counter[str]] = {}

    def look(self, process: int, host: str, port: int = MONITOR_PORT) -> None:
        """Read the metrics of a node, unless it is down, stopped or cut off."""
        try:
            with closing(http.client.HTTPConnection(host, port, timeout=0.5)) as connection:
                connection.request("GET", "/metrics")
                lines = [line.split() for line in connection.getresponse().read().decode().splitlines()]
        except (OSError, http.client.HTTPException):
            return
        self.by_process[process] = Counter({METRICS[words[0]]: int(words[1]) for words in lines if words[0] in METRICS})

    def total(self, name: str) -> int:
        return sum(counts[name] for counts in self.by_process.values())

    def shared(self) -> int:
        """Return the commits that have needed no entry of their own."""
        return self.total("commits") - self.total("entries")

    def __str__(self) -> str:
        return f"{self.total('commits')} commits in {self.total('entries')} entries, {self.total('lost')} given up"
