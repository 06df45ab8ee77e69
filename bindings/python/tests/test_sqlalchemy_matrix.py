"""Values × types of columns × positions through SQLAlchemy, beside the same code on psycopg and sqlite3.

A table has a row for a value and for one nearby. Conditions are tried with the latter, and with the former as it was read.
"""

from __future__ import annotations

import operator
from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import quorate
import sqlalchemy as sa
from sqlalchemy import orm
from sqlalchemy.dialects import postgresql, sqlite

from clusters import Cluster
from sqlalchemy_subjects import BOTH, EAST, POSTGRES, SHORT, UTC, WEST, Subject
from verdicts import IS_WHOLE, judge

AS_PSYCOPG = {
    "a `real` is read with all its digits": r"different (array of )?(real|float\(24\)): select",
    "the elements of an array of an unknown type are read as texts": r"different array of custom bytes: select",
    "on psycopg, an array of an unknown type is read as its characters": (
        r"different array of (.*citext|domain|cube|money): (select|.*as read)"
    ),
}
ON_DQLITE = {
    "a released default: an aware time is stored with an offset": r"different .*(utc|east|west): store",
    "a released default: DateTime(timezone=True) returns the instant": r"different instant, (utc|east|west): select",
}
OF_RESTORED = {
    "a released default: DateTime(timezone=True) seeks the instant, whose offset sqlite3 has dropped": (
        r"different instant, (east|west): find (?!.*as read)"
    ),
}


def typed(c: Any, value: Any) -> Any:
    return sa.literal(value, c.v.type)


LOOKUPS: dict[str, Callable[[Any, Any], Any]] = {
    **{name: lambda c, x, name=name: getattr(operator, name)(c.v, x) for name in ("eq", "lt", "le", "gt", "ge")},
    "mirrored": lambda c, x: typed(c, x) < c.v,
    "between": lambda c, x: c.v.between(x, x),
    "in": lambda c, x: c.v.in_([x, x]),
    "row": lambda c, x: sa.tuple_(c.v, c.id) > (x, 1),
    "equal row": lambda c, x: sa.tuple_(c.v, c.id) == (x, 1),
    "in rows": lambda c, x: sa.tuple_(c.v, c.id).in_([(x, 1), (x, 2)]),
    "not distinct": lambda c, x: c.v.is_not_distinct_from(x),
}
CONDITIONS = {
    **LOOKUPS,
    "ne": lambda c, x: c.v != x,
    "distinct": lambda c, x: c.v.is_distinct_from(x),
    "not in": lambda c, x: c.v.not_in([x]),
    "not in nothing": lambda c, x: c.v.not_in([]),
    "in expressions": lambda c, x: c.v.in_([typed(c, x), sa.null()]),
    "not between": lambda c, x: ~typed(c, x).between(c.v, c.v),
    "coalesce": lambda c, x: c.v == sa.func.coalesce(typed(c, x), c.v),
    "subquery": lambda c, x: c.v == sa.select(typed(c, x)).scalar_subquery(),
    "case of": lambda c, x: sa.case((typed(c, x), 1), value=c.v) == 1,
}
EXPRESSIONS: dict[str, Callable[[Any, Any], Any]] = {
    "alone": typed,
    "cast": lambda c, x: sa.cast(x, c.v.type),
    "case": lambda c, x: sa.case((c.id == 1, typed(c, x))),
    "sum": lambda c, x: c.v + x,
    "product": lambda c, x: c.v * x * x,
    "quotient": lambda c, x: c.v / x,
}


def shown(value: Any) -> str:
    if isinstance(value, (list, tuple, sa.Row)):
        return f"[{', '.join(map(shown, value))}]"
    # psycopg returns a time in the session's zone.
    return repr(value.astimezone(UTC.tzinfo) if isinstance(value, datetime) and value.tzinfo else value)


class Trial:
    """The table of a subject, and what is done with it."""

    def __init__(self, db: sa.Connection, name: str, subject: Subject) -> None:
        self.db, (kind, self.value, self.near) = db, subject
        self.table = sa.Table(name, sa.MetaData(), sa.Column("id", sa.Integer, primary_key=True), sa.Column("v", kind))
        self.c, self.model = self.table.c, type("Model", (), {})
        orm.registry().map_imperatively(self.model, self.table)

    def create(self) -> None:
        self.table.create(self.db, checkfirst=True)
        self.db.execute(self.table.insert().values([(1, self.value), (2, self.value), (3, sa.null())]))
        self.db.commit()
        # The column may have no room for it.
        with suppress(sa.exc.StatementError), self.db.begin():
            self.db.execute(self.table.update().where(self.c.id == 2).values(v=self.near))

    def found(self, condition: Any, is_read: bool) -> Any:
        value = self.db.scalar(sa.select(self.c.v).where(self.c.id == 1)) if is_read else self.near
        return sorted(self.db.scalars(sa.select(self.c.id).where(condition(self.c, value))))

    def selected(self, expression: Any) -> Any:
        return self.db.scalars(sa.select(expression(self.c, self.near)).order_by(self.c.id).select_from(self.table)).all()

    def stored(self, write: Callable[[], object], is_emptied: bool = False) -> Any:
        """Return the column after a write, as the server has it."""
        if is_emptied:
            self.db.execute(self.table.delete())
        write()
        # The unary plus hides the declared type from the driver.
        text = sa.literal_column("+v") if self.db.dialect.name == "sqlite" else sa.cast(self.c.v, sa.Text)
        return self.db.scalars(sa.select(text).select_from(self.table).order_by(self.c.id)).all()

    def updated(self, expression: Any) -> Any:
        return self.stored(lambda: self.db.execute(self.table.update().values(v=expression(self.c, self.near))))

    def flush(self, *values: Any) -> None:
        session = orm.Session(self.db)
        session.add_all(self.model(v=value) for value in values)
        session.flush()

    def change(self) -> None:
        session = orm.Session(self.db)
        for one in session.scalars(sa.select(self.model)).all():
            one.v = self.near
        session.flush()

    def cells(self) -> Iterator[tuple[str, Callable[[], Any]]]:
        for name, condition in CONDITIONS.items():
            yield f"find {name}", partial(self.found, condition, False)
            yield f"find {name} as read", partial(self.found, condition, True)
        yield "select column", partial(self.selected, lambda c, x: c.v)
        for name, expression in EXPRESSIONS.items():
            yield f"select {name}", partial(self.selected, expression)
            yield f"store {name}", partial(self.updated, expression)
        insert, run = (sqlite if self.db.dialect.name == "sqlite" else postgresql).insert(self.table), self.db.execute
        rows = [{"v": self.value}, {"v": self.near}, {"v": None}]
        values = sa.values(sa.column("v", self.c.v.type), name="given").data([(self.near,)])
        for name, write in {
            "one": lambda: run(insert, rows[1]),
            "many": lambda: run(insert, rows),
            "rows": lambda: run(insert.values(rows)),
            "returning": lambda: run(insert.returning(self.c.id), rows).all(),
            "from values": lambda: run(insert.from_select(["v"], sa.select(values))),
            "object": lambda: self.flush(self.near),
            "objects": lambda: self.flush(self.value, self.near, None),
        }.items():
            yield f"store {name}", partial(self.stored, write, True)
        upsert = insert.values(id=1).on_conflict_do_update(index_elements=["id"], set_={"v": self.near})
        yield "store upsert", partial(self.stored, lambda: run(upsert))
        yield "store changes", partial(self.stored, self.change)


def answers(url: str, subjects: dict[str, Subject], setup: str = "SELECT 1") -> dict[str, object]:
    """Return the answer of each cell. The short form has some subjects, among which the positions take turns."""
    engine, found = sa.create_engine(url), dict[str, object]()
    with engine.connect() as db:
        for statement in setup.split(";"):
            db.exec_driver_sql(statement)
        restored = sa.inspect(db).get_table_names()
        for number, (name, subject) in enumerate(subjects.items()):
            if not IS_WHOLE and name not in SHORT:
                continue
            trial = Trial(db, f"matrix{number}", subject)
            if not restored:
                trial.create()
            for turn, (position, ask) in enumerate(trial.cells(), number):
                if IS_WHOLE or turn % 9 == 0 or position in ("find eq", "store product", "store objects"):
                    try:
                        found[f"{name}: {position}"] = shown(ask())
                    except Exception as error:
                        found[f"{name}: {position}"] = Exception(repr(error))
                    db.rollback()
    engine.dispose()
    return found


SETUP = "CREATE SCHEMA {0}; SET search_path = {0}, public; SET TIME ZONE 'Asia/Tokyo'; SET jit = off"


@pytest.fixture(scope="module")
def on_psycopg(picodata_cluster: Cluster) -> tuple[str, dict[str, object]]:
    """A new database, and the answers of the peer."""
    place = f"postgres@{picodata_cluster.tell('address 0')}"
    with quorate.connect(f"postgres://{place}/postgres?topology=off") as connection:
        connection.execute("CREATE DATABASE matrix")
    with quorate.connect(f"postgres://{place}/matrix") as connection:
        connection.executescript("CREATE EXTENSION citext; CREATE EXTENSION hstore; CREATE EXTENSION cube")
    return f"{place}/matrix", answers(f"postgresql+psycopg://{place}/matrix", POSTGRES, SETUP.format("theirs"))


@pytest.mark.filterwarnings("ignore::sqlalchemy.exc.SADeprecationWarning")
def test_beside_psycopg(on_psycopg: tuple[str, dict[str, object]], table: str) -> None:
    place, theirs = on_psycopg
    ours = answers(f"postgresql+quorate://{place}", POSTGRES, SETUP.format(table))
    judge("postgresql+quorate", theirs, ours, AS_PSYCOPG)


@pytest.mark.filterwarnings("ignore::sqlalchemy.exc.SADeprecationWarning")
@pytest.mark.parametrize("rows", ["new", "restored"])
@pytest.mark.parametrize("dialect", ["sqlite+quorate", "quorate+dqlite"])
def test_beside_sqlite3(dialect: str, rows: str, tmp_path: Path) -> None:
    name, allowed, subjects = "", {}, dict(BOTH)
    if dialect == "quorate+dqlite":
        name, allowed = "/main", ON_DQLITE | (OF_RESTORED if rows == "restored" else {})
        # It refuses these.
        del subjects["clock, east"], subjects["clock, west"]
    theirs = answers(f"sqlite:///{tmp_path}/file", subjects)
    with quorate.connect(f"dqlite://{tmp_path}/db/main") as connection:
        if rows == "restored":
            connection.deserialize((tmp_path / "file").read_bytes())
        ours = answers(f"{dialect}:///{tmp_path}/db{name}", subjects)
    judge(f"{dialect}, {rows} rows", theirs, ours, allowed)


@pytest.mark.parametrize("has_zone", [False, True])
def test_a_time_finds_each_stored_form_by_the_index(has_zone: bool) -> None:
    engine = sa.create_engine("quorate+dqlite:///:memory:")
    event = sa.Table("event", sa.MetaData(), sa.Column("id", sa.Integer), sa.Column("v", sa.DateTime(has_zone), index=True))
    clocks = ["12:00:00.000000", "12:00:00.000001", "11:59:59.999999"]
    with engine.begin() as db:
        event.create(db)
        for name, condition in CONDITIONS.items():
            found = set()
            for offset in ["", "+00:00", *["-03:30"] * (not has_zone)]:
                db.execute(event.delete())
                rows = [(number, f"2024-03-01 {clock}{offset}") for number, clock in enumerate(clocks, 1)]
                db.exec_driver_sql("INSERT INTO event VALUES (?, ?)", rows)
                for time in (UTC, UTC.replace(tzinfo=None)):
                    query = sa.select(event.c.id).where(condition(event.c, time))
                    text = str(query.compile(db, compile_kwargs={"literal_binds": True}))
                    found |= {frozenset(db.scalars(query)), frozenset(db.exec_driver_sql(text).scalars())}
            assert len(found) == 1, name
            assert name not in LOOKUPS or "SEARCH event" in str(db.exec_driver_sql(f"EXPLAIN QUERY PLAN {text}").all()), name
    engine.dispose()


@pytest.mark.parametrize("has_zone", [False, True])
def test_a_time_is_the_key_of_an_object(has_zone: bool) -> None:
    class Event(orm.declarative_base()):
        __tablename__ = "event"
        at = sa.Column(sa.DateTime(has_zone), primary_key=True)
        count = sa.Column(sa.Integer, default=0)
        __table_args__ = (sa.Index("late", count, sqlite_where=at.in_([UTC])),)

    engine = sa.create_engine("quorate+dqlite:///:memory:")
    Event.metadata.create_all(engine)
    with orm.Session(engine) as session:
        times = (UTC, EAST, WEST) if has_zone else (UTC, UTC.replace(tzinfo=None), UTC)
        session.add_all(Event(at=time.replace(day=day)) for day, time in enumerate(times, 1))
        session.commit()
        session.expunge_all()
        for event in (events := session.scalars(sa.select(Event)).all()):
            event.count += 1
        session.commit()
        assert [event.count for event in events] == [1, 1, 1]
    engine.dispose()
