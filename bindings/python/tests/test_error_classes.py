"""The class of each error of PostgreSQL beside that of psycopg, and what SQLAlchemy takes for a lost connection."""

from __future__ import annotations

from contextlib import closing
from typing import Any

import psycopg
import pytest
import quorate
import sqlalchemy as sa

RAISE = "DO $$ BEGIN RAISE EXCEPTION 'refused' USING ERRCODE = '{}'; END $$"
KNOWN = [code for code in psycopg.errors._sqlcodes if len(code) == 5]
# An application may make up a code, in a known class or in one of its own.
CODES = [*KNOWN, *sorted({f"{code[:2]}Z99" for code in KNOWN}), "PT402", "AB123", "FZ001", "HZ001", "XZ001", "99999"]


def raised(module: Any, call: Any, *arguments: Any) -> tuple[str, str | None]:
    with pytest.raises(module.Error) as caught:
        call(*arguments)
    kind = next(kind for kind in type(caught.value).__mro__ if getattr(module, kind.__name__, None) is kind)
    return kind.__name__, caught.value.sqlstate


def test_each_sqlstate_has_the_class_of_psycopg(picodata: str) -> None:
    assert len(KNOWN) > 250
    with psycopg.connect(picodata.partition("?")[0], autocommit=True) as theirs:
        wanted = [raised(psycopg, theirs.execute, RAISE.format(code)) for code in CODES]
    with quorate.connect(picodata, autocommit=True) as db:
        assert [raised(quorate, db.execute, RAISE.format(code)) for code in CODES] == wanted


def test_a_refused_login_is_operational(picodata: str) -> None:
    url = picodata.replace("/postgres?", "/nowhere?")
    assert raised(quorate, quorate.connect, url)[0] == raised(psycopg, psycopg.connect, url.partition("?")[0])[0]


@pytest.mark.parametrize("level", ["AUTOCOMMIT", "READ COMMITTED"])
def test_no_error_of_a_statement_invalidates_its_connection(picodata: str, level: str) -> None:
    url = picodata.replace("postgres:", "postgresql+quorate:", 1)
    with sa.create_engine(url, isolation_level=level, poolclass=sa.NullPool).connect() as db:
        process = db.exec_driver_sql("SELECT pg_backend_pid()").scalar()
        for code in CODES:
            with pytest.raises(sa.exc.DBAPIError) as caught:
                db.exec_driver_sql(RAISE.format(code))
            assert not caught.value.connection_invalidated, code
            db.rollback()
            assert db.exec_driver_sql("SELECT pg_backend_pid()").scalar() == process, code


def test_a_lost_connection_is_invalidated(picodata: str) -> None:
    engine = sa.create_engine(picodata.replace("postgres:", "postgresql+quorate:", 1), poolclass=sa.NullPool)
    with closing(engine.connect()) as db:
        db.exec_driver_sql("SELECT 1")
        with pytest.raises(sa.exc.OperationalError) as caught:
            db.exec_driver_sql("SELECT pg_terminate_backend(pg_backend_pid())")
        assert caught.value.connection_invalidated


def test_a_connection_is_broken_once_its_session_is_lost(picodata: str) -> None:
    with closing(quorate.connect(picodata, autocommit=True)) as db:
        db.execute("SELECT 1")
        assert not db.broken
        with pytest.raises(quorate.OperationalError):
            db.execute("SELECT pg_terminate_backend(pg_backend_pid())")
        assert db.broken
