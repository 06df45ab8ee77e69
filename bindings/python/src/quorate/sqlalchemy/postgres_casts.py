"""The casts of parameters on PostgreSQL.

SQLAlchemy gives a parameter the type of the column beside it. A cast to that column's scale or length would round or cut it.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any

from sqlalchemy import types as sqltypes
from sqlalchemy.dialects.postgresql import HSTORE, base
from sqlalchemy.sql import operators
from sqlalchemy.sql.elements import BindParameter, Grouping, Label, TypeCoerce, UnaryExpression

from quorate.sqlalchemy.common import underlying

_OF_ANY_TYPE = re.compile(
    r"array_\w+|trim_array|unnest|cardinality|generate_subscripts|width_bucket|coalesce|nullif|greatest|least|to_jsonb?"
    r"|jsonb?_build_\w+",
    re.IGNORECASE,
)
# SQLAlchemy has no type for their results.
_KEEPS_ARRAY = re.compile(r"array_(append|prepend|cat|remove|replace)|trim_array|coalesce|nullif", re.IGNORECASE)
_BARE = re.compile(r"%\([^)]+\)s")
_LIMIT = re.compile(r"^(NUMERIC|DECIMAL|VARCHAR|TIMESTAMP|TIME) ?\([-\d, ]+\)")
# Without a length, CHAR has one character.
_CHAR = re.compile(r"^N?CHAR\b(\(\d+\))?")


def _operand(element: Any) -> Any:
    """Return an operand without its label, parentheses, ANY or ALL."""
    while isinstance(element, (Grouping, Label, UnaryExpression)):
        element = element.element
    return element.typed_expression if isinstance(element, TypeCoerce) else element


class CastCompiler(base.PGCompiler):
    """Casts parameters to types that keep their values."""

    # The keys of the parameters that have no column beside them. Only there does an array get a cast: a table may declare
    # `text[]` where the model says ARRAY(String), and PostgreSQL does not compare arrays of different types.
    _alone: set[str]

    def __init__(self, *args: Any, **kw: Any) -> None:
        self._alone = set()
        super().__init__(*args, **kw)

    def render_bind_cast(self, type_: Any, dbapi_type: Any, sqltext: str) -> str:
        parent: Any = super()
        name = parent.render_bind_cast(type_, getattr(dbapi_type, "cast_as", dbapi_type), "").removeprefix("::")
        return f"{sqltext}::" + _CHAR.sub("BPCHAR", _LIMIT.sub(r"\1", name))

    def _note_alone(self, operands: Iterable[Any]) -> None:
        """Record the parameters among the operands of one expression, unless another operand is an array."""
        operands = list(map(_operand, operands))
        if not any(map(self._is_of_array_column, operands)):
            self._alone.update(one.key for one in operands if isinstance(one, BindParameter))

    def _is_of_array_column(self, element: Any) -> bool:
        if isinstance(element, BindParameter) or not hasattr(element, "type"):
            return False
        if element.type._isnull and _KEEPS_ARRAY.fullmatch(getattr(element, "name", "")):
            return any(self._is_of_array_column(_operand(one)) for one in getattr(element, "clauses", ()))
        return isinstance(underlying(element.type, self.dialect), sqltypes.ARRAY)

    def visit_binary(self, binary: Any, *args: Any, **kw: Any) -> Any:
        if all(isinstance(_operand(one), BindParameter) for one in (binary.left, binary.right)):
            self._note_alone([binary.left, binary.right])
        parent: Any = super()
        return parent.visit_binary(binary, *args, **{**kw, "is_computed": not operators.is_comparison(binary.operator)})

    def visit_expression_clauselist(self, clauselist: Any, **kw: Any) -> Any:
        # AND joins the bounds of BETWEEN.
        kw["is_computed"] = clauselist.operator not in (operators.and_, operators.or_)
        parent: Any = super()
        return parent.visit_expression_clauselist(clauselist, **kw)

    def visit_function(self, func: Any, *args: Any, **kw: Any) -> Any:
        # Any other function declares the types of its arguments, which need not be those of the model.
        if _OF_ANY_TYPE.fullmatch(func.name):
            self._note_alone(func.clauses)
        parent: Any = super()
        return parent.visit_function(func, *args, **{**kw, "is_computed": False})

    def visit_case(self, clause: Any, **kw: Any) -> Any:
        self._note_alone([*(result for _, result in clause.whens), clause.else_])
        parent: Any = super()
        return parent.visit_case(clause, **{**kw, "is_computed": False})

    def _label_select_column(self, select: Any, column: Any, *args: Any, **kw: Any) -> Any:
        # INSERT gives its types to the columns of its SELECT.
        if not (self.isinsert and len(self.stack) == 2 and not self.ctes):
            self._note_alone([column])
        parent: Any = super()
        return parent._label_select_column(select, column, *args, **kw)

    def _render_values(self, element: Any, **kw: Any) -> Any:
        parent: Any = super()
        return parent._render_values(element, **{**kw, "is_alone": True})

    def visit_bindparam(self, bindparam: Any, *args: Any, **kw: Any) -> Any:
        kw.setdefault("is_alone", bindparam.key in self._alone)
        parent: Any = super()
        return parent.visit_bindparam(bindparam, *args, **kw)

    def bindparam_string(self, name: str, *args: Any, **kw: Any) -> Any:
        given = kw.get("bindparam_type")
        kind = None if given is None else underlying(given, self.dialect)
        if isinstance(kind, sqltypes.Float) and kw.get("is_computed"):
            # Outside of arithmetic it stays a `real` beside such a column, so that 0.1 finds its row.
            kw["bindparam_type"] = sqltypes.Float()
        elif given is not None and isinstance(given._unwrapped_dialect_impl(self.dialect), sqltypes.TypeDecorator):
            # SQLAlchemy looks through one decorator only.
            kw["bindparam_type"] = kind if kw.get("is_alone") else given
        text = super().bindparam_string(name, *args, **kw)
        needs_type = not kind.item_type._isnull if isinstance(kind, sqltypes.ARRAY) else isinstance(kind, HSTORE)
        if needs_type and kw.get("is_alone") and not kw.get("post_compile"):
            return f"({self.render_bind_cast(given, kind, text)})"
        return text

    def visit_insert(self, *args: Any, **kw: Any) -> Any:
        """Cast each parameter of `INSERT … SELECT … FROM (VALUES …)`, with which SQLAlchemy inserts many rows in order. The
        server would take it for a text, and a list or bytes would be sent as another one than the column's type reads."""
        parent: Any = super()
        text, many = parent.visit_insert(*args, **kw), self._insertmanyvalues
        if self.stack or many is None or not getattr(many, "embed_values_counter", False):
            return text
        values: list[Any] = []
        for column, name, value, *rest in many.insert_crud_params:
            if _BARE.fullmatch(value):
                value = self.render_bind_cast(column.type, underlying(column.type, self.dialect), value)
            values.append((column, name, value, *rest))
        row = ", ".join(one[2] for one in values)
        changes: Any = {"insert_crud_params": values, "single_values_expr": row}
        self._insertmanyvalues = many._replace(**changes)
        return text.replace(f"(VALUES ({many.single_values_expr}))", f"(VALUES ({row}))", 1)
