"""The DB-API (PEP 249) Cursor class."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from copy import copy
from ctypes import byref
from time import monotonic
from typing import TYPE_CHECKING, Any

from quorate import _declarations as c
from quorate import _script
from quorate._adapters import SQLITE_ADAPTERS, adapters
from quorate._closing import Closing
from quorate._description import CursorBase, types_of
from quorate._description import Description as Description
from quorate._documents import parsing
from quorate._errors import Error, InterfaceError, NotSupportedError, ProgrammingError, conceal, invoke
from quorate._library import library, shown
from quorate._local import read_locally
from quorate._many import BATCH as BATCH
from quorate._many import Many
from quorate._owner import Owner, RowsHandle
from quorate._query import FIRST_ROWS, by_position, marshalled
from quorate._rows import MAX_ROWS, CursorReader, Reader, Whole, is_of_row
from quorate._settings import Refused
from quorate._statements import read
from quorate._values import Parameters, adapted, encode
from quorate.arrow import ArrowRows
from quorate.copying import Copying
from quorate.rows import RowFactory, RowMaker, maker_of, tuple_row

if TYPE_CHECKING:
    # Only the type of the public attribute `connection`. What a cursor needs of its connection is in Session.
    from quorate.connection import Connection

_REPLACED = "the cursor was closed or has run another statement while its rows were being fetched"


class Cursor(Owner, CursorBase, ArrowRows, Copying, Closing):
    """Runs statements on its connection, and holds the rows of the last one. Only one thread at a time may use it.

    The rows of `stream`, and of a query on dqlite, arrive as they are fetched. If another statement is run on the connection
    before that, the engine keeps a large rest. Any other rest is first received, into a temporary file if it is large.
    """

    _session: Connection
    format = Refused("the driver chooses between text and binary for each type")
    _is_plain = False
    """Whether the cursor is the driver's own, to which no adapters and converters apply."""
    _number = 0
    """The number of the last statement among those of the connection."""
    _declared: Sequence[str] = ()
    """The declared types of the columns, if converters need them."""
    _row_factory: RowFactory = staticmethod(tuple_row)
    _streams = False
    """Whether `execute` returns with the first rows, as `stream` does."""
    _counts_rows = False
    """Whether the rows of the last statement are counted although it may be a query."""
    _is_fetching = False
    _fetch_began = 0.0
    _operation = ""
    _lastrowid: int | None = None
    _returned_id = 0
    _rowcount = -1
    """The number for a statement without rows."""
    _step = FIRST_ROWS
    _description: tuple[Description, ...] | None = None

    def __init__(self, connection: Connection, row_factory: RowFactory | None = None) -> None:
        self.connection = self._session = connection
        self._make: RowMaker | None = tuple
        if row_factory is not None or connection.row_factory is not tuple_row or type(self) is not Cursor:
            self.row_factory = row_factory or connection.row_factory
        self._closed = self._was_used = False
        self._reader: Reader | None = None
        self._rows: list[tuple[Any, ...]] = []
        self._next = 0

    @property
    def row_factory(self) -> RowFactory:
        """The row factory for rows fetched from now on. Set it to None to get tuples."""
        return self._row_factory

    @row_factory.setter
    def row_factory(self, value: RowFactory | None) -> None:
        if value is not None and not callable(value):
            raise ProgrammingError(f"row_factory is {shown(value)}; it must be a function, such as quorate.dict_row")
        self._row_factory = value or tuple_row
        self._make = None

    @property
    def rowcount(self) -> int:
        """The number of rows that the last statement inserted, updated or deleted, or -1 for other statements. On PostgreSQL,
        a query has the number of its rows, unless it is a stream."""
        reader, connection = self._reader, self._session
        if reader is None or not reader.columns:
            return self._rowcount
        if not self._counts_rows and not read(self._operation, connection.pool._is_dqlite).writes:
            return self._rowcount
        if reader.total is None and reader.is_whole:
            return len(self._rows)
        if isinstance(reader, CursorReader) and not reader.count() and not connection.closed:
            connection._do(c.STEP_KEEP_ROWS)
            reader.count()
        return -1 if reader.total is None else reader.total

    @property
    def lastrowid(self) -> int | None:
        """On dqlite, the rowid of the connection's most recently inserted row.

        It is updated by each statement that returns no rows, and by INSERT with RETURNING.
        """
        reader = self._reader
        if reader is None or not reader.columns or not self._session.pool._is_dqlite or self.rowcount < 0:
            return self._lastrowid
        return reader.last_insert_id or self._returned_id or None

    @lastrowid.setter
    def lastrowid(self, value: int | None) -> None:
        self._lastrowid, self._was_used = value, True

    @property
    def description(self) -> tuple[Description, ...] | None:
        """A 7-item tuple for each column: its name, its type and five Nones. None if the last statement returns no
        rows.

        In dqlite, types belong to values, not columns, so the type is None, as with Python's sqlite3, or STRING if
        there are no rows. On PostgreSQL and Picodata it is the type of the first value that is not NULL, or the
        declared type if the first rows have no such value. Decimal is reported as NUMBER and datetime as DATETIME;
        these type objects compare equal to the Python types.

        This fetches the first rows to inspect them, so read it after `fetch_arrow_table`, not before.
        """
        reader = self._reader
        if self._description is None and reader is not None and reader.columns:
            if not (rows := self._rows):
                with self._session._turn:
                    rows = reader.peek(self._step)
            self._description = tuple(map(Description, self._names(), types_of(reader, rows, self._session.pool._is_dqlite)))
        return self._description

    def _names(self) -> tuple[str, ...]:
        names, converters = () if self._reader is None else self._reader.names, self._session._converters
        return names if converters is None else converters.names(names)

    def _type_names(self) -> Sequence[str] | None:
        return self._reader.layout.type_names if self._reader else None

    def execute(self, operation: str, parameters: Parameters = ()) -> Cursor:
        """Run one statement; `?` is a parameter placeholder. Return the cursor itself.

        Block until the statement has ended, at most for the connection's timeout, and raise its error, at whichever row or
        at its commit. A large result is kept in a temporary file; see `stream`. Only a query of dqlite or Picodata, which can
        neither write nor lock, returns with its first rows.

        Outside of autocommit, a statement may first begin a transaction; see Connection.
        """
        connection = self._session
        if self._closed or connection._handle is None:
            self._check()
        if connection._unsent:
            connection._send_unsent(is_statement=True)
        if self._was_used:
            self._forget()
        self._was_used = True
        given = parameters
        if type(parameters) is dict and type(operation) is str and connection.pool._is_dqlite:
            parameters = by_position(operation, parameters)
        is_simple: object = connection._query.local
        if (converters := connection._converters) is not None or connection._parse_json is not None:
            self._make, is_simple = None, is_simple and converters is None
        if is_simple and (found := read_locally(connection, operation, parameters)):
            self._reader, self._rows, self._number = found
            self._operation = operation
            return self
        if connection._notify_handlers:
            connection._raise_missed()
        # Only an adapter of the program can apply to a value that marshal takes.
        values = None if adapters else marshalled(operation, parameters)
        if values is None:
            # An error names the parameter as it was given.
            parameters = given
            if not self._is_plain:
                parameters = self._adapted(parameters, operation)
            values = marshalled(operation, parameters) or encode(parameters, operation, connection.pool._table)
        try:
            if not connection._turn.run(self._run, operation, values):
                with connection._turn:
                    self._run(operation, values)
        except BaseException as error:
            connection._note_failure(error)
            raise
        if connection._notify_handlers:
            connection._call_notify_handlers()
        return self

    def stream(self, operation: str, parameters: Parameters = ()) -> Iterator[Any]:
        """Run a query, and yield its rows as they arrive, in constant memory and without a file. As in psycopg, nothing is sent
        before the first row is requested. The timeout applies to each wait for rows.

        The query has its locks, and outside of a transaction its commit, only after the last row. If the loop is left early,
        the rest is discarded as by `close`, which may wait for it unless `Connection.cancel` was called.
        """
        streams, self._streams = self._streams, True
        try:
            self.execute(operation, parameters)
        finally:
            self._streams = streams
        number, reader = self._number, self._reader
        try:
            for row in self:
                yield row
                if number != self._number or reader is not self._reader:
                    raise self._misuse(_REPLACED)
        finally:
            if reader is self._reader and reader is not None and reader._handle is not None and not self._session.closed:
                try:
                    self._drop()
                except Error as error:
                    # Python prints it if the program has only dropped the stream.
                    conceal(error)
                    raise

    def _adapted(self, parameters: Parameters, operation: str) -> Parameters:
        connection = self._session
        defaults = SQLITE_ADAPTERS if connection._converters else None
        return adapted(parameters, operation, connection.pool._is_dqlite, defaults)

    def _run(self, operation: str, values: Any) -> None:
        connection, converters, found = self._session, self._session._converters, None
        if converters is None or self._is_plain:
            converters = None
        elif converters.derived is not None:
            found = converters.derived.of(operation, connection._plain_list)
        query, begin = connection._query, c.BEGIN_NEVER if connection._autocommit else connection._mode
        self._number = query.count + 1
        reader, rows, affected, self._returned_id = query.run(connection, operation, values, begin, self._streams)
        if converters is not None and reader.columns:
            self._declared = converters.declared(operation, reader.layout.type_names, found, connection._plain_list)
        self._reader, self._operation = reader, operation
        if reader.columns:
            self._next, self._rows = 0, rows
            self._counts_rows = connection.pool._is_postgres and not self._streams
            return
        # SQLite keeps the count of the previous statement if the current one cannot write rows. PostgreSQL also has a
        # count for MERGE, COPY and others.
        is_dqlite = connection.pool._is_dqlite
        statement = read(operation, is_dqlite)
        counts = statement.writes or (not is_dqlite and (affected > 0 or (statement.may_select and self._has_selected())))
        self._rowcount = affected if counts else -1
        self._lastrowid = self._returned_id or None
        if affected > 0 or not statement.writes:
            connection._written = True

    def _has_selected(self) -> bool:
        """Return whether the last statement was one like CREATE TABLE AS."""
        if not self._session.pool._is_postgres:
            return False
        tag = c.CommandTag()
        try:
            invoke(library.quorate_connection_command_tag, self._session._handle, byref(tag))
        except NotSupportedError:
            # With `exactly_once` there is no tag, so such a statement without rows has no count.
            return False
        return bool(tag.text.startswith(b"SELECT "))

    def executemany(self, operation: str, seq_of_parameters: Iterable[Parameters]) -> Cursor:
        """Run one statement with each set of parameters, several hundred in one round trip. Rows that the statements
        return are discarded, and counted in `rowcount`.

        All of them run in one transaction, even in autocommit: if one fails, nothing is written. Picodata has no
        transactions, so there the other statements of the same round trip are still applied. The first error is raised;
        its `rows_written` says how many rows were written, and its `row_outcomes` says which. Inside your own
        transaction, if other rows were written and the transaction can still be committed, as on dqlite, the error's
        outcome is UNKNOWN: roll the transaction back.

        If an iterator uses the connection for more than a fetch, the rows that it has given run first.

        The timeout applies to each round trip; BEGIN is a part of the first, and COMMIT of the last.
        """
        self._check()
        self._forget()
        if not isinstance(operation, str):
            raise TypeError(f"a statement must be a str, not {shown(operation)}")
        if (adapters or self._session._converters) and not self._is_plain:
            seq_of_parameters = (self._adapted(parameters, operation) for parameters in seq_of_parameters)
        many = Many(self._session, operation)
        many.run(seq_of_parameters)
        self._rowcount = many.rows
        self.lastrowid = many.last_insert_id or None
        return self

    def executescript(self, script: str) -> Cursor:
        """Run several statements without parameters, in order, and discard their rows. Return the cursor itself.

        As in sqlite3, an open transaction is committed first, unless it was started by `begin` or a `transaction` block is
        open, and each statement is then committed separately, unless the script has BEGIN. The timeout applies to each
        round trip. The first error stops the script, and its message has the line number; its outcome is UNKNOWN if
        statements before it may have written something.
        """
        self._check()
        text = _script.encode(script)
        self._session._send_unsent(is_statement=True)
        self._forget()
        with self._session._turn:
            state = self._session._state()
            if (not state.transaction or state.is_implicit) and not self._session._blocks:
                self._session.commit()
            _script.run(self, text, self.execute)
        return self

    def _fetch_more(self, rows: int) -> bool:
        """Fetch rows into the empty buffer. Return false if there are no more."""
        self._check_not_exported()
        reader = self._reader
        if reader is None or not reader.columns:
            raise self._misuse("the last statement returned no rows, or no statement was run")
        if reader.is_whole:
            return False
        if self._is_fetching and self._session._turn.is_mine:
            raise ProgrammingError("the cursor is fetching rows in the call that this one has interrupted; use another cursor")
        try:
            self._is_fetching = True
            with self._session._turn:
                if self._next < len(self._rows):
                    # A signal handler or a finalizer has just fetched them.
                    return True
                if reader.done:
                    self._check_reader(reader)
                    return False
                self._next, self._rows = 0, []
                query, self._session._turn.began = self._session._query, self._fetch_began
                if query.is_cancelled and isinstance(reader, CursorReader) and not reader.count():
                    query.is_cancelled = False
                    self._session._turn.cancel()
                found = reader.fetch(rows)
                self._check_reader(reader)
                self._rows = found
        except Error:
            self._check_reader(reader)
            raise
        finally:
            self._is_fetching = False
        return bool(found)

    def _check_reader(self, reader: Reader | None) -> None:
        """Keep a part of the rows from passing for all, or for those of another statement."""
        if reader is not self._reader:
            raise self._misuse(_REPLACED)

    def _maker(self) -> RowMaker:
        """Choose the function that makes the rows of this result, at the first of them."""
        converters = self._session._converters
        make = tuple if self._row_factory is tuple_row else maker_of(self.row_factory, self._names(), self)
        if converters is not None and not self._is_plain:
            assert self._reader is not None
            make = converters.before(make, self._reader.names, self._declared)
        if self._session._parse_json is not None and self._reader is not None:
            make = parsing(make, self._reader.layout.numbers, self._session._parse_json)
        self._make = make
        return make

    def fetchone(self) -> Any:
        """Return the next row, or None if there are no more.

        Raise DataError if the row has a value that Python cannot represent. The row is skipped, and the next call
        continues after it.
        """
        if (self._next >= len(self._rows) or self._session._handle is None) and not self._fetch_next():
            return None
        try:
            row = self._rows[self._next]
        except IndexError:
            # A signal handler or a finalizer has just used the cursor.
            return Cursor.fetchone(self)
        self._next += 1
        maker = self._make or self._maker()
        return row if maker is tuple else maker(row)

    def _fetch_next(self) -> bool:
        """Fetch rows for an iteration, each time more of them. Return false if there are no more."""
        self._check()
        self._fetch_began = monotonic()
        if not self._fetch_more(self._step):
            return False
        self._step = min(4 * self._step, MAX_ROWS)
        return True

    def fetchmany(self, size: int | None = None) -> list[Any]:
        """Return the next `size` rows (default `arraysize`), or fewer if there are no more."""
        self._check()
        return self._fetch(self.arraysize if size is None else size)

    def fetchall(self) -> list[Any]:
        """Return all remaining rows.

        Raise DataError if a row has a value that Python cannot represent. That row is skipped, and the next call
        returns the others, including those before it. The same is true for `fetchmany`.
        """
        self._check()
        return self._fetch(None)

    def _fetch(self, wanted: int | None) -> list[Any]:
        number, reader = self._number, self._reader
        if reader is None or not reader.columns:
            self._fetch_more(0)
        if wanted is None and reader is not None and reader.is_whole and self._stream is None:
            rows, self._next = self._rows[self._next :], len(self._rows)
        else:
            rows = self._collect(wanted)
        if reader is not self._reader or number != self._number:
            raise self._misuse(_REPLACED)
        maker = self._make or self._maker()
        return rows if maker is tuple else list(map(maker, rows))

    def _collect(self, wanted: int | None) -> list[tuple[Any, ...]]:
        rows: list[tuple[Any, ...]] = []
        self._fetch_began = monotonic()
        try:
            while wanted is None or len(rows) < wanted:
                more = MAX_ROWS if wanted is None else wanted - len(rows)
                if self._next >= len(self._rows) and not self._fetch_more(more):
                    break
                end = len(self._rows) if wanted is None else self._next + more
                rows += self._rows[self._next : end] if self._next or end < len(self._rows) else self._rows
                self._next = min(end, len(self._rows))
        except Error as error:
            if is_of_row(error):
                self._next, self._rows = 0, rows
            raise
        return rows

    def __next__(self) -> Any:
        # Like fetchone, which returns None at the end. The row factory may also return None, for a row.
        if (self._next >= len(self._rows) or self._session._handle is None) and not self._fetch_next():
            raise StopIteration
        try:
            row = self._rows[self._next]
        except IndexError:
            # A signal handler or a finalizer has just used the cursor.
            return Cursor.__next__(self)
        self._next += 1
        maker = self._make or self._maker()
        return row if maker is tuple else maker(row)

    def _take_reader(self) -> Reader:
        self._check()
        reader = self._reader
        if reader is None or not reader.columns:
            raise self._misuse("the last statement returned no rows, or no statement was run")
        if self._next or not reader.untouched:
            raise self._misuse("the rows were fetched already; run the statement again to read them as Arrow")
        if type(reader) is Whole and reader.total is None:
            # The export changes it.
            self._reader = reader = copy(reader)
            reader.total = reader._count = reader._first_count = len(self._rows)
        return reader

    def _take_handle(self, reader: Reader) -> RowsHandle:
        self._check_last()
        handle = RowsHandle()
        self._session._do(c.STEP_RENEW_ROWS)
        invoke(library.quorate_connection_rows_again, self._session._handle, byref(handle))
        self._rows = []
        reader.take_handle()
        self._check_last()
        return handle

    def _check_last(self) -> None:
        if self._number != self._session._query.count:
            raise self._misuse("the connection has run another statement since; run this one again to read its rows as Arrow")

    def _inside(self) -> Any:
        return self._session._turn

    def _forget(self) -> None:
        self._description, self._step = None, FIRST_ROWS
        self._was_used = True
        self._make = tuple if self._row_factory is tuple_row else None
        self._rowcount, self._lastrowid = -1, None
        if self._reader is not None:
            self._drop()

    def _drop(self) -> None:
        reader, self._reader = self._reader, None
        self._rows, self._next, self._stream = [], 0, None
        # Beneath a signal handler, they are left to the next statement.
        if reader is not None and not reader.done and (rest := reader.take_handle()) and not self._session._is_interrupted():
            with self._session._turn:
                query = self._session._query
                if query.is_cancelled and self._number == query.count and not self._session.pool._is_dqlite:
                    query.is_cancelled = False
                    self._session._turn.cancel()
                self._session._call(library.quorate_cursor_close, rest)

    def _check(self) -> None:
        if self._closed:
            raise InterfaceError("the cursor was closed")
        self._session._check()

    @property
    def closed(self) -> bool:
        """Whether `close` has been called."""
        return self._closed

    def close(self) -> None:
        """Discard the remaining rows. The cursor can no longer be used, but its `rowcount` and `lastrowid` remain
        readable.

        Raise the error if a stream outside of a transaction fails after the rows that were fetched.
        """
        if not self._closed:
            self._closed = True
            reader = self._reader
            is_received = self._counts_rows and not self._session.closed and not self._session._is_interrupted()
            if reader is not None and (not isinstance(reader, CursorReader) or reader.count() or is_received):
                self._rowcount, self._lastrowid = self.rowcount, self.lastrowid
            if not self._session.closed:
                self._drop()

    def setinputsizes(self, sizes: Any) -> None:
        """Do nothing, as PEP 249 allows."""

    def setoutputsize(self, size: int, column: int | None = None) -> None:
        """Do nothing, as PEP 249 allows."""
