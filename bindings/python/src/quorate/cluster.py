"""Administration of a dqlite cluster: membership, roles, leadership, and database dumps."""

from __future__ import annotations

import enum
import os
import weakref
from ctypes import byref, c_int32, c_size_t, c_uint64, c_void_p, string_at
from typing import TYPE_CHECKING, Any, NamedTuple

from quorate import _declarations as c
from quorate._blocking import run_in_thread
from quorate._callbacks import DialFunction, LogFunction
from quorate._closing import Closing
from quorate._config import configured, runs_here
from quorate._ending import LastCall, end
from quorate._errors import DataError, InterfaceError, ProgrammingError, invoke
from quorate._interrupt import cancel_handle, cooperate, invoke_interruptible
from quorate._library import library, milliseconds, shown, text_at
from quorate._options import PoolOptions
from quorate._owner import BufferHandle, ClusterHandle, DumpHandle, NodesHandle, Owner

if TYPE_CHECKING:
    from typing import Unpack


class NodeRole(enum.IntEnum):
    """The role of a node in its cluster."""

    VOTER = c.NODE_ROLE_VOTER
    """Replicates the data and takes part in elections: only a voter can be the leader."""
    STAND_BY = c.NODE_ROLE_STAND_BY
    """Replicates the data but does not vote."""
    SPARE = c.NODE_ROLE_SPARE
    """Neither replicates nor votes."""

    def __str__(self) -> str:
        """Return the role as it is worded in error messages."""
        return self.name.lower().replace("_", "-")


class NodeInfo(NamedTuple):
    """A node of a cluster, as its leader lists it."""

    id: int
    """The node's Raft id."""
    address: str
    """`host:port`, or `@name` for an abstract Unix socket."""
    role: NodeRole


class NodeMetadata(NamedTuple):
    """The metadata that a node reports about itself."""

    failure_domain: int
    """The node's failure domain, as a number. Nodes in the same domain may fail together."""
    weight: int
    """The weight of the node when roles are assigned. Lower ones are preferred."""


class NodeView(NamedTuple):
    """One node's view of its cluster."""

    leader: NodeInfo | None
    """None if the node knows of no leader. Until a new leader is elected, this may still be one that has failed."""
    nodes: list[NodeInfo]
    """The nodes of the cluster, according to the node's own log."""


class Cluster(Owner, Closing):
    """Administers a dqlite cluster. Several threads may use it at once.

        with Cluster("dqlite://10.0.0.1:9001,10.0.0.2:9001/app") as cluster:
            cluster.add(4, "10.0.0.4:9001")
            cluster.assign(4, NodeRole.VOTER)

    Options of the connection string may be passed as keyword arguments; `log` and `dial` work as for a Pool. The
    constructor does not connect, except to an embedded database, as with a Pool. Raise NotSupportedError if the
    connection string is for Picodata.

    Each method except `close` finds the leader, or connects to the specified node, and uses a connection of its own. It
    blocks for at most `timeout` seconds; None means the `timeout` option. A change that a node rejected because it is
    not the leader is retried on the leader; a change whose outcome is unknown is not retried. If no leader is found, it
    raises OperationalError of kind `no_leader`, whose `causes` has each node's error. A forked child needs a Cluster of
    its own: there, calls on this one raise InterfaceError.
    """

    def __init__(
        self, url: str, *, log: LogFunction | None = None, dial: DialFunction | None = None, **options: Unpack[PoolOptions]
    ) -> None:
        cooperate()
        self._handle: ClusterHandle | None = None
        self._process = os.getpid()
        self.url = url

        def new() -> ClusterHandle:
            cluster = ClusterHandle()
            with configured(url, options, log, dial) as config:
                invoke(library.quorate_cluster_new, config, byref(cluster))
            return cluster

        # Opening a node takes time.
        self._handle = run_in_thread(new) if runs_here(url) else new()
        if runs_here(url) or log or dial:
            end.close_at_exit(self)

    def leader(self, *, timeout: float | None = None) -> str:
        """Return the address of the leader."""
        buffer = BufferHandle()
        self._call(library.quorate_cluster_leader, (), timeout, byref(buffer))
        return buffer.text()

    def nodes(self, *, timeout: float | None = None) -> list[NodeInfo]:
        """Return the nodes of the cluster, as the leader lists them. If there is no leader for 3 s, return the list
        of any node that replies."""
        nodes = NodesHandle()
        self._call(library.quorate_cluster_nodes, (), timeout, byref(nodes))
        return nodes_of(nodes)

    def view(self, address: str, *, timeout: float | None = None) -> NodeView:
        """Return the leader and the nodes, as the node at `address` sees them. Only this node is asked, and it answers
        even if there is no leader."""
        text, number, buffer, nodes = address.encode(), c_uint64(), BufferHandle(), NodesHandle()
        self._call(library.quorate_cluster_view, (text, len(text)), timeout, byref(number), byref(buffer), byref(nodes))
        leader = buffer.text()
        return NodeView(NodeInfo(number.value, leader, NodeRole.VOTER) if leader else None, nodes_of(nodes))

    def only(self, address: str) -> Cluster:
        """Return a Cluster that sends each request directly to the node at `address`, in a single attempt, instead of to
        the leader. Use it when this process cannot reach the node at its advertised address, for example behind a proxy.

        `leader`, `nodes` and `dump` return that node's own view. A change raises an OperationalError of kind `not_leader`
        unless that node is the leader. Only `restore` still looks for the leader.
        """
        text, one = address.encode(), object.__new__(Cluster)
        one._handle, one._process, one.url = ClusterHandle(), self._process, self.url
        invoke(library.quorate_cluster_only, self._usable(), text, len(text), byref(one._handle))
        end.close_at_exit(one)
        return one

    def add(self, id: int, address: str, *, timeout: float | None = None) -> None:
        """Add a node as a spare: it stores no data until it is given another role.

        Raise DatabaseError if the id or the address is already in use, and OperationalError of kind `busy` if another
        membership change is in progress.
        """
        text = address.encode()
        self._call(library.quorate_cluster_add, (unsigned("id", id), text, len(text)), timeout)

    def assign(self, id: int, role: NodeRole, *, timeout: float | None = None) -> None:
        """Assign a role to a node. If the new role is VOTER, wait until the node has caught up.

        Raise DatabaseError if there is no such node or it already has that role, and OperationalError of kind `busy` if
        another membership change is in progress.
        """
        if role not in tuple(NodeRole):
            raise ProgrammingError(f"{role!r} is not a NodeRole")
        self._call(library.quorate_cluster_assign, (unsigned("id", id), role), timeout)

    def remove(self, id: int, *, timeout: float | None = None) -> None:
        """Remove a node. The node itself is not notified; it should be stopped.

        Raise DatabaseError if there is no such node, and OperationalError of kind `busy` if another membership change
        is in progress.
        """
        self._call(library.quorate_cluster_remove, (unsigned("id", id),), timeout)

    def transfer(self, id: int = 0, *, timeout: float | None = None) -> None:
        """Transfer the leadership to the voter `id`, or to any voter if it is 0.

        Raise DatabaseError if the node is not a voter, or did not take over in time.
        """
        self._call(library.quorate_cluster_transfer, (unsigned("id", id),), timeout)

    def describe(self, address: str, *, timeout: float | None = None) -> NodeMetadata:
        """Return the failure domain and the weight of the node at `address`."""
        text, failure_domain, weight = address.encode(), c_uint64(), c_uint64()
        describe = library.quorate_cluster_describe
        self._call(describe, (text, len(text)), timeout, byref(failure_domain), byref(weight))
        return NodeMetadata(failure_domain.value, weight.value)

    def set_weight(self, address: str, weight: int, *, timeout: float | None = None) -> None:
        """Set the weight of the node at `address`. Nodes with a lower weight are preferred when roles are
        assigned."""
        text, number = address.encode(), unsigned("weight", weight)
        self._call(library.quorate_cluster_set_weight, (text, len(text), number), timeout)

    def dump(self, name: str, *, address: str | None = None, timeout: float | None = None) -> dict[str, bytes]:
        """Return the files of the database `name`, keyed by file name: the database, and its write-ahead log, whose
        name ends in `-wal`. They are copied from the leader, or from the node at `address`, whether or not that is the
        leader: a node that lags behind returns stale data.

        Saved in one directory, the files form an SQLite database: a consistent snapshot, taken while the cluster keeps
        running. `restore` loads such a database into a cluster.

        The whole copy is held in memory; a database larger than the option `max_message` is rejected. Newer servers
        reject an unknown name; older ones return empty files.
        """
        dump, text = DumpHandle(), name.encode()
        if address is None:
            self._call(library.quorate_cluster_dump, (text, len(text)), timeout, byref(dump))
        else:
            place, dump_from = address.encode(), library.quorate_cluster_dump_from
            self._call(dump_from, (place, len(place), text, len(text)), timeout, byref(dump))
        return dict(_file(dump, index) for index in range(library.quorate_dump_len(dump)))

    def restore(self, path: str | os.PathLike[str], name: str, *, timeout: float | None = None) -> int:
        """Load an SQLite file into the database `name`, which must be new or empty, and return the number of rows. The
        load is atomic. The timeout applies to the whole operation."""
        file, text, rows = os.fsencode(path), name.encode(), c_uint64()
        self._call(library.quorate_cluster_restore, (file, len(file), text, len(text)), timeout, byref(rows))
        return rows.value

    def close(self) -> None:
        """Close this client. Calls in progress continue. Closing again does nothing."""
        # A call holds the handle while it runs. The handle is freed when it is no longer referenced.
        self._handle = None

    def _prepare_end(self) -> LastCall:
        reference = weakref.ref(self)

        def last_call() -> None:
            if (cluster := reference()) is not None:
                cluster.close()

        return last_call

    def _call(self, function: Any, arguments: tuple[Any, ...], timeout: float | None, *places: Any) -> None:
        invoke_interruptible(function, self._usable(), *arguments, milliseconds(timeout), cancel_handle(), *places)

    def _usable(self) -> ClusterHandle:
        if os.getpid() != self._process:
            text = "the cluster was opened before the process was forked; open a new one in the child"
            raise InterfaceError(text, kind="forked")
        handle = self._handle
        if handle is None:
            raise unusable("closed", "the cluster was closed")
        return handle


def unusable(kind: str, text: str) -> InterfaceError:
    return InterfaceError(text, kind=kind)


def unsigned(name: str, value: int) -> int:
    # ctypes would truncate it to 64 bits.
    if not isinstance(value, int):
        raise TypeError(f"the {name} must be an int, not {shown(value)}")
    if not 0 <= value < 2**64:
        raise DataError(f"the {name} is {value}; it may be 0 to 2**64 - 1")
    return value


def nodes_of(nodes: c_void_p) -> list[NodeInfo]:
    """Return the nodes in a list of the library."""
    return [_node(nodes, index) for index in range(library.quorate_nodes_len(nodes))]


def _node(nodes: c_void_p, index: int) -> NodeInfo:
    number, address, length, role = c_uint64(), c_void_p(), c_size_t(), c_int32()
    get = library.quorate_nodes_get
    invoke(get, nodes, index, byref(number), byref(address), byref(length), byref(role))
    return NodeInfo(number.value, text_at(address.value, length.value), NodeRole(role.value))


def _file(dump: DumpHandle, index: int) -> tuple[str, bytes]:
    name, length, data, size = c_void_p(), c_size_t(), c_void_p(), c_size_t()
    invoke(library.quorate_dump_get, dump, index, byref(name), byref(length), byref(data), byref(size))
    return text_at(name.value, length.value), string_at(data.value or 0, size.value)
