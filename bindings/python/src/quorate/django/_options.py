"""The arguments for sqlite3 that an entry of DATABASES stands for."""

from __future__ import annotations

import re
import sqlite3
from collections.abc import Mapping
from functools import partial
from typing import Any, NamedTuple
from urllib.parse import quote

from django.core.exceptions import ImproperlyConfigured

from quorate._config import configured, option_of, seconds, sets_option, text_of_option
from quorate._errors import Error
from quorate.django._place import OF_THE_PLACE, url_of_settings, warn_ignored
from quorate.sqlite3._connection import Connection, connect
from quorate.sqlite3._place import LONGEST_WAIT

_OF_SQLITE3 = ("detect_types", "isolation_level", "check_same_thread", "factory", "cached_statements", "uri", "autocommit")


class Opening(NamedTuple):
    params: dict[str, Any]
    transaction_mode: str
    extensions: list[str]
    """The node loads them for the drivers, and each connection for itself."""

    def prepare(self, connection: sqlite3.Connection) -> None:
        if self.extensions:
            connection.enable_load_extension(True)
            for file in self.extensions:
                connection.load_extension(file)
            connection.enable_load_extension(False)


def opening_of(settings: Mapping[str, Any], alias: str, params: dict[str, Any]) -> Opening:
    """`params` are those of Django's own backend."""
    if params["database"] != settings["NAME"]:
        warn_ignored(alias, "'database' in OPTIONS", "NAME locates it")
    url = url_of_settings(settings, alias)
    for name, value in params.items():
        if name in (*_OF_SQLITE3, "database") or name.startswith(OF_THE_PLACE) or value is None:
            continue
        if callable(value):
            raise ImproperlyConfigured(f"{name!r} in OPTIONS is for the driver; Django's statements run in its own SQLite")
        url += f"{'&' if '?' in url else '?'}{name}={quote(text_of_option(name, value), safe='/:,')}"
    try:
        with configured(url, {}, None, None) as config:
            # A request waits for its turn as long as for a leader.
            wait = seconds(config, "busy_timeout" if sets_option(url, "busy_timeout") else "timeout") or LONGEST_WAIT
            mode, files = option_of(config, "transaction_mode").upper(), option_of(config, "extensions")
    except Error as error:
        raise ImproperlyConfigured(f"the database {alias!r}: {error}") from None
    own = {name: value for name, value in params.items() if name in _OF_SQLITE3}
    own["factory"] = partial(_open, own.get("factory", Connection))
    extensions = [re.sub(r"\\(.)", r"\1", file) for file in re.findall(r"(?:\\.|[^,])+", files)]
    return Opening({**own, "database": url, "timeout": min(wait, LONGEST_WAIT)}, mode, extensions)


def _open(factory: Any, /, database: str, **options: Any) -> Any:
    """Django calls the standard `connect`, which passes its arguments to this."""
    return connect(database, **{**options, "factory": factory})
