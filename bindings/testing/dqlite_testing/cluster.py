"""Nodes that form a cluster, by their indices."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TypeVar

from processes import DEADLINE, Processes, wait_for

from . import wire
from .node import STOCK_NODE, Node, default_program, is_stock

# A follower starts an election after 15 times as many milliseconds.
FAST_ELECTIONS = ("--network-latency", "30")
Self = TypeVar("Self", bound="DqliteNodes")


class DqliteNodes(Processes[Node]):
    """A cluster that runs from `start` to `end`, or for a block. The keywords are those of `Node`.

    Where the nodes differ, a subclass overrides `node_id`, `joins`, `options`, `program_of`, `prefix` or `host_of`.
    """

    first_port = 9001

    def __init__(
        self,
        directory: Path,
        host: str,
        count: int,
        *,
        arguments: Sequence[str | Path] = FAST_ELECTIONS,
        program: str | Path | None = None,
        environment: Mapping[str, str] | None = None,
    ) -> None:
        super().__init__(directory, host, count)
        directory.mkdir(exist_ok=True)
        self.arguments, self.environment = list(arguments), environment
        self.program = program or (STOCK_NODE if is_stock() else default_program())

    def __enter__(self: Self) -> Self:
        try:
            self.start()
        except BaseException:
            self.end()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.end()

    def node_id(self, index: int) -> int | None:
        return index + 1

    def joins(self, index: int) -> list[str]:
        return self.addresses()[:index]

    def options(self, index: int) -> Sequence[str | Path]:
        return self.arguments

    def program_of(self, index: int) -> str | Path:
        return self.program

    def folder(self, index: int) -> Path:
        return self.directory / str(index)

    def url(self, database: str = "test") -> str:
        return f"dqlite://{','.join(self.addresses())}/{database}"

    def start(self) -> None:
        # One after another, since each node joins the earlier ones.
        for index in range(self.count):
            self.restart(index)

    def launch(self, index: int) -> None:
        """Start a node without waiting until it is a member."""
        if self.processes[index] is not None:
            raise RuntimeError(f"node {index} runs already")
        self.processes[index] = Node(
            self.address(index),
            self.folder(index),
            self.directory / f"{index}.log",
            node_id=self.node_id(index),
            join=self.joins(index),
            arguments=self.options(index),
            program=self.program_of(index),
            prefix=self.prefix(index),
            environment=self.environment,
        )

    def restart(self, index: int) -> None:
        self.launch(index)
        self.running(index).wait_until_ready(DEADLINE)

    def leader(self) -> int:
        """Wait until a node reports itself as the leader, and return its index."""

        def leads(index: int) -> bool:
            return self.processes[index] is not None and self.named_leader(index) == self.address(index)

        return wait_for("a leader", lambda: next(filter(leads, range(self.count)), None))

    def named_leader(self, index: int) -> str | None:
        """Return the leader's address according to a node: empty if it knows none, and None if it does not answer."""
        return wire.ask_once(self.address(index), 1.0, lambda client: client.leader().address)
