"""PostgreSQL's asynchronous messages, with psycopg's API: notices, and LISTEN/NOTIFY notifications."""

from __future__ import annotations

import weakref
from collections.abc import Callable, Generator, Iterable
from contextlib import suppress
from ctypes import CFUNCTYPE, POINTER, addressof, byref, c_char, c_int32, c_void_p, cast
from time import monotonic
from typing import Any, NamedTuple

from quorate import _declarations as c
from quorate._callbacks import check_function, give, guarded, with_pointer
from quorate._errors import Diagnostic, Error, NotSupportedError, _read, invoke
from quorate._interrupt import invoke_interruptible
from quorate._library import check_timeout, library, milliseconds, text_from
from quorate._owner import Handle
from quorate._session import Session

NoticeFunction = Callable[[Diagnostic], object]
# The library's NoticeFn, with the fields as a pointer and not as a number.
_NoticeFn = CFUNCTYPE(None, c_void_p, c_int32, POINTER(c_char))


class Notify(NamedTuple):
    """A notification sent with PostgreSQL's NOTIFY."""

    channel: str
    payload: str
    pid: int
    """The `pg_backend_pid()` of the session that has sent it."""


class _NotificationHandle(Handle):
    _free = library.quorate_notification_free


def set_notice(config: c_void_p, notice: NoticeFunction) -> None:
    """Set the function that receives the notices of a configuration."""
    check_function("on_notice", notice)
    _set_handlers(config, library.quorate_config_set_notice, lambda: (notice,))


def _set_handlers(handle: c_void_p, setter: Any, handlers: Callable[[], Iterable[NoticeFunction]]) -> None:
    def call(fields: Any) -> None:
        notice = _read(addressof(fields.contents)).diag
        for handler in handlers():
            guarded(handler, notice)

    give(handle, setter, cast(_NoticeFn(with_pointer(call)), c.NoticeFn))


class Notifications(Session):
    """The notices and notifications of a connection."""

    _notice_handlers: tuple[NoticeFunction, ...] = ()
    _notify_handlers: tuple[Callable[[Notify], object], ...] = ()
    _missed: Error | None = None
    """Why the handlers may have missed notifications, until the program is told."""
    _is_missing = False
    """Whether the last look for notifications has failed, as each does until the connection listens again."""
    _is_closing = False

    def _end(self, step: int) -> None:
        super()._end(step)
        self._call_notify_handlers()

    def add_notice_handler(self, callback: NoticeFunction) -> None:
        """Register a callback that receives a Diagnostic for each notice and warning on this connection, instead of the
        pool's `on_notice`. It is called during the statement that causes the notice, and must not use the connection."""
        check_function("callback", callback)
        handle, reference = self._check(), weakref.ref(self)
        with self._turn:
            if not self._notice_handlers:
                setter = library.quorate_connection_set_notice
                _set_handlers(handle, setter, lambda: getattr(reference(), "_notice_handlers", ()))
            self._notice_handlers += (callback,)

    def remove_notice_handler(self, callback: NoticeFunction) -> None:
        """Undo `add_notice_handler`. Raise ValueError if the callback is not registered."""
        handle = self._check()
        with self._turn:
            handlers = list(self._notice_handlers)
            handlers.remove(callback)
            self._notice_handlers = tuple(handlers)
            if not handlers:
                invoke_interruptible(library.quorate_connection_set_notice, handle, c.NoticeFn(), None, c.DestroyFn())

    def add_notify_handler(self, callback: Callable[[Notify], object]) -> None:
        """Register a callback that receives each notification that has arrived by the end of an `execute`, `commit`,
        `rollback` or `ping`. It may use the connection. If notifications may have been missed, the next `execute` raises
        an error that says so, once, instead of running its statement."""
        check_function("callback", callback)
        self._check()
        if self.pool._is_dqlite or not self.pool.has_transactions:
            raise NotSupportedError("only PostgreSQL has LISTEN and NOTIFY: write the messages to a table, and poll it")
        self._notify_handlers += (callback,)

    def remove_notify_handler(self, callback: Callable[[Notify], object]) -> None:
        """Undo `add_notify_handler`. Raise ValueError if the callback is not registered."""
        handlers = list(self._notify_handlers)
        handlers.remove(callback)
        self._notify_handlers = tuple(handlers)

    def _raise_missed(self) -> None:
        if self._missed is not None:
            try:
                raise self._missed
            finally:
                self._missed = None

    def _call_notify_handlers(self) -> None:
        """Pass on the notifications that have arrived. While the connection is in use, that is left to a later call."""
        if not self._notify_handlers or self._turn.busy.locked():
            return
        # The call before has succeeded, and must not seem to have failed.
        with suppress(Error), self._turn:
            while self._notify_handlers and not self._state().is_reading and (found := self._arrived()) is not None:
                for handler in self._notify_handlers:
                    self._turn.began = monotonic()
                    guarded(handler, found)

    def _arrived(self) -> Notify | None:
        try:
            found = self._next_notification(0)
        except Error as error:
            if not self._is_missing and error.kind != "cancelled":
                self._missed, self._is_missing = error.with_traceback(None), True
            return None
        self._is_missing = False
        return found

    def fileno(self) -> int:
        """Return the socket's file descriptor, for use with `selectors` or asyncio's `add_reader`.

        It becomes readable when a notification arrives. Read notifications with `notifies(timeout=0)`, and do so after
        any other call on the connection too. If the connection is lost, this returns -1.
        """
        handle, socket = self._check(), c.Socket()
        with self._turn:
            invoke(library.quorate_connection_socket, handle, byref(socket))
        return int(socket.descriptor)

    def listen(self, channel: str) -> None:
        """Listen on a PostgreSQL channel. The name is used verbatim, as in `pg_notify`. Unlike the LISTEN statement, this
        does not begin a transaction."""
        name = channel.encode()
        with self._turn:
            self._call(library.quorate_connection_listen, name, len(name))

    def notifies(self, *, timeout: float | None = None, stop_after: int | None = None) -> Generator[Notify]:
        """Yield notifications as they arrive, until `timeout` seconds have passed in total (by default, forever) or
        `stop_after` have been yielded. Notifications that arrive during other calls are queued for this one. `cancel`,
        `close` and Ctrl-C interrupt the wait.

        Raise OperationalError of kind `disconnected` if the connection was lost, in which case notifications may have
        been missed: listen on another connection, and query for what has changed. Raise ProgrammingError if a
        transaction is open, because the server sends no notifications during one.
        """
        if timeout is not None:
            check_timeout(timeout)
        end, count = monotonic() + (float("inf") if timeout is None else timeout), 0
        while stop_after is None or count < stop_after:
            self._goes_on = False
            try:
                if (found := self._next_notification(max(0.0, end - monotonic()))) is None:
                    return
            except Error as error:
                if error.kind == "cancelled" and self._goes_on:
                    continue
                raise
            count += 1
            yield found

    def _end_waits(self) -> None:
        """Cancel the wait for a notification, and any later one. It would keep the connection from being closed."""
        self._is_closing = True
        if self._is_waiting and not self.pool.inherited:
            self._turn.cancel()

    def _next_notification(self, timeout: float) -> Notify | None:
        handle, found = self._check(), _NotificationHandle()
        wait = library.quorate_connection_wait_for_notification
        with self._turn:
            self._do(c.STEP_SET_ROWS_ASIDE)
            try:
                self._is_waiting = timeout > 0
                if self._is_closing:
                    self._end_waits()
                invoke_interruptible(wait, handle, milliseconds(timeout), self._turn.handle, byref(found))
            finally:
                self._is_waiting = False
        if not found:
            return None
        channel = text_from(library.quorate_notification_channel, found)
        payload = text_from(library.quorate_notification_payload, found)
        return Notify(channel, payload, library.quorate_notification_process_id(found))
