"""The methods that programs call on the connections of sqlite3. Each does here what it does there, or raises."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, NoReturn

from quorate._dump import dump
from quorate._errors import NotSupportedError, ProgrammingError
from quorate._extensions import require_extension
from quorate._library import shown
from quorate._settings import Settings
from quorate.cluster import Cluster

if TYPE_CHECKING:
    import sqlite3

# The largest value of the option `max_message`. A copy of a database is one message.
_LARGEST_MESSAGE = 2**32 - 1
_IN_MODULE = "use the module quorate.sqlite3"


def _refused(name: str, instead: str) -> Callable[..., NoReturn]:
    def method(self: SqliteMethods, *arguments: object, **options: object) -> NoReturn:
        self._check()
        raise NotSupportedError(f"{name} is not supported, because the statements run in the server's process: {instead}")

    method.__name__, method.__doc__ = name, f"Raise NotSupportedError. Instead, {instead}."
    return method


class SqliteMethods(Settings):
    """The methods of sqlite3's connections beyond PEP 249."""

    create_function = _refused("create_function", f"{_IN_MODULE}, or compute the value and pass it as a parameter")
    create_aggregate = _refused("create_aggregate", f"{_IN_MODULE}, or group the rows in Python")
    create_window_function = _refused("create_window_function", f"{_IN_MODULE}, or compute it in Python")
    create_collation = _refused("create_collation", f"{_IN_MODULE}, or store a sort key in a column of its own")
    set_authorizer = _refused("set_authorizer", "run PRAGMA query_only = 1 to refuse writes")
    set_progress_handler = _refused("set_progress_handler", "set `timeout`, or call `interrupt` from another thread")
    blobopen = _refused("blobopen", "use the module quorate.sqlite3, or read a part with substr(column, start, length)")
    getlimit = _refused("getlimit", f"{_IN_MODULE}, or read PRAGMA compile_options")
    setlimit = _refused("setlimit", "check the sizes in your application")
    getconfig = _refused("getconfig", "read the corresponding pragma, such as PRAGMA foreign_keys")
    setconfig = _refused("setconfig", "set the corresponding pragma, such as PRAGMA foreign_keys")

    def enable_load_extension(self, enable: bool, /) -> None:
        """Do nothing. Only the owner of a node can make it load code."""
        self._check()

    def load_extension(self, name: str | os.PathLike[str], /, *, entrypoint: str | None = None) -> None:
        """Do nothing if the dqlite node has this file among its `extensions`. Otherwise raise NotSupportedError, which says
        what to set."""
        self._check()
        if not self.pool._is_dqlite:
            raise NotSupportedError("load_extension is for dqlite: install an extension in the server")
        require_extension(self._plain_rows, os.fsdecode(name), entrypoint)

    def interrupt(self) -> None:
        """The same as `cancel`, under the name that sqlite3 uses."""
        self.cancel()

    def iterdump(self, *, filter: str | None = None) -> Iterator[str]:
        """Return the SQL statements that recreate this dqlite database, or only the objects whose names are LIKE
        `filter`.

        The dump is a consistent snapshot. It is read in the open transaction if there is one, and otherwise in a
        transaction on a second connection from the pool.
        """
        self._check_dqlite("iterdump")
        return self._dump(filter)

    def _dump(self, pattern: str | None) -> Iterator[str]:
        if self.in_transaction:
            yield from dump(self._plain_rows, pattern)
            return
        with closing(type(self)(self.pool, timeout=self.timeout)) as other:
            other.begin("deferred")
            yield from dump(other._plain_rows, pattern)

    def close(self) -> None:
        raise NotImplementedError

    def backup(
        self,
        target: sqlite3.Connection | SqliteMethods,
        *,
        pages: int = -1,
        progress: Callable[[int, int, int], object] | None = None,
        name: str = "main",
        sleep: float = 0.25,
    ) -> None:
        """Copy a consistent snapshot of this dqlite database's committed data to `target`, through a temporary file.

        If `target` is a sqlite3 connection, its database is replaced, and the other arguments work as in sqlite3's
        `backup`. It may also be a connection to an empty dqlite database, which is then loaded atomically, in one step.
        """
        from quorate._standard import sqlite3

        self._check_dqlite("backup", name)
        if target is self:
            raise ValueError("the target of a backup cannot be its source")
        if progress is not None and not callable(progress):
            raise TypeError("progress argument must be a callable")
        if isinstance(target, SqliteMethods):
            target._check_target("backup")
        elif not isinstance(target, sqlite3.Connection):
            raise TypeError(f"the target must be a connection of sqlite3 or of quorate, not {shown(target)}")
        with self._copy() as path, closing(sqlite3.connect(path)) as copy:
            if isinstance(target, sqlite3.Connection):
                copy.backup(target, pages=pages, progress=progress, sleep=sleep)
                return
            target._restore(path)
            if progress is not None:
                # 101 is SQLITE_DONE.
                progress(101, 0, copy.execute("PRAGMA page_count").fetchone()[0])

    def serialize(self, *, name: str = "main") -> bytes:
        """Return the committed contents of this dqlite database as the bytes of an SQLite file."""
        self._check_dqlite("serialize", name)
        with self._copy() as path:
            return path.read_bytes()

    def deserialize(self, data: bytes | bytearray | memoryview, /, *, name: str = "main") -> None:
        """Load the bytes of an SQLite file into this dqlite database, which must be empty. The load is atomic."""
        self._check_target("deserialize", name)
        with tempfile.TemporaryDirectory(prefix="quorate-") as directory:
            path = Path(directory, "copy")
            path.write_bytes(data)
            self._restore(path)

    def _check_dqlite(self, method: str, name: str = "main") -> None:
        self._check()
        if not self.pool._is_dqlite:
            raise NotSupportedError(f"{method} is for dqlite: use the server's own tools, such as pg_dump")
        if name != "main":
            raise NotSupportedError(f"{method} is for the database `main`, not {name!r}: open a connection to that one")

    def _check_target(self, method: str, name: str = "main") -> None:
        self._check_dqlite(method, name)
        if self.in_transaction:
            raise ProgrammingError(f"the target of {method} has an open transaction; commit or roll it back")

    def _cluster(self) -> Cluster:
        return Cluster(self.pool._url, **{**self.pool._cluster_options, "max_message": _LARGEST_MESSAGE})

    @contextmanager
    def _copy(self) -> Iterator[Path]:
        """Provide the database as one temporary file."""
        from quorate._standard import sqlite3

        with tempfile.TemporaryDirectory(prefix="quorate-") as directory:
            path, name = Path(directory, "copy"), self.pool._name
            with self._cluster() as cluster:
                for file, data in cluster.dump(name, timeout=self.timeout).items():
                    Path(f"{path}-wal" if file != name else path).write_bytes(data)
            with closing(sqlite3.connect(path)) as copy:
                # This moves the write-ahead log into the file.
                copy.execute("PRAGMA journal_mode = DELETE")
            yield path

    def _restore(self, path: Path) -> None:
        with self._cluster() as cluster:
            cluster.restore(path, self.pool._name, timeout=self.timeout)
