"""Registers the VFS with the SQLite that Python's sqlite3 uses."""

from __future__ import annotations

import ctypes
from contextlib import closing

from quorate._errors import invoke
from quorate._library import library
from quorate._standard import sqlite3

# The arguments of `quorate_vfs_register`.
_FUNCTIONS = ["vfs_find", "vfs_register", "uri_key", "uri_parameter"]
_FUNCTIONS += ["filename_journal", "filename_wal", "db_filename", "malloc"]
_OLDEST = "3.37"


def register() -> None:
    """Any thread may call this again."""
    if [*map(int, sqlite3.sqlite_version.split("."))] < [*map(int, _OLDEST.split("."))]:
        raise sqlite3.NotSupportedError(f"this Python has SQLite {sqlite3.sqlite_version}, and quorate.sqlite3 needs {_OLDEST}")
    if hasattr(sqlite3.Connection, "enable_load_extension"):
        load_as_extension()
    else:
        register_by_symbols()


def load_as_extension() -> None:
    with closing(sqlite3.connect(":memory:")) as loader:
        loader.enable_load_extension(True)
        loader.load_extension(library._name, entrypoint="sqlite3_quorate_init")


def register_by_symbols() -> None:
    """A lookup in the module also finds the symbols of the libraries that it links. One without a file is in the program."""
    module = ctypes.CDLL(getattr(sqlite3, "__file__", None))
    try:
        functions = [ctypes.cast(module[f"sqlite3_{name}"], ctypes.c_void_p) for name in _FUNCTIONS]
    except AttributeError:
        raise sqlite3.NotSupportedError(
            "this Python hides its SQLite, and loads no extensions: use one that is built with "
            "--enable-loadable-sqlite-extensions, or quorate.connect"
        ) from None
    kinds = library.quorate_vfs_register.argtypes
    invoke(library.quorate_vfs_register, *map(ctypes.cast, functions, kinds), False)
