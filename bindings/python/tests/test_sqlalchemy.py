"""The dialects for SQLAlchemy. SQLAlchemy's own suite for the dqlite dialect is in sqlalchemy_suite."""

from __future__ import annotations

import datetime
import decimal
import os
import re
import uuid
from pathlib import Path
from typing import Any

import pytest
import quorate
import sqlalchemy as sa
from quorate.sqlalchemy.dqlite import DqliteDialect
from quorate.sqlalchemy.picodata import PicodataDialect
from sqlalchemy.engine import make_url
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, aliased, mapped_column, relationship


class Base(DeclarativeBase):
    pass


class Author(Base):
    __tablename__ = "author"
    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str]
    born: Mapped[datetime.date]
    seen: Mapped[datetime.datetime]
    books: Mapped[list[Book]] = relationship(back_populates="author")


class Book(Base):
    __tablename__ = "book"
    id: Mapped[int] = mapped_column(primary_key=True)
    title: Mapped[str]
    author_id: Mapped[int] = mapped_column(sa.ForeignKey("author.id"))
    author: Mapped[Author] = relationship(back_populates="books")


def engine_of(url: str, **options: Any) -> sa.Engine:
    """Return an engine for one of the driver's connection strings."""
    first, *more = url.removeprefix("dqlite://").split("/")[0].split(",")
    hosts = "&".join(f"host={host}" for host in more)
    database, _, query = url.rsplit("/", 1)[1].partition("?")
    return sa.create_engine(f"quorate+dqlite://{first}/{database}?{hosts}&{query}", **options)


def test_the_orm_on_dqlite(dqlite: str) -> None:
    engine = engine_of(dqlite)
    Base.metadata.create_all(engine)
    seen = datetime.datetime(2024, 5, 6, 7, 8, 9, 123456)
    with Session(engine) as session:
        author = Author(name="Ada", born=datetime.date(1815, 12, 10), seen=seen)
        author.books += [Book(title="One"), Book(title="Two")]
        session.add(author)
        session.commit()
    with Session(engine) as session:
        found = session.scalars(sa.select(Author)).one()
        assert (found.name, found.born, found.seen) == ("Ada", datetime.date(1815, 12, 10), seen)
        assert sorted(book.title for book in found.books) == ["One", "Two"]
        found.name = "Grace"
        session.rollback()
        assert session.scalars(sa.select(Author.name)).one() == "Ada"
    inspector = sa.inspect(engine)
    assert inspector.get_table_names() == ["author", "book"]
    assert inspector.get_foreign_keys("book")[0]["referred_table"] == "author"
    assert engine.dialect.name == "sqlite"
    engine.dispose()


EAST = datetime.timezone(datetime.timedelta(hours=5, minutes=30))
WEST = datetime.timezone(-datetime.timedelta(hours=3, minutes=30))
WALL = datetime.datetime(2024, 7, 1, 12, 0, 0, 5)


@pytest.mark.parametrize("zone", [None, datetime.UTC, EAST, WEST], ids=str)
def test_all_clients_read_the_same_instant(dqlite: str, zone: datetime.timezone | None) -> None:
    engine = engine_of(dqlite)
    event = sa.Table(
        "event",
        sa.MetaData(),
        sa.Column("id", sa.Integer, primary_key=True),
        sa.Column("at", sa.DateTime(timezone=True)),
        sa.Column("wall", sa.DateTime),
        sa.Column("stamp", sa.TIMESTAMP(timezone=True)),
    )
    event.create(engine)
    at = WALL.replace(tzinfo=zone)
    instant = at if zone else at.replace(tzinfo=datetime.UTC)
    wall = WALL if at.utcoffset() else at
    with engine.begin() as connection:
        connection.execute(event.insert(), {"id": 1, "at": at, "wall": wall, "stamp": at})
        if at.utcoffset():
            for statement in (event.update().values(wall=at), event.delete().where(event.c.wall < at)):
                with pytest.raises(sa.exc.StatementError, match=r"DateTime\(timezone=True\)"):
                    connection.execute(statement)
    with quorate.connect(dqlite) as direct:
        in_utc = WALL.replace(tzinfo=datetime.UTC)
        assert direct.execute("SELECT at, wall, stamp FROM event").fetchall() == [(instant, in_utc, instant)]
        # The formats in which other clients write it.
        texts = (f"{at}", at.isoformat(), at.isoformat(timespec="milliseconds") + ("" if zone else "Z"))
        for number, text in enumerate(texts, 2):
            direct.execute("INSERT INTO event VALUES (?, ?, ?, ?)", (number, text, text, text))
        direct.execute("INSERT INTO event VALUES (5, ?, NULL, NULL)", (int(instant.timestamp()),))
    with engine.connect() as connection:
        found = [*map(tuple, connection.execute(sa.select(event.c.at, event.c.wall, event.c.stamp).order_by(event.c.id)))]
        whole = instant.replace(microsecond=0)
        assert found == [(at, WALL, at)] * 3 + [(whole, WALL.replace(microsecond=0), whole), (whole, None, None)]
        # A naive value stays naive, and the others stay aware.
        assert {row[0].tzinfo is None for row in found[:3]} == {zone is None}
        assert connection.scalar(sa.select(event.c.id).where(event.c.at == at, event.c.wall == wall).limit(1)) == 1
        later = at + datetime.timedelta(minutes=1)
        assert connection.scalar(sa.select(sa.func.count()).where(event.c.at < later, event.c.id == 1)) == 1
        assert connection.scalar(sa.select(sa.func.max(event.c.at)).where(event.c.id == 1)) == at
    engine.dispose()


def test_a_local_time_is_refused_beside_those_of_an_earlier_release(dqlite: str) -> None:
    class Base(DeclarativeBase):
        pass

    class Token(Base):
        __tablename__ = "token"
        id = mapped_column(sa.Integer, primary_key=True)
        expires = mapped_column(sa.DateTime(timezone=True))

    engine, now = engine_of(dqlite), datetime.datetime.fromisoformat("2024-03-01 13:00:00+08:00")
    Base.metadata.create_all(engine)
    valid, other = sa.select(Token.id).where(Token.expires > now), aliased(Token)
    with Session(engine) as session:
        session.execute(sa.text("INSERT INTO token VALUES (1, '2024-03-01 12:00:00.000000+08:00')"))
        for statement, *rows in (
            [valid],
            [sa.select(other).where(other.expires.in_([now]))],
            [sa.delete(Token).where(Token.expires < now)],
            [sa.insert(Token), [{"expires": now}, {"expires": now}]],
        ):
            with pytest.raises(sa.exc.DataError, match=r"convert-times URL token\.expires"):
                session.execute(statement, *rows)
        session.execute(sa.update(Token).values(expires=now.astimezone(datetime.UTC)))
        session.add(Token(id=2, expires=now + datetime.timedelta(minutes=1)))
        assert session.scalars(valid).all() == [2]
    engine.dispose()


def test_a_numeric_column_loses_no_digit_of_its_scale(dqlite: str) -> None:
    engine = engine_of(dqlite)
    wallet = sa.Table("wallet", sa.MetaData(), sa.Column("amount", sa.Numeric(30, 8)))
    wallet.create(engine)
    with engine.begin() as connection:
        with pytest.raises(sa.exc.DataError, match=r"wallet\.amount"):
            connection.execute(wallet.insert(), {"amount": decimal.Decimal("1234567890.12345678")})
        given = [decimal.Decimal(10) / 3, decimal.Decimal("1234567890.12345"), decimal.Decimal("9007199254740993.00")]
        connection.execute(wallet.insert(), [{"amount": one} for one in given])
        assert connection.scalars(sa.select(wallet.c.amount)).all() == [round(one, 8) for one in given]
    engine.dispose()


def test_booleans_keep_null_and_texts_do_not_end_the_server(dqlite: str) -> None:
    engine = engine_of(dqlite)
    flag = sa.Table("flag", sa.MetaData(), sa.Column("id", sa.Integer, primary_key=True), sa.Column("up", sa.Boolean))
    flag.create(engine)
    with engine.begin() as connection:
        connection.execute(flag.insert(), [{"id": 1, "up": True}, {"id": 2, "up": False}, {"id": 3, "up": None}])
        found = connection.execute(sa.select(flag.c.up).order_by(flag.c.id)).scalars().all()
        assert (found, [type(one) for one in found]) == ([True, False, None], [bool, bool, type(None)])
        assert connection.scalar(sa.select(flag.c.id).where(flag.c.up.is_(None))) == 3
        # If the column were declared BOOLEAN, reading this value would end the server.
        connection.exec_driver_sql("INSERT INTO flag VALUES (4, 'yes')")
        assert connection.exec_driver_sql("SELECT up FROM flag WHERE id = 4").scalar() == "yes"
    assert isinstance(sa.inspect(engine).get_columns("flag")[1]["type"], sa.Boolean)
    engine.dispose()


def test_an_engine_that_was_used_before_a_fork_works_in_each_worker(dqlite: str, capfd: pytest.CaptureFixture[str]) -> None:
    engine = engine_of(dqlite)
    with engine.connect() as first, engine.connect() as second:
        assert (first.scalar(sa.text("SELECT 1")), second.scalar(sa.text("SELECT 1"))) == (1, 1)
    for _ in range(2):
        child = os.fork()
        if child == 0:
            status = 1
            try:
                with engine.connect() as first, engine.connect() as second:
                    status = first.scalar(sa.text("SELECT 0")) + second.scalar(sa.text("SELECT 0"))
                engine.dispose()
            finally:
                os._exit(status)
        assert os.waitpid(child, 0)[1] == 0
    with engine.connect() as connection:
        assert connection.scalar(sa.text("SELECT 1")) == 1
    engine.dispose()
    assert capfd.readouterr().err == ""


def test_many_parameters_are_accepted(dqlite: str) -> None:
    engine = engine_of(dqlite)
    Base.metadata.create_all(engine)
    seen, born = datetime.datetime(2024, 5, 6, 7, 8), datetime.date(1815, 12, 10)
    with Session(engine) as session:
        # Debian's server accepts 255 parameters at once.
        session.add_all(Author(name=f"'{n}?", born=born, seen=seen, books=[Book(title="One")]) for n in range(400))
        session.commit()
        authors = session.scalars(sa.select(Author).options(sa.orm.selectinload(Author.books))).all()
        assert [len(author.books) for author in authors] == [1] * 400
        names = [author.name for author in authors]
        assert len(session.scalars(sa.select(Author).where(Author.name.in_(names), Author.seen == seen)).all()) == 400
        rows = [{"title": None if n == 7 else f"?{n}", "author_id": 1} for n in range(1, 301)]
        notes = sa.Table("notes", sa.MetaData(), sa.Column("title", sa.Text), sa.Column("author_id", sa.Float))
        notes.create(session.connection())
        session.execute(notes.insert().values(rows))
        found = session.execute(sa.select(notes.c.title, notes.c.author_id)).all()
        assert [*map(tuple, found)] == [(row["title"], 1.0) for row in rows]
        blobs = [b"\0'", b"\xff"] * 200
        query = sa.select(sa.literal(b"\xff").in_(blobs), sa.literal(-1.5).in_([-1.5] * 300), sa.literal(-1).in_([-1] * 300))
        assert [*map(tuple, session.execute(query))] == [(True, True, True)]
    engine.dispose()


def test_errors_are_sqlalchemys_and_keep_the_drivers(dqlite: str) -> None:
    engine = engine_of(dqlite)
    with engine.connect() as connection, pytest.raises(sa.exc.ProgrammingError) as caught:
        connection.execute(sa.text("SELECT * FROM missing"))
    assert isinstance(caught.value.orig, quorate.ProgrammingError)
    assert caught.value.orig.outcome == quorate.Outcome.REJECTED
    engine.dispose()


def test_autocommit_is_an_isolation_level(dqlite: str) -> None:
    engine = engine_of(dqlite, isolation_level="AUTOCOMMIT")
    with engine.connect() as connection:
        connection.execute(sa.text("CREATE TABLE t (a)"))
        connection.execute(sa.text("INSERT INTO t VALUES (:a)"), {"a": 1})
        connection.rollback()
        assert [*map(tuple, connection.execute(sa.text("SELECT a FROM t")))] == [(1,)]
    engine.dispose()


@pytest.mark.parametrize(
    "text, expected",
    [
        ("quorate+dqlite://h:9001/db", "dqlite://h:9001/db"),
        ("quorate+dqlite://h:1/db?host=i:2&host=j:3&timeout=5s", "dqlite://h:1,i:2,j:3/db?timeout=5s"),
        ("quorate+dqlite://[::1]:9001/db", "dqlite://[::1]:9001/db"),
    ],
)
def test_urls_of_dqlite(text: str, expected: str) -> None:
    assert DqliteDialect().create_connect_args(make_url(text)) == ([expected], {})


def test_options_of_the_driver_are_read_from_the_url(dqlite: str) -> None:
    engine = engine_of(f"{dqlite}?timeout=5s&pool_max_conns=7")
    with engine.connect() as connection:
        assert connection.scalar(sa.text("SELECT 1")) == 1
        driver: Any = connection.connection.driver_connection
        assert driver.pool.stats()["max_conns"] == 7
    engine.dispose()


def test_urls_of_picodata() -> None:
    url = make_url("quorate+picodata://us%40er:p%3Aw@h:4327/db")
    assert PicodataDialect().create_connect_args(url) == (["picodata://us%40er:p%3Aw@h:4327/db"], {})
    url = make_url("quorate+picodata://h/?options=sql_motion_row_max%3D9%2Csql_vdbe_opcode_max%3D0")
    expected = "picodata://h/?options=sql_motion_row_max%3D9%2Csql_vdbe_opcode_max%3D0"
    assert PicodataDialect().create_connect_args(url) == ([expected], {})
    url = make_url("quorate+picodata://h/?placeholders=native")
    assert PicodataDialect().create_connect_args(url)[1] == {"placeholders": "question"}


def test_statements_of_picodata(picodata: str, table: str) -> None:
    # The server that stands in for Picodata is reached with PostgreSQL's scheme.
    engine = sa.create_engine("quorate+picodata://", creator=lambda: quorate.connect(picodata, transactions=False))
    item = sa.Table(
        table,
        sa.MetaData(),
        sa.Column("id", sa.Integer, primary_key=True, autoincrement=False),
        sa.Column("name", sa.String(20)),
        sa.Column("price", sa.Numeric(10, 2)),
        sa.Column("mark", sa.Uuid),
    )
    item.create(engine, checkfirst=False)
    with engine.connect() as connection:
        rows = [{"id": n, "name": f"n{n}", "price": decimal.Decimal(n) / 4, "mark": uuid.UUID(int=n)} for n in range(5)]
        connection.execute(item.insert(), rows)
        # The written rows stay, and the program gets an error.
        with pytest.raises(sa.exc.NotSupportedError, match="stays"):
            connection.rollback()
        query = sa.select(item).where(item.c.price > 0.3, item.c.name != "n4").order_by(item.c.id).limit(2)
        found = [*map(tuple, connection.execute(query))]
        assert found == [(n, f"n{n}", decimal.Decimal(n) / 4, uuid.UUID(int=n)) for n in (2, 3)]
        assert connection.execute(item.update().where(item.c.id == 1).values(name="x")).rowcount == 1
        assert connection.execute(item.delete().where(item.c.id < 3)).rowcount == 3
        assert connection.scalar(sa.select(sa.func.count()).select_from(item)) == 2
    engine.dispose()


def test_unsupported_features_are_refused() -> None:
    dialect = PicodataDialect()
    item = sa.Table("item", sa.MetaData(), sa.Column("id", sa.Integer, primary_key=True), sa.Column("n", sa.Text))
    with pytest.raises(sa.exc.CompileError, match="OFFSET"):
        sa.select(item).offset(3).compile(dialect=dialect)
    with pytest.raises(sa.exc.CompileError, match="RETURNING"):
        item.insert().returning(item.c.id).compile(dialect=dialect)
    spread = sa.Table(
        "spread", sa.MetaData(), sa.Column("id", sa.Integer, primary_key=True), quorate_distributed="id"
    )
    text = str(sa.schema.CreateTable(spread).compile(dialect=dialect))
    assert "id INTEGER NOT NULL" in text and text.rstrip().endswith("DISTRIBUTED BY (id)")


def test_the_example_of_the_manual_runs(tmp_path, monkeypatch, capsys):
    page = (Path(__file__).parents[3] / "docs/libraries.md").read_text()
    (block,) = re.findall(r"(?ms)^```python\n(.*?)^```$", page)
    monkeypatch.chdir(tmp_path)
    exec(block, {})
    assert capsys.readouterr().out == "2\n"
