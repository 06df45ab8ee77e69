"""The reports that the statement hook (`on_statement`) receives for finished statements."""

from __future__ import annotations

import datetime
import decimal
import uuid
from collections.abc import Callable
from ctypes import c_void_p, string_at
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from quorate import _declarations as c
from quorate._errors import Error, ProgrammingError, _read
from quorate._library import library, record_of, text_at, text_of

Attributes = dict[str, str | int | float | bool]
# No text has a NUL after it, so its pointer is read as a number.
_address = c_void_p.from_buffer
_EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)


class SpanEvent(NamedTuple):
    """Something that happened during a Span."""

    name: str
    time_ns: int
    """The timestamp, in nanoseconds since the Unix epoch."""
    attributes: Attributes


class Span(NamedTuple):
    """The data for an OpenTelemetry `client` span that describes a statement. Its start time and duration are in the Report."""

    name: str
    """The command and the first table, such as `INSERT fruit`."""
    attributes: Attributes
    """OpenTelemetry's standard attributes, and quorate's own, whose names begin with `quorate.`."""
    error: str | None
    """The description for the span's `error` status; None on success."""
    events: list[SpanEvent]
    """One event for each retried attempt. Only the first attempts are recorded."""


@dataclass
class Report:
    """A report of a finished statement. You may keep it, but `span` works only while the hook runs."""

    sql: str
    """The SQL string, as the application passed it."""
    parameters: tuple[Any, ...] | dict[str, Any]
    """The parameters as they were sent, if the option `report_values` is on. They are not reported for `executemany`."""
    sets: int
    """The number of sets of parameters: 1, or the rows in one round trip of `executemany`."""
    started_ns: int
    """When the call began, in nanoseconds since the Unix epoch."""
    duration: float
    """The statement's duration in seconds. A query finishes when its rows have been received or closed."""
    wait: float
    """The part of `duration` spent getting a connection: waiting for a free one, finding the leader and connecting."""
    node: str
    """The address of the node or instance of the last attempt; empty if that got no connection."""
    retries: int
    """How often the statement was retried."""
    rows_returned: int
    """The number of rows that were received."""
    rows_changed: int | None
    """The number of rows inserted, updated or deleted. None after an error, or if the rows or the result were not read
    far enough to get the count."""
    error: Error | None
    """The error, with the outcome of the statement; None after success."""
    is_grouped: bool
    """Whether the write was part of a group commit."""
    is_settled: bool
    """Whether the response to the write was lost, and its receipt showed that it was applied."""
    system: str
    """`dqlite`, `picodata` or `postgresql`."""
    database: str
    _native: Any = field(default=None, repr=False, compare=False)

    def span(self) -> Span:
        """Describe the statement as a span. The span contains no SQL literals, parameters or server messages, unless
        the option `report_values` is on. Only the hook itself may call this."""
        if self._native is None:
            raise ProgrammingError("the span of a report can only be created while the statement hook runs")
        span = library.quorate_report_span(self._native).contents
        events = [SpanEvent(text_of(one.name), one.time_ns, _attributes(one)) for one in span.events[: span.events_len]]
        return Span(text_of(span.name), _attributes(span), text_of(span.error) or None, events)


StatementHook = Callable[[Report], object]


def report_of(native: Any) -> Report:
    """Copy a report of the library."""
    one = native.contents
    given = one.params[: one.params_len]
    return record_of(
        Report,
        one,
        parameters=_named(given) if given and given[0].name_length else tuple(map(_value, given)),
        duration=one.duration_ns / 1e9,
        wait=one.wait_ns / 1e9,
        rows_changed=None if one.rows_changed < 0 else one.rows_changed,
        error=_read(one.error) if one.error else None,
        _native=native,
    )


def _attributes(owner: Any) -> Attributes:
    return _named(owner.attributes[: owner.attributes_len])


def _named(values: list[Any]) -> dict[str, Any]:
    return {text_at(_address(one, c.Value.name.offset).value, one.name_length): _value(one) for one in values}


def _value(one: Any) -> Any:
    return _READERS[one.kind](one)


def _timestamp(one: Any) -> datetime.datetime:
    zone = datetime.timezone(datetime.timedelta(seconds=one.utc_offset))
    # By the local time, which is within Python's years even if the time in UTC is not.
    local = datetime.timedelta(seconds=one.seconds + one.utc_offset, microseconds=one.nanoseconds // 1000)
    return (_EPOCH + local).replace(tzinfo=zone)


_READERS: dict[int, Callable[[Any], Any]] = {
    c.TYPE_NULL: lambda _: None,
    c.TYPE_BOOL: lambda one: bool(one.integer),
    c.TYPE_INT64: lambda one: one.integer,
    c.TYPE_DOUBLE: lambda one: one.real,
    c.TYPE_TEXT: lambda one: text_of(one.data.bytes),
    c.TYPE_BLOB: lambda one: string_at(_address(one.data.bytes).value or 0, one.length),
    c.TYPE_TIMESTAMP: _timestamp,
    c.TYPE_DATE: lambda one: _EPOCH.date() + datetime.timedelta(days=one.integer),
    c.TYPE_UUID: lambda one: uuid.UUID(bytes=bytes(one.uuid)),
    c.TYPE_DECIMAL: lambda one: decimal.Decimal(text_of(one.data.bytes)),
    c.TYPE_JSON: lambda one: text_of(one.data.bytes),
}
