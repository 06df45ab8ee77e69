"""Configurations: a connection string, further options, and functions of the program."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from ctypes import byref, c_void_p
from datetime import timedelta
from typing import Any
from urllib.parse import quote

from quorate._callbacks import DialFunction, LogFunction, set_dial, set_log
from quorate._credentials import set_password
from quorate._errors import ProgrammingError, invoke
from quorate._library import library
from quorate._owner import BufferHandle, ConfigHandle

# Written for an infinite duration, in seconds: more than the longest one of the library.
_FOREVER = 1e12
# The words of libpq that say where to connect. They are no options, so only a connection string can have them.
_LOCATION = ("host", "hostaddr", "port", "service", "servicefile")
_WITHOUT_HOST = re.compile(r"\s*(?:dqlite://(?:(?P<absolute>/)|\.\.?/|:memory:)|:memory:)", re.IGNORECASE)


class OwnUrl(str):
    """The connection string of a database whose node runs in this process, and the function that fills in its
    configuration. The configuration contains more than the string, such as the nodes of the cluster."""

    configure: Callable[[ConfigHandle], None]


def check_url(url: object) -> None:
    """Refuse an object that is not a str. It may be another library's object with a password in it, so it is not
    shown."""
    if not isinstance(url, str):
        raise TypeError(f"the connection string must be a str, not a value of type {type(url).__name__}")


def runs_here(url: str) -> bool:
    """Return whether a connection string may belong to a node of this process, because it names no host."""
    check_url(url)
    return isinstance(url, OwnUrl) or _WITHOUT_HOST.match(url) is not None


def resolved(url: str) -> str:
    """Return a connection string that names the same database later: with an absolute directory, or with the name that the
    library has given to a throwaway database."""
    found = _WITHOUT_HOST.match(url)
    if found is None or found["absolute"]:
        return url
    buffer = BufferHandle()
    with configured(url, {}, None, None) as config:
        invoke(library.quorate_config_url, config, byref(buffer))
    # The library leaves out options that may be secrets.
    return buffer.text().partition("?")[0] + "".join(url.partition("?")[1:])


def located(url: str | None, options: dict[str, Any]) -> str:
    """Move libpq's keywords for the server from the options into the connection string, where they replace its own."""
    given = {name: options.pop(name) for name in _LOCATION if name in options}
    if url is None and not given and not options.keys() & {"dbname", "user"}:
        raise TypeError("connect needs a connection string, or PostgreSQL keywords such as host and user")
    url = "postgres://" if url is None else url
    check_url(url)
    if given and (runs_here(url) or url.strip().lower().startswith("dqlite:")):
        raise ProgrammingError(f"{next(iter(given))} is a keyword of PostgreSQL; list dqlite nodes in the connection string")
    for name, value in given.items():
        text = ",".join(map(str, value)) if isinstance(value, (list, tuple)) else str(value)
        if re.match(r"\s*\w+://", url):
            url += f"{'&' if '?' in url else '?'}{name}={quote(_encode(text), safe='')}"
        else:
            url += " {}='{}'".format(name, re.sub(r"['\\]", r"\\\g<0>", text))
    return url


def name_of(config: c_void_p) -> str:
    """Return the name of the database."""
    buffer = BufferHandle()
    invoke(library.quorate_config_name, config, byref(buffer))
    return buffer.text()


def sets_option(url: str, name: str) -> bool:
    """Return whether a connection string sets an option, as a URL or as `keyword=value` pairs."""
    return re.search(rf"(?:^|[?&\s]){name}\s*=", url) is not None


@contextmanager
def configured(
    url: str, options: Mapping[str, object], log: LogFunction | None, dial: DialFunction | None
) -> Iterator[ConfigHandle]:
    """Provide a configuration while something is opened with it."""
    config = ConfigHandle()
    if isinstance(url, OwnUrl):
        url.configure(config)
    else:
        text = _encode(url)
        invoke(library.quorate_config_new, text, len(text), byref(config))
    try:
        for name, value in options.items():
            if name == "password" and callable(value):
                set_password(config, value)
            elif name != "extensions" or value is not None:
                set_option(config, name, value)
        if log is not None:
            set_log(config, log)
        if dial is not None:
            set_dial(config, dial)
        yield config
    finally:
        config.free()


def set_option(config: c_void_p, name: str, value: object, setter: Any = library.quorate_config_set) -> None:
    """Set an option of a configuration."""
    option, text = name.encode(), _encode(text_of_option(name, value))
    invoke(setter, config, option, len(option), text, len(text))


def text_of_option(name: str, value: object) -> str:
    """Write booleans, durations and lists in the library's form. A float is a duration in seconds."""
    if isinstance(value, timedelta):
        value = value.total_seconds()
    if isinstance(value, bool):
        value = "true" if value else "false"
    elif isinstance(value, float) and value >= 0:
        value = f"{min(value, _FOREVER):.9f}s"
    elif name == "extensions":
        value = extensions_text(value)
    elif isinstance(value, os.PathLike):
        value = os.fspath(value)
    elif isinstance(value, (list, tuple)):
        value = ",".join(map(str, value))
    return str(value)


def extensions_text(value: object) -> str:
    """Return the option `extensions` for a path, several, or None. A str is such a value already."""
    if value is None or isinstance(value, str):
        return value or ""
    files: Any = [value] if isinstance(value, (os.PathLike, bytes)) else value
    if isinstance(files, (set, frozenset)):
        # All nodes have to load them in the same order.
        files = sorted(map(os.fsdecode, files))
    if not isinstance(files, Iterable):
        raise TypeError(f"extensions must be a path or a list of paths, not {type(value).__name__}")
    return ",".join(os.fsdecode(file).replace("\\", "\\\\").replace(",", "\\,") for file in files)


def _encode(text: str) -> bytes:
    """Encode a text that may contain a password. The library refuses text that is not UTF-8; Python's own exception
    would contain the text."""
    return text.encode(errors="surrogatepass")


_UNITS = {"s": 1.0, "ms": 1e-3, "us": 1e-6, "ns": 1e-9}


def option_of(config: c_void_p, name: str) -> str:
    """Return the value of an option, which is empty if it has none."""
    value, option = BufferHandle(), name.encode()
    invoke(library.quorate_config_get, config, option, len(option), byref(value))
    return value.text()


def seconds(config: c_void_p, name: str) -> float | None:
    """Return a duration of a configuration in seconds, or None if it has none."""
    text = option_of(config, name)
    number = text.rstrip("smun")
    return float(number) * _UNITS[text[len(number) :]] if number.isdigit() else None
