"""The ownership of objects of the library."""

from __future__ import annotations

from ctypes import c_void_p
from typing import Any, NoReturn, SupportsIndex

from quorate._ending import end
from quorate._library import library


class Handle(c_void_p):
    """A handle of the library. It is freed by `free`, or when it is no longer referenced.

    The library call that fills the handle writes to it directly. A signal handler may raise as soon as that call has
    returned, before the next step of Python code. Even then the object is freed.
    """

    _free: Any
    cancel: CancelHandle | None = None
    """Under gevent, the cancel handle of the call that has made the object."""
    # Names of the module may no longer exist when the last handles are freed.
    _end = end

    def free(self) -> None:
        """Free the object that the handle refers to. Further calls do nothing."""
        address, self.value = self.value, None
        if address:
            self._free(address)

    def __del__(self) -> None:
        if not self._end.keeps_handles():
            self.free()


class ConfigHandle(Handle):
    _free = library.quorate_config_free


class PoolHandle(Handle):
    _free = library.quorate_pool_free


class ConnectionHandle(Handle):
    _free = library.quorate_connection_free


class TransactionHandle(Handle):
    _free = library.quorate_transaction_free


class RowsHandle(Handle):
    _free = library.quorate_rows_free


class BatchHandle(Handle):
    _free = library.quorate_batch_free


class ResultsHandle(Handle):
    _free = library.quorate_results_free


class ShardingKeyHandle(Handle):
    _free = library.quorate_sharding_key_free


class ClusterHandle(Handle):
    _free = library.quorate_cluster_free


class NodesHandle(Handle):
    _free = library.quorate_nodes_free


class DumpHandle(Handle):
    _free = library.quorate_dump_free


class BufferHandle(Handle):
    _free = library.quorate_buffer_free


class CancelHandle(Handle):
    _free = library.quorate_cancel_free


class Owner:
    """Holds a handle, or another object that holds one. It can be neither copied nor pickled."""

    def __reduce_ex__(self, protocol: SupportsIndex) -> NoReturn:
        raise TypeError(f"a {type(self).__name__} of quorate can be neither copied nor pickled: open another one")
