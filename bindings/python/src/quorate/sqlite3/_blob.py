"""Access to parts of a value, as with sqlite3's `blobopen`.

A blob is an open result whose rows are the parts of its value. So it has one version, and holds no lock. While that result is
parked on the engine, any part is read through its blob of SQLite: see `blobs.c`. Otherwise its rows are received, and kept.

Other servers, and values that SQLite does not open, need `substr` and an UPDATE of the whole value. A table on which that would
have other effects is refused.

The node tells whether the rowid has passed to another row: see `_blob_row`. Older nodes do not, nor does a new leader.
For these, a blob also looks for its row after a DELETE; that learns no further case.
"""

from __future__ import annotations

import operator
import os
import re
import sys
import weakref
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from typing import Any, NoReturn, SupportsIndex, TypeVar, overload

from quorate._errors import Error, mark_unknown
from quorate._statements import Statement, quoted, read
from quorate.sqlite3._blob_row import GONE, UNSURE, BlobRow
from quorate.sqlite3._exceptions import NotSupportedError, OperationalError, ProgrammingError, translated
from quorate.sqlite3._session import Session

T = TypeVar("T")

# SQLite's codes, and the largest offset, which is a C int.
_ERROR, _ABORT, _READONLY = 1, 4, 8
_LARGEST = 2**31 - 1
# In bytes: the parts in which a value is received, those of `substr`, which loads all of it each time, and how much
# of it a write compares.
_PART, _SUBSTRING, _CHECKED = 1 << 16, 1 << 24, 1 << 16
# The driver receives so many bytes of a result before it parks the rest.
_UNPARKED = 1 << 20
# A statement of savepoints whose name is certain: only keywords precede it, and no comment follows.
_SAVEPOINT = re.compile(r'\s*(?:\w+\s+)+("?)(?P<name>\w+)\1[\s;]*', re.ASCII)


def _failure(text: str, code: int = _ERROR) -> OperationalError:
    return OperationalError(text, kind="database", code=code)


def _bytes_of(data: Any) -> bytes:
    view = memoryview(data)
    if not view.c_contiguous:
        raise BufferError("the buffer is not C-contiguous; pass bytes(buffer)")
    return bytes(view)


def _may_move_rows(text: Statement, table: str) -> bool:
    """Return whether a statement may free the name of a table for another, or number its rows anew. No hook reports that."""
    if text.command not in ("DROP TABLE", "ALTER TABLE"):
        return text.command == "VACUUM"
    words = set(re.findall(r"\w+", text.sql.lower()))
    return words.issuperset(re.findall(r"\w+", table.lower())) and (text.command == "DROP TABLE" or "rename" in words)


class Blob:
    """A BLOB or TEXT value of one row, as a file of fixed length and as a sequence of bytes. `Connection.blobopen` opens it.

    It has the value that was there when it was opened, until its connection changes that or begins a transaction. An access
    that would mix two versions raises OperationalError.
    """

    _session: Session
    _is_closed: bool
    _is_read_only: bool
    _position: int
    _length: int
    _type: str
    _table: str
    _column: str
    _row: int
    _names: tuple[str, str, str, int]
    _value: bytearray
    """As much of it as was received."""
    _rest: Any = None
    """The cursor of the other parts."""
    _is_native = _writes_in_place = True
    _last_write = range(0)
    _obstacle: str | None = None
    """Why an UPDATE cannot stand for a write."""
    _number = 0
    """Names the blob on the node, as long as that may be open."""
    _window = 0, b""
    """The parts that were last read from that, with their offset."""
    _hashes: dict[int, int]
    """Those of all such parts, by their offsets."""
    _is_linked: bool
    """Whether a statement may change the table without naming it."""
    _has_written = False
    """Whether the connection may have changed the table since the last read."""
    _has_read = False
    """Whether what the program writes may rest on this version of the value."""
    _is_in_doubt = False
    """Whether the connection has written since the whole value was last seen."""
    _may_be_behind = False
    """Whether a transaction may have begun since this version was read."""
    _used: dict[int, int]
    """The start of each range that the program has read or written, by its end."""
    _is_deleted = False
    """Whether the row was seen to be gone, so that its rowid may be another's."""
    _is_undoable = False
    """Whether that was in the current transaction."""
    _savepoints: list[str]
    """Open savepoints that are known to be later. A rollback to one does not bring the row back."""
    _identity: BlobRow
    _first_sum: int | None = None
    """The checksum of the value before the blob's first write, if its row may be new."""
    _moved_sum: int | None = None
    """That of the stored value before a statement that may have moved all rows."""
    _is_writing = False
    """Whether the current access is a write."""

    def __new__(cls, *arguments: object, **options: object) -> Blob:
        raise TypeError(f"cannot create '{cls.__module__}.{cls.__name__}' instances: call Connection.blobopen")

    def _check(self) -> None:
        self._session._open()
        if self._is_closed:
            raise ProgrammingError("Cannot operate on a closed blob.")

    def _note(self, sql: str, may_change: bool, is_between_transactions: bool) -> bool:
        """The connection is about to run a statement. Return whether it may delete the row, or decide on its deletion."""
        self._may_be_behind |= is_between_transactions
        text = read(sql, True)
        if not text.only_reads and text.command not in ("COMMIT", "ROLLBACK"):
            self._settle_move()
        if self._moved_sum is None and _may_move_rows(text, self._names[1]):
            stored, self._has_written = self._stored_sum(), True
            self._moved_sum = self._sum_before_writes() if stored is None else stored
        if self._is_undoable and (native := self._session._native) is not None:
            self._has_written = True
            if text.command != "ROLLBACK":
                self._is_undoable = not native.closed and native.in_transaction
            elif not re.search(r"\bto\b", sql, re.IGNORECASE):
                self._is_deleted = self._is_undoable = False
            return self._is_undoable and text.command in ("COMMIT", "SAVEPOINT", "RELEASE", "ROLLBACK")
        if not may_change:
            return False
        self._is_linked = self._is_linked or not text.writes
        if not self._is_linked and not re.search(rf"\b{self._names[1]}\b", sql, re.IGNORECASE):
            return False
        self._has_written = True
        return not self._is_deleted and text.command == "DELETE"

    def _settle_move(self) -> None:
        """Recognise the row by its value, before the connection can change that. Amid a rebuild, the table is missing."""
        if self._moved_sum is not None and self._stored_sum() == self._moved_sum:
            self._moved_sum = None

    def _note_success(self, sql: str) -> None:
        """Such a statement has run. It may have committed, so this must neither wait nor fail."""
        if not self._is_undoable:
            return
        command = read(sql, True).command
        later, name = self._savepoints, found["name"].lower() if (found := _SAVEPOINT.fullmatch(sql)) else ""
        if command == "COMMIT":
            self._is_undoable = False
        elif command == "SAVEPOINT":
            later += [name] if name else []
        elif name in later:
            del later[later.index(name) + (command == "ROLLBACK") :]
        elif command == "ROLLBACK":
            self._is_deleted = self._is_undoable = False
        else:
            later.clear()

    @staticmethod
    def _look_for_rows(session: Session, blobs: list[Blob]) -> None:
        for table in {blob._table for blob in blobs}:
            its = [blob for blob in blobs if blob._table == table]
            # The table may be gone.
            with suppress(Error):
                in_transaction, rows = session._open().in_transaction, ", ".join(str(blob._row) for blob in its)
                found = set(_ask(session, f"SELECT +_rowid_ FROM {table} WHERE _rowid_ IN ({rows})"))
                for blob in its:
                    blob._is_deleted = (blob._row,) not in found
                    blob._is_undoable, blob._savepoints = blob._is_deleted and in_transaction, []

    def _others(self) -> list[Blob]:
        return [blob for one in self._session._blobs.copy() if (blob := one()) is not None and blob is not self]

    def _take_row(self) -> None:
        self._identity.follow(blob._identity for blob in self._others())
        self._session._follows_rows = self._identity.is_followed

    def _check_row(self, compares: bool = False) -> int | None:
        """Raise if the rowid has passed to another row. Where the node cannot know, as after a table was rebuilt, the value has
        to be the same. Return `changes()`, if the node has told it.

        A read that `compares` the stored bytes with the whole value that it has opened returns those in any case."""
        state, changes = self._identity.state()
        if state == GONE and (self._is_writing or not compares or len(self._value) < self._length):
            gone = _failure("query aborted", _ABORT)
            vars(gone)["__notes__"] = ["The row of the blob was deleted or replaced: open the blob again."]
            raise gone
        # A rollback has undone an UPDATE or a REPLACE. A read then shows the program which value it has.
        is_unsure = state == UNSURE and self._is_writing
        if is_unsure or self._moved_sum is not None:
            known = self._moved_sum, self._sum_before_writes() if state == UNSURE else None
            if (stored := self._stored_sum()) is None or stored not in known:
                raise _failure("query aborted", _ABORT)
            self._moved_sum = None
        if state in (UNSURE, None):
            self._take_row()
        return changes

    def _sum_before_writes(self) -> int | None:
        if self._first_sum is None and self._receive(self._value, self._length):
            self._first_sum = hash(bytes(self._value))
        return self._first_sum

    def _stored_sum(self) -> int | None:
        """Return the checksum of the stored value, or None if it is missing or has another length. This version stays open."""
        twin = object.__new__(Blob)
        vars(twin).update(vars(self), _rest=None)
        try:
            kind, length, value = twin._select()
        except Error as error:
            if error.code != _ERROR:
                raise
            return None
        is_whole = (kind, length) == (self._type, self._length) and twin._receive(value, length)
        # All records that end with their own CRC have the same CRC.
        return hash(bytes(value)) if is_whole else None

    def _where(self) -> str:
        whole = f"CAST({self._column} AS BLOB)"
        # SQLite knows the length of a blob without reading it.
        length = f"length({self._column if self._type == 'blob' else whole})"
        return f"WHERE _rowid_ = {self._row} AND typeof({self._column}) = '{self._type}' AND {length} = {self._length}"

    def _select(self) -> tuple[str | None, int, bytearray]:
        """Begin to read the stored value. Return its type, which is None without a row, its length and its first part."""
        column, row = f"one.{self._column}", f"{self._table} AS one WHERE one._rowid_ = {self._row}"
        size, length, part = _PART, f"octet_length({column})", f"quorate_blob_read(?, ?, ?, ?, ?, part.at, {_PART})"
        if not self._is_native:
            size, whole = _SUBSTRING, f"CAST({column} AS BLOB)"
            length = f"iif(typeof({column}) = 'blob', length({column}), length({whole}))"
            part = f"substr({whole}, part.at + 1, {size})"
        sql = (
            f"WITH RECURSIVE part (at, size) AS (SELECT 0, {length} FROM {row} "
            f"UNION ALL SELECT at + {size}, size FROM part WHERE at + {size} < size) "
            f"SELECT typeof({column}) AS a, part.size AS b, part.at AS c, {part} AS d FROM part CROSS JOIN {row}"
        )
        self._number = int.from_bytes(os.urandom(7), "little") * self._is_native
        try:
            self._rest = _run(self._session, sql, *(*self._names, self._number) * self._is_native)
        except Error as error:
            if error.code != _ERROR or not self._is_native:
                raise
            self._is_native = False
            return self._select()
        with translated:
            kind, total, _, first = self._rest.fetchone() or (None, 0, 0, None)
        return kind, total, bytearray(first or b"")

    def _receive(self, value: bytearray, end: int) -> bool:
        """Add parts to a value until it has `end` bytes. Return false if the result lacks one."""
        # An earlier `interrupt` has found no call to stop.
        self._session._open()._query.is_cancelled = False
        with translated:
            while len(value) < end:
                row = self._rest and self._rest.fetchone()
                if not row or row[2] != len(value):
                    return False
                value += row[3]
            if len(value) == self._length and self._rest:
                self._rest.close()
                self._rest = None
        return True

    def _load(self, end: int) -> None:
        try:
            if self._receive(self._value, end):
                return
        except Error as error:
            # A result does not outlive its node, nor its limit.
            if error.kind in ("cancelled", "timeout"):
                raise
        self._reload(end)

    def _reload(self, end: int) -> None:
        """Go on with the stored value, if that has all bytes that were received so far."""
        self._is_in_doubt = True
        self._check_row(compares=True)
        kind, length, value = self._select()
        end = min(length, max(end, len(self._value), *(at + _PART for at in self._hashes)))
        is_same = (kind, length) == (self._type, self._length) and self._receive(value, end) and value.startswith(self._value)
        if not is_same or any(hash(bytes(value[at : at + _PART])) != one for at, one in self._hashes.items()):
            self._rest, self._number = None, 0
            raise _failure("query aborted", _ABORT)
        self._value, self._is_in_doubt = value, False

    def _read_parked(self, start: int, end: int) -> bytes | None:
        low, window = self._window
        if not low <= start <= end <= low + len(window):
            low = start - start % _PART
            # The node knows this text.
            [(window,)] = _ask(self._session, "SELECT quorate_blob_read(?, ?, ?)", self._number, low, end - low + -end % _PART)
            if window is None:
                self._number = 0
                return None
            self._hashes.update((low + at, hash(window[at : at + _PART])) for at in range(0, len(window), _PART))
            self._window = low, window
        return window[start - low : end - low]

    def _access(self, access: Callable[[], T], places: range, replaces: bool) -> T:
        """Read or write, on the stored version if this one has expired. That must have all bytes that were used so far, apart
        from these `places` if the access `replaces` what the program knows of them."""
        if self._is_deleted:
            raise _failure("query aborted", _ABORT)
        if self._may_be_behind and (self._session._is_promised or self._session._open().in_transaction):
            self._is_in_doubt, self._may_be_behind = True, False
            goes_back = any(start < places.stop and places.start < end for end, start in self._used.items())
            if replaces and self._has_read and (goes_back or (self._last_write and not self._position)):
                # It is no stream but a record, which each transaction reads anew.
                self._used.clear()
        used, may_follow = self._used, self._has_written or self._is_in_doubt
        try:
            result = access()
        except Error as error:
            free = places if replaces else range(0)
            kept = [one for end, start in used.items() for one in ((start, min(end, free.start)), (max(start, free.stop), end))]
            if not (error.code == _ABORT and may_follow and self._follow(kept)):
                raise
            result = access()
        used[places.stop] = min(used.pop(places.start, places.start), used.get(places.stop, places.start))
        return result

    def _follow(self, kept: list[tuple[int, int]]) -> bool:
        """Take the stored version if it has the same bytes in these ranges."""
        self._is_in_doubt = True
        self._check_row()
        kind, length, value = self._select()
        is_whole = (kind, length) == (self._type, self._length) and self._receive(value, length)
        self._rest, self._number = None, 0
        if not is_whole or any(value[start:end] != self._value[start:end] for start, end in kept):
            return False
        self._value, self._hashes, self._has_written, self._is_in_doubt = value, {}, False, False
        return True

    def _read(self, start: int, count: int, replaces: bool = True, is_for_write: bool = False) -> bytes:
        places, self._is_writing = range(start, start + count), is_for_write
        return self._access(lambda: self._read_version(start, count), places, replaces) if places else b""

    def _read_version(self, start: int, count: int) -> bytes:
        has_written, end, self._has_read = self._has_written, start + count, True
        if self._is_in_doubt and not has_written:
            self._reload(end)
        is_far = self._number and not has_written and end > max(len(self._value), _UNPARKED) and count <= _SUBSTRING
        if is_far and (data := self._read_parked(start, end)):
            return data
        self._load(self._length if has_written else end)
        data = bytes(memoryview(self._value)[start:end])
        if has_written:
            # A program that writes between all its reads does not receive the whole value each time.
            self._has_written, self._is_in_doubt = False, True
            if self._stored_part(start, count) != [(data,)]:
                raise _failure("query aborted", _ABORT)
        return data

    def _stored_part(self, start: int, count: int) -> list[tuple[Any, ...]]:
        self._check_row(compares=True)
        rest = f"AS part FROM {self._table} {self._where()}"
        try:
            if self._is_native:
                return _ask(self._session, f"SELECT quorate_blob_read(?, ?, ?, ?, 0, ?, ?) {rest}", *self._names, start, count)
        except Error as error:
            if error.code != _ERROR:
                raise
        return _ask(self._session, f"SELECT substr(CAST({self._column} AS BLOB), ?, ?) {rest}", start + 1, count)

    def _write(self, start: int, data: bytes) -> None:
        if self._is_read_only:
            raise _failure("attempt to write a readonly database", _READONLY)
        if data:
            self._is_writing = True
            self._access(lambda: self._write_version(start, data), range(start, start + len(data)), not self._has_read)

    def _write_version(self, start: int, data: bytes) -> None:
        blobs = [blob for blob in (self, *self._others()) if blob._place() == self._place()]
        for blob in blobs:
            blob._load(self._length)
            if blob._identity.may_be_new:
                blob._sum_before_writes()
            if blob is not self and (blob._moved_sum is not None or blob._identity.may_be_new):
                # After this write, it could no longer recognise its row by the value.
                blob._is_writing = True
                with suppress(OperationalError):
                    blob._check_row()
        # Others may write their own parts. But if one has replaced the last part, this one would complete a mixture.
        written, checked = range(start, start + len(data)), self._last_write
        if not checked or start in checked or checked.start in written:
            checked = written if self._is_in_doubt or self._has_written else range(0)
        parts = checked[:_CHECKED], written if self._has_read else range(0)
        old = [one for part in parts for one in (part.start, bytes(self._value[part.start : part.stop]))]
        # No other thread replaces the row between the check and the write.
        with translated, self._session._open()._turn:
            changes = self._check_row()
            if changes is None and self._is_native:
                [(changes,)] = _ask(self._session, "SELECT changes()")
            is_in_place = self._is_native and self._writes_in_place and self._overwrite(*old, start, data)
            if not is_in_place:
                self._update(old, start, data)
        self._last_write = written
        for blob in blobs:
            blob._value[start : start + len(data)], blob._hashes = data, {}
        try:
            if changes not in (None, 0 if is_in_place else 1):
                _ask(self._session, "SELECT quorate_set_changes(?)", changes)
        except Error as error:
            mark_unknown(error)
            raise

    def _overwrite(self, *arguments: object) -> bool:
        """Return false if SQLite does not open the value."""
        # The function returns NULL, so the UPDATE finds no row. It is there for its lock and its commit.
        # The first call only compares.
        call = "SELECT ifnull({0}, ?6, ?7, 0, x''), {0}, ?8, ?9, ?10, ?11))".format("quorate_blob_write(?1, ?2, ?3, ?4, ?5")
        sql = f"UPDATE {self._table} SET {self._column} = {self._column} WHERE _rowid_ = ({call})"
        try:
            _run(self._session, sql, *self._names, self._length, *arguments)
        except Error as error:
            if error.code != _ERROR:
                raise
            if re.match("no such rowid|cannot open value", error._code_message or ""):
                raise _failure("query aborted", _ABORT) from None
            return False
        return True

    def _update(self, old: Iterable[object], start: int, data: bytes) -> None:
        if self._obstacle:
            raise NotSupportedError(self._obstacle)
        whole = f"CAST({self._column} AS BLOB)"
        value = f"CAST(substr({whole}, 1, ?1) || ?2 || substr({whole}, ?3) AS {self._type})"
        # ABORT overrides a conflict clause of the table, which could delete other rows.
        is_old = f"substr({whole}, ?4 + 1, length(?5)) = ?5 AND substr({whole}, ?6 + 1, length(?7)) = ?7"
        sql = f"UPDATE OR ABORT {self._table} SET {self._column} = {value} {self._where()} AND {is_old}"
        if not _run(self._session, sql, start, data, start + len(data) + 1, *old).rowcount:
            raise _failure("query aborted", _ABORT)
        self._session._uncounted_changes += 1

    def _place(self) -> tuple[bytes, bytes, int, int]:
        # SQLite ignores the case of ASCII letters.
        return self._table.encode().lower(), self._column.encode().lower(), self._row, self._length

    def read(self, length: int = -1, /) -> bytes:
        """Read up to `length` bytes from the current position, or all that are left."""
        self._check()
        length, left = operator.index(length), self._length - self._position
        data = self._read(self._position, left if length < 0 else min(length, left))
        self._position += len(data)
        return data

    def write(self, data: Any, /) -> None:
        """Write at the current position. ValueError: the data would reach beyond the end."""
        self._check()
        data = _bytes_of(data)
        if len(data) > self._length - self._position:
            raise ValueError("data longer than blob length")
        self._write(self._position, data)
        self._position += len(data)

    def seek(self, offset: int, origin: int = os.SEEK_SET, /) -> None:
        """Set the position, counted from the start, the current position or the end."""
        self._check()
        bases = {os.SEEK_SET: 0, os.SEEK_CUR: self._position, os.SEEK_END: self._length}
        if origin not in bases:
            raise ValueError("'origin' should be os.SEEK_SET, os.SEEK_CUR, or os.SEEK_END")
        position = bases[origin] + operator.index(offset)
        if position > _LARGEST:
            raise OverflowError("seek offset results in overflow")
        if not 0 <= position <= self._length:
            raise ValueError("offset out of blob range")
        self._position = position

    def tell(self) -> int:
        """Return the current position."""
        self._check()
        return self._position

    def close(self) -> None:
        """Close the blob. Closing again does nothing."""
        self._session._open()
        self._is_closed, self._value, self._window = True, bytearray(), (0, b"")
        self._session._blobs.discard(weakref.ref(self))
        if self._rest:
            with translated:
                self._rest.close()

    def __len__(self) -> int:
        self._check()
        return self._length

    def _places(self, key: SupportsIndex | slice) -> range:
        self._check()
        if isinstance(key, slice):
            return range(self._length)[key]
        if not hasattr(key, "__index__"):
            raise TypeError("Blob indices must be integers")
        index = operator.index(key)
        if abs(index) > sys.maxsize:
            raise IndexError("cannot fit 'int' into an index-sized integer")
        if not -self._length <= index < self._length:
            raise IndexError("Blob index out of range")
        return range(index % self._length, index % self._length + 1)

    def _span(self, places: range, replaces: bool = True, is_for_write: bool = False) -> tuple[int, bytes]:
        """Return the lowest of the places, and the bytes from there to the highest."""
        low, high = sorted((places[0], places[-1]))
        return low, self._read(low, high + 1 - low, replaces, is_for_write)

    @overload
    def __getitem__(self, key: SupportsIndex) -> int: ...
    @overload
    def __getitem__(self, key: slice) -> bytes: ...
    def __getitem__(self, key: SupportsIndex | slice) -> int | bytes:
        places = self._places(key)
        data = self._span(places)[1][:: places.step] if places else b""
        return data if isinstance(key, slice) else data[0]

    def __setitem__(self, key: SupportsIndex | slice, value: Any) -> None:
        places = self._places(key)
        data = _bytes_of(value) if isinstance(key, slice) else bytes([operator.index(value)])
        if len(data) != len(places):
            raise IndexError("Blob slice assignment is wrong size")
        if places.step == 1:
            self._write(places.start, data)
        elif places:
            # The program does not see these bytes.
            start, old = self._span(places, not self._has_read, is_for_write=True)
            changed = bytearray(old)
            changed[:: places.step] = data
            self._write(start, bytes(changed))

    def __delitem__(self, key: object) -> NoReturn:
        self._check()
        raise TypeError(f"Blob doesn't support {'slice' if isinstance(key, slice) else 'item'} deletion")

    def __iter__(self) -> NoReturn:
        # Python would ask for each byte in turn.
        raise TypeError("a Blob is not iterable; call read")

    def __enter__(self) -> Blob:
        self._check()
        return self

    def __exit__(self, kind: object, error: object, trace: object) -> None:
        self._check()
        self.close()


def open_blob(session: Session, schema: str, table: str, column: str, row: int, is_read_only: bool) -> Blob:
    """Open the value of a column in the row with this rowid."""
    for name in (schema, table, column):
        if not isinstance(name, str):
            raise TypeError(f"the name of a database, table or column must be a str, not {type(name).__name__}")
    row = operator.index(row)
    _check_column(session, schema, table, column)
    blob = object.__new__(Blob)
    if not is_read_only:
        blob._obstacle = _check_writable(session, schema, table, column)
        blob._writes_in_place = not _has_conditions(session, schema, table)
    blob._table, blob._column, blob._row = f"{quoted(schema)}.{quoted(table)}", quoted(column), row
    blob._session, blob._is_closed, blob._is_read_only, blob._position = session, False, is_read_only, 0
    blob._hashes, blob._names, blob._is_linked = {}, (schema, table, column, row), _is_linked(session, schema, table)
    blob._identity = BlobRow(partial(_ask, session), schema, table, row)
    blob._take_row()
    kind, blob._length, blob._value = blob._select()
    if kind is None:
        raise _failure(f"no such rowid: {row}")
    if kind not in ("blob", "text"):
        raise _failure(f"cannot open value of type {kind}")
    if blob._obstacle and not (blob._is_native and blob._writes_in_place):
        raise NotSupportedError(blob._obstacle)
    blob._type, blob._used, blob._may_be_behind = kind, {}, not session._open().in_transaction
    if blob._identity.may_be_new:
        # A rollback brings back what was there before the writes of another blob.
        sums = (one._first_sum for one in blob._others() if one._identity.may_be_new and one._place() == blob._place())
        blob._first_sum = next((one for one in sums if one is not None), None)
    blob._load(0 if blob._is_native else blob._length)
    session._blobs.add(weakref.ref(blob, session._blobs.discard))
    return blob


def _check_column(session: Session, schema: str, table: str, column: str) -> None:
    sql = "SELECT type, wr FROM pragma_table_list(?) WHERE schema = ? COLLATE NOCASE"
    found = _ask(session, sql, table, schema)
    if not found:
        raise _failure(f"no such table: {schema}.{table}")
    kind, lacks_rowid = found[0]
    if kind in ("view", "virtual") or lacks_rowid:
        what = "table without rowid" if lacks_rowid else "view" if kind == "view" else "virtual table"
        raise _failure(f"cannot open {what}: {table}")
    sql = "SELECT name = ? COLLATE NOCASE AS a, name = '_rowid_' COLLATE NOCASE AS b FROM pragma_table_xinfo(?, ?)"
    is_named, hides_rowid = map(any, zip(*_ask(session, sql, column, table, schema)))
    if not is_named:
        raise _failure(f'no such column: "{column}"')
    if hides_rowid:
        raise NotSupportedError(f"blobopen cannot find the rows of {table}, which has a column _rowid_: use substr")


def _is_linked(session: Session, schema: str, table: str) -> bool:
    """Return whether a trigger, a foreign key or a module may write to a table, or its name has several spellings."""
    links = (
        "type = 'trigger' AND instr(lower(sql), lower(?1)) OR tbl_name = ?1 COLLATE NOCASE AND instr(lower(sql), 'references') "
        "OR rootpage = 0 AND ?1 LIKE name || '%' OR ?1 LIKE 'sqlite%'"
    )
    sql = f"SELECT 1 FROM {quoted(schema)}.sqlite_master WHERE {links} UNION SELECT 1 FROM temp.sqlite_master WHERE {links}"
    return not re.fullmatch(r"\w+", table) or bool(_ask(session, sql, table))


def _has_conditions(session: Session, schema: str, table: str) -> bool:
    """Return whether a table may have a CHECK or a partial index, which an UPDATE follows, and SQLite's blobs do not."""
    sql = f"SELECT sql FROM {quoted(schema)}.sqlite_master WHERE type != 'trigger' AND tbl_name = ? COLLATE NOCASE"
    return any(re.search(r"\b(check|where)\b", text or "", re.IGNORECASE) for (text,) in _ask(session, sql, table))


def _check_writable(session: Session, schema: str, table: str, column: str) -> str | None:
    """Raise if SQLite refuses to write to the column. Return why an UPDATE cannot stand for that, or None."""
    # An index on an expression, whose column is -2, may use any column.
    sql = (
        "SELECT 1 FROM pragma_index_list(?1, ?2) AS one, pragma_index_info(one.name, ?2) AS part "
        "WHERE part.name = ?3 COLLATE NOCASE OR part.cid = -2"
    )
    if _ask(session, sql, table, schema, column):
        raise _failure("cannot open indexed column for writing")
    sql = "SELECT sql FROM {}.sqlite_master WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE"
    triggers = [text for place in {quoted(schema), "temp"} for (text,) in _ask(session, sql.format(place), table)]
    if any(re.search(r"\bUPDATE\s+O[NF]\b|\bUPDATE\s*(--|/\*)", text, re.IGNORECASE) for text in triggers):
        return f"a write would fire the UPDATE triggers of {table}: pass readonly=True, or use UPDATE"
    if _ask(session, "PRAGMA encoding") != [("UTF-8",)]:
        return "this blob can be written only in a database in UTF-8: pass readonly=True, or use UPDATE"
    return None


def _run(session: Session, sql: str, *parameters: object) -> Any:
    native = session._open()
    with translated:
        session._begin_owed(sql)
        return session._callbacks.run(native, sql, native._plain_rows, sql, parameters)


def _ask(session: Session, sql: str, *parameters: object) -> list[tuple[Any, ...]]:
    rows: Iterable[tuple[Any, ...]] = _run(session, sql, *parameters)
    with translated:
        return list(rows)
