"""The ownership of objects of the library."""

from __future__ import annotations

from ctypes import PYFUNCTYPE, c_void_p, py_object, pythonapi
from functools import partial
from operator import itemgetter
from types import MethodType
from typing import Any, NoReturn, SupportsIndex

from quorate._library import library, text_from

_first = itemgetter(0)
_untrack = PYFUNCTYPE(None, py_object)(("PyObject_GC_UnTrack", pythonapi))


class Handle(c_void_p):
    """A handle of the library. It is freed by `free`, or when it is no longer referenced.

    The library call that fills the handle writes to it directly. A signal handler may raise as soon as that call has
    returned, before the next step of Python code. Even then the object is freed.
    """

    _free: Any
    cancel: CancelHandle | None = None
    """Under gevent, the cancel handle of the call that has made the object."""

    def __init__(self) -> None:
        # The garbage collector calls the finalizers of a cycle in any order, and one of the program may still need the
        # object. A handle that the collector does not know is freed after all of them. It is part of no cycle itself.
        _untrack(self)

    def free(self) -> None:
        """Free the object that the handle refers to. Further calls do nothing."""
        # No other code runs within one call of chained built-ins, so the address is neither freed twice nor lost.
        one, name = (self,), ("value",)
        taken = zip(map(getattr, one, name), map(setattr, one, name, (None,)))
        next(map(self._free, filter(None, map(_first, taken))), None)

    def __del__(self) -> None:
        self.free()


class SureHandle(Handle):
    """A handle that statements use. Its finalizer has no Python code, in which a signal handler could raise: that would lose
    the exception, and the connection or lock that the object holds."""

    def __init_subclass__(cls) -> None:
        cls.__del__ = property(partial(MethodType, cls._free))  # type: ignore[assignment]


class ConfigHandle(Handle):
    _free = library.quorate_config_free


class PoolHandle(SureHandle):
    _free = library.quorate_pool_free


class ConnectionHandle(SureHandle):
    _free = library.quorate_connection_free


class CursorHandle(SureHandle):
    _free = library.quorate_cursor_free


class RowsHandle(SureHandle):
    _free = library.quorate_rows_free


class BatchHandle(SureHandle):
    _free = library.quorate_batch_free


class ResultsHandle(SureHandle):
    _free = library.quorate_results_free


class ShardingKeyHandle(Handle):
    _free = library.quorate_sharding_key_free


class WatchHandle(Handle):
    _free = library.quorate_watch_free


class ClusterHandle(Handle):
    _free = library.quorate_cluster_free


class NodesHandle(Handle):
    _free = library.quorate_nodes_free


class DumpHandle(Handle):
    _free = library.quorate_dump_free


class BufferHandle(SureHandle):
    _free = library.quorate_buffer_free

    def text(self) -> str:
        return text_from(library.quorate_buffer_data, self)


class CancelHandle(SureHandle):
    _free = library.quorate_cancel_free


class Owner:
    """Holds a handle, or another object that holds one. It can be neither copied nor pickled."""

    def __reduce_ex__(self, protocol: SupportsIndex) -> NoReturn:
        raise TypeError(f"a {type(self).__name__} of quorate can be neither copied nor pickled: open another one")
