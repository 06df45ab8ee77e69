"""Which parameters Picodata needs with a cast, without one, or as a literal. A parameter is named by its `key`."""

from __future__ import annotations

import enum
from collections.abc import Iterable
from itertools import chain
from typing import Any

from sqlalchemy import types as sqltypes
from sqlalchemy.sql import operators, visitors
from sqlalchemy.sql.elements import BindParameter, ClauseList, ExpressionClauseList, Grouping, Label, Null, _label_reference
from sqlalchemy.sql.functions import Function

from quorate.sqlalchemy.common import underlying


class Number(enum.IntEnum):
    """The server's types of numbers. It converts each to a later one."""

    INTEGER = 1
    DOUBLE = 2
    DECIMAL = 3


def number_of(element: Any, dialect: Any = None) -> Number | None:
    """Return the type of an expression, or None if it is not known to be a number."""
    element = _bare(element)
    if isinstance(element, Function) and element.name.lower() in ("abs", "sum", "avg"):
        # SQLAlchemy has no type for these, or that of their argument.
        number = next((number_of(one, dialect) for one in element.clauses), None)
        return Number.DECIMAL if number is Number.INTEGER and element.name.lower() != "abs" else number
    kind = underlying(element.type, dialect)
    if isinstance(kind, sqltypes.Float):
        return Number.DOUBLE
    if isinstance(kind, sqltypes.Numeric):
        return Number.DECIMAL
    return Number.INTEGER if isinstance(kind, sqltypes.Integer) else None


def _bare(element: Any) -> Any:
    while isinstance(element, (Label, Grouping, _label_reference)):
        element = element.element
    return element


def fractions_beside_integers(binary: Any, dialect: Any = None) -> list[Any]:
    """Return the parameters of an operator that may have a fraction, while the server would take them for integers
    like the other operand."""
    found = []
    for side, other in ((binary.left, binary.right), (binary.right, binary.left)):
        # The bounds of BETWEEN.
        operands = side.clauses if isinstance(side, ExpressionClauseList) else [side]
        number = number_of(other, dialect)
        is_unknown = not number and isinstance(other.type, sqltypes.NullType)
        if number is Number.INTEGER or (is_unknown and operators.is_comparison(binary.operator)):
            parameters = (one for one in map(_bare, operands) if isinstance(one, BindParameter))
            found += [one for one in parameters if number_of(one, dialect) in (Number.DOUBLE, Number.DECIMAL)]
    return found


def of_branches(branches: Iterable[Any], dialect: Any = None) -> tuple[dict[str, Number | None], Number | None]:
    """For the results of a COALESCE or a CASE, return the cast of each parameter that is a number, and that of the whole.

    The server takes the type of one branch for that of the result. A value of another branch then fails, or loses its
    fraction without an error.
    """
    results = [one for one in map(_bare, branches) if not isinstance(one, Null)]
    parameters = {one.key: number for one in results if isinstance(one, BindParameter) and (number := number_of(one, dialect))}
    types = {number_of(one, dialect) for one in results if not isinstance(one, BindParameter)}
    widest = max(filter(None, types), default=Number.INTEGER)
    if widest is Number.INTEGER:
        widest = max(parameters.values(), default=widest)
    if widest is not Number.INTEGER:
        return dict.fromkeys(parameters, widest), widest
    # Without a cast, a parameter gets the type of the other branches, which may have a fraction.
    return dict.fromkeys(parameters, None if None in types else widest), None


def grouping_parameters(select: Any) -> set[str]:
    """Return the parameters of GROUP BY, and of the same expressions elsewhere in the query. The server recognizes
    these by their text, in which two parameters are never the same."""

    def parameters(element: Any) -> set[str]:
        return {one.key for one in visitors.iterate(element) if isinstance(one, BindParameter)}

    # SQLAlchemy puts a function into a list of its own.
    lists = (one.clauses if isinstance(one, ClauseList) else [one] for one in select._group_by_clauses)
    groups = [_bare(one)._deannotate() for one in chain.from_iterable(lists) if parameters(one)]
    found: set[str] = set()
    if groups:
        for part in (*select._group_by_clauses, *select._raw_columns, *select._having_criteria, *select._order_by_clauses):
            for element in visitors.iterate(part):
                # A compiled statement is used again with other values.
                if any(group.compare(_bare(element)._deannotate(), compare_values=False) for group in groups):
                    found |= parameters(element)
    return found
