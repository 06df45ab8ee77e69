"""The dialect for Picodata: what its SQL supports, in the syntax of PostgreSQL.

Picodata has no transactions, so every statement commits on its own: `Connection.commit` does nothing, and `rollback`
fails if something was written since the last commit. It has no RETURNING, no OFFSET, no defaults, no sequences, no
correlated subqueries, and no PostgreSQL catalogue: your application must provide the primary keys, and tables are
reflected from `_pico_table` and `_pico_index`.

If the server turns out to be PostgreSQL, which has transactions, they are used.
"""

from __future__ import annotations

import datetime
from collections.abc import Callable
from functools import partial, reduce
from typing import Any
from weakref import WeakSet

from sqlalchemy import cast, exc, schema, true
from sqlalchemy import types as sqltypes
from sqlalchemy.engine import default, reflection
from sqlalchemy.sql import compiler, operators
from sqlalchemy.sql.elements import (
    BindParameter,
    Grouping,
    Label,
    OperatorExpression,
    UnaryExpression,
    _label_reference,
    _truncated_label,
)
from sqlalchemy.sql.selectable import Join

from quorate.sqlalchemy import unsettled
from quorate.sqlalchemy.common import OverQuorate, has_lost_server
from quorate.sqlalchemy.picodata_arrays import Array
from quorate.sqlalchemy.picodata_operands import fractions_beside_integers, grouping_parameters, number_of, of_branches

# PostgreSQL's default level, unless its configuration says otherwise.
_READ_COMMITTED = "READ COMMITTED"


def _joined(left: Any, right: Any) -> Any:
    """Join what is on the right of a comma in FROM to what is on its left. There are no parentheses around joins."""
    if isinstance(right, Join):
        return _joined(left, right.left).join(right.right, right.onclause, isouter=right.isouter, full=right.full)
    return left.join(right, true())


def _unlabelled(element: Any) -> Any:
    """Return an expression without its label, if it has one, and without the annotations of the ORM."""
    return (element.element if isinstance(element, Label) else element)._deannotate()


class PicodataCompiler(compiler.SQLCompiler):
    """Compiles statements to Picodata's SQL."""

    # Each SELECT that is being compiled, with its columns.
    _selected: tuple[tuple[Any, list[Any]], ...] = ()

    # The keys of the parameters that are written as literals.
    _literals: frozenset[str] = frozenset()

    def translate_select_structure(self, select_stmt: Any, **kw: Any) -> Any:
        self._literals |= grouping_parameters(select_stmt)
        return select_stmt

    def visit_bindparam(self, bindparam: Any, *args: Any, **kw: Any) -> Any:
        # A parameter is taken for a text if nothing beside it has a type. `casts` decides for numbers, by their keys.
        alone = kw.pop("cast_binds", False) or kw.get("within_columns_clause")
        casts = kw.pop("casts", {})
        if bindparam.key in self._literals and not kw.get("literal_binds"):
            kw["literal_execute"] = True
        parent: Any = super()
        text = parent.visit_bindparam(bindparam, *args, **kw)
        literal = bindparam.literal_execute or kw.get("literal_binds") or kw.get("literal_execute")
        textual = bindparam.type._type_affinity in (sqltypes.NullType, sqltypes.String, sqltypes.JSON)
        if literal or textual or bindparam.expanding or not casts.get(bindparam.key, alone):
            return text
        if bindparam.key in casts:
            return f"CAST({text} AS {casts[bindparam.key].name})"
        return f"CAST({text} AS {self.dialect.type_compiler_instance.process(bindparam.type)})"

    def visit_binary(self, binary: Any, *args: Any, **kw: Any) -> Any:
        if isinstance(binary.left, BindParameter) and isinstance(binary.right, BindParameter):
            kw["cast_binds"] = True
        fractions = fractions_beside_integers(binary, self.dialect)
        kw["casts"] = {one.key: number_of(one, self.dialect) for one in fractions}
        if any(one.expanding for one in fractions):
            # The members of IN have no casts.
            binary = binary._clone()
            binary.left = cast(binary.left, sqltypes.DECIMAL)
        if binary.operator in (operators.is_, operators.is_not) and isinstance(_unlabelled(binary.left), OperatorExpression):
            # IS binds more tightly there than any other operator.
            binary = binary._clone()
            binary.left = Grouping(binary.left)
        parent: Any = super()
        return parent.visit_binary(binary, *args, **kw)

    def visit_case(self, clause: Any, **kw: Any) -> Any:
        results = [result for _, result in clause.whens] + ([] if clause.else_ is None else [clause.else_])
        parent: Any = super()
        return self._one_of(results, partial(parent.visit_case, clause), kw)

    def visit_coalesce_func(self, fn: Any, **kw: Any) -> str:
        return self._one_of(fn.clauses, lambda **kw: f"coalesce{self.function_argspec(fn, **kw)}", kw)

    def _one_of(self, results: Any, write: Callable[..., str], kw: dict[str, Any]) -> str:
        """Compile an expression whose value is one of `results`."""
        casts, number = of_branches(results, self.dialect)
        text = write(**{**kw, "cast_binds": True, "casts": casts})
        return f"CAST({text} AS {number.name})" if number else text

    def visit_getitem_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        if not isinstance(binary.right.type, sqltypes.Integer):
            raise exc.CompileError("Picodata has no array slices")
        # An element of NULL is an error, and a parameter is taken for the key of a map.
        tested, array = (self.process(binary.left, **kw) for _ in range(2))
        index = self.process(binary.right, **{**kw, "cast_binds": True})
        return f"CASE WHEN {tested} IS NOT NULL THEN {array}[{index}] END"

    def visit_unary(self, unary: Any, *args: Any, **kw: Any) -> Any:
        if unary.operator in (operators.any_op, operators.all_op):
            raise exc.CompileError("Picodata has no ANY and no ALL; use in_() for a Python list")
        if unary.operator is operators.neg:
            # A minus is only allowed before a number.
            return f"(0 - {self.process(unary.element, **kw)})"
        parent: Any = super()
        return parent.visit_unary(unary, *args, **kw)

    def visit_not_like_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        parent: Any = super()
        return f"NOT ({parent.visit_like_op_binary(binary, operator, **kw)})"

    def visit_is_distinct_from_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        return f"(NOT {self.visit_is_not_distinct_from_binary(binary, operator, **kw)})"

    def visit_is_not_distinct_from_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        # The server has no such operator. A comparison is NULL only if an operand is.
        left, right = binary.left, binary.right
        equal = self.process(left == right, **kw)
        left_null, right_null = (self.process(one.is_(None), **{**kw, "cast_binds": True}) for one in (left, right))
        return f"(coalesce({equal}, ({left_null}) AND ({right_null})) = true)"

    def visit_aggregate_strings_func(self, fn: Any, **kw: Any) -> str:
        if getattr(fn.clauses, "aggregate_order_by", None) is not None:
            raise exc.CompileError("Picodata has no ORDER BY in aggregates")
        text, separator = fn.clauses.clauses[:2]
        # A parameter is refused here.
        return f"string_agg({self.process(text, **kw)}, {self.process(separator, **{**kw, 'literal_execute': True})})"

    def _compose_select_body(
        self, text: str, select: Any, compile_state: Any, inner_columns: Any, froms: Any, *rest: Any
    ) -> Any:
        # FROM accepts no comma.
        joined = [reduce(_joined, froms)] if froms else froms
        outer = self._selected
        self._selected = (*outer, (select, compile_state.columns_plus_names))
        parent: Any = super()
        try:
            return parent._compose_select_body(text, select, compile_state, inner_columns, joined, *rest)
        finally:
            self._selected = outer

    def order_by_clause(self, select: Any, **kw: Any) -> str:
        columns = self._selected[-1][1] if self._selected and self._selected[-1][0] is select else []
        texts = [self._order(element, columns, kw) for element in select._order_by_clauses]
        return f" ORDER BY {', '.join(texts)}" if texts else ""

    def _order(self, element: Any, columns: list[Any], kw: dict[str, Any], by_name: bool = False) -> str:
        """Compile an element of an ORDER BY. Only columns of the result can be sorted by: others are not found, and
        neither is one of them under a name that it does not have there."""
        if isinstance(element, _label_reference):
            return self._order(element.element, columns, kw, by_name)
        if isinstance(element, UnaryExpression) and element.modifier is not None:
            # NULLS FIRST and NULLS LAST are refused after a number.
            by_name = by_name or element.modifier in (operators.nulls_first_op, operators.nulls_last_op)
            return self._order(element.element, columns, kw, by_name) + compiler.OPERATORS[element.modifier]
        wanted = _unlabelled(element)
        for place, (name, _, _, column, _) in enumerate(columns, 1):
            if not wanted.compare(_unlabelled(column)):
                continue
            if not by_name:
                return str(place)
            name = column.name if isinstance(column, Label) else name
            if isinstance(name, _truncated_label):
                name = self._truncated_identifier("colident", name)
            if name is not None:
                return self.preparer.quote(name)
        return self.process(element, **kw)

    def fetch_clause(self, *args: Any, **kw: Any) -> str:
        raise exc.CompileError("Picodata has no FETCH; use limit()")

    def limit_clause(self, select: Any, **kw: Any) -> str:
        if select._offset_clause is not None:
            raise exc.CompileError("Picodata has no OFFSET")
        if select._limit_clause is None:
            return ""
        return f"\n LIMIT {self.process(select._limit_clause.render_literal_execute(), **kw)}"

    def for_update_clause(self, select: Any, **kw: Any) -> str:
        # Nothing would hold the lock.
        return ""

    def returning_clause(self, *args: Any, **kw: Any) -> str:
        raise exc.CompileError("Picodata has no RETURNING")

    def visit_now_func(self, fn: Any, **kw: Any) -> str:
        return "CURRENT_TIMESTAMP"

    def visit_concat_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        return f"{self.process(binary.left, **kw)} || {self.process(binary.right, **kw)}"


class PicodataDDLCompiler(compiler.DDLCompiler):
    """Compiles DDL to Picodata's SQL: the primary key is declared at the end of the table, and there are no foreign keys."""

    def visit_foreign_key_constraint(self, constraint: Any, **kw: Any) -> str:
        raise exc.CompileError("Picodata has no foreign keys")

    def visit_unique_constraint(self, constraint: Any, **kw: Any) -> str:
        raise exc.CompileError("Picodata has no unique constraints; create a unique index")

    def visit_check_constraint(self, constraint: Any, **kw: Any) -> str:
        raise exc.CompileError("Picodata has no check constraints")

    def visit_primary_key_constraint(self, constraint: Any, **kw: Any) -> str:
        # The server names the key.
        names = ", ".join(self.preparer.quote(column.name) for column in constraint)
        return f"PRIMARY KEY ({names})" if names else ""

    def get_column_specification(self, column: Any, **kw: Any) -> str:
        if column.computed is not None or column.identity is not None:
            raise exc.CompileError("Picodata has no computed or identity columns")
        if self.get_column_default_string(column) is not None:
            raise exc.CompileError("Picodata has no server_default; use default")
        name = self.preparer.format_column(column)
        kind = self.dialect.type_compiler_instance.process(column.type, type_expression=column)
        # Columns of the key have to be declared NOT NULL.
        return f"{name} {kind}" + ("" if column.nullable and not column.primary_key else " NOT NULL")

    def post_create_table(self, table: Any) -> str:
        distributed = table.dialect_options["quorate"]["distributed"]
        if not distributed:
            return ""
        if isinstance(distributed, str) and distributed.lower() == "globally":
            return "\nDISTRIBUTED GLOBALLY"
        if not isinstance(distributed, str):
            distributed = ", ".join(map(self.preparer.quote, distributed))
        return f"\nDISTRIBUTED BY ({distributed})"


class PicodataTypeCompiler(compiler.GenericTypeCompiler):
    """Renders type names in SQL; see "Data types" in Picodata's manual."""

    def visit_INTEGER(self, type_: Any, **kw: Any) -> str:
        return "INTEGER"

    visit_BIGINT = visit_SMALLINT = visit_INTEGER

    def visit_FLOAT(self, type_: Any, **kw: Any) -> str:
        return "DOUBLE"

    visit_REAL = visit_DOUBLE = visit_DOUBLE_PRECISION = visit_FLOAT

    def visit_NUMERIC(self, type_: Any, **kw: Any) -> str:
        return "DECIMAL"

    visit_DECIMAL = visit_NUMERIC

    def visit_VARCHAR(self, type_: Any, **kw: Any) -> str:
        return f"VARCHAR({type_.length})" if type_.length else "TEXT"

    visit_CHAR = visit_NVARCHAR = visit_VARCHAR

    def visit_TEXT(self, type_: Any, **kw: Any) -> str:
        return "TEXT"

    visit_CLOB = visit_TEXT

    def visit_BOOLEAN(self, type_: Any, **kw: Any) -> str:
        return "BOOLEAN"

    def visit_datetime(self, type_: Any, **kw: Any) -> str:
        return "DATETIME"

    def visit_TIMESTAMP(self, type_: Any, **kw: Any) -> str:
        return "DATETIME"

    def visit_DATE(self, type_: Any, **kw: Any) -> str:
        return "DATETIME"

    def visit_TIME(self, type_: Any, **kw: Any) -> str:
        raise exc.CompileError("Picodata has no type for a time of day; use DateTime or String")

    def visit_large_binary(self, type_: Any, **kw: Any) -> str:
        raise exc.CompileError("Picodata has no type for bytes that SQL can write")

    visit_BLOB = visit_BINARY = visit_VARBINARY = visit_large_binary

    def visit_JSON(self, type_: Any, **kw: Any) -> str:
        raise exc.CompileError("Picodata's SQL cannot write JSON documents; store them as Text")

    def visit_ARRAY(self, type_: Any, **kw: Any) -> str:
        if (type_.dimensions or 1) > 1:
            raise exc.CompileError("Picodata's arrays have only one dimension")
        return f"{self.process(type_.item_type, **kw)}[]"

    def visit_uuid(self, type_: Any, **kw: Any) -> str:
        return "UUID" if type_.native_uuid else "TEXT"

    def visit_UUID(self, type_: Any, **kw: Any) -> str:
        return "UUID"


class PicodataIdentifierPreparer(compiler.IdentifierPreparer):
    """Quotes identifiers that are Picodata keywords (as listed in its grammar, `query.pest`)."""

    reserved_words = compiler.RESERVED_WORDS | {
        *("begin", "by", "exists", "filter", "inner", "join", "left", "localtime", "localtimestamp"),
        *("option", "outer", "over", "set", "similar", "substring", "values", "window"),
    }


def _literal(value: datetime.date) -> str:
    """Return a point in time as a literal. One without an offset is in UTC, like a parameter."""
    if isinstance(value, datetime.datetime) and value.tzinfo is not None:
        value = value.astimezone(datetime.UTC).replace(tzinfo=None)
    return f"CAST('{value.isoformat()}' AS DATETIME)"


class _DateTime(sqltypes.DateTime):
    """The server stores an instant. A program that wants no offset gets the time in UTC."""

    def result_processor(self, dialect: Any, coltype: object) -> Any:
        if self.timezone:
            return None
        return lambda value: value if value is None else value.replace(tzinfo=None)

    def literal_processor(self, dialect: Any) -> Any:
        return _literal


class _Date(sqltypes.Date):
    """A day is stored as its midnight in UTC."""

    def result_processor(self, dialect: Any, coltype: object) -> Any:
        return lambda value: value if value is None else value.date()

    def literal_processor(self, dialect: Any) -> Any:
        return _literal


class _Document(sqltypes.JSON):
    """The driver returns maps and arrays as documents, not as their text."""

    def result_processor(self, dialect: Any, coltype: object) -> Any:
        return None


# Types, by their names in `_pico_table`.
_TYPES: dict[str, Callable[[], sqltypes.TypeEngine[Any]]] = {
    "boolean": sqltypes.BOOLEAN,
    "integer": sqltypes.INTEGER,
    "unsigned": sqltypes.INTEGER,
    "double": sqltypes.FLOAT,
    "decimal": sqltypes.DECIMAL,
    "string": sqltypes.TEXT,
    "text": sqltypes.TEXT,
    "uuid": sqltypes.UUID,
    # An instant.
    "datetime": partial(sqltypes.DateTime, timezone=True),
    "map": sqltypes.JSON,
    "array": sqltypes.JSON,
    "any": sqltypes.JSON,
}


def _reflected(name: str) -> sqltypes.TypeEngine[Any]:
    if name.endswith("[]"):
        return sqltypes.ARRAY(_reflected(name.removesuffix("[]")))
    return _TYPES.get(name, sqltypes.NullType)()


class PicodataDialect(OverQuorate, default.DefaultDialect):
    """The SQLAlchemy dialect for Picodata."""

    name = "quorate"
    driver = "picodata"
    statement_compiler = PicodataCompiler
    ddl_compiler = PicodataDDLCompiler
    type_compiler_cls = PicodataTypeCompiler
    preparer = PicodataIdentifierPreparer
    supports_statement_cache = True
    supports_alter = False
    supports_comments = False
    supports_sequences = False
    supports_native_boolean = True
    supports_native_decimal = True
    supports_native_uuid = True
    supports_default_values = False
    supports_empty_insert = False
    supports_multivalues_insert = True
    supports_sane_multi_rowcount = True
    postfetch_lastrowid = False
    insert_returning = False
    update_returning = False
    delete_returning = False
    use_insertmanyvalues = False
    colspecs = {sqltypes.DateTime: _DateTime, sqltypes.Date: _Date, sqltypes.JSON: _Document, sqltypes.ARRAY: Array}
    construct_arguments = [(schema.Table, {"distributed": None})]

    def __init__(self, **kwargs: Any) -> None:
        super().__init__(**kwargs)
        # Connections for which the program has requested AUTOCOMMIT.
        self._for_good: WeakSet[Any] = WeakSet()

    # Whether the server has transactions. The first connection finds out.
    _has_transactions: bool | None = None

    def connect(self, *cargs: Any, **cparams: Any) -> Any:
        parent: Any = super()
        if "transactions" in cparams:
            return parent.connect(*cargs, **cparams)
        if self._has_transactions is not False:
            # Otherwise the driver goes by the scheme, and refuses to begin a transaction.
            connection = parent.connect(*cargs, transactions=True, transaction_guard=False, **cparams)
            if self._has_transactions is None:
                connection.begin()
                self._has_transactions = connection.in_transaction
                connection.rollback()
            if self._has_transactions:
                return connection
            connection.close()
        return parent.connect(*cargs, transactions=False, **cparams)

    def initialize(self, connection: Any) -> None:
        # The server is not queried, because it has no catalogue.
        self.server_version_info = None
        self.default_schema_name = None
        self.default_isolation_level = self.get_isolation_level(connection.connection)

    def do_begin(self, dbapi_connection: Any) -> None:
        """Do nothing: if the server supports transactions, the first statement begins one."""

    def do_rollback(self, dbapi_connection: Any) -> None:
        """Roll back. If the server has no transactions, report any writes that cannot be undone. SQLAlchemy also rolls
        back whenever a connection returns to its pool."""
        connection = self.own(dbapi_connection)
        if connection.pool.has_transactions:
            dbapi_connection.rollback()
        elif connection.take_written() and connection not in self._for_good:
            unsettled.tell()

    def do_ping(self, dbapi_connection: Any) -> bool:
        dbapi_connection.ping()
        return True

    def get_isolation_level_values(self, dbapi_connection: Any) -> Any:
        has_transactions = self.own(dbapi_connection).pool.has_transactions
        return [_READ_COMMITTED, "AUTOCOMMIT"] if has_transactions else ["AUTOCOMMIT"]

    def get_isolation_level(self, dbapi_connection: Any) -> Any:
        return "AUTOCOMMIT" if dbapi_connection.autocommit else _READ_COMMITTED

    def set_isolation_level(self, dbapi_connection: Any, level: Any) -> None:
        connection = self.own(dbapi_connection)
        if connection.pool.has_transactions:
            connection.autocommit = level == "AUTOCOMMIT"
        else:
            # There is only one level, and a program that requests it knows that.
            self._for_good.add(connection)

    def reset_isolation_level(self, dbapi_conn: Any) -> None:
        self._for_good.discard(self.own(dbapi_conn))
        if self.own(dbapi_conn).pool.has_transactions or self._on_connect_isolation_level is not None:
            parent: Any = super()
            parent.reset_isolation_level(dbapi_conn)

    def is_disconnect(self, e: Any, connection: Any, cursor: Any) -> bool:
        return has_lost_server(e)

    def _table(self, connection: Any, name: str, column: str) -> Any:
        """Return a column of the row for a table in `_pico_table`."""
        row = connection.exec_driver_sql(f"SELECT {column} FROM _pico_table WHERE name = ?", (name,)).first()
        if row is None:
            raise exc.NoSuchTableError(name)
        return row[0]

    @reflection.cache
    def get_table_names(self, connection: Any, schema: str | None = None, **kw: Any) -> Any:
        names = connection.exec_driver_sql("SELECT name FROM _pico_table").scalars().all()
        return sorted(name for name in names if not name.startswith("_pico_"))

    @reflection.cache
    def has_table(self, connection: Any, table_name: str, schema: str | None = None, **kw: Any) -> bool:
        found = connection.exec_driver_sql("SELECT id FROM _pico_table WHERE name = ?", (table_name,)).first()
        return found is not None

    @reflection.cache
    def get_columns(self, connection: Any, table_name: str, schema: str | None = None, **kw: Any) -> Any:
        columns = self._table(connection, table_name, "format")
        return [
            {
                "name": column["name"],
                "type": _reflected(column["field_type"]),
                "nullable": column["is_nullable"],
                "default": None,
            }
            for column in columns
            # The server's own column, which no statement names.
            if column["name"] != "bucket_id"
        ]

    def _indexes(self, connection: Any, table_name: str) -> Any:
        """Yield the number, the name, the options and the column names of each index of a table."""
        number = self._table(connection, table_name, "id")
        text = "SELECT id, name, opts, parts FROM _pico_index WHERE table_id = ? ORDER BY id"
        # All rows are read before the first is used, because the connection may run another query meanwhile.
        for index, name, options, parts in connection.exec_driver_sql(text, (number,)).all():
            # A part has the name of a column, its type and more.
            yield index, name, options, [part[0] for part in parts]

    @reflection.cache
    def get_pk_constraint(self, connection: Any, table_name: str, schema: str | None = None, **kw: Any) -> Any:
        for index, name, _, columns in self._indexes(connection, table_name):
            if index == 0:
                return {"name": name, "constrained_columns": [one for one in columns if one != "bucket_id"]}
        return {"name": None, "constrained_columns": []}

    @reflection.cache
    def get_indexes(self, connection: Any, table_name: str, schema: str | None = None, **kw: Any) -> Any:
        found = []
        for index, name, options, columns in self._indexes(connection, table_name):
            if index != 0:
                unique = any(one.get("unique") for one in options)
                found.append({"name": name, "column_names": columns, "unique": unique})
        return found

    @reflection.cache
    def get_table_options(self, connection: Any, table_name: str, schema: str | None = None, **kw: Any) -> Any:
        """Return how the rows are distributed, in the form that `Table` accepts: `quorate_distributed`."""
        distribution = self._table(connection, table_name, "distribution")
        if distribution == "Global" or "Global" in distribution:
            return {"quorate_distributed": "globally"}
        columns = distribution.get("ShardedImplicitly", [()])[0]
        quoted = map(self.identifier_preparer.quote, columns)
        return {"quorate_distributed": ", ".join(quoted)} if columns else {}

    def get_foreign_keys(self, connection: Any, table_name: str, schema: str | None = None, **kw: Any) -> Any:
        return []

    def get_unique_constraints(self, connection: Any, table_name: str, schema: str | None = None, **kw: Any) -> Any:
        return []

    def get_view_names(self, connection: Any, schema: str | None = None, **kw: Any) -> Any:
        return []


dialect = PicodataDialect
