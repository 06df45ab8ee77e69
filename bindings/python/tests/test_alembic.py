"""Alembic migrations on dqlite: a table that is recreated keeps the rows that refer to it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import pytest
import quorate
import sqlalchemy as sa
from alembic import command
from alembic.config import Config
from alembic.migration import MigrationContext
from alembic.operations import Operations
from dqlite_testing import is_stock

from test_sqlalchemy import engine_of

CONVENTION = {"fk": "fk_%(table_name)s_%(column_0_name)s", "uq": "uq_%(table_name)s_%(column_0_name)s"}


def key() -> Any:
    return sa.Column("id", sa.Integer, primary_key=True)


@pytest.fixture(params=[None, CONVENTION], ids=["unnamed", "named"])
def library(dqlite: str, request: pytest.FixtureRequest) -> Iterator[sa.Engine]:
    """An author with two books, one of which has a page; the tables have three kinds of foreign keys."""
    engine = engine_of(dqlite)
    meta = sa.MetaData(naming_convention=request.param)
    author = sa.Table("author", meta, key(), sa.Column("name", sa.String(50), unique=True))
    book = sa.Table(
        "book",
        meta,
        key(),
        sa.Column("author_id", sa.ForeignKey("author.id", ondelete="CASCADE")),
        sa.Column("editor_id", sa.ForeignKey("author.id", ondelete="SET NULL")),
    )
    page = sa.Table("page", meta, key(), sa.Column("book_id", sa.ForeignKey("book.id")))
    meta.create_all(engine)
    with engine.begin() as connection:
        connection.execute(author.insert(), {"id": 1, "name": "a"})
        connection.execute(book.insert(), [{"id": 1, "author_id": 1, "editor_id": 1}])
        connection.execute(book.insert(), {"id": 2, "author_id": 1})
        connection.execute(page.insert(), {"id": 1, "book_id": 1})
    yield engine
    engine.dispose()


def rows(engine: sa.Engine) -> list[Any]:
    tables = {"author": "id, name", "book": "id, author_id, editor_id", "page": "id, book_id"}
    with engine.connect() as connection:
        queries = [f"SELECT {columns} FROM {table} ORDER BY id" for table, columns in tables.items()]
        return [[*map(tuple, connection.exec_driver_sql(query))] for query in queries]


ALL = [[(1, "a")], [(1, 1, 1), (2, 1, None)], [(1, 1)]]


def enforced(engine: sa.Engine) -> None:
    """Check that the connections of both pools enforce foreign keys."""
    with engine.connect() as connection:
        assert connection.exec_driver_sql("PRAGMA foreign_keys").scalar() == 1
        driver: Any = connection.connection.driver_connection
        pool: quorate.Pool = driver.pool
        connections = [pool.connection() for _ in range(5)]
        assert {one.execute("PRAGMA foreign_keys").fetchone() for one in connections} == {(1,)}
        for one in connections:
            one.close()


@pytest.mark.parametrize("recreate", ["auto", "always"])
def test_a_recreated_table_keeps_rows_that_refer_to_it(library: sa.Engine, recreate: Any) -> None:
    with library.begin() as connection:
        operations = Operations(MigrationContext.configure(connection))
        with operations.batch_alter_table("author", recreate=recreate, naming_convention=CONVENTION) as batch:
            batch.alter_column("name", type_=sa.String(80), nullable=True)
        # A second table in the same transaction.
        with operations.batch_alter_table("book", recreate=recreate) as batch:
            batch.alter_column("author_id", nullable=False)
    assert rows(library) == ALL
    enforced(library)
    inspector = sa.inspect(library)
    assert str(inspector.get_columns("author")[1]["type"]) == "VARCHAR(80)"
    assert {one["referred_table"] for one in inspector.get_foreign_keys("book")} == {"author"}
    with library.begin() as connection:
        connection.exec_driver_sql("DELETE FROM page")
        connection.exec_driver_sql("DELETE FROM author")
    assert rows(library) == [[], [], []]


def test_a_failed_migration_changes_nothing(library: sa.Engine) -> None:
    with pytest.raises(ZeroDivisionError), library.begin() as connection:
        operations = Operations(MigrationContext.configure(connection))
        with operations.batch_alter_table("author", recreate="always") as batch:
            batch.drop_column("name")
        raise ZeroDivisionError
    assert rows(library) == ALL
    enforced(library)


def test_dangling_references_are_not_committed(library: sa.Engine) -> None:
    with pytest.raises(sa.exc.IntegrityError, match="FOREIGN KEY constraint failed"), library.begin() as connection:
        operations = Operations(MigrationContext.configure(connection))
        with operations.batch_alter_table("author", recreate="always") as batch:
            batch.add_column(sa.Column("born", sa.Date))
        connection.exec_driver_sql("INSERT INTO page VALUES (2, 99)")
    assert rows(library) == ALL
    enforced(library)


def test_a_delete_after_a_rebuild_runs_its_actions_or_is_refused(library: sa.Engine) -> None:
    refusal = pytest.raises(sa.exc.NotSupportedError, match="DELETE from 'author'")
    with refusal if is_stock() else nullcontext(), library.begin() as connection:
        operations = Operations(MigrationContext.configure(connection))
        with operations.batch_alter_table("book", recreate="always") as batch:
            batch.add_column(sa.Column("printed", sa.Date))
        connection.exec_driver_sql("DELETE FROM page")
        connection.exec_driver_sql("DELETE FROM author")
        connection.exec_driver_sql("INSERT INTO author VALUES (1, 'another')")
    assert rows(library) == (ALL if is_stock() else [[(1, "another")], [], []])
    enforced(library)


def test_a_table_is_recreated_after_a_write(library: sa.Engine) -> None:
    refusal = pytest.raises(sa.exc.NotSupportedError, match='rows of "book"')
    with refusal if is_stock() else nullcontext(), library.begin() as connection:
        connection.exec_driver_sql("UPDATE author SET name = 'a'")
        operations = Operations(MigrationContext.configure(connection))
        with operations.batch_alter_table("author", recreate="always") as batch:
            batch.add_column(sa.Column("born", sa.Date))
    assert rows(library) == ALL
    enforced(library)


def test_a_dropped_table_leaves_rows_that_refer_to_it(library: sa.Engine) -> None:
    with library.connect().execution_options(isolation_level="AUTOCOMMIT") as connection:
        Operations(MigrationContext.configure(connection)).drop_table("author")
        assert connection.exec_driver_sql("SELECT count(*) FROM book").scalar() == 2


def test_a_pragma_does_not_stay_for_the_next_one(dqlite: str) -> None:
    with quorate.Pool(dqlite, pool_max_conns=1) as pool:
        for leave in (quorate.Connection.close, lambda connection: None):
            connection = pool.connection()
            connection.execute("pragma main.foreign_keys(0)")
            assert connection.execute("PRAGMA foreign_keys").fetchone() == (0,)
            connection.execute("CREATE TABLE IF NOT EXISTS t (a)")
            connection.execute("INSERT INTO t VALUES (1)")
            leave(connection)
            del connection
            assert pool.query_row("PRAGMA foreign_keys") == (1,)
            assert pool.query_row("SELECT count(*) FROM t") == (0,)


ENVIRONMENT = """
import sqlalchemy as sa
from alembic import context

with context.config.attributes["engine"].connect() as connection:
    context.configure(connection=connection, render_as_batch=True)
    with context.begin_transaction():
        context.run_migrations()
"""
REVISION = """
revision, down_revision = {number!r}, {before!r}
import sqlalchemy as sa
from alembic import op

def upgrade():
    with op.batch_alter_table("author") as batch:
        batch.add_column(sa.Column("c{number}", sa.Integer))
        batch.alter_column("name", type_=sa.String(10{number}))

def downgrade():
    with op.batch_alter_table("author") as batch:
        batch.drop_column("c{number}")
"""


def test_revisions_up_and_down(library: sa.Engine, tmp_path: Path) -> None:
    (tmp_path / "versions").mkdir()
    (tmp_path / "env.py").write_text(ENVIRONMENT)
    for number, before in (("1", None), ("2", "1"), ("3", "2")):
        (tmp_path / f"versions/r{number}.py").write_text(REVISION.format(number=number, before=before))
    config = Config()
    config.set_main_option("script_location", str(tmp_path))
    config.set_main_option("path_separator", "os")
    config.attributes["engine"] = library
    command.upgrade(config, "head")
    assert rows(library) == ALL
    assert {"c1", "c2", "c3"} <= {column["name"] for column in sa.inspect(library).get_columns("author")}
    command.downgrade(config, "base")
    assert rows(library) == ALL
    enforced(library)
