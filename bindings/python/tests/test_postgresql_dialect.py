"""`postgresql+quorate`, beside SQLAlchemy on psycopg. test_sqlalchemy_matrix.py has the values of columns."""

from __future__ import annotations

import datetime
import decimal
import itertools
import uuid
from contextlib import contextmanager

import pytest
import sqlalchemy as sa
from sqlalchemy.dialects.postgresql import CIDR, INET

ADD = "INSERT INTO t VALUES ({})".format
SCRIPTS = [
    f"{ADD(1)}; {ADD(2)}",
    f"; -- a; b\n{ADD(1)};; /* c; */ {ADD(2)}; -- the end",
    f"{ADD(1)}; -- one statement",
    f"SELECT 'a;%', 7 % 4; {ADD(1)}; SELECT 2",
    f"{ADD(1)} RETURNING n; {ADD(2)} RETURNING -n",
    f"SELECT count(*) FROM generate_series(1, 3); SELECT generate_series(1, 50000); {ADD(1)}",
    f"{ADD(1)}; {ADD(1)}; {ADD(2)}",
    f"SELECT 1 / 0; {ADD(1)}",
    f"{ADD(1)}; SELECT 1 / (n - 50000) FROM generate_series(1, 50000) n",
    f"SELECT 1 / (n - 50000) FROM generate_series(1, 50000) n; {ADD(1)}",
    f"{ADD(1)}; SELEC",
    f"{ADD(1)}; COMMIT; {ADD(2)}",
    f"{ADD(1)}; COMMIT; {ADD(2)}; {ADD(2)}",
    f"{ADD(1)}; ROLLBACK; {ADD(2)}",
    f"BEGIN; {ADD(1)}; COMMIT",
    f"BEGIN; {ADD(1)}; {ADD(1)}; COMMIT",
    f"{ADD(1)}; BEGIN; {ADD(2)}",
    f"BEGIN ISOLATION LEVEL SERIALIZABLE; {ADD(1)}; END",
    f"BEGIN; {ADD(1)}; SAVEPOINT s; {ADD(2)}; ROLLBACK TO s; COMMIT",
    f"{ADD(1)}; VACUUM t",
    f"SET LOCAL x.n = 5; INSERT INTO t SELECT current_setting('x.n')::int; {ADD(1)}",
    f"{ADD(1)}; ALTER TABLE t ALTER n TYPE bigint; {ADD(1 << 40)}",
    f"DO $$ BEGIN {ADD(1)}; EXECUTE format('{ADD('%s')}', 2); END $$; {ADD(3)}",
    f"CREATE OR REPLACE FUNCTION f() RETURNS int BEGIN ATOMIC {ADD(1)}; SELECT CASE WHEN true THEN 2 END; END; {ADD('f()')}",
    f"CREATE OR REPLACE RULE r AS ON UPDATE TO t DO ALSO ({ADD(7)}; {ADD(8)}); {ADD(1)}",
    f"PREPARE p (int) AS {ADD('$1')}; EXECUTE p (4); DEALLOCATE p",
]
NOON = datetime.datetime(2024, 3, 1, 12)
VALUES = [
    *(None, True, 7, 1 << 40, 1 << 70, 0.1, decimal.Decimal("1.50"), "7", b"\0\xff", uuid.UUID(int=1), [1, 2], ["a"], [NOON]),
    *(NOON, NOON.replace(tzinfo=datetime.UTC), NOON.date(), NOON.time(), datetime.timedelta(1, 2)),
]


@contextmanager
def engines(picodata, table):
    place = picodata.partition("://")[2].partition("?")[0]
    made = [sa.create_engine(f"postgresql+{rest}") for rest in (f"psycopg://{place}", f"quorate://{place}?topology=off")]
    for engine, schema in zip(made, (f"{table}_theirs", f"{table}_ours")):
        with engine.begin() as db:
            db.exec_driver_sql(f"CREATE SCHEMA {schema}; SET search_path = {schema}; SET TIME ZONE 'Asia/Tokyo'")
            db.exec_driver_sql("CREATE TABLE t (n int UNIQUE)")
    try:
        yield made
    finally:
        for engine in made:
            engine.dispose()


def attempt(run, *arguments, **options):
    try:
        result = run(*arguments, **options)
        return result.all() if result.returns_rows else result.rowcount
    except sa.exc.DBAPIError as error:
        return error.orig.sqlstate


@pytest.mark.parametrize("values", [{"a": "x"}, [{"a": "x"}, {"a": "y"}]])
def test_a_parameter_within_quotes_is_refused(picodata, table, values):
    with engines(picodata, table) as both, both[1].connect() as db:
        with pytest.raises(sa.exc.ProgrammingError, match="within quotes"):
            db.execute(sa.text("INSERT INTO t VALUES (length('is :a'))"), values)
        for comment in ("-- WHERE n = :a", "/* SELECT *\nFROM t WHERE n = :a */"):
            assert db.execute(sa.text(f"SELECT count(*) FROM t {comment}"), {"a": 1}).all() == [(0,)]


@pytest.mark.parametrize("start", ["AUTOCOMMIT", "no transaction", "after a write"])
def test_several_statements(picodata, table, start):
    def outcome(engine, script, end):
        with engine.connect() as db:
            if start == "AUTOCOMMIT":
                db.execution_options(isolation_level=start)
            elif start == "after a write":
                db.exec_driver_sql(ADD(0))
            found = attempt(db.execute, sa.text(script)), attempt(db.exec_driver_sql, "SELECT n FROM t ORDER BY n")
            db.commit() if end == "commit" and found[1] != "25P02" else db.rollback()
            stored = attempt(db.exec_driver_sql, "WITH gone AS (DELETE FROM t RETURNING n) SELECT n FROM gone ORDER BY n")
            db.commit()
            return found, stored

    with engines(picodata, table) as both:
        for script, end in itertools.product(SCRIPTS, ("commit", "rollback")):
            theirs, ours = (outcome(engine, script, end) for engine in both)
            assert ours == theirs, (script, end)


def test_parameters(picodata, table):
    def answers(engine):
        with engine.connect().execution_options(isolation_level="AUTOCOMMIT") as db:
            for value, shape in itertools.product(VALUES, ("pg_typeof({})", "{}", "CAST({} AS timestamptz)", "{0} = {0}")):
                yield value, shape, attempt(db.execute, sa.text(f"SELECT CAST({shape.format(':v')} AS text)"), {"v": value})
            for sql, parameters in [
                ("SELECT %s, '%%', 7 %% 4", (1,)),
                ("SELECT %(a)s, %(b)s, %(a)s", {"a": 1, "b": 2}),
                ("SELECT '%%', '%%s', '{}'::jsonb ? 'a'", ()),
                (ADD("%s"), [(1,), (2,)]),
                (ADD("NULLIF(7 %% 4, 3)"), [(), ()]),
            ]:
                yield sql, attempt(db.exec_driver_sql, sql, parameters)
            yield attempt(db.exec_driver_sql, "SELECT '%%'; SELECT 1", execution_options={"no_parameters": True})
            yield attempt(db.execute, sa.text("SELECT '100%', '%s', :a"), {"a": 1})
            yield attempt(db.execute, sa.text("SELECT 7 %size FROM (SELECT 4 AS size) one"))
            yield attempt(db.execute, sa.text("SELECT 'é%s', 7%b, 7 %s, 7 %(b)s FROM (SELECT 4 AS b, 5 AS s) one"))
            yield attempt(db.execute, sa.text("SELECT '100%' -- , :a"), {"a": 1})
            yield attempt(db.exec_driver_sql, "SELECT '100%%'", {"unused": 1})
            yield attempt(db.exec_driver_sql, ADD("nullif(length('%%'), 1)"), [{"unused": 1}, {"unused": 2}])
            yield attempt(db.execute, sa.select(sa.literal_column("'%'").label("a%b"), sa.bindparam("a (%)", 1)))
            later = sa.column("n") + 1
            yield attempt(db.execute, sa.select(later).select_from(sa.table("t")).group_by(later).order_by(later))

    with engines(picodata, table) as (theirs, ours):
        assert list(answers(ours)) == list(answers(theirs))


def test_an_operator_on_addresses_may_have_another_type(picodata, table):
    host, net = sa.cast("10.0.0.1", INET), sa.cast("10.0.0.0/8", CIDR)
    results = host.op("<<")(net), net.op(">>")(host), host.op("-")(host), net.op("+")(sa.literal(1)), net.op("&")(host)
    with engines(picodata, table) as both, both[0].connect() as theirs, both[1].connect() as ours:
        query = sa.select(host, net, *results)
        assert ours.execute(query).one() == theirs.execute(query).one()


def test_a_url_has_the_forms_of_psycopg(picodata):
    host, port = sa.make_url(picodata).host, sa.make_url(picodata).port
    with sa.create_engine(f"postgresql+psycopg://postgres@{host}:{port}/postgres", poolclass=sa.NullPool).connect() as db:
        folder = db.exec_driver_sql("SHOW unix_socket_directories").scalar()
    places = [f"host={host}:{port}", f"host={host}&port={port}", f"host={host},{host}&port={port},{port}"]
    for place in [*places, f"host={host}:{port}&host={host}:{port}", *[f"host={folder}&port={port}"] * bool(folder)]:
        url = f"postgresql+quorate://postgres@/postgres?{place}&topology=off&application_name=shop"
        with sa.create_engine(url, poolclass=sa.NullPool).connect() as db:
            assert db.exec_driver_sql("SHOW application_name").scalar() == "shop"
            assert db.connection.driver_connection.pool._timeout is None
