"""Creation of test databases. Unless TEST has a NAME, they are temporary, and the project's own database is not opened."""

from __future__ import annotations

import os
import shutil
import sqlite3
import sys
import tempfile
import zlib
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import IO, Any
from urllib.parse import quote

from django.db.backends.base.creation import BaseDatabaseCreation

from quorate._statements import quoted
from quorate.django._kept import release
from quorate.django._place import THROWAWAY, NameOfTest, names_nodes, url_of, url_of_settings, warn_ignored
from quorate.sqlite3._place import uri_of

# The key in TEST for the file from which the workers of a parallel run fill their databases. Spawned ones get the settings.
_COPY = "QUORATE_COPY"
_OBJECTS = r"SELECT type, name FROM sqlite_master WHERE type IN ('table', 'view') AND name NOT LIKE 'sqlite\_%' ESCAPE '\'"


class DatabaseCreation(BaseDatabaseCreation):
    _made_directory: str | None = None
    _copy: IO[bytes] | None = None

    @staticmethod
    def is_in_memory_db(database_name: object) -> bool:
        """To Django, an in-memory database is one that is lost with its connection and that other threads cannot open."""
        return False

    def _get_test_db_name(self) -> Any:
        settings, alias = self.connection.settings_dict, self.connection.alias
        for key in ("CHARSET", "COLLATION", "TEMPLATE"):
            if settings["TEST"].get(key):
                warn_ignored(alias, f"{key} in TEST", "dqlite has no such setting")
        name, suffix = _without_worker(os.fspath(settings["TEST"]["NAME"] or ""))
        # Where TEST has no NAME, pytest-django makes one up for each worker.
        if name in ("", ":memory:", THROWAWAY) or (suffix and name == f"test_{settings['NAME']}"):
            return NameOfTest(f"{THROWAWAY}/test_{quote(alias, safe='')}")
        if isinstance(settings["NAME"], NameOfTest):
            return settings["NAME"]
        if names_nodes(settings) and names_nodes({**settings, "NAME": name + suffix}):
            return NameOfTest(url_of_settings({**settings, "NAME": name + suffix}, alias))
        place, mark, options = name.partition("?")
        return NameOfTest(place + suffix + mark + options)

    def test_db_signature(self) -> tuple[Any, ...]:
        settings = self.connection.settings_dict
        nodes = [settings[key] for key in ("HOST", "PORT") if settings.get(key)]
        return *nodes, settings["NAME"], self._get_test_db_name()

    @contextmanager
    def _connected(self, name: Any) -> Iterator[sqlite3.Connection]:
        other = type(self.connection)({**self.connection.settings_dict, "NAME": name}, self.connection.alias)
        params = other.get_connection_params()
        with self.connection.wrap_database_errors, closing(other.get_new_connection(params)) as connection:
            yield connection

    def _is_throwaway(self, name: Any) -> bool:
        return url_of(name, self.connection.alias).startswith(THROWAWAY)

    def _create_test_db(self, verbosity: int, autoclobber: bool, keepdb: bool = False) -> Any:
        name = self._get_test_db_name()
        if "://" not in os.fspath(name) and not self._is_throwaway(name) and not os.path.lexists(name):
            # A directory, unlike the file that would stand for one, is removed as a whole.
            self._made_directory = os.path.abspath(name)
            os.makedirs(name, 0o700)
        with self._connected(name) as connection:
            if keepdb or not connection.execute(_OBJECTS).fetchall():
                return name
            question = f"The test database '{name}' has tables. Type 'yes' to drop them, or 'no' to cancel: "
            if not autoclobber and not self._is_throwaway(name) and input(question) != "yes":
                self.log("Tests cancelled.")
                sys.exit(1)
            if verbosity >= 1:
                self.log(f"Destroying old test database for alias {self._get_database_display_str(verbosity, name)}...")
            _drop_all(connection)
        return name

    def _destroy_test_db(self, test_database_name: Any, verbosity: int) -> None:
        if self._copy is not None:
            self._copy.close()
            self._copy = None
        is_made_here = self._made_directory == os.path.abspath(test_database_name)
        if not is_made_here and not self._is_throwaway(test_database_name):
            # A cluster and a directory that was there before may hold other things.
            with self._connected(test_database_name) as connection:
                _drop_all(connection)
        release(url_of(test_database_name, self.connection.alias).partition("?")[0])
        if is_made_here:
            shutil.rmtree(test_database_name)

    def set_as_test_mirror(self, primary_settings_dict: dict[str, Any]) -> None:
        self.connection.close()
        super().set_as_test_mirror(primary_settings_dict)
        # A TestCase opens a transaction on the mirror too, which would wait for the lock of the first.
        settings = self.connection.settings_dict
        settings["OPTIONS"] = {**settings["OPTIONS"], "transaction_mode": "DEFERRED"}

    def get_test_db_clone_settings(self, suffix: object) -> dict[str, Any]:
        """Each worker has a node of its own, so that they share no lock. Aliases of one database get the same clone."""
        source = url_of(self.connection.settings_dict["NAME"], self.connection.alias)
        name = NameOfTest(f"{THROWAWAY}/clone_{zlib.crc32(source.encode()):x}_{suffix}")
        return {**self.connection.settings_dict, "NAME": name}

    def _clone_test_db(self, suffix: str, verbosity: int, keepdb: bool = False) -> None:
        if self._copy is None:
            # It is closed, and so removed, with the test database or at the end of the process.
            self._copy = tempfile.NamedTemporaryFile(prefix="quorate-django-")  # noqa: SIM115
            with self._connected(self.connection.settings_dict["NAME"]) as source, _file(self._copy.name) as target:
                source.backup(target)
            self.connection.settings_dict["TEST"][_COPY] = self._copy.name

    def setup_worker_connection(self, _worker_id: int) -> None:
        super().setup_worker_connection(_worker_id)
        # A mirror has none.
        if copy := self.connection.settings_dict["TEST"].get(_COPY):
            with self._connected(self.connection.settings_dict["NAME"]) as target, _file(copy) as source:
                source.backup(target)


def _file(path: str) -> closing[sqlite3.Connection]:
    return closing(sqlite3.connect(f"{uri_of(path)}?vfs=unix", uri=True))


def _without_worker(name: str) -> tuple[str, str]:
    """Split off what pytest-django appends to the name of a test database, for a worker of xdist and of tox."""
    bare = name
    for worker in filter(None, map(os.environ.get, ("PYTEST_XDIST_WORKER", "TOX_PARALLEL_ENV"))):
        bare = bare.removesuffix(f"_{worker}")
    return bare, name[len(bare) :]


def _drop_all(connection: sqlite3.Connection) -> None:
    connection.execute("PRAGMA foreign_keys = OFF")
    with connection:
        connection.execute("BEGIN IMMEDIATE")
        # Views and virtual tables have no pages. They come first, because the latter drop tables of their own.
        for kind, name in connection.execute(f"{_OBJECTS} ORDER BY rootpage").fetchall():
            connection.execute(f"DROP {kind} IF EXISTS {quoted(name)}")
