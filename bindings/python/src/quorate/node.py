"""A dqlite server within this process."""

from __future__ import annotations

import os
from collections.abc import Iterable
from ctypes import byref, c_uint64
from functools import partial
from typing import TYPE_CHECKING, Any

from quorate._blocking import run_in_thread
from quorate._callbacks import DialFunction, set_dial
from quorate._closing import Closing
from quorate._config import set_option
from quorate._ending import LastCall, end
from quorate._errors import InterfaceError, invoke
from quorate._library import library, text_from
from quorate._options import NodeOptions
from quorate._owner import Handle, NodesHandle, Owner
from quorate.cluster import NodeInfo, unsigned

if TYPE_CHECKING:
    from typing import Unpack


class NodeConfigHandle(Handle):
    _free = library.quorate_node_config_free


class NodeHandle(Handle):
    _free = library.quorate_node_free


class Node(Owner, Closing):
    """A dqlite node that runs in this process between `start` and `stop`, or during a `with` block.

        with Node(1, "127.0.0.1:9001", "/var/lib/app"):
            ...

    Others reach the node `id` at `address` (`host:port`, or `@name`, which only this process can reach). It stores its
    data in `directory`, which is created if it is missing. A data directory must always be started with the same id and
    address. Id 1 bootstraps a new cluster. To join one, take an id from `generate_id`, start the node, and call
    `Cluster.add`. An `App` does all of this automatically, and an embedded database needs neither class.

    `dial` is as for a Pool, and connects to the other nodes. Options are those of the C API
    (`quorate_node_config_set`), such as `bind_address`, `failure_domain`, `snapshot_params=(1024, 8192)`, `sslcert`,
    `sslkey` and `sslrootcert`; a float is a number of seconds.

    Any thread may use a node. If you do not stop it, it is stopped when the interpreter exits. After a fork it keeps running
    only in the parent.
    """

    def __init__(
        self,
        id: int,
        address: str,
        directory: str | os.PathLike[str],
        *,
        dial: DialFunction | None = None,
        **options: Unpack[NodeOptions],
    ) -> None:
        self._handle: NodeHandle | None = None
        self._process = os.getpid()
        self.id = unsigned("id", id)
        """The node's Raft id."""
        self.address = address
        """The address at which clients and other nodes reach it."""
        self.directory = os.fspath(directory)
        """The node's data directory."""
        self._config = NodeConfigHandle()
        place, path = address.encode(), os.fsencode(self.directory)
        new = library.quorate_node_config_new
        invoke(new, self.id, place, len(place), path, len(path), byref(self._config))
        for name, value in options.items():
            set_option(self._config, name, value, library.quorate_node_config_set)
        if dial is not None:
            set_dial(self._config, dial, library.quorate_node_config_set_dial)

    def start(self) -> None:
        """Start the node. Return when it accepts connections, after reading its log. Raise ProgrammingError if the data
        directory belongs to another node, or is in use by another process.

        Starting a running node does nothing.
        """
        if self._handle is not None:
            self._running()
            return
        self._handle, self._process = run_in_thread(self._start), os.getpid()
        end.close_at_exit(self)

    def _start(self) -> NodeHandle:
        node = NodeHandle()
        invoke(library.quorate_node_start, self._config, byref(node))
        return node

    @property
    def is_running(self) -> bool:
        """Whether the node was started, and has not been stopped since."""
        return self._handle is not None

    @property
    def bind_address(self) -> str:
        """The address at which it listens, with host names resolved."""
        return text_of(library.quorate_node_bind_address, self._running())

    def _running(self) -> NodeHandle:
        if self._handle is None:
            raise InterfaceError("the node does not run: start it", kind="closed")
        if self._process != os.getpid():
            raise InterfaceError("the node runs in the parent of this process", kind="forked")
        return self._handle

    def handover(self) -> None:
        """Prepare for a graceful shutdown: transfer the leadership to another voter, then the voter role to another
        node.

        You can stop the node even if this fails.
        """
        node = self._running()
        run_in_thread(lambda: invoke(library.quorate_node_handover, node))

    def stop(self) -> None:
        """Stop the node. Its data is on disk afterwards. Wait until requests in progress have finished, for at most the
        option `stop_timeout` (10 s). Stopping a node that is not running does nothing. The node may be started
        again."""
        node, self._handle = self._handle, None
        if node is not None:
            run_in_thread(lambda: invoke(library.quorate_node_stop, node))

    close = stop

    def _prepare_end(self) -> LastCall | None:
        # If that fails, the node is given up, and its data is on disk.
        return None if self._handle is None else partial(library.quorate_node_stop, self._handle, None)

    def __enter__(self) -> Node:
        self.start()
        return self

    @staticmethod
    def generate_id(address: str) -> int:
        """Return an id for a new node, derived from its address and the current time."""
        number, text = c_uint64(), address.encode()
        invoke(library.quorate_node_generate_id, text, len(text), byref(number))
        return number.value

    @staticmethod
    def last_entry(directory: str | os.PathLike[str]) -> tuple[int, int]:
        """Return the term and index of the last log entry in a stopped node's data directory. A greater pair means a
        newer log. Both are 0 if there is no log."""
        term, index, path = c_uint64(), c_uint64(), os.fsencode(directory)
        invoke(library.quorate_node_last_entry, path, len(path), byref(term), byref(index))
        return term.value, index.value

    @staticmethod
    def reconfigure(directory: str | os.PathLike[str], nodes: Iterable[NodeInfo]) -> None:
        """Force a new cluster membership into a data directory, to recover a cluster that has lost its quorum. Data
        that other nodes have and this one does not is lost.

        1. Stop all nodes of the cluster.
        2. Find the directory with the greatest `last_entry`.
        3. Call this method once, on that directory, with the nodes that should remain.
        4. Copy the directory to each of the other nodes, replacing their data directories. An app keeps its own
           `info.yaml`.
        5. Start these nodes.
        """
        members, path = NodesHandle(), os.fsencode(directory)
        invoke(library.quorate_nodes_new, byref(members))
        for node in nodes:
            address = node.address.encode()
            add = library.quorate_nodes_add
            invoke(add, members, unsigned("id", node.id), address, len(address), int(node.role))
        invoke(library.quorate_node_reconfigure, path, len(path), members)


def text_of(function: Any, handle: Handle) -> str:
    return text_from(function, handle)
