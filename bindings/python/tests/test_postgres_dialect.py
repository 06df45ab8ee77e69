"""The PostgreSQL dialect: SQLAlchemy's own, over this driver."""

from __future__ import annotations

import datetime
import decimal
import uuid
from collections.abc import Iterator
from typing import Any

import pytest
import sqlalchemy as sa
from sqlalchemy.dialects import postgresql
from sqlalchemy.dialects.postgresql import ARRAY, INTERVAL, JSONB, Range, insert
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column, relationship

EAST = datetime.timezone(datetime.timedelta(hours=5, minutes=30))


@pytest.fixture
def postgres(picodata: str) -> Iterator[sa.Engine]:
    engine = sa.create_engine(picodata.replace("postgres://", "postgresql+quorate://"))
    yield engine
    engine.dispose()


def test_the_removed_dialect_names_its_successor() -> None:
    with pytest.raises(sa.exc.ArgumentError, match=r"begin the URL with postgresql\+quorate://"):
        sa.create_engine("quorate+postgres://127.0.0.1/app")


def test_values_are_unchanged_after_a_round_trip(postgres: sa.Engine, table: str) -> None:
    values: dict[str, tuple[Any, Any]] = {
        "text": (sa.String(20), "x"),
        "number": (sa.BigInteger, 2**40),
        "price": (sa.Numeric(10, 2), decimal.Decimal("1.50")),
        "real": (sa.Float, 1.5),
        "rough": (sa.Numeric(10, 2, asdecimal=False), 1.5),
        "exact": (sa.Float(asdecimal=True), decimal.Decimal("1.5000000000")),
        "up": (sa.Boolean, True),
        "wall": (sa.DateTime, datetime.datetime(2024, 7, 1, 12, 0, 0, 5)),
        "instant": (sa.DateTime(timezone=True), datetime.datetime(2024, 7, 1, 12, tzinfo=EAST)),
        "day": (sa.Date, datetime.date(2024, 2, 29)),
        "clock": (sa.Time, datetime.time(1, 2, 3, 4)),
        "half": (sa.Time, datetime.time(1, 2, 3, 500000)),
        "bytes": (sa.LargeBinary, b"\0\xff"),
        "mark": (sa.Uuid, uuid.UUID(int=5)),
        "document": (sa.JSON, {"a": [1, None]}),
        "binary": (JSONB, [1, {"b": 2}]),
        "list": (ARRAY(sa.Integer), [1, 2]),
        "kind": (sa.Enum("a", "b", name=f"{table}_kind"), "b"),
    }
    columns = [sa.Column(name, kind) for name, (kind, _) in values.items()]
    item = sa.Table(table, sa.MetaData(), sa.Column("id", sa.Integer, primary_key=True), *columns)
    item.create(postgres)
    with postgres.begin() as connection:
        sent = {name: value for name, (_, value) in values.items()}
        assert connection.execute(item.insert().returning(item.c.id), sent).scalar() == 1
        connection.execute(item.insert(), [{"text": f"n{number}"} for number in range(600)])
        found = connection.execute(sa.select(item).where(item.c.id == 1)).mappings().one()
        assert {name: found[name] for name in sent} == sent
        assert [type(found[name]) for name in sent] == [type(value) for value in sent.values()]
        for name, value in sent.items():
            if name != "document":
                assert connection.scalar(sa.select(item.c.id).where(item.c[name] == value)) == 1, name
        assert connection.scalar(sa.select(item.c.id).where(item.c.binary[1]["b"].as_integer() == 2)) == 1
        assert connection.scalar(sa.select(item.c.id).where(item.c.binary.has_key("b") | item.c.text.like("%x%"))) == 1
        again = insert(item).values(id=1, text="y").on_conflict_do_update(index_elements=["id"], set_={"text": "z"})
        assert connection.execute(again.returning(item.c.text)).scalar() == "z"
    reflected = sa.Table(table, sa.MetaData(), autoload_with=postgres)
    assert isinstance(reflected.c.binary.type, JSONB) and reflected.c.text.type.length == 20  # type: ignore[attr-defined]
    assert reflected.c.text.computed is None


class Text(sa.TypeDecorator[str]):
    """A time that the program sees as text."""

    impl = sa.DateTime
    cache_ok = True

    def process_bind_param(self, value: Any, dialect: Any) -> Any:
        return value and datetime.datetime.fromisoformat(value)

    def process_result_value(self, value: Any, dialect: Any) -> Any:
        return value and value.isoformat()


DAY, MOMENT = datetime.date(2024, 2, 29), datetime.datetime(2024, 2, 29, 12, 30, 1, 500000)
INSTANT = MOMENT.replace(tzinfo=EAST)
ARRAYS: dict[str, tuple[Any, list[Any]]] = {
    "date": (sa.Date, [DAY, None]),
    "wall": (sa.DateTime, [MOMENT]),
    "instant": (sa.DateTime(timezone=True), [INSTANT]),
    "clock": (sa.Time, [MOMENT.time()]),
    "span": (INTERVAL, [datetime.timedelta(-1, 5, 6)]),
    "generic span": (sa.Interval, [datetime.timedelta(1)]),
    "uuid": (sa.Uuid, [uuid.UUID(int=5)]),
    "text of a uuid": (sa.Uuid(as_uuid=False), [str(uuid.UUID(int=5))]),
    "bytes": (sa.LargeBinary, [b"\0\xff"]),
    "document": (JSONB, [{"a": [1]}, "x", None]),
    "float": (sa.Float, [1.5, float("inf")]),
    "decorated": (Text, [MOMENT.isoformat(), None]),
    "nested": (sa.Date, [[DAY], [DAY]]),
    "range": (postgresql.INT4RANGE, [Range(1, 5), None]),
}


@pytest.mark.parametrize("name", ARRAYS)
def test_an_array_contains_the_values_of_its_type(postgres: sa.Engine, table: str, name: str) -> None:
    kind, value = ARRAYS[name]
    columns = [sa.Column("id", sa.Integer, primary_key=True), sa.Column("v", ARRAY(kind))]
    item = sa.Table(table, sa.MetaData(), *columns)
    item.create(postgres)
    with postgres.begin() as connection:
        connection.execute(item.insert(), [{"v": value}, {"v": []}, {"v": None}])
        assert connection.scalars(sa.select(item.c.v).order_by(item.c.id)).all() == [value, [], None]
        assert connection.scalar(sa.select(item.c.id).where(item.c.v == value)) == 1
        assert connection.scalar(sa.select(sa.cast(value, ARRAY(kind)))) == value
        found = connection.scalars(sa.select(sa.func.unnest(item.c.v, type_=kind))).all()
        assert found == [one for part in value for one in (part if isinstance(part, list) else [part])]
    if name == "document":
        with postgres.connect() as connection:
            assert connection.scalar(sa.text(f"SELECT v[1]->'a' FROM {table} WHERE id = 1")) == [1]


def test_arrays_in_expressions(postgres: sa.Engine) -> None:
    with postgres.begin() as connection:
        assert connection.scalar(sa.select(postgresql.array_agg(sa.literal(DAY)))) == [DAY]


RANGES: dict[str, list[Range[Any]]] = {
    "INT4RANGE": [Range(1, 5), Range(None, 5), Range(1, None), Range(empty=True)],
    "INT8RANGE": [Range(2**40, 2**50)],
    "NUMRANGE": [Range(decimal.Decimal("1.50"), decimal.Decimal("2.5"), bounds="(]")],
    "DATERANGE": [Range(DAY, datetime.date(2024, 3, 1)), Range(DAY, None)],
    "TSRANGE": [Range(MOMENT, MOMENT + datetime.timedelta(1), bounds="[]")],
    "TSTZRANGE": [Range(INSTANT, INSTANT + datetime.timedelta(1)), Range(None, INSTANT)],
}


@pytest.mark.parametrize("name", RANGES)
def test_ranges_are_unchanged_after_a_round_trip(postgres: sa.Engine, table: str, name: str) -> None:
    kind, several = getattr(postgresql, name), getattr(postgresql, name.replace("RANGE", "MULTIRANGE"))
    columns = [sa.Column("id", sa.Integer, primary_key=True), sa.Column("v", kind), sa.Column("m", several)]
    item = sa.Table(table, sa.MetaData(), *columns)
    item.create(postgres)
    with postgres.begin() as connection:
        connection.execute(sa.text("SET LOCAL TIME ZONE 'Asia/Tokyo'"))
        for value in RANGES[name]:
            whole = [] if value.empty else [value]
            found = connection.execute(item.insert().returning(item.c.v, item.c.m), {"v": value, "m": whole}).one()
            assert found == (value, whole)
            assert connection.scalar(sa.select(item.c.v).where(item.c.v == value)) == value
        assert connection.execute(item.insert().returning(item.c.v, item.c.m), {"v": None}).one() == (None, None)
        # Ranges can also be written as text.
        assert connection.scalar(item.insert().returning(item.c.v), {"v": "empty"}) == Range(empty=True)


class Base(DeclarativeBase):
    pass


class Parent(Base):
    __tablename__ = "pg_parent"
    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str] = mapped_column(unique=True)
    children: Mapped[list[Child]] = relationship(back_populates="parent")


class Child(Base):
    __tablename__ = "pg_child"
    id: Mapped[int] = mapped_column(primary_key=True)
    parent_id: Mapped[int] = mapped_column(sa.ForeignKey("pg_parent.id"))
    parent: Mapped[Parent] = relationship(back_populates="children")


def test_the_orm_on_postgresql(postgres: sa.Engine) -> None:
    Base.metadata.create_all(postgres)
    with Session(postgres) as session:
        session.add_all(Parent(name=f"p{number}", children=[Child(), Child()]) for number in range(300))
        session.commit()
        loaded = session.scalars(sa.select(Parent).options(sa.orm.selectinload(Parent.children))).all()
        assert [len(parent.children) for parent in loaded] == [2] * 300
        session.add(Parent(name="p1"))
        with pytest.raises(sa.exc.IntegrityError) as caught:
            session.flush()
        assert caught.value.orig is not None and caught.value.orig.diag.constraint_name == "pg_parent_name_key"  # type: ignore[attr-defined]
        session.rollback()
        # A rollback undoes every statement that writes.
        session.execute(sa.text("TRUNCATE pg_parent CASCADE"))
        session.rollback()
        assert session.scalar(sa.select(sa.func.count()).select_from(Child)) == 600
    Base.metadata.drop_all(postgres)


def test_isolation_levels(postgres: sa.Engine, table: str) -> None:
    with postgres.connect().execution_options(isolation_level="SERIALIZABLE") as connection:
        assert connection.scalar(sa.text("SHOW transaction_isolation")) == "serializable"
    with postgres.connect().execution_options(isolation_level="AUTOCOMMIT") as connection:
        connection.execute(sa.text(f"CREATE TABLE {table} (a int)"))
        connection.rollback()
    with postgres.connect() as connection:
        assert connection.scalar(sa.text("SHOW transaction_isolation")) == "read committed"
        assert sa.inspect(connection).has_table(table)


@pytest.mark.parametrize(("option", "expected"), [("auto", "1MB"), ("always", "4MB")])
def test_only_always_resets_a_session_in_the_pool_of_sqlalchemy(picodata: str, option: str, expected: str) -> None:
    url = sa.make_url(picodata.replace("postgres://", "postgresql+quorate://")).update_query_dict({"session_reset": option})
    engine = sa.create_engine(url)
    with engine.begin() as connection:
        connection.exec_driver_sql("SET work_mem = '1MB'")
    with engine.connect() as connection:
        assert connection.exec_driver_sql("SHOW work_mem").scalar() == expected
    engine.dispose()


@pytest.mark.parametrize("option", ["readonly", "deferrable"])
def test_a_characteristic_lasts_for_one_checkout(postgres: sa.Engine, option: str) -> None:
    for options, expected in (({f"postgresql_{option}": True}, "on"), ({}, "off")):
        with postgres.connect().execution_options(**options) as connection:
            assert connection.scalar(sa.text(f"SHOW transaction_{option.replace('only', '_only')}")) == expected


@pytest.mark.parametrize("level", ["AUTOCOMMIT", "READ COMMITTED", None])
def test_an_isolation_level_lasts_for_one_checkout(postgres: sa.Engine, level: Any) -> None:
    engine, show = sa.create_engine(postgres.url, isolation_level=level), sa.text("SHOW transaction_isolation")
    for other in ("SERIALIZABLE", "REPEATABLE READ"):
        with engine.connect().execution_options(isolation_level=other) as connection:
            assert connection.scalar(show) == other.lower()
        with engine.connect() as connection:
            assert connection.scalar(show) == "read committed"
    engine.dispose()


@pytest.mark.parametrize("level", ["AUTOCOMMIT", "READ COMMITTED"])
def test_a_migration_outdates_the_statements_of_other_connections(postgres: sa.Engine, table: str, level: str) -> None:
    with postgres.connect() as reader, postgres.connect().execution_options(isolation_level=level) as writer:
        for change, expected in (("CREATE TABLE {} AS SELECT 1 AS v", 1), ("ALTER TABLE {} ALTER v TYPE text", "1")):
            with writer.begin():
                writer.exec_driver_sql(change.format(table))
            with reader.begin():
                assert [reader.scalar(sa.text(f"SELECT {name} FROM {table}")) for name in "2vv"] == [2, expected, expected]


@pytest.mark.parametrize("key", [sa.Identity, lambda: sa.Sequence("ordered_ids")])
def test_many_rows_are_inserted_in_order(postgres: sa.Engine, table: str, key: Any) -> None:
    columns = [sa.Column("id", sa.Integer, key(), primary_key=True), sa.Column("a %", ARRAY(sa.Enum("a", name=f"{table}_a")))]
    item = sa.Table(table, sa.MetaData(schema="other"), *columns, sa.Column("n", sa.Integer, default=sa.func.abs(-1)))
    with postgres.execution_options(schema_translate_map={"other": "public"}).connect() as connection:
        item.metadata.create_all(connection)
        found = connection.execute(item.insert().returning(item, sort_by_parameter_order=True), [{"a %": ["a"]}, {"a %": []}])
        assert found.all() == [(1, ["a"], 1), (2, [], 1)]
