"""Waiting until tables of a dqlite database have changed."""

from __future__ import annotations

import math
from collections.abc import Iterable
from ctypes import POINTER, byref, c_bool, c_char_p, c_void_p, cast

from quorate._closing import Closing
from quorate._errors import invoke
from quorate._interrupt import cancel_handle, invoke_interruptible, raise_pending
from quorate._library import library, milliseconds, shown
from quorate._owner import Owner, WatchHandle
from quorate._source import Source


class Watch(Owner, Closing):
    """Waits for changes of some tables, whoever makes them. `Pool.watch` returns one.

        with pool.watch(["job"]) as watch:
            while True:
                run_pending_jobs(pool)
                watch.wait(timeout=60)

    Begin the watch, then read, then wait: no change gets in between. Any thread may use it; if several wait, a change wakes
    one of them.
    """

    def __init__(self, pool: Source, tables: Iterable[str] | str | None, timeout: float | None) -> None:
        self.tables: tuple[str, ...] = (tables,) if isinstance(tables, str) else tuple(() if tables is None else tables)
        """Empty for the whole database."""
        for name in self.tables:
            if not isinstance(name, str):
                raise TypeError(f"the name of a table must be a str, not {shown(name)}")
            if "\0" in name:
                raise ValueError(f"the name of a table has a NUL: {shown(name)}")
        # The pool's callbacks must outlive the handle.
        self._pool, self._handle = pool, WatchHandle()
        self._has_news = False
        names = (c_char_p * len(self.tables))(*(name.encode() for name in self.tables))
        listed, bounds = (cast(names, POINTER(c_void_p)), len(names)), (milliseconds(timeout), cancel_handle())
        invoke_interruptible(library.quorate_pool_watch, pool._handle, *listed, *bounds, byref(self._handle))

    def wait(self, timeout: float | None = None) -> bool:
        """Return True as soon as the tables may have changed since the watch began or last returned True, and False after
        `timeout` seconds. None is no limit. The pool's next read sees the change.

        Any doubt counts as a change: a failover, a restore, a changed schema, or a leader that does not answer. At the
        timeout the leader has 100 ms to confirm that nothing has changed.

        Raise InterfaceError of kind `closed` once the watch or its pool is closed. No change is lost by an exception.
        """
        limit, changed = milliseconds(math.inf if timeout is None else timeout), c_bool()
        try:
            wait = library.quorate_watch_wait
            invoke_interruptible(wait, self._handle, 0 if self._has_news else limit, cancel_handle(), byref(changed))
            raise_pending()
        except BaseException:
            # A signal handler or gevent may raise after the library has given out the change.
            self._has_news |= changed.value
            raise
        has_news, self._has_news = self._has_news, False
        return has_news or changed.value

    def close(self) -> None:
        """End the watch, and the waits of other threads for it. Closing again does nothing."""
        invoke(library.quorate_watch_close, self._handle)
