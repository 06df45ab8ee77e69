"""Numbers of several types, parameters in GROUP BY, and arrays in the Picodata dialect. Only a real server, which
QUORATE_TEST_PICODATA names, infers types as Picodata does: without one, the texts of the statements are checked too."""

from __future__ import annotations

import datetime
import uuid
from collections.abc import Iterator
from decimal import Decimal
from typing import Any

import pytest
import sqlalchemy as sa
from quorate.sqlalchemy.picodata import PicodataDialect
from sqlalchemy import case, func, select
from sqlalchemy.orm import Session, registry

numbers = sa.Table(
    "operands",
    sa.MetaData(),
    sa.Column("id", sa.Integer, primary_key=True, autoincrement=False),
    sa.Column("i", sa.Integer),
    sa.Column("d", sa.Float),
    sa.Column("n", sa.Numeric),
)
c = numbers.c


@pytest.fixture
def connection(engine: sa.Engine) -> Iterator[sa.Connection]:
    with engine.connect().execution_options(isolation_level="AUTOCOMMIT") as connection:
        numbers.drop(connection, checkfirst=True)
        numbers.create(connection)
        rows = [(1, 7, 1.5, Decimal("1.25")), (2, 8, None, None), (3, None, 2.5, Decimal(2))]
        connection.execute(numbers.insert(), [dict(zip(c.keys(), row)) for row in rows])
        yield connection
        numbers.drop(connection)


def text(statement: Any) -> str:
    return str(statement.compile(dialect=PicodataDialect(paramstyle="qmark"), compile_kwargs={"render_postcompile": True}))


@pytest.mark.parametrize(
    ("expression", "part"),
    [
        (select(func.coalesce(c.n, 0)), "CAST(coalesce(operands.n, CAST(? AS DECIMAL)) AS DECIMAL)"),
        (select(func.coalesce(sa.column("x"), 0)), "coalesce(x, ?)"),
        (select(func.coalesce(c.i, 0.5)), "CAST(coalesce(operands.i, CAST(? AS DOUBLE)) AS DOUBLE)"),
        (select(case((c.id == 1, c.i), else_=c.n)), "END AS DECIMAL)"),
        (c.i > 7.5, "> CAST(? AS DOUBLE)"),
        (c.i > 7, "> ?"),
        ((c.i + c.id).is_(None), "(operands.i + operands.id) IS NULL"),
        (c.i.in_([7.5]), "CAST(operands.i AS DECIMAL) IN (?)"),
        (select(c.id % 2).where(c.i > 0).group_by(c.id % 2), "% 2 AS anon_1 \nFROM operands \nWHERE operands.i > ? GROUP BY"),
        (select(func.coalesce(c.i, 3)).group_by(func.coalesce(c.i, 3)), "coalesce(operands.i, 3) AS"),
        (c.i.is_distinct_from(c.id), "(NOT (coalesce(operands.i = operands.id, "),
    ],
)
def test_parameters_have_the_form_that_the_server_needs(expression: Any, part: str) -> None:
    assert part in text(expression)


def test_numbers_of_several_types_are_combined(connection: sa.Connection) -> None:
    pairs: list[tuple[Any, list[Any]]] = [
        (func.coalesce(c.n, 0), [1.25, 0, 2]),
        (func.coalesce(c.n, 0.5), [1.25, 0.5, 2]),
        (func.coalesce(c.d, 0), [1.5, 0, 2.5]),
        (func.coalesce(c.d, Decimal("0.5")), [1.5, 0.5, 2.5]),
        (func.coalesce(c.i, 0.5), [7, 8, 0.5]),
        (func.coalesce(c.d, c.i), [1.5, 8, 2.5]),
        (func.coalesce(sa.literal_column("d"), 0), [1.5, 0, 2.5]),
        (case((c.id == 1, 0), else_=func.abs(c.d)), [0, None, 2.5]),
        (func.coalesce(c.n, c.i), [1.25, 8, 2]),
        (func.coalesce(c.n * 2, c.d, 1), [2.5, 1, 4]),
        (func.coalesce(None, 1, 0.5), [1, 1, 1]),
        (case((c.id == 1, 0), else_=c.n), [0, None, 2]),
        (case((c.id == 1, 0), else_=c.d), [0, None, 2.5]),
        (case((c.id == 1, c.i), else_=0.5), [7, 0.5, 0.5]),
        (case((c.id == 1, 1), else_=Decimal("0.5")), [1, 0.5, 0.5]),
        (case((c.i > 7.5, 1)), [None, 1, None]),
        (case({1: c.i, 3: c.d}, value=c.id), [7, None, 2.5]),
    ]
    for expression, expected in pairs:
        assert [row[1] for row in connection.execute(select(c.id, expression).order_by(c.id))] == expected, text(expression)
    sums = [func.coalesce(total(column), 0) for total in (func.sum, func.avg) for column in (c.i, c.d, c.n)]
    assert tuple(connection.execute(select(*sums)).one()) == (15, 4, 3.25, 7.5, 2, 1.625)
    assert tuple(connection.execute(select(*sums).where(c.id > 3)).one()) == (0,) * 6
    conditions: list[Any] = [
        c.i > 7.5,
        c.i >= Decimal("7.5"),
        sa.literal(7.5) < c.i,
        c.i.between(7.5, 9.0),
        c.i.in_([7.5, 8.0]),
        c.i.not_in([7.0, 7.5]),
        c.i * 0.5 == 4,
        c.i / 2.0 > 3.5,
        func.abs(c.i) > 7.5,
        func.coalesce(c.i, 0.5) > 7,
        (c.d + c.i + c.id).is_(None) & (c.i * 2).is_not(None),
        c.i.is_not_distinct_from(8),
        c.d.is_not_distinct_from(None),
        c.d.is_not_distinct_from(c.d * 2),
        c.i.is_distinct_from(7) & c.i.is_distinct_from(None) & c.d.is_distinct_from(1.5),
    ]
    for condition in conditions:
        assert connection.scalars(select(c.id).where(condition)).all() == [2], text(condition)
    connection.execute(numbers.update().values(d=func.coalesce(c.d, 0) * 2, n=func.coalesce(c.n, 0) + 0.25))
    assert connection.execute(select(c.d, c.n).where(c.id == 2)).one() == (0, 0.25)


def test_rows_are_grouped_by_an_expression_with_a_parameter(connection: sa.Connection) -> None:
    # The second statement is taken from the cache.
    for divisor, expected in [(2, [(0, 1), (1, 2)]), (3, [(0, 1), (1, 1), (2, 1)])]:
        query = select(c.id % divisor, func.count()).group_by(c.id % divisor).order_by(c.id % divisor)
        assert [*map(tuple, connection.execute(query))] == expected
    size = case((c.id > 1, "it's ?"), else_="small").label("size")
    query = select(size, func.sum(c.id * 2)).where(c.id > 0).group_by(size).having(func.count() > 1)
    assert [*map(tuple, connection.execute(query))] == [("it's ?", 10)]
    query = select(func.coalesce(c.n, 2), func.count()).group_by(func.coalesce(c.n, 2))
    assert sorted(map(tuple, connection.execute(query))) == [(1.25, 1), (2, 2)]
    inner = select((c.id % 2 + 10).label("x")).group_by(c.id % 2).having(c.id % 2 > 0).subquery()
    assert connection.scalars(select(sa.cast(inner.c.x, sa.Integer))).all() == [11]

    class Row:
        id: Any

    registry().map_imperatively(Row, numbers)
    query = select(Row.id % 2, func.count()).group_by(Row.id % 2).order_by(Row.id % 2)
    assert [*map(tuple, Session(connection).execute(query))] == [(0, 1), (1, 2)]


def test_what_arrays_lack_is_refused() -> None:
    array = sa.column("a", sa.ARRAY(sa.Integer))
    for expression, part in [(array[1:2], "slices"), (sa.any_(array) == 1, "ANY")]:
        with pytest.raises(sa.exc.CompileError, match=part):
            text(expression)
    made = sa.Table("made", sa.MetaData(), sa.Column("a", sa.ARRAY(sa.Numeric)))
    assert "a DECIMAL[]" in text(sa.schema.CreateTable(made))


@pytest.mark.real_picodata
def test_arrays_are_created_written_and_reflected(connection: sa.Connection, table: str) -> None:
    values: list[tuple[Any, list[Any]]] = [
        (sa.Integer, [1, None, 3]),
        (sa.String(9), ['a"', "{b,}"]),
        (sa.Float, [1.0, 0.5]),
        (sa.Numeric, [Decimal("1.5"), Decimal(2)]),
        (sa.Boolean, [True, False]),
        (sa.Uuid, [uuid.UUID(int=5), None]),
        (sa.DateTime(timezone=True), [datetime.datetime(2024, 2, 29, 1, 2, 3, 4, datetime.UTC)]),
        (sa.Date, [datetime.date(2024, 2, 29)]),
    ]
    columns = [sa.Column(f"a{index}", sa.ARRAY(kind)) for index, (kind, _) in enumerate(values)]
    arrays = sa.Table(table, sa.MetaData(), sa.Column("id", sa.Integer, primary_key=True, autoincrement=False), *columns)
    arrays.drop(connection, checkfirst=True)
    arrays.create(connection)
    full = [1, *(value for _, value in values)]
    rows = [full, [2, *[None] * len(values)], *([n, *[[]] * len(values)] for n in range(3, 40))]
    connection.execute(arrays.insert(), [dict(zip(arrays.c.keys(), row)) for row in rows])
    assert [*map(list, connection.execute(select(arrays).order_by(arrays.c.id)))] == rows
    assert connection.scalars(select(arrays.c.id).where(arrays.c.id < 3, arrays.c.a0[3] == 3)).all() == [1]
    reflected = sa.Table(table, sa.MetaData(), autoload_with=connection)
    assert all(isinstance(column.type, sa.ARRAY) for column in reflected.c if column.name != "id")
    assert [*connection.execute(select(reflected).where(reflected.c.id == 1)).one()][:-1] == full[:-1]
    arrays.drop(connection)


@pytest.mark.parametrize("kind", [sa.Numeric(10, 2), sa.Float().with_variant(sa.Numeric(10, 2), "quorate")])
def test_a_cast_keeps_the_digits_of_a_decimal(kind: sa.types.TypeEngine) -> None:
    price = sa.func.coalesce(sa.column("price", kind), sa.bindparam("given", type_=kind))
    dialect = sa.make_url("quorate+picodata://").get_dialect()()
    assert str(price.compile(dialect=dialect)) == "CAST(coalesce(price, CAST(? AS DECIMAL)) AS DECIMAL)"
