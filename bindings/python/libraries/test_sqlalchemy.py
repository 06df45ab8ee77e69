"""SQLAlchemy's ORM."""

from __future__ import annotations

import datetime
import decimal
from concurrent.futures import ThreadPoolExecutor

import pytest
import sqlalchemy as sa
from sqlalchemy import orm


class Base(orm.DeclarativeBase):
    pass


class Author(Base):
    __tablename__ = "author"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
    name: orm.Mapped[str] = orm.mapped_column(unique=True)
    alive: orm.Mapped[bool | None]
    books: orm.Mapped[list[Book]] = orm.relationship(back_populates="author", order_by="Book.id")


class Book(Base):
    __tablename__ = "book"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
    title: orm.Mapped[str]
    copies: orm.Mapped[int] = orm.mapped_column(default=0)
    price: orm.Mapped[decimal.Decimal] = orm.mapped_column(sa.Numeric(10, 2), default=decimal.Decimal("2.50"))
    printed: orm.Mapped[datetime.datetime] = orm.mapped_column(
        sa.DateTime(timezone=True), default=lambda: datetime.datetime(2024, 7, 1, 12, 30, tzinfo=datetime.UTC)
    )
    author_id: orm.Mapped[int] = orm.mapped_column(sa.ForeignKey("author.id"))
    author: orm.Mapped[Author] = orm.relationship(back_populates="books")


@pytest.mark.filterwarnings("ignore:Dialect sqlite.*does \\*not\\* support Decimal")
def test_a_model_with_a_relation(engine_url: str) -> None:
    engine = sa.create_engine(engine_url)
    Base.metadata.create_all(engine)
    with orm.Session(engine) as session:
        session.add_all(Author(name=f"author {number}", books=[Book(title="a"), Book(title="b")]) for number in range(300))
        session.add(Author(name="Ada", alive=True))
        session.commit()

    def count(_: int) -> None:
        with orm.Session(engine) as session, session.begin():
            book = session.get_one(Book, 1, with_for_update=True)
            book.copies = Book.copies + 1

    with ThreadPoolExecutor(8) as threads:
        list(threads.map(count, range(40)))
    with orm.Session(engine) as session:
        session.add(Author(name="Ada"))
        with pytest.raises(sa.exc.IntegrityError):
            session.commit()
    engine.dispose()

    # The program starts again.
    engine = sa.create_engine(engine_url)
    Base.metadata.create_all(engine)
    with orm.Session(engine) as session:
        authors = session.scalars(sa.select(Author).order_by(Author.id).options(orm.selectinload(Author.books))).all()
        assert len(authors) == 301
        assert all(len(author.books) == 2 for author in authors[:300])
        first = authors[0].books[0]
        assert (first.copies, first.price) == (40, decimal.Decimal("2.50"))
        # SQLAlchemy stores no offset in SQLite.
        zone = None if engine.name == "sqlite" else datetime.UTC
        assert first.printed == datetime.datetime(2024, 7, 1, 12, 30, tzinfo=zone)
        assert [authors[0].alive, authors[300].alive] == [None, True]
        names = [author.name for author in authors]
        assert len(session.scalars(sa.select(Author.id).where(Author.name.in_(names))).all()) == 301
    engine.dispose()
