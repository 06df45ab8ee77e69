"""The function of a program that supplies the password of each new connection."""

from __future__ import annotations

from collections.abc import Callable
from ctypes import c_void_p, memmove
from typing import Any, Union

from quorate import _declarations as c
from quorate._callbacks import check_function, give
from quorate._gevent import call_back
from quorate._library import library

PasswordFunction = Callable[[], Union[str, "tuple[str, str]"]]
"""Returns the password, or the user and the password."""


def set_password(config: c_void_p, supply: Callable[[], object]) -> None:
    """Set the function that supplies the password. Its exception fails the call that needs the connection."""
    check_function("password", supply)

    def call(_: int, pointer: Any) -> int:
        buffers = pointer.contents
        try:
            user, password = _login(call_back(supply, from_any_thread=True))
        except BaseException as error:
            _put(buffers, "reason", f"{type(error).__name__}: {error}")
            return 1
        if user is not None:
            _put(buffers, "user", user)
        _put(buffers, "password", password)
        return 0

    give(config, library.quorate_config_set_credentials, c.CredentialsFn(call))


def _login(value: Any) -> tuple[str | None, str]:
    """Check what the function has returned. An error does not show it."""
    texts = value if isinstance(value, tuple) and len(value) == 2 else (value,)
    if not all(isinstance(text, str) for text in texts):
        raise TypeError(f"expected a str or a (user, password) pair of str, not a value of type {type(value).__name__}")
    if any("\0" in text for text in texts):
        raise ValueError("the user or the password contains a NUL")
    return texts[0] if len(texts) == 2 else None, texts[-1]


def _put(buffers: Any, name: str, text: str) -> None:
    """Write as much of a text as fits into a buffer of the library, which notices a full one and what is not UTF-8."""
    data = text.encode(errors="surrogatepass")[: getattr(buffers, f"{name}_size") - 1] + b"\0"
    # The member itself would be read as a copy of its text.
    memmove(c_void_p.from_buffer(buffers, getattr(c.Credentials, name).offset), data, len(data))
