"""Finds and loads the shared library, and declares its functions for ctypes. Also converts texts and times.

ctypes releases the interpreter's lock during every call made through `library`.
"""

from __future__ import annotations

import ctypes
import math
import os
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

from quorate._declarations import FUNCTIONS, TIMEOUT_DEFAULT, TIMEOUT_NONE, VERSION_MAJOR, VERSION_MINOR, Bytes

# In the package, the library has this name on each system.
NAME = "libquorate.so"
INSTALLED_NAME = "libquorate.dylib" if sys.platform == "darwin" else NAME

# Checking the arguments would take longer than these calls. They get only handles, small numbers and `byref`.
_UNCHECKED = ("quorate_session_query", "quorate_session_query_local", "quorate_session_inspect")


def _path() -> str:
    named = os.environ.get("QUORATE_LIBRARY")
    if named:
        return named
    beside = Path(__file__).with_name(NAME)
    # If the package was installed without the library, the system's own is used.
    return str(beside) if beside.exists() else INSTALLED_NAME


def _load(path: str) -> Any:
    interpreter = ctypes.pythonapi.PyInterpreterState_Get
    interpreter.restype = ctypes.c_void_p
    number = ctypes.pythonapi.PyInterpreterState_GetID
    number.argtypes, number.restype = [ctypes.c_void_p], ctypes.c_int64
    if number(interpreter()) != 0:
        # All interpreters share the types and callbacks of ctypes, so the second one would take those of the first.
        raise ImportError(
            "quorate cannot be imported in a sub-interpreter; import it in the main one, or use processes. For mod_wsgi, set "
            "`WSGIApplicationGroup %{GLOBAL}`; for uWSGI, `single-interpreter`"
        )
    try:
        library = ctypes.CDLL(path)
    except OSError as error:
        raise ImportError(f"quorate's native library cannot be loaded: {error}") from error
    for name, (answer, arguments) in FUNCTIONS.items():
        try:
            function = getattr(library, name)
        except AttributeError:
            raise ImportError(f"{path} has no {name}: it is older than this package") from None
        function.restype = answer
        function.argtypes = None if name in _UNCHECKED else arguments
    version = library.quorate_version()
    # The library is opened by its path, not by its soname, and a later release may have changed a function.
    if divmod(version // 1_000, 1_000) != (VERSION_MAJOR, VERSION_MINOR):
        raise ImportError(f"{path} is version {version}, whose ABI is incompatible with this package")
    return library


library = _load(_path())


def text_at(address: int | None, length: int) -> str:
    """Return the text of `length` bytes at an address. Bytes that are not UTF-8 are replaced."""
    return ctypes.string_at(address, length).decode("utf-8", "replace") if address else ""


def text_of(text: Bytes) -> str:
    """Return the text that a member of a structure points to."""
    # There is no NUL after it, so it must not be read as ctypes reads a char pointer.
    return text_at(ctypes.c_void_p.from_buffer(text).value, text.length)


def text_from(function: Any, *arguments: Any) -> str:
    """Return the text of a function of the library, whose last argument receives its length."""
    length = ctypes.c_size_t()
    return text_at(function(*arguments, ctypes.byref(length)), length.value)


def record_of[T](kind: Callable[..., T], structure: Any, /, **given: Any) -> T:
    """Copy the members of a structure of the library into the fields of the same names, apart from those `given`."""
    for name in kind.__annotations__.keys() - given.keys():
        if name == "latency":
            given[name] = None if structure.latency_us < 0 else structure.latency_us / 1_000_000
        else:
            given[name] = text_of(value) if isinstance(value := getattr(structure, name), Bytes) else value
    return kind(**given)


def shown(value: object) -> str:
    """Describe a value of the wrong type: a short value itself, and the type of any other."""
    text = repr(value) if isinstance(value, (int, float, str, bytes)) else ""
    kind = type(value).__name__
    return f"the {kind} {text}" if 0 < len(text) < 20 else "None" if value is None else f"a value of type {kind}"


def check_timeout(timeout: object) -> None:
    """Refuse anything but a number of seconds."""
    if not isinstance(timeout, (int, float)):
        raise TypeError(f"the timeout must be a number of seconds, not {shown(timeout)}")
    # One of the negative numbers means the configured timeout.
    if not timeout >= 0:
        raise ValueError(f"the timeout is {timeout} seconds; it must be at least 0, or None for the configured timeout")


def milliseconds(timeout: float | None) -> int:
    """Convert a timeout in seconds to the library's form, rounded up. None means the configured timeout, and infinity
    no timeout."""
    if timeout is None:
        return TIMEOUT_DEFAULT
    check_timeout(timeout)
    # A timeout that is longer than the library can count means no limit.
    return min(math.ceil(timeout * 1000), TIMEOUT_NONE) if timeout < TIMEOUT_NONE / 1000 else TIMEOUT_NONE
