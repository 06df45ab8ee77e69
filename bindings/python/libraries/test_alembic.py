"""Alembic: a program's migrations, run with Alembic's commands."""

from __future__ import annotations

from pathlib import Path

import pytest
import sqlalchemy as sa
from alembic import command
from alembic.config import Config
from alembic.script import Script

_ENV = """
import sqlalchemy as sa
from alembic import context

metadata = sa.MetaData()
sa.Table("author", metadata, sa.Column("id", sa.Integer, primary_key=True), sa.Column("name", sa.String(40), nullable=False),
         sa.Column("alive", sa.Boolean))
sa.Table("book", metadata, sa.Column("id", sa.Integer, primary_key=True),
         sa.Column("author_id", sa.ForeignKey("author.id", ondelete="CASCADE")))
engine = sa.create_engine(context.config.get_main_option("sqlalchemy.url"))
with engine.connect() as connection:
    context.configure(connection=connection, target_metadata=metadata, render_as_batch=True)
    with context.begin_transaction():
        context.run_migrations()
"""

_SECOND = '''
revision = "2"
down_revision = "{before}"
import sqlalchemy as sa
from alembic import op

def upgrade():
    with op.batch_alter_table("author") as table:
        table.alter_column("name", type_=sa.String(80), existing_type=sa.String(40), existing_nullable=False)
        table.add_column(sa.Column("born", sa.Date))

def downgrade():
    with op.batch_alter_table("author") as table:
        table.drop_column("born")
        table.alter_column("name", type_=sa.String(40), existing_type=sa.String(80), existing_nullable=False)
'''


@pytest.mark.parametrize("exactly_once", ["off", "on"])
def test_migrations(engine_url: str, exactly_once: str, tmp_path: Path) -> None:
    engine_url += f"{'&' if '?' in engine_url else '?'}exactly_once={exactly_once}"
    config = Config(tmp_path / "alembic.ini")
    command.init(config, str(tmp_path / "migrations"))
    config.set_main_option("sqlalchemy.url", engine_url.replace("%", "%%"))
    (tmp_path / "migrations/env.py").write_text(_ENV)
    first = command.revision(config, "first", autogenerate=True)
    assert isinstance(first, Script)
    command.upgrade(config, "head")
    engine = sa.create_engine(engine_url)
    with engine.begin() as connection:
        connection.execute(sa.text("INSERT INTO author (id, name) VALUES (1, 'Ada')"))
        connection.execute(sa.text("INSERT INTO book (id, author_id) VALUES (1, 1)"))

    (tmp_path / "migrations/versions/2.py").write_text(_SECOND.format(before=first.revision))
    command.upgrade(config, "head")
    with engine.connect() as connection:
        assert connection.execute(sa.text("SELECT name, alive, born FROM author")).all() == [("Ada", None, None)]
        assert connection.execute(sa.text("SELECT count(*) FROM book")).scalar() == 1
    command.downgrade(config, "-1")
    (tmp_path / "migrations/versions/2.py").unlink()
    # The tables match those of the program, so there is nothing to migrate.
    command.check(config)
    engine.dispose()
