"""The connection string that an entry of DATABASES stands for.

NAME may be all of it. dj-database-url and django-environ split one into HOST, PORT, NAME and OPTIONS, which are joined here.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from typing import Any
from urllib.parse import quote

from django.core.exceptions import ImproperlyConfigured

from quorate._config import sets_option

THROWAWAY = "dqlite://:memory:"
OF_THE_PLACE = ("address", "bind_address", "join", "store", "ssl")
"""How the options begin with which a test database would be a part of the site's cluster."""


class NameOfTest(str):
    """The NAME of a test database. Django leaves the site's HOST, PORT and OPTIONS beside it, which do not locate it."""


def url_of_settings(settings: Mapping[str, Any], alias: str) -> str:
    """Return the connection string for all settings of a database. ImproperlyConfigured: one would have no effect."""
    for key in ("USER", "PASSWORD"):
        if settings.get(key):
            raise _refused(alias, f"has {key}, and dqlite has no users: remove it, and protect the nodes with certificates")
    name = settings["NAME"]
    if isinstance(name, NameOfTest):
        return url_of(name, alias)
    url = _at_host(settings, alias) if settings.get("HOST") or settings.get("PORT") else url_of(name, alias)
    for option, value in settings.get("OPTIONS", {}).items():
        if not option.startswith(OF_THE_PLACE):
            continue
        if url.startswith(THROWAWAY) or sets_option(url, option):
            raise ImproperlyConfigured(f"{option!r} belongs into the connection string in NAME, not into OPTIONS")
        text = ",".join(value) if isinstance(value, (list, tuple)) else str(value)
        url += f"{'&' if '?' in url else '?'}{option}={quote(text, safe='/:,')}"
    return url


def names_nodes(settings: Mapping[str, Any]) -> bool:
    """Return whether HOST has the addresses of nodes. That of `dqlite://./directory/database` is a dot."""
    return (settings.get("HOST") or ".") not in (".", "..")


def _at_host(settings: Mapping[str, Any], alias: str) -> str:
    name, hosts, port = os.fspath(settings["NAME"]), settings.get("HOST"), settings.get("PORT")
    if port and not names_nodes(settings):
        raise _refused(alias, "has PORT, but no node in HOST: set HOST, or remove PORT for an embedded database")
    if ":" in name or ("/" in name and names_nodes(settings)):
        raise _refused(alias, "is both in HOST and in NAME: remove HOST and PORT, or put only the database in NAME")
    if not names_nodes(settings):
        return f"dqlite://{hosts}/{quote(name)}"
    url = f"dqlite://{','.join(_address(host.strip(), port, alias) for host in str(hosts).split(','))}/{quote(name)}"
    if os.path.exists(os.path.join(name, "quorate-node.yaml")):
        raise _refused(
            alias,
            f"has HOST, and the directory {os.path.abspath(name)} has a database too: remove HOST and PORT to use the "
            f"directory, and also set NAME to {url!r} to use the nodes",
        )
    return url


def _address(host: str, port: object, alias: str) -> str:
    if host.startswith(("/", "@")):
        address, has_port = quote(host, safe=""), True
    else:
        address = f"[{host}]" if host.count(":") > 1 and "[" not in host else host
        has_port = re.search(r":\d+$", address) is not None
    if port and has_port:
        raise _refused(alias, f"has PORT, and {host!r} in HOST is already a complete address: remove PORT")
    return f"{address}:{port}" if port else address


def _refused(alias: str, text: str) -> ImproperlyConfigured:
    return ImproperlyConfigured(f"the database {alias!r} {text}")


def url_of(name: str | os.PathLike[str], alias: str) -> str:
    """Return the connection string for NAME alone."""
    text = os.fspath(name)
    if text in (":memory:", THROWAWAY) or (text.startswith("file:") and "memory" in text):
        return f"{THROWAWAY}/{quote(alias, safe='')}"
    scheme, is_url, _ = text.partition("://")
    if is_url and scheme.strip().lower() == "dqlite":
        return text.strip()
    if is_url or text.startswith("file:"):
        raise ImproperlyConfigured(f"NAME of the database {alias!r} must be a directory, or begin with dqlite://")
    if os.path.isfile(text):
        raise ImproperlyConfigured(
            f"{text} is a file, and dqlite keeps a database in a directory: give NAME a path that does not exist yet. To copy "
            f"the data there, run `quorate restore {text} dqlite:///THAT/PATH/main`"
        )
    return f"dqlite://{quote(os.fsencode(os.path.abspath(text)))}/main"
