"""The connection string that an entry of DATABASES stands for.

NAME may be all of it. dj-database-url and django-environ split one into HOST, PORT, NAME and OPTIONS, which are joined here.
"""

from __future__ import annotations

import os
import re
import warnings
from collections.abc import Mapping
from typing import Any
from urllib.parse import quote

from django.core.exceptions import ImproperlyConfigured

from quorate._config import sets_option

THROWAWAY = "dqlite://:memory:"
OF_THE_PLACE = ("address", "bind_address", "join", "initial_cluster", "store", "ssl")
"""How the options begin with which a test database would be a part of the site's cluster."""


class NameOfTest(str):
    """The NAME of a test database. Django leaves the site's HOST, PORT and OPTIONS beside it, which do not locate it."""


def url_of_settings(settings: Mapping[str, Any], alias: str) -> str:
    """Return the connection string for all settings of a database. Warn of those that have no effect."""
    for key in ("USER", "PASSWORD"):
        if settings.get(key):
            warn_ignored(alias, key, "dqlite has no users, so protect the nodes with certificates")
    name = settings["NAME"]
    if isinstance(name, NameOfTest):
        return url_of(name, alias)
    url = _located(settings, alias)
    for option, value in settings.get("OPTIONS", {}).items():
        if not option.startswith(OF_THE_PLACE):
            continue
        if url.startswith(THROWAWAY) or sets_option(url, option):
            raise ImproperlyConfigured(f"{option!r} belongs into the connection string in NAME, not into OPTIONS")
        text = ",".join(value) if isinstance(value, (list, tuple)) else str(value)
        url += f"{'&' if '?' in url else '?'}{option}={quote(text, safe='/:,')}"
    return url


def names_nodes(settings: Mapping[str, Any]) -> bool:
    """Return whether the database is on the nodes in HOST. That of `dqlite://./directory/database` is a dot."""
    name = os.fspath(settings["NAME"] or "")
    return (settings.get("HOST") or ".") not in (".", "..") and ":" not in name and "/" not in name


def make_file(settings: Mapping[str, Any]) -> None:
    """Leave an empty file at a new path in NAME, as SQLite does. The library gives that a data directory."""
    name = os.fspath(settings["NAME"])
    is_own = isinstance(settings["NAME"], NameOfTest) or not settings.get("HOST")
    if is_own and not re.match(r"\s*(\w+://|file:|:memory:$)", name) and not os.path.lexists(name):
        os.makedirs(os.path.dirname(os.path.abspath(name)), exist_ok=True)
        os.close(os.open(name, os.O_CREAT, 0o644))


def _located(settings: Mapping[str, Any], alias: str) -> str:
    name, hosts, port = os.fspath(settings["NAME"]), settings.get("HOST"), settings.get("PORT")
    if names_nodes(settings):
        return f"dqlite://{','.join(_address(host.strip(), port, alias) for host in str(hosts).split(','))}/{quote(name)}"
    if hosts in (".", "..") and not port and ":" not in name:
        return f"dqlite://{hosts}/{quote(name)}"
    if hosts:
        raise ImproperlyConfigured(
            f"the database {alias!r} has a HOST, although its NAME is a path or a connection string. For other nodes, NAME "
            "is the name of a database there; otherwise remove HOST"
        )
    if port:
        warn_ignored(alias, "PORT", "there is no HOST")
    return url_of(name, alias)


def _address(host: str, port: object, alias: str) -> str:
    if host.startswith(("/", "@")):
        address, has_port = quote(host, safe=""), True
    else:
        address = f"[{host}]" if host.count(":") > 1 and "[" not in host else host
        has_port = re.search(r":\d+$", address) is not None
    if port and has_port:
        warn_ignored(alias, "PORT", "HOST has a complete address")
    return f"{address}:{port}" if port and not has_port else address


def warn_ignored(alias: str, setting: str, reason: str) -> None:
    """Warn of a setting without an effect. Its value may be a secret, and is never shown."""
    warnings.warn(f"the database {alias!r} ignores {setting}: {reason}", RuntimeWarning, stacklevel=2)


def url_of(name: str | os.PathLike[str], alias: str) -> str:
    """Return the connection string for NAME alone."""
    text = os.fspath(name)
    if text in (":memory:", THROWAWAY) or re.match(r"file:(:memory:|.*[?&]mode=memory)", text):
        return f"{THROWAWAY}/{quote(alias, safe='')}"
    scheme, is_url, _ = text.partition("://")
    if is_url and scheme.strip().lower() == "dqlite":
        return text.strip()
    if is_url or text.startswith("file:"):
        raise ImproperlyConfigured(f"NAME of the database {alias!r} must be a path, or begin with dqlite://")
    return f"dqlite://{quote(os.fsencode(os.path.abspath(text)))}/main"
