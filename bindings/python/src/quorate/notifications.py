"""What PostgreSQL sends unasked: notices, and the notifications of LISTEN. The calls are those of psycopg."""

from __future__ import annotations

import weakref
from collections.abc import Callable, Generator
from ctypes import byref, c_size_t, c_void_p
from time import monotonic
from typing import TYPE_CHECKING, Any, NamedTuple

from quorate import _declarations as c
from quorate._callbacks import check_function, give, guarded
from quorate._errors import Diagnostic, _read
from quorate._interrupt import ConnectionLock, invoke_interruptible
from quorate._library import check_timeout, library, milliseconds, text_at
from quorate._owner import Handle

NoticeFunction = Callable[[Diagnostic], object]


class Notify(NamedTuple):
    """A message of PostgreSQL's NOTIFY."""

    channel: str
    payload: str
    pid: int
    """The `pg_backend_pid()` of the session that has sent it."""


class _NotificationHandle(Handle):
    _free = library.quorate_notification_free


def set_notice(handle: c_void_p, notice: NoticeFunction, setter: Any = library.quorate_config_set_notice) -> None:
    """Set the function that receives the notices of a configuration or of a connection."""
    check_function("on_notice", notice)

    def call(_: int, level: int, fields: int) -> None:
        guarded(lambda: notice(_read(fields).diag))

    give(handle, setter, c.NoticeFn(call))


class Notifications:
    """The notices and notifications of a connection."""

    _turn: ConnectionLock
    _notice_handlers: tuple[NoticeFunction, ...] = ()

    if TYPE_CHECKING:

        def _check(self) -> Any: ...
        def _keep_open_rows(self) -> None: ...
        def _timeout(self) -> int: ...

    def add_notice_handler(self, callback: NoticeFunction) -> None:
        """Have a function called with the Diagnostic of each notice and warning of this connection, in place of the pool's
        `on_notice`. It is called during the statement that causes the notice, and must not use the connection."""
        check_function("callback", callback)
        handle, reference = self._check(), weakref.ref(self)

        def tell(notice: Diagnostic) -> None:
            connection = reference()
            for handler in () if connection is None else connection._notice_handlers:
                guarded(handler, notice)

        with self._turn:
            if not self._notice_handlers:
                set_notice(handle, tell, library.quorate_connection_set_notice)
            self._notice_handlers += (callback,)

    def remove_notice_handler(self, callback: NoticeFunction) -> None:
        """Undo `add_notice_handler`. ValueError: the function was not added."""
        handle = self._check()
        with self._turn:
            handlers = list(self._notice_handlers)
            handlers.remove(callback)
            self._notice_handlers = tuple(handlers)
            if not handlers:
                invoke_interruptible(library.quorate_connection_set_notice, handle, c.NoticeFn(), None, c.DestroyFn())

    def listen(self, channel: str) -> None:
        """Listen to a channel of PostgreSQL, whose name is taken as it is, as by `pg_notify`. Unlike the statement LISTEN,
        this begins no transaction."""
        handle, name = self._check(), channel.encode()
        with self._turn:
            self._keep_open_rows()
            invoke_interruptible(library.quorate_connection_listen, handle, name, len(name), self._timeout(), self._turn.handle)

    def notifies(self, *, timeout: float | None = None, stop_after: int | None = None) -> Generator[Notify, None, None]:
        """Yield notifications as they arrive: for `timeout` seconds in all, or without a limit, and at most `stop_after`.
        Those that arrive during other calls are kept for this one. `cancel` and Ctrl-C end the wait.

        OperationalError of kind `disconnected`: the connection was lost, and notifications may have been missed. Listen
        again, which reconnects, and then read what has changed. ProgrammingError: a transaction is open, during which the
        server sends none.
        """
        if timeout is not None:
            check_timeout(timeout)
        end, count = monotonic() + (float("inf") if timeout is None else timeout), 0
        while stop_after is None or count < stop_after:
            if (found := self._next_notification(max(0.0, end - monotonic()))) is None:
                return
            count += 1
            yield found

    def _next_notification(self, timeout: float) -> Notify | None:
        handle, found, length = self._check(), _NotificationHandle(), c_size_t()
        wait = library.quorate_connection_wait_for_notification
        with self._turn:
            self._keep_open_rows()
            invoke_interruptible(wait, handle, milliseconds(timeout), self._turn.handle, byref(found))
        if not found:
            return None
        channel = text_at(library.quorate_notification_channel(found, byref(length)), length.value)
        payload = text_at(library.quorate_notification_payload(found, byref(length)), length.value)
        return Notify(channel, payload, library.quorate_notification_process_id(found))
