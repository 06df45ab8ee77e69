"""Comparisons with a DateTime parameter on dqlite.

The dialect stores an aware time with an offset, which before 0.7 was not always UTC's. SQLAlchemy on sqlite3 stores none, and a
column without a time zone returns none. SQLite compares texts, so a comparison has to leave the offset out. It can still use
an index of the column.
"""

from __future__ import annotations

from typing import Any

from sqlalchemy import Boolean, and_, case, func, literal_column, or_, tuple_
from sqlalchemy.dialects.sqlite import base
from sqlalchemy.sql import operators as op
from sqlalchemy.sql import visitors
from sqlalchemy.sql.elements import BinaryExpression, BindParameter, Case, Grouping, Label, Tuple, TypeCoerce, UnaryExpression
from sqlalchemy.sql.functions import coalesce
from sqlalchemy.sql.selectable import ScalarSelect

from quorate.sqlalchemy.common import underlying

_LENGTH = len("2024-03-01 12:00:00.000000")
# SQLite limits the depth of an expression to 1,000.
_MOST_ALTERNATIVES = 500
_MIRRORED: dict[Any, Any] = {op.lt: op.gt, op.le: op.ge, op.gt: op.lt, op.ge: op.le, op.eq: op.eq}
_OPPOSITE: dict[Any, Any] = {op.ne: op.eq, op.not_between_op: op.between_op}
# The offsets of the world's time zones. IN takes no ranges, so it lists them.
_OFFSETS = [
    *(f"{hours:+03}:00" for hours in range(-12, 15)),
    *(f"{hours:+03}:30" for hours in (-9, -4, -3, -2, 3, 4, 5, 6, 8, 9, 10, 11)),
    *(f"{hours:+03}:45" for hours in (5, 8, 12, 13)),
]


def _bare(element: Any) -> Any:
    while isinstance(element, (Grouping, Label)):
        element = element.element
    return element.typed_expression if isinstance(element, TypeCoerce) else element


def _test(left: Any, operator: Any, right: Any) -> Any:
    # Python's operators would call those that a program has defined for its type a second time.
    return BinaryExpression(left, right, operator, type_=Boolean())


def _not(test: Any) -> Any:
    return UnaryExpression(Grouping(test), operator=op.inv)


def _clock(time: Any) -> Any:
    """Return a time without its offset, which is the first of its texts."""
    return func.substr(time, literal_column("1"), literal_column(str(_LENGTH)))


def _bound(operator: Any, time: Any) -> Any:
    """Return the text that has all forms of a time on the same side of an operator."""
    if operator in (op.lt, op.ge):
        return _clock(time)
    # The dot sorts after both signs. An expression may also give a stored time of another length.
    last = _clock(time).concat(literal_column("'.'"))
    return last if isinstance(_bare(time), BindParameter) else func.max(last, time)


class TimeCompiler(base.SQLiteCompiler):
    """Compiles statements so that a time finds its rows with and without an offset."""

    # The keys of the lists that are written as VALUES.
    _lists: frozenset[str] = frozenset()

    def visit_binary(self, binary: Any, *args: Any, **kw: Any) -> Any:
        # The condition of an index must keep its text, by which ON CONFLICT finds it.
        is_of_schema = kw.get("include_table") is False and (kw.get("literal_binds") or kw.get("literal_execute"))
        if not is_of_schema and not kw.get("override_operator"):
            operator = _OPPOSITE.get(binary.operator, binary.operator)
            if (test := self._comparison(binary.left, operator, binary.right)) is not None:
                text = self.process(test, **kw)
                return f"({text})" if operator is binary.operator else f"(NOT ({text}))"
            if operator in (op.in_op, op.not_in_op) and (text := self._membership(binary, kw)):
                return text
        parent: Any = super()
        return parent.visit_binary(binary, *args, **kw)

    def visit_case(self, clause: Any, **kw: Any) -> Any:
        if clause.value is not None and any(self._is_given(when) for when, _ in clause.whens):
            clause = case(*((_test(clause.value, op.eq, when), then) for when, then in clause.whens), else_=clause.else_)
        parent: Any = super()
        return parent.visit_case(clause, **kw)

    def _is_time(self, kind: Any) -> bool:
        own = underlying(kind, self.dialect)
        is_usual = isinstance(own, base.DATETIME) and own._storage_format == base.DATETIME._storage_format
        return is_usual and not kind.dialect_impl(self.dialect)._has_bind_expression

    def _is_in_utc(self, column: Any) -> bool:
        return self._is_time(column.type) and bool(underlying(column.type, self.dialect).timezone)

    def _is_given(self, element: Any) -> bool:
        """Return whether the value of an expression may be a time that the program has passed."""
        element = _bare(element)
        if not isinstance(element, (BindParameter, coalesce, Case, ScalarSelect)) or not self._is_time(element.type):
            return False
        if isinstance(element, ScalarSelect):
            return any(map(self._is_given, element.element.selected_columns))
        return any(isinstance(one, BindParameter) and self._is_time(one.type) for one in visitors.iterate(element))

    def _comparison(self, left: Any, operator: Any, right: Any) -> Any:
        """Return what takes the place of a comparison, or None if it stays."""
        if operator is op.between_op:
            tests = [(left, one, limit) for one, limit in zip((op.ge, op.le), _bare(right).clauses)]
            has_time = any(self._comparison(*test) is not None for test in tests)
            return and_(*(_test(*test) for test in tests)) if has_time else None
        if operator in (op.is_, op.is_not, op.is_distinct_from, op.is_not_distinct_from) and self._is_given(right):
            nulls = and_(left.is_(None), _clock(right).is_(None))
            same = (_test(left, op.eq, right) & left.is_not(None) & right.is_not(None)) | nulls
            return same if operator in (op.is_, op.is_not_distinct_from) else _not(same)
        if operator in (op.in_op, op.not_in_op) and any(map(self._is_given, members := getattr(_bare(right), "clauses", ()))):
            if len(members) > _MOST_ALTERNATIVES:
                return _test(_clock(left), operator, tuple_(*map(_clock, members)))
            found = or_(*(_test(left, op.eq, one) for one in members))
            return found if operator is op.in_op else _not(found)
        if operator not in _MIRRORED:
            return None
        if isinstance(left, Tuple) and isinstance(right, Tuple):
            return self._of_rows(list(left), operator, list(right))
        if not self._is_given(right):
            return self._comparison(right, _MIRRORED[operator], left) if self._is_given(left) else None
        left = _clock(left) if self._is_given(left) else left
        if operator is not op.eq:
            return _test(left, operator, _bound(operator, right))
        if self._is_in_utc(left) and isinstance(_bare(right), BindParameter):
            # The first is the whole text, in a form that is not rewritten again.
            forms = func.substr(right, literal_column("1")), _clock(right), _clock(right).concat(literal_column("'+00:00'"))
            return _test(left, op.in_op, tuple_(*forms))
        return and_(*(_test(left, one, _bound(one, right)) for one in (op.ge, op.le)))

    def _of_rows(self, left: list[Any], operator: Any, right: list[Any]) -> Any:
        times = [self._is_given(one) or self._is_given(other) for one, other in zip(left, right)]
        if not any(times) or len(left) != len(right):
            return None
        if operator is op.eq:
            return and_(*(_test(one, op.eq, other) for one, other in zip(left, right)))
        first = times.index(True)
        if not self._is_given(right[first]):
            left, operator, right = right, _MIRRORED[operator], left
        rows = [tuple_(*(_clock(one) if is_time else one for one, is_time in zip(row, times))) for row in (left, right)]
        exact = _test(rows[0], operator, rows[1])
        if self._is_given(left[first]):
            return exact
        wider = op.ge if operator in (op.gt, op.ge) else op.le
        return _test(tuple_(*left[: first + 1]), wider, tuple_(*right[:first], _bound(wider, right[first]))) & exact

    def _membership(self, binary: Any, kw: dict[str, Any]) -> str:
        """Return IN or NOT IN for a list with times, and otherwise an empty text."""
        given = binary.right
        if not isinstance(given, BindParameter) or not given.expanding:
            return ""
        columns = list(binary.left) if isinstance(binary.left, Tuple) else [binary.left]
        kinds = getattr(given.type, "types", [given.type])
        times = [place for place, kind in enumerate(kinds) if self._is_time(kind)]
        if not times or len(kinds) != len(columns):
            return ""
        self._lists |= {given.key}
        first, names = times[0], [f"c{place}" for place in range(len(columns))]
        values = [f"substr({name}, 1, {_LENGTH})" if place in times else name for place, name in enumerate(names)]
        # The offset NULL stands for the parameter's own.
        values[first] = f"coalesce({values[first]} || column1, {names[first]})"
        offsets = "".join(f", ('{one}')" for one in (["+00:00"] if self._is_in_utc(columns[first]) else _OFFSETS))
        left = tuple_(*(_clock(one) if place in times[1:] else one for place, one in enumerate(columns)))
        return (
            f"({self.process(left, **kw)} {'IN' if binary.operator is op.in_op else 'NOT IN'} "
            f"(WITH given ({', '.join(names)}) AS {self.process(given, **kw)} "
            f"SELECT {', '.join(values)} FROM given CROSS JOIN (VALUES (NULL), (''){offsets})))"
        )

    def _as_values(self, parameter: Any, names: Any, text: str) -> tuple[Any, str]:
        # SQLAlchemy already writes a query for a list of rows, and for an empty list.
        is_list = parameter.key in self._lists and not text.startswith(("VALUES", "SELECT"))
        return names, f"VALUES ({text.replace(', ', '), (')})" if is_list else text

    def _literal_execute_expanding_parameter(self, name: str, parameter: Any, *args: Any, **kw: Any) -> Any:
        parent: Any = super()
        return self._as_values(parameter, *parent._literal_execute_expanding_parameter(name, parameter, *args, **kw))

    def _literal_execute_expanding_parameter_literal_binds(self, parameter: Any, *args: Any, **kw: Any) -> Any:
        parent: Any = super()
        return self._as_values(parameter, *parent._literal_execute_expanding_parameter_literal_binds(parameter, *args, **kw))
