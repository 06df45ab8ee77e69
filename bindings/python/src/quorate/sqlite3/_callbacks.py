"""The functions, aggregates and collations of a program, which the node of a directory calls back over a Unix socket.

The other end is src/embedded/node/patches/linked/callbacks.c, which describes the messages. The node stays in its own process,
and each connection has its own functions, in whichever process it is.
"""

from __future__ import annotations

import enum
import hmac
import operator
import os
import socket
import struct
import threading
import traceback
import weakref
from collections.abc import Callable, Iterator
from contextlib import suppress
from contextvars import ContextVar, copy_context
from typing import Any, NamedTuple

import quorate
from quorate._errors import Error, NotSupportedError, OperationalError, Outcome
from quorate._statements import read


class Kind(enum.IntEnum):
    SCALAR, AGGREGATE, WINDOW, COLLATION = range(4)


_DEFINED, _CALL, _STEP, _FINALIZE, _VALUE, _INVERSE, _COMPARE = range(7)
_FAILURE, _INTEGER, _FLOAT, _TEXT, _BLOB, _NULL = range(6)
_METHODS = {_STEP: "step", _FINALIZE: "finalize", _VALUE: "value", _INVERSE: "inverse"}
_HEAD, _WHOLE, _REAL = struct.Struct("=4Q"), struct.Struct("=2q"), struct.Struct("=qd")
_SOCKET_PREFIX = "\0quorate-callbacks-"
_SQLITE_DETERMINISTIC = 0x800
_NO_NODE = (
    "only the node of a directory without a cluster, or of :memory:, calls the functions of a program, and only on quorate's "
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
    """Print the exceptions of the program's SQL functions. Each is also the cause of its statement's error."""
    global _prints_tracebacks
    _prints_tracebacks = bool(enable)


class Definition(NamedTuple):
    kind: Kind
    name: str
    arguments: int
    is_deterministic: bool
    function: Any
    """None removes what has that name."""


class _Failed(Exception):
    """A function has raised. The argument is sqlite3's message."""


class Callbacks:
    """The functions of one connection."""

    def __init__(self) -> None:
        self.caller = 0
        """The thread that has run the last statement."""
        self._context = copy_context()
        self._definitions: dict[int, Definition] = {}
        self._aggregates: dict[int, Any] = {}
        # None while the node's connection may lack the functions.
        self._socket: socket.socket | None = None
        self._code: int | None = None
        self._was_called = False
        self._raised: BaseException | None = None

    def define(self, native: quorate.Connection, definition: Definition) -> None:
        """Define a function, or replace the one of its name and number of arguments."""
        with native._inside():
            self._connect(native)
            number = max(self._definitions, default=0) + 1
            self._send(native, number, definition)
            self._definitions = {key: old for key, old in self._definitions.items() if _identity(old) != _identity(definition)}
            self._definitions[number] = definition

    def run(self, native: quorate.Connection, sql: str, execute: Callable[[], object]) -> None:
        """Have `execute` run a statement that may call the functions."""
        with native._inside():
            self.caller, self._context = threading.get_ident(), copy_context()
            try:
                # A connection whose transaction is lost accepts nothing else.
                if self._socket is None and read(sql, True).command != "ROLLBACK":
                    self._connect(native)
                native._keep_open_rows()
                self._was_called, self._raised = False, None
                execute()
                if native._open is not None and (self._was_called or self._is_named_in(sql.lower())):
                    # The node would go on calling while the program does something else.
                    native._keep_open_rows()
            except BaseException as error:
                if not isinstance(error, Error) or (error.code is None and error.kind not in ("conversion", "misuse")):
                    self._hang_up()
                if isinstance(error, Error) and self._raised is not None:
                    raise error from self._take_raised()
                raise
            if isinstance(self._raised, _Failed):
                # SQLite has finished the statement although a collation has failed. It commits no such write.
                failure = OperationalError(str(self._raised))
                failure.kind, failure.outcome = "database", Outcome.UNKNOWN
                raise failure from self._take_raised()

    def _take_raised(self) -> BaseException | None:
        raised, self._raised = self._raised, None
        return raised.__cause__ if isinstance(raised, _Failed) else raised

    def _is_named_in(self, sql: str) -> bool:
        return any(one.name.lower() in sql for one in self._definitions.values())

    def _connect(self, native: quorate.Connection) -> None:
        """Have the node's connection dial this process, and define all functions there, unless that is done."""
        if self._socket is not None:
            return
        if not native.pool._runs_here:
            raise _not_supported(_NO_NODE)
        name, secret = os.urandom(16).hex(), os.urandom(16)
        # For the driver this is a setting: it gives the session to no other user, and does not replace it in silence.
        native._keep_open_rows()
        native._exec("PRAGMA quorate_callbacks = 1")
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind(_SOCKET_PREFIX + name)
            listener.listen()
            try:
                native._plain_list("SELECT quorate_callback_socket(?, ?)", (name, secret))
            except Error as error:
                if error.code != 1:
                    raise
                raise _not_supported(_NO_NODE if "no such function" in str(error) else str(error)) from None
            self._socket = _accept(listener, secret)
        self._aggregates.clear()
        try:
            threading.Thread(None, _serve, "quorate-functions", (weakref.ref(self), self._socket), daemon=True).start()
            for number, definition in self._definitions.items():
                self._send(native, number, definition)
        except BaseException:
            self._hang_up()
            raise

    def _send(self, native: quorate.Connection, number: int, one: Definition) -> None:
        self._code, flags = None, _SQLITE_DETERMINISTIC * one.is_deterministic
        values = int(one.kind), one.name, max(-2, min(one.arguments, 1 << 20)), flags, 0 if one.function is None else number
        native._plain_list("SELECT quorate_callback(?, ?, ?, ?, ?)", values)
        if self._code != 0:
            error = OperationalError(f"Error creating function {one.name}: check the number of its arguments, and its name")
            error.kind, error.code = "misuse", self._code
            raise error

    def _hang_up(self) -> None:
        link, self._socket = self._socket, None
        if link is not None:
            with suppress(OSError):
                link.shutdown(socket.SHUT_RDWR)

    def _answer(self, method: int, number: int, run: int, values: bytes) -> bytes:
        if method == _DEFINED:
            self._code = run
            return _encode(None)
        self._was_called = True
        try:
            return self._context.copy().run(self._call, method, number, run, values)
        except _Failed as failure:
            if _prints_tracebacks and (cause := failure.__cause__) is not None:
                traceback.print_exception(type(cause), cause, cause.__traceback__)
            # SQLite reports the first error. That of a collation it does not know.
            self._raised = self._raised or (failure if method == _COMPARE else failure.__cause__)
            return _with_bytes(_FAILURE, str(failure).encode())

    def _call(self, method: int, number: int, run: int, values: bytes) -> bytes:
        _serving.set((*serving(), self))
        name = _METHODS.get(method)
        try:
            function, arguments = self._definitions[number].function, _decode(values)
            if method == _COMPARE:
                order = operator.index(function(*arguments))
                return _encode((order > 0) - (order < 0))
            if name is None:
                return _encode(function(*arguments))
            if method == _STEP and run not in self._aggregates:
                name = "__init__"
                self._aggregates[run] = function()
                name = "step"
            aggregate = self._aggregates.pop(run, None) if method == _FINALIZE else self._aggregates.get(run)
            if aggregate is None:
                # As in sqlite3, an aggregate of no rows is NULL, and a window without rows is asked for its value.
                return _encode(function().value() if method == _VALUE else None)
            result = getattr(aggregate, name)(*arguments)
            return _encode(result if method in (_FINALIZE, _VALUE) else None)
        except BaseException as error:
            what = "collation" if method == _COMPARE else "function"
            text = f"aggregate's '{name}' method raised error" if name else f"{what} raised exception"
            raise _Failed(f"user-defined {text}") from error


def _identity(one: Definition) -> tuple[bytes, int | None]:
    # SQLite ignores the case of ASCII letters.
    return one.name.encode().lower(), None if one.kind == Kind.COLLATION else one.arguments


def _not_supported(text: str) -> NotSupportedError:
    error = NotSupportedError(text)
    error.kind = "unsupported"
    return error


def _accept(listener: socket.socket, secret: bytes) -> socket.socket:
    """Return the connection of the node, which waits with the secret. Any process could have dialled the name."""
    listener.setblocking(False)
    while True:
        link, _ = listener.accept()
        link.setblocking(False)
        with suppress(OSError):
            if hmac.compare_digest(link.recv(len(secret)), secret):
                link.setblocking(True)
                return link
        link.close()


def _serve(reference: weakref.ref[Callbacks], link: socket.socket) -> None:
    """Answer calls until the node's connection ends. A function may refer to the program's connection, so this thread holds
    none while it waits."""
    with suppress(OSError), link, link.makefile("rb") as stream:
        while len(head := stream.read(_HEAD.size)) == _HEAD.size:
            size, method, number, run = _HEAD.unpack(head)
            if len(values := stream.read(size)) < size or (callbacks := reference()) is None:
                break
            answer = callbacks._answer(method, number, run, values)
            del callbacks
            link.sendall(answer, socket.MSG_NOSIGNAL)
    if (callbacks := reference()) is not None and callbacks._socket is link:
        callbacks._socket = None


def _decode(values: bytes) -> Iterator[Any]:
    at = 0
    while at < len(values):
        kind, number = _WHOLE.unpack_from(values, at)
        if kind == _FLOAT:
            yield _REAL.unpack_from(values, at)[1]
        elif kind in (_TEXT, _BLOB):
            content = values[at + _WHOLE.size : at + _WHOLE.size + number]
            at += number
            yield content.decode() if kind == _TEXT else content
        else:
            yield number if kind == _INTEGER else None
        at += _WHOLE.size


def _encode(value: Any) -> bytes:
    if value is None or isinstance(value, int):
        return _WHOLE.pack(_NULL if value is None else _INTEGER, value or 0)
    if isinstance(value, float):
        return _REAL.pack(_FLOAT, value)
    return _with_bytes(_TEXT, value.encode()) if isinstance(value, str) else _with_bytes(_BLOB, bytes(memoryview(value)))


def _with_bytes(kind: int, content: bytes) -> bytes:
    return _WHOLE.pack(kind, len(content)) + content
