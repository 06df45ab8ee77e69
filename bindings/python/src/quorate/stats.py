"""Statistics of a pool, and of each node or instance that it has connected to."""

from __future__ import annotations

from ctypes import byref, c_uint64, c_void_p
from dataclasses import dataclass
from typing import TypedDict, cast

from quorate import _declarations as c
from quorate._errors import invoke
from quorate._library import library, record_of

_STATS = {name.removeprefix("STAT_").lower(): value for name, value in vars(c).items() if name.startswith("STAT_")}
# The library's value for a missing statistic.
_NONE = 2**64 - 1


class Stats(TypedDict):
    """The statistics of a pool, named as in the C API."""

    max_conns: int
    """The maximum number of connections to one node."""
    connections: int
    """Open connections, in use and idle."""
    idle: int
    """Idle connections."""
    in_use: int
    """Connections in use."""
    waiting: int
    """Callers that are waiting for a connection."""
    acquires: int
    """How often a connection was checked out."""
    waits: int
    """How often a caller had to wait because all connections were in use."""
    wait_nanoseconds: int
    """The total time that callers have waited."""
    connects: int
    """Connections that were opened."""
    connect_failures: int
    """Attempts to open a connection that failed."""
    failures: int
    """Calls that failed because a connection broke, exceeded its deadline, or reached a node that is not the leader."""
    leader_changes: int
    """How often another node became the leader."""
    refreshes: int
    """How often the topology was read."""
    refresh_failures: int
    """How often the topology could not be read; the last good one was kept."""
    topology_age_milliseconds: int | None
    """The time since the topology was last read; None if it never was."""
    topology_failing: int
    """1 if the last attempt to read the topology failed, so that an older one is in use; otherwise 0."""
    instances: int
    """With Picodata: the number of instances in the cluster, including those that are offline."""
    usable_instances: int
    """With Picodata: the number of instances that calls may currently use."""
    groups: int
    """With dqlite: the number of group commits, in which waiting writes share one transaction."""
    grouped_writes: int
    """The number of writes committed by group commits."""
    largest_group: int
    """The largest number of writes in one group commit."""
    opening: int
    """Connections that are being opened. They also count as in use."""
    empty_acquires: int
    """Checkouts that found no idle connection, and got one after they had waited for it or opened it."""
    empty_acquire_nanoseconds: int
    """The total time that those checkouts took."""
    cancelled_acquires: int
    """Checkouts that were cancelled or timed out."""
    lifetime_closes: int
    """Connections that were closed because they reached their maximum lifetime."""
    idle_closes: int
    """Connections that were closed for being idle."""
    multiplexed: int
    """Statements that have shared a connection instead of waiting for one."""
    local_reads: int
    """With an embedded database: the queries that ran on the caller's thread instead of on the node."""


@dataclass(frozen=True)
class EndpointStats:
    """A pool's statistics for one node or instance, at the moment they were read."""

    address: str
    """`host:port`."""
    connections: int
    """Open connections, in use and idle."""
    idle: int
    """Idle connections."""
    in_use: int
    """Connections in use."""
    waiting: int
    """Callers that are waiting for a connection."""
    latency: float | None
    """A moving average of the response time in seconds; None unless the balance strategy uses latency."""
    left_out: bool
    """Whether the pool temporarily avoids this endpoint because several calls to it have failed."""


def read_stats(pool: c_void_p | None) -> Stats:
    """Return the statistics of a pool, by their names."""
    return cast(Stats, {name: read_stat(pool, name) for name in _STATS})


def read_stat(pool: c_void_p | None, name: str) -> int | None:
    """Return one of them."""
    value = c_uint64()
    invoke(library.quorate_pool_stat, pool, _STATS[name], byref(value))
    return None if value.value == _NONE else value.value


def read_endpoints(pool: c_void_p | None) -> list[EndpointStats]:
    """Return the statistics of each endpoint of a pool."""
    endpoints = c_void_p()
    invoke(library.quorate_pool_endpoints, pool, byref(endpoints))
    try:
        count = library.quorate_endpoints_len(endpoints)
        return [record_of(EndpointStats, library.quorate_endpoints_get(endpoints, index).contents) for index in range(count)]
    finally:
        library.quorate_endpoints_free(endpoints)
