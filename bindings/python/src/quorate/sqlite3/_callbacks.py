"""The functions, aggregates and collations of a program, which the node of a directory calls back: see `_link`.

The node stays in its own process, and each connection has its own functions, in whichever process it is.

A thread reads the socket, and passes each call to the thread that waits for the statement, which then takes the next calls from
the mailbox. Under gevent, the first thread makes all calls itself.
After the exit handlers no other thread runs, and the one that waits reads the socket.
"""

from __future__ import annotations

import enum
import operator
import os
import select
import socket
import threading
import weakref
from collections.abc import Callable
from contextlib import suppress
from contextvars import ContextVar, copy_context
from functools import partial
from typing import Any, NamedTuple, TypeVar

import quorate
from quorate import _declarations as c
from quorate import _gevent
from quorate._callbacks import report_ignored
from quorate._ending import end
from quorate._errors import Error, NotSupportedError, OperationalError, Outcome, ProgrammingError
from quorate._interrupt import ConnectionLock, raise_later
from quorate._statements import read
from quorate.sqlite3._exceptions import NO_MEMORY, TOO_BIG
from quorate.sqlite3._link import HEAD, NULL, Mailbox, accept, decode, encode, encode_failure, receive, send

T = TypeVar("T")


class Kind(enum.IntEnum):
    SCALAR, AGGREGATE, WINDOW, COLLATION = range(4)


_DEFINED, _CALL, _STEP, _FINALIZE, _VALUE, _INVERSE, _COMPARE = range(7)
_METHODS = {_STEP: "step", _FINALIZE: "finalize", _VALUE: "value", _INVERSE: "inverse"}
_SOCKET_PREFIX = "\0quorate-callbacks-"
_MARK = "PRAGMA quorate_callbacks = 1"
_SQLITE_DETERMINISTIC = 0x800
# SQLite's codes for a statement whose function, and whose collation, has had no answer.
_UNANSWERED = (1, 9)
# In seconds: how long the end of the interpreter waits for the reading thread, and how long an errand waits for a call.
_END_TIMEOUT = 1.0
_LOOK_FOR = 0.001
_Served = tuple["weakref.ref[Callbacks]", ConnectionLock, socket.socket]
# The method, the function, the run of an aggregate, and the values.
_Call = tuple[int, int, int, bytes]
_NO_NODE = (
    "user-defined functions need an embedded database without a cluster, or :memory:, and work only on quorate's "
    "own engine: compute the value in Python and pass it as a parameter"
)

_serving: ContextVar[tuple[Callbacks, ...]] = ContextVar("serving", default=())
serving = _serving.get
"""Returns those whose functions the current code runs for."""
_prints_tracebacks = False


def acts_for(thread: int) -> bool:
    """Return whether the current code is a function that a statement of this thread has called."""
    return any(one.caller == thread for one in serving())


def enable_callback_tracebacks(enable: bool, /) -> None:
    """Enable or disable printing of exceptions raised by user-defined functions. Such an exception is also the cause of
    the statement's error."""
    global _prints_tracebacks
    _prints_tracebacks = bool(enable)


def report(error: BaseException, function: object) -> None:
    """Report the exception of a callback, if the program has asked for that."""
    if _prints_tracebacks:
        report_ignored(error, function)


class Definition(NamedTuple):
    kind: Kind
    name: str
    arguments: int
    is_deterministic: bool
    function: Any
    """None removes what has that name."""


class Callbacks:
    """The functions of one connection."""

    def __init__(self) -> None:
        self.are_defined = False
        self.is_cut_off = False
        """Whether the node's connection may have lost the functions."""
        self.caller = 0
        """The thread that has run the last statement."""
        self._context = copy_context()
        self._definitions: dict[int, Definition] = {}
        self._aggregates: dict[int, Any] = {}
        # None while the node's connection may lack the functions.
        self._socket: socket.socket | None = None
        self._mailbox: Mailbox | None = None
        self._reader: threading.Thread | None = None
        self._process = os.getpid()
        self._code: int | None = None
        self._was_called = self._is_of_collation = False
        self._raised: BaseException | None = None

    def define(self, native: quorate.Connection, definition: Definition) -> None:
        """Define a function, or replace the one of its name and number of arguments."""
        native._turn.accept_errands()
        with native._turn:
            self._connect(native)
            number = max(self._definitions, default=0) + 1
            self._send(native, number, definition)
            self._definitions = {key: old for key, old in self._definitions.items() if _identity(old) != _identity(definition)}
            self._definitions[number], self.are_defined = definition, True

    def restore(self, native: quorate.Connection, sql: str) -> None:
        """Define the functions again before a statement."""
        # A connection whose transaction is lost accepts nothing else.
        is_too_late = _gevent.gevent and end.last_thread is not None
        if self.are_defined and read(sql, True).command != "ROLLBACK" and not is_too_late:
            with native._turn:
                self._connect(native)

    def may_be_called(self, native: quorate.Connection, sql: str) -> bool:
        """Return whether a statement or the schema names one of the functions."""
        if not self.are_defined:
            return False
        schema = "SELECT sql FROM sqlite_master UNION ALL SELECT sql FROM sqlite_temp_master"
        return self._is_named_in(sql) or any(self._is_named_in(text or "") for (text,) in native._plain_list(schema, ()))

    def run(self, native: quorate.Connection, sql: str, execute: Callable[..., T], *arguments: Any) -> T:
        """Have `execute` run a statement that may call the functions."""
        if not self.are_defined:
            return execute(*arguments)
        native._calls_back = True
        with native._turn:
            self.caller = threading.get_ident()
            if _gevent.gevent:
                self._context = copy_context()
            try:
                if self.is_cut_off:
                    self.restore(native, sql)
                if native._state().is_reading:
                    native._do(c.STEP_SET_ROWS_ASIDE)
                self._was_called, self._raised = False, None
                result = execute(*arguments)
                if native._state().is_reading and (self._was_called or self._is_named_in(sql)):
                    # The node would go on calling while the program does something else.
                    native._do(c.STEP_KEEP_ROWS)
            except BaseException as error:
                if isinstance(error, Error) and error.code in _UNANSWERED and self.is_cut_off and native._turn.is_cancelled:
                    # `_reply` has hung up, and the node has noticed that before the interrupt.
                    text = "cancelled: the statement was waiting for a user-defined function"
                    raise OperationalError(text, kind="cancelled", outcome=error.outcome, node=error.node) from None
                self.note_failure(error)
                if isinstance(error, Error) and self._raised is not None:
                    raise error from self._take_raised()
                raise
            if self._raised is not None and self._is_of_collation:
                # SQLite has finished the statement although a collation has failed. It commits no such write.
                text = "user-defined collation raised exception"
                raise OperationalError(text, kind="database", outcome=Outcome.UNKNOWN) from self._take_raised()
            return result

    def note_failure(self, error: BaseException) -> None:
        """Have the functions defined again if an error may have ended the session, or left a call without its answer."""
        if not isinstance(error, Error) or (error.code is None and error.kind not in ("conversion", "misuse")):
            self._hang_up()

    def _take_raised(self) -> BaseException | None:
        raised, self._raised = self._raised, None
        return raised

    def _is_named_in(self, sql: str) -> bool:
        sql = sql.lower()
        return any(one.name.lower() in sql for one in self._definitions.values())

    def _connect(self, native: quorate.Connection) -> None:
        """Have the node's connection dial this process, and define all functions there, unless that is done."""
        if self._socket is not None:
            return
        if not native.pool._runs_here:
            raise NotSupportedError(_NO_NODE)
        name, secret = os.urandom(16).hex(), os.urandom(16)
        # For the driver this is a setting: it gives the session to no other user, and does not replace it in silence.
        native._do(c.STEP_EXEC, _MARK)
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind(_SOCKET_PREFIX + name)
            listener.listen()
            try:
                native._plain_list("SELECT quorate_callback_socket(?, ?)", (name, secret))
            except Error as error:
                if error.code != 1:
                    raise
                raise NotSupportedError(_NO_NODE if "no such function" in str(error) else str(error)) from None
            (self._socket, self._mailbox), self.is_cut_off = accept(listener, secret), False
        self._aggregates.clear()
        try:
            served = weakref.ref(self), native._turn, self._socket
            self._start_reading(served)
            for number, definition in self._definitions.items():
                self._send(native, number, definition)
        except BaseException:
            self._hang_up()
            raise

    def _start_reading(self, served: _Served) -> None:
        if end.last_thread is None:
            reader = threading.Thread(None, _serve, "quorate-functions", served, daemon=True)
            # Python 3.12 and later start no threads for exit handlers.
            with suppress(*(() if _gevent.gevent else (RuntimeError,))):
                reader.start()
                if self._reader is None:
                    end.close_at_exit(self)
                self._reader = reader
                return
        if _gevent.gevent:
            raise NotSupportedError("under gevent, a function cannot be defined after the exit handlers: define it earlier")
        served[1].post(partial(_serve_in_turn, *served))

    def _prepare_end(self) -> None:
        self._hang_up()
        if self._reader is not None and not _gevent.gevent:
            # Its frames would keep this module alive, and with it the program's adapters and the names of their modules.
            self._reader.join(_END_TIMEOUT)

    def _send(self, native: quorate.Connection, number: int, one: Definition) -> None:
        self._code, flags = None, _SQLITE_DETERMINISTIC * one.is_deterministic
        values = int(one.kind), one.name, max(-2, min(one.arguments, 1 << 20)), flags, 0 if one.function is None else number
        native._plain_list("SELECT quorate_callback(?, ?, ?, ?, ?)", values)
        if self._code != 0:
            kind = ProgrammingError if one.kind == Kind.WINDOW else OperationalError
            raise kind(f"Error creating function {one.name}: check the number of its arguments, and its name", code=self._code)

    def _hang_up(self) -> None:
        link, self._socket, self.is_cut_off = self._socket, None, True
        self._mailbox = None
        # A forked child shares the socket with its parent.
        if link is not None and self._process == os.getpid():
            with suppress(OSError):
                link.shutdown(socket.SHUT_RDWR)

    def _answer(self, turn: ConnectionLock, link: socket.socket, call: _Call) -> bytes | None:
        """Make a call of the socket. Return its answer if that is yet to be sent."""
        self._was_called = True
        mailbox, outer = self._mailbox, serving()
        try:
            _serving.set((*outer, self))
            answer = self._call(*call)
            if mailbox is None or turn.is_cancelled:
                return answer
            if not mailbox.converse(link, answer, turn.handle, self._call):
                self._hang_up()
            return None
        except BaseException:
            # A signal handler has raised between a call and its answer.
            self._hang_up()
            raise
        finally:
            _serving.set(outer)

    def _call(self, method: int, number: int, run: int, values: bytes) -> bytes:
        name, problem = None, "raised error"
        try:
            function = self._definitions[number].function
            if method == _CALL:
                return encode(function(*decode(values)))
            if method == _COMPARE:
                order = operator.index(function(*decode(values)))
                return encode((order > 0) - (order < 0))
            if method == _STEP and run not in self._aggregates:
                name = "__init__"
                self._aggregates[run] = function()
            name = _METHODS[method]
            aggregate = self._aggregates.pop(run, None) if method == _FINALIZE else self._aggregates.get(run)
            if aggregate is None:
                # As in sqlite3, an aggregate of no rows is NULL, and a window without rows is asked for its value.
                return encode(function().value()) if method == _VALUE else NULL
            problem = problem if hasattr(aggregate, name) else "not defined"
            result = getattr(aggregate, name)(*decode(values))
            return encode(result) if method in (_FINALIZE, _VALUE) else NULL
        except BaseException as error:
            what = "collation" if method == _COMPARE else "function"
            text = "user-defined " + (f"aggregate's '{name}' method {problem}" if name else f"{what} raised exception")
            if isinstance(error, (OverflowError, MemoryError)) and method != _COMPARE:
                text = TOO_BIG if isinstance(error, OverflowError) else NO_MEMORY
            if isinstance(error, Exception):
                report(error, getattr(self._definitions.get(number), "function", None))
            else:
                # Ctrl-C, or the exit of a signal handler.
                raise_later(error)
            # SQLite reports the first error. That of a collation it does not know.
            if self._raised is None:
                self._raised, self._is_of_collation = error, method == _COMPARE
            return encode_failure(text)


def _identity(one: Definition) -> tuple[bytes, int | None]:
    # SQLite ignores the case of ASCII letters.
    return one.name.encode().lower(), None if one.kind == Kind.COLLATION else one.arguments


def _next_call(reference: weakref.ref[Callbacks], link: socket.socket) -> _Call | None:
    """Wait for a call, or for the end of the node's connection. A function may refer to the program's connection, so none is
    held meanwhile."""
    with suppress(OSError):
        size, method, number, run = HEAD.unpack(receive(link, HEAD.size))
        if reference() is not None:
            return method, number, run, receive(link, size)
    link.close()
    if (callbacks := reference()) is not None and callbacks._socket is link:
        callbacks._socket, callbacks.is_cut_off = None, True
    return None


def _await_call_in(process: int, link: socket.socket) -> None:
    """Wait for a call without taking it. Unlike a thread, a greenlet goes on in a forked child, where this never returns."""
    with suppress(OSError):
        link.recv(1, socket.MSG_PEEK)
    # `threading` has forgotten the greenlet there, and would print an error at its end.
    while process != os.getpid():
        link.close()
        _gevent.gevent.sleep(3600)


def _serve(reference: weakref.ref[Callbacks], turn: ConnectionLock, link: socket.socket) -> None:
    process = os.getpid()
    with link:
        while True:
            if _gevent.gevent:
                _await_call_in(process, link)
            if not (call := _next_call(reference, link)):
                return
            reply = partial(_reply, reference, turn, link, call)
            if call[0] == _DEFINED or _gevent.gevent:
                reply()
            else:
                turn.post(reply)


def _serve_in_turn(reference: weakref.ref[Callbacks], turn: ConnectionLock, link: socket.socket) -> None:
    """An errand that answers a call, if there is one, and posts itself again until the node's connection ends."""
    calls = select.poll()
    calls.register(link, select.POLLIN)
    if calls.poll(_LOOK_FOR * 1000):
        if not (call := _next_call(reference, link)):
            return
        _reply(reference, turn, link, call)
    turn.post(partial(_serve_in_turn, reference, turn, link))


def _reply(reference: weakref.ref[Callbacks], turn: ConnectionLock, link: socket.socket, call: _Call) -> None:
    if (callbacks := reference()) is None or callbacks._socket is not link:
        return
    answer: bytes | None = NULL
    if call[0] == _DEFINED:
        callbacks._code = call[2]
    elif _gevent.gevent:
        answer = callbacks._context.copy().run(callbacks._answer, turn, link, call)
    else:
        answer = callbacks._answer(turn, link, call)
    if answer is None:
        return
    if turn.is_cancelled:
        # With an answer, the node could still commit the statement.
        callbacks._hang_up()
        return
    # The answer lets the program go on, and it may drop its connection before this thread runs again.
    del callbacks
    send(link, answer)
