"""The Picodata dialect, tested on the stand-in, whose parser refuses what Picodata's parser refuses."""

from __future__ import annotations

import datetime
import decimal
import uuid
import warnings
from collections.abc import Iterator
from typing import Any

import pytest
import quorate
import sqlalchemy as sa
from quorate.sqlalchemy.picodata import PicodataDialect
from sqlalchemy import func, literal, select
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column, relationship

UTC = datetime.UTC
MARK = uuid.UUID(int=5)


def key(name: str = "id") -> Any:
    return sa.Column(name, sa.Integer, primary_key=True, autoincrement=False)


@pytest.fixture
def item(engine: sa.Engine, table: str) -> Iterator[sa.Table]:
    """A table of three rows."""
    item = sa.Table(
        table,
        sa.MetaData(naming_convention={"pk": "pk_%(table_name)s"}),
        key(),
        sa.Column("name", sa.String(20)),
        sa.Column("price", sa.Numeric(10, 2)),
        sa.Column("day", sa.Date),
        sa.Column("mark", sa.Uuid(native_uuid=False)),
        sa.Column("text", sa.Uuid(as_uuid=False)),
        # Names that are keywords of Picodata.
        sa.Column("begin", sa.Integer),
        sa.Column("option", sa.Integer),
        quorate_distributed=["id"],
    )
    item.drop(engine, checkfirst=True)
    item.create(engine)
    day = datetime.date(2024, 2, 29)
    with engine.connect() as connection:
        rows = [{"id": n, "name": f"n{n}", "price": decimal.Decimal(n) / 2, "day": day, "begin": n} for n in (1, 2, 3)]
        connection.execute(item.insert(), rows)
        connection.execute(item.update().where(item.c.id == 1).values(mark=MARK, text=str(MARK)))
    yield item
    item.drop(engine)


def run(engine: sa.Engine, query: Any) -> list[tuple[Any, ...]]:
    with engine.connect() as connection:
        return [*map(tuple, connection.execute(query))]


@pytest.mark.parametrize(
    "value",
    [5, -5, 1.5, True, "x", decimal.Decimal("1.50"), MARK, datetime.datetime(2024, 5, 6, 7, 8, 9, 123456)],
    ids=str,
)
def test_a_parameter_without_context_has_its_type(engine: sa.Engine, value: object) -> None:
    assert run(engine, select(literal(value))) == [(value,)]
    assert run(engine, select(sa.case((literal(1) == literal(1), literal(value)), else_=literal(value)))) == [(value,)]


def test_special_syntax_is_compiled(engine: sa.Engine, item: sa.Table) -> None:
    c, other = item.c, item.alias("other")
    assert run(engine, select(-c.price, 1 - -c.id).where(c.id == 3)) == [(decimal.Decimal("-1.5"), 4)]
    assert run(engine, select(c.id).where(c.name.not_like("n1%")).order_by(c.id)) == [(2,), (3,)]
    assert run(engine, select(c.id).where(c.name.not_ilike("N1%")).order_by(c.id)) == [(2,), (3,)]
    # Two items in the FROM clause, the second of which is a join.
    third = item.alias("third")
    second = other.join(third, third.c.id == other.c.id + 1)
    query = select(c.id, third.c.id).select_from(item, second).where(c.id == other.c.id).order_by(c.id)
    assert run(engine, query) == [(1, 2), (2, 3)]
    query = select(sa.case((c.id < 2, 10), else_=20)).where(c.id < 3)
    assert sorted(run(engine, query)) == [(10,), (20,)]
    query = select(c.day, c.begin).where(c.day > datetime.date(2024, 2, 28)).limit(1).order_by(c.begin)
    assert run(engine, query) == [(datetime.date(2024, 2, 29), 1)]


def test_uuids_are_kept_as_they_are_declared(engine: sa.Engine, item: sa.Table) -> None:
    query = select(item.c.mark, item.c.text).where(item.c.mark == MARK, item.c.text == str(MARK))
    assert run(engine, query) == [(MARK, str(MARK))]


def test_columns_are_sorted_by_any_name(engine: sa.Engine, item: sa.Table) -> None:
    c, other = item.c, item.alias("other")
    assert run(engine, select(c.id.label("x")).order_by(c.id.desc()).limit(1)) == [(3,)]
    assert run(engine, select(c.id.label("x")).order_by(sa.desc("x")).limit(1)) == [(3,)]
    query = select(c.id, other.c.id).join(other, other.c.id == c.id).order_by(other.c.id.desc().nulls_last(), c.id)
    assert run(engine, query) == [(3, 3), (2, 2), (1, 1)]
    query = select(c.day, func.count().label("n")).group_by(c.day).order_by(func.count())
    assert run(engine, query) == [(datetime.date(2024, 2, 29), 3)]
    # A subquery has columns of its own.
    within = select(other.c.id.label("y")).where(other.c.id > 1).order_by(other.c.id)
    assert run(engine, select(c.id.label("x")).where(c.id.in_(within)).order_by(c.id)) == [(2,), (3,)]


def test_literals_have_their_types(engine: sa.Engine) -> None:
    moment = datetime.datetime(2024, 5, 6, 7, 8, 9, 123456, tzinfo=datetime.timezone(datetime.timedelta(hours=3)))
    pairs: list[tuple[Any, Any]] = [(moment, sa.DateTime(timezone=True)), (datetime.date(2024, 5, 6), sa.Date())]
    for value, kind in pairs:
        query = select(literal(value, kind))
        text = str(query.compile(engine, compile_kwargs={"literal_binds": True}))
        assert "?" not in text and "AS DATETIME" in text
        with engine.connect() as connection:
            found = connection.exec_driver_sql(text).scalar_one()
        expected = value if value is moment else datetime.datetime(2024, 5, 6, tzinfo=UTC)
        assert found == expected


def test_unsupported_options_raise_an_error() -> None:
    dialect = PicodataDialect()
    pairs: list[tuple[Any, str]] = [
        (sa.Column("n", sa.Integer, server_default="5"), "server_default"),
        (sa.Column("n", sa.Integer, sa.Computed("id + 1")), "computed"),
        (sa.Column("n", sa.Integer, sa.Identity()), "identity"),
        (sa.Column("n", sa.Time), "time of day"),
        (sa.Column("n", sa.LargeBinary), "bytes"),
        (sa.Column("n", sa.JSON), "documents"),
        (sa.Column("n", sa.ARRAY(sa.Integer, dimensions=2)), "one dimension"),
    ]
    for column, part in pairs:
        made = sa.Table("made", sa.MetaData(), key(), column)
        with pytest.raises(sa.exc.CompileError, match=part):
            sa.schema.CreateTable(made).compile(dialect=dialect)
    made = sa.Table("made", sa.MetaData(), key())
    with pytest.raises(sa.exc.CompileError, match="FETCH"):
        select(made).fetch(2).compile(dialect=dialect)
    separated = select(func.aggregate_strings(made.c.id, "', '")).compile(
        dialect=dialect, compile_kwargs={"render_postcompile": True}
    )
    assert "string_agg(made.id, ''', ''')" in str(separated)


def test_the_distribution_of_a_table_can_have_column_names() -> None:
    pairs: list[tuple[Any, str]] = [
        (["id", "Part"], 'DISTRIBUTED BY (id, "Part")'),
        ("id", "DISTRIBUTED BY (id)"),
        ("GLOBALLY", "DISTRIBUTED GLOBALLY"),
    ]
    for given, expected in pairs:
        made = sa.Table("made", sa.MetaData(), key(), key("Part"), quorate_distributed=given)
        text = str(sa.schema.CreateTable(made).compile(dialect=PicodataDialect()))
        assert text.rstrip().endswith(expected)


class Base(DeclarativeBase):
    pass


links = sa.Table("orm_link", Base.metadata, key("writer"), key("book"))


class Writer(Base):
    __tablename__ = "orm_writer"
    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str]
    books: Mapped[list[Book]] = relationship(
        secondary=links,
        primaryjoin="Writer.id == foreign(orm_link.c.writer)",
        secondaryjoin="Book.id == foreign(orm_link.c.book)",
    )


class Book(Base):
    __tablename__ = "orm_book"
    id: Mapped[uuid.UUID] = mapped_column(primary_key=True, default=uuid.uuid4)
    title: Mapped[str]


def test_the_orm_on_picodata(engine: sa.Engine) -> None:
    Base.metadata.drop_all(engine)
    # A UUID key beside an integer key.
    links.c.book.type = sa.Uuid()
    Base.metadata.create_all(engine)
    with Session(engine) as session:
        session.add(Writer(id=1, name="Ada", books=[Book(title="One"), Book(title="Two")]))
        session.commit()
    with Session(engine) as session:
        found = session.get_one(Writer, 1)
        assert sorted(book.title for book in found.books) == ["One", "Two"]
        found.name = "Grace"
        session.flush()
        # Each statement is committed by itself.
        with pytest.raises(sa.exc.NotSupportedError, match="stays"):
            session.rollback()
        assert session.get_one(Writer, 1).name == "Grace"
        query = select(Book.title).where(Writer.id == links.c.writer, Book.id == links.c.book).order_by(Book.title)
        assert session.scalars(query).all() == ["One", "Two"]
    Base.metadata.drop_all(engine)


def test_a_rollback_without_effect_raises_an_error(engine: sa.Engine, item: sa.Table) -> None:
    insert = item.insert().values(id=7)
    with pytest.raises(sa.exc.NotSupportedError, match="stays") as caught, engine.begin() as connection:
        connection.execute(insert)
        raise ZeroDivisionError
    assert isinstance(caught.value.orig, quorate.NotSupportedError)
    assert isinstance(caught.value.orig.__cause__, ZeroDivisionError)
    with pytest.raises(sa.exc.NotSupportedError), engine.connect() as connection:
        connection.execute(item.update().where(item.c.id == 7).values(name="x"))
        raise ZeroDivisionError
    with pytest.raises(sa.exc.NotSupportedError), Session(engine) as session, session.begin():
        session.execute(item.delete().where(item.c.id == 7))
        raise ZeroDivisionError
    with engine.connect() as connection:
        connection.execute(insert)
        with pytest.raises(sa.exc.NotSupportedError):
            connection.rollback()
        # The error is raised once, and the connection stays usable.
        connection.rollback()
        assert connection.scalar(select(item.c.id).where(item.c.id == 7)) == 7
        # The statement that fails may be a different one from the statement that wrote.
        connection.execute(item.delete().where(item.c.id == 7))
        with pytest.raises(sa.exc.DatabaseError):
            connection.execute(item.insert().values(id=1))
        with pytest.raises(sa.exc.NotSupportedError):
            connection.rollback()


def test_a_rollback_without_writes_is_silent(engine: sa.Engine, item: sa.Table) -> None:
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        with pytest.raises(ZeroDivisionError), engine.begin() as connection:
            connection.execute(select(item.c.id)).all()
            connection.execute(item.update().where(item.c.id == 99).values(name="x"))
            raise ZeroDivisionError
        with engine.connect() as connection:
            connection.execute(item.insert().values(id=7))
            connection.commit()
            connection.execute(select(item.c.id)).all()
            connection.rollback()
            with pytest.raises(sa.exc.DatabaseError):
                connection.execute(item.insert().values(id=7))
            connection.rollback()
        # A program that asks for AUTOCOMMIT knows that each statement is final.
        with pytest.raises(ZeroDivisionError), engine.connect() as connection:
            connection.execution_options(isolation_level="AUTOCOMMIT")
            connection.execute(item.delete().where(item.c.id == 7))
            raise ZeroDivisionError
    # The next user of the connection has not asked for it.
    with pytest.raises(sa.exc.NotSupportedError), engine.begin() as connection:
        connection.execute(item.insert().values(id=8))
        raise ZeroDivisionError


def test_closing_without_a_commit_causes_a_warning(engine: sa.Engine, item: sa.Table) -> None:
    with pytest.warns(sa.exc.SAWarning, match="stays"), engine.connect() as connection:
        connection.execute(item.insert().values(id=7))
    with pytest.warns(sa.exc.SAWarning, match="stays"), Session(engine) as session:
        session.execute(item.delete().where(item.c.id == 7))


def test_a_real_postgresql_has_transactions(picodata: str, table: str) -> None:
    address = picodata.removeprefix("postgres://")
    item = sa.Table(table, sa.MetaData(), key())
    engine = sa.create_engine(f"quorate+picodata://{address}")
    with engine.begin() as connection:
        item.create(connection, checkfirst=False)
    for _ in range(2):
        with pytest.raises(ZeroDivisionError), engine.begin() as connection:
            connection.execute(item.insert(), [{"id": 1}, {"id": 2}])
            connection.execute(sa.text(f"TRUNCATE {table}"))
            connection.execute(item.insert(), {"id": 3})
            raise ZeroDivisionError
        with engine.connect() as connection:
            assert connection.get_isolation_level() == "READ COMMITTED"
            assert connection.scalar(select(func.count()).select_from(item)) == 0
            connection.execute(item.insert(), {"id": 1})
    with engine.connect().execution_options(isolation_level="AUTOCOMMIT") as connection:
        connection.execute(item.insert(), {"id": 1})
    with engine.connect() as connection:
        assert connection.scalar(select(func.count()).select_from(item)) == 1
        assert connection.get_isolation_level() == "READ COMMITTED"
    engine.dispose()
