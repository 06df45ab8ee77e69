"""Python values as parameters of a statement."""

from __future__ import annotations

import datetime
import decimal
import enum
import ipaddress
import json
import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import Any, NamedTuple

from quorate import _declarations as c
from quorate._adapters import PrepareProtocol, adapters, conformed
from quorate._errors import DataError, Error, ProgrammingError
from quorate._library import shown
from quorate._statements import names

Parameters = Sequence[Any] | Mapping[str, Any] | None
"""By position, for `?`; or by name, for `:name`, if the database supports names (dqlite). None means no
parameters."""

_EPOCH = datetime.datetime(1970, 1, 1)
_EPOCH_IN_UTC = _EPOCH.replace(tzinfo=datetime.UTC)
_EPOCH_DAY = datetime.date(1970, 1, 1).toordinal()
_SECOND = datetime.timedelta(seconds=1)
# PostgreSQL's numbers of types.
_TIME, _TIMESTAMP, _INTERVAL, _TIMETZ, _NUMERIC, _INET = 1083, 1114, 1186, 1266, 1700, 869


class Json:
    """Marks a value to be sent as a JSON document. Dicts are sent that way without it, and on dqlite lists too."""

    def __init__(self, value: Any) -> None:
        self.value = value


# The library's type of a parameter, and what `_fill` stores for it.
Sent = tuple[int, Any]


def _int(value: int) -> Sent:
    if not -(2**63) <= value < 2**63:
        text = f"the integer {value} does not fit 64 bits"
        raise DataError(text) from OverflowError(text)
    return c.TYPE_INT64, value


def _text(value: str, kind: int = c.TYPE_TEXT) -> Sent:
    try:
        return kind, value.encode()
    except UnicodeEncodeError as error:
        raise DataError(f"the text cannot be sent as UTF-8: {error}") from None


def typed(number: int, text: str) -> Sent:
    return _text(f"{number} {text}", c.TYPE_TYPED)


def _moment(value: datetime.datetime) -> Sent:
    if type(value) is datetime.datetime and value.tzinfo is datetime.UTC:
        return c.TYPE_TIMESTAMP, (value - _EPOCH_IN_UTC, 0)
    offset = value.utcoffset() or datetime.timedelta()
    return c.TYPE_TIMESTAMP, (value.replace(tzinfo=None) - offset - _EPOCH, offset // _SECOND)


def _any_moment(value: datetime.datetime) -> Sent:
    return typed(_TIMESTAMP, datetime.datetime.isoformat(value)) if value.utcoffset() is None else _moment(value)


def _span_text(value: datetime.timedelta, sign: str = "") -> str:
    hours, rest = divmod(value.seconds, 3600)
    return f"{value.days} days {sign}{hours:02}:{rest // 60:02}:{rest % 60:02}.{value.microseconds:06}"


def interval_text(value: datetime.timedelta) -> str:
    # With the IntervalStyle sql_standard, a leading minus holds for every field, unless another one has a sign.
    return _span_text(value, "+" if value.days < 0 else "")


# No database holds a number with a larger exponent. It is not written out in digits, and the library refuses it.
_LARGEST_EXPONENT = 1 << 17


def _decimal_text(value: decimal.Decimal) -> str:
    exponent = value.adjusted()
    is_plain = value.is_finite() and exponent > -_LARGEST_EXPONENT and (exponent < _LARGEST_EXPONENT or not value)
    return format(value, "f") if is_plain else str(value)


def _unmarked(value: Any) -> Any:
    if isinstance(value, Json):
        return value.value
    raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable")


_ENCODER = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=_unmarked)


def json_text(value: Any) -> bytes:
    try:
        return _ENCODER.encode(value).encode()
    except (TypeError, ValueError, RecursionError) as error:
        raise DataError(f"the value cannot be sent as JSON: {error}") from error


def moment_text(value: datetime.datetime) -> str:
    # Without an offset, PostgreSQL would take the session's time zone.
    return (value if value.tzinfo else value.replace(tzinfo=datetime.UTC)).isoformat()


def by_type[T](table: Mapping[type, T], value: Any) -> T | None:
    """Return the entry for the class of a value or its nearest base, or None."""
    return next((table[kind] for kind in type(value).__mro__ if kind in table), None)


_ADDRESSES = (ipaddress.IPv4Address, ipaddress.IPv6Address, ipaddress.IPv4Network, ipaddress.IPv6Network)
# The texts of array elements that JSON has no type for, in a form that PostgreSQL reads.
_ELEMENT_TEXTS: dict[type, Callable[[Any], str]] = {
    datetime.datetime: moment_text,
    datetime.date: datetime.date.isoformat,
    datetime.time: datetime.time.isoformat,
    datetime.timedelta: interval_text,
    decimal.Decimal: _decimal_text,
    **dict.fromkeys((uuid.UUID, *_ADDRESSES), str),
    **dict.fromkeys((bytes, bytearray, memoryview), lambda value: f"\\x{value.hex()}"),
}


def _element(value: Any) -> Any:
    """Return an element of an array as a value that JSON has."""
    if isinstance(value, (list, tuple)):
        return list(map(_element, value))
    if _is_of_numpy(value):
        return _element(_from_numpy(value))
    if _is_missing(value):
        return None
    text = by_type(_ELEMENT_TEXTS, value)
    return text(value) if text else value


def _array(value: list[Any]) -> Sent:
    """Send a list as JSON, which the library converts if the parameter is an array."""
    try:
        try:
            text = json_text(value)
        except DataError as error:
            if not isinstance(error.__cause__, TypeError):
                raise
            value = _element(value)
            text = json_text(value)
    except DataError as error:
        if "Out of range float" in str(error.__cause__):
            error.args = (f"{error}; in an array, write NaN as the text 'NaN', and NULL as None",)
        raise
    # In an array of JSON, a text is a document. The NUL tells the library so; see `split_texts` in its source.
    if any(issubclass(kind, Json) for kind in set(map(type, value))):
        texts = [json_text(one).decode() if isinstance(one, Json) else one for one in value]
        text += b"\0" + json_text(texts)
    elif b'"' in text:
        text += b"\0"
    return c.TYPE_JSON, text


class _Converted(NamedTuple):
    """A value that the program may go on to change, as it was."""

    sent: Sent | Error

    def send(self) -> Sent:
        if isinstance(self.sent, Error):
            # Its message gets the number of the parameter, each time.
            raise type(self.sent)(*self.sent.args) from self.sent.__cause__
        return self.sent


Table = dict[type, Callable[[Any], Sent]]
"""How a database gets the values of each type. `_own_types` has that of PostgreSQL."""
FOR_DQLITE: Table = {
    type(None): lambda _: (c.TYPE_NULL, 0),
    bool: lambda value: (c.TYPE_BOOL, value),
    int: _int,
    float: lambda value: (c.TYPE_DOUBLE, value),
    str: _text,
    **dict.fromkeys((bytes, bytearray, memoryview), lambda value: (c.TYPE_BLOB, bytes(value))),
    datetime.datetime: _moment,
    datetime.date: lambda value: (c.TYPE_DATE, value.toordinal() - _EPOCH_DAY),
    datetime.time: lambda value: _text(value.isoformat()),
    datetime.timedelta: lambda value: _text(_span_text(value)),
    decimal.Decimal: lambda value: _text(_decimal_text(value), c.TYPE_DECIMAL),
    uuid.UUID: lambda value: (c.TYPE_UUID, value.bytes),
    **dict.fromkeys((dict, list), lambda value: (c.TYPE_JSON, json_text(value))),
    # Unlike a list, its text may stand in `IN (?)`.
    Json: lambda value: (c.TYPE_TEXT, json_text(value.value)),
    _Converted: _Converted.send,
}
# Picodata also has arrays and larger numbers, and says if the type that it expects is too small.
FOR_PICODATA: Table = {
    **FOR_DQLITE,
    int: lambda value: _int(value) if -(2**63) <= value < 2**63 else typed(_NUMERIC, int.__repr__(value)),
    datetime.datetime: _any_moment,
    datetime.time: lambda value: typed(_TIME if value.utcoffset() is None else _TIMETZ, value.isoformat()),
    datetime.timedelta: lambda value: typed(_INTERVAL, interval_text(value)),
    list: _array,
    Json: lambda value: (c.TYPE_JSON, json_text(value.value)),
    **dict.fromkeys(_ADDRESSES, lambda value: typed(_INET, str(value))),
}


def _is_missing(value: Any) -> bool:
    """Return whether a value is pandas' missing time or missing value."""
    kind = type(value)
    return kind.__module__.partition(".")[0] == "pandas" and kind.__name__ in ("NaTType", "NAType")


def _is_of_numpy(value: Any) -> bool:
    return type(value).__module__.partition(".")[0] == "numpy" and hasattr(value, "dtype")


# The endings of numpy's names for types whose unit is shorter than a microsecond.
_FINE = ("ns]", "ps]", "fs]", "as]")


def _from_numpy(value: Any) -> Any:
    """Return a value or an array of numpy as a Python value. numpy's times and spans have a unit; Python's is the
    microsecond."""
    kind, found = value.dtype.kind, value
    if kind == "M":
        found = value.astype("datetime64[us]")
    elif kind == "m" and value.dtype.name.endswith(_FINE):
        found = value.astype("timedelta64[us]")
    plain = found.tolist()
    if type(plain) is type(value):
        raise DataError(f"Python has no type for a value of the type {value.dtype}")
    if kind in "Mm" and _has_number(plain):
        raise DataError(f"Python's {'datetime' if kind == 'M' else 'timedelta'} cannot represent {value!r}")
    return plain


def without_library(value: Any) -> Any:
    """Return a value of numpy, or a missing one of pandas, as Python's. Any other value stays as it is."""
    return None if _is_missing(value) else _from_numpy(value) if _is_of_numpy(value) else value


def _has_number(plain: Any) -> bool:
    """Return whether numpy has returned a time or a span as a number, without its unit. It does so if the value is out
    of Python's range, or if its unit has no fixed length."""
    return any(map(_has_number, plain)) if isinstance(plain, list) else isinstance(plain, int)


def _convert(value: Any, table: Table) -> Sent:
    try:
        return convert(value) if (convert := table.get(type(value))) else _convert_other(value, table)
    except (ValueError, TypeError, ArithmeticError, AttributeError) as error:
        # A class of the program, or of a library, has raised it.
        raise DataError(f"a value of type {type(value).__name__} cannot be sent as a parameter: {error}") from error


def _convert_other(value: Any, table: Table) -> Sent:
    """Convert a value of a subclass, such as an enumeration of integers, or of a type of numpy or pandas, which are not
    imported for that."""
    if _is_missing(value):
        return _convert(None, table)
    if hasattr(value, "__conform__") and (plain := conformed(value)) is not None and not hasattr(plain, "__conform__"):
        return _convert(plain, table)
    if convert := by_type(table, value):
        return convert(value)
    if _is_of_numpy(value):
        return _convert(_from_numpy(value), table)
    if table is FOR_DQLITE:
        # As in sqlite3, any other object with a buffer is a blob.
        with suppress(TypeError):
            return c.TYPE_BLOB, bytes(memoryview(value))
    text = f"a value of type {type(value).__name__} cannot be sent as a parameter"
    if isinstance(value, enum.Enum):
        text += "; pass its value"
    elif isinstance(value, (tuple, set, frozenset)):
        text += "; write a `?` for each element"
        text += "" if table is FOR_DQLITE else ", or on PostgreSQL pass a list, for an array: `= ANY(?)`"
    else:
        text += "; convert it, or add an adapter with register_adapter"
    raise ProgrammingError(text)


def adapted(
    parameters: Parameters, operation: str, is_dqlite: bool, defaults: Mapping[type, Callable[[Any], Any]] | None = None
) -> Parameters:
    """Return the parameters after the program's adapters, or else those in `defaults`. What is wrong is left to `encode`."""
    if type(parameters) is tuple:
        for value in parameters:
            if (defaults and type(value) in defaults) or (adapters and (type(value), PrepareProtocol) in adapters):
                break
        else:
            return parameters
    return _adapt_each(parameters, operation, is_dqlite, defaults)


def _adapt_each(
    parameters: Parameters, operation: str, is_dqlite: bool, defaults: Mapping[type, Callable[[Any], Any]] | None
) -> Parameters:
    if not (adapters or defaults) or not isinstance(operation, str):
        return parameters

    def adapt(value: Any) -> Any:
        adapter = adapters.get((type(value), PrepareProtocol)) or (defaults.get(type(value)) if defaults else None)
        return adapter(value) if adapter else value

    return _each(adapt, _used(parameters, operation, is_dqlite) if isinstance(parameters, Mapping) else parameters)


def _each(change: Callable[[Any], Any], parameters: Parameters) -> Parameters:
    if isinstance(parameters, Mapping):
        return {name: change(value) for name, value in parameters.items()}
    if parameters is None or isinstance(parameters, (str, bytes)) or not hasattr(parameters, "__len__"):
        return parameters
    return tuple(map(change, islice(parameters, len(parameters))))


# Values of exactly these types never change.
CONSTANT = frozenset(FOR_DQLITE.keys() - {bytearray, memoryview, dict, list, Json})
_are_constant = CONSTANT.issuperset


def as_given(sets: Iterable[Parameters], operation: str, table: Table) -> Iterator[Parameters]:
    """Yield each set of parameters with the values that it has when the program gives it. An iterator may go on to change
    the set, or an object in it, for the next one. What is wrong is left to `encode`."""
    for one in sets:
        if type(one) is tuple:
            # For a row of a few values, this loop is faster than `_are_constant`.
            for value in one:
                if type(value) not in CONSTANT:
                    break
            else:
                yield one
                continue
        yield constant_set(one, operation, table)


def constant_set(one: Parameters, operation: str, table: Table = FOR_DQLITE) -> Parameters:
    """Like `as_given`, for one set."""
    if (type(one) is tuple or type(one) is list) and _are_constant(map(type, one)):
        return tuple(one)
    if type(one) is dict and _are_constant(map(type, one.values())):
        return one.copy()
    if isinstance(one, Mapping):
        with suppress(Error, TypeError):
            one = _used(one, operation, table is FOR_DQLITE)
    return _each(partial(_constant, table), one)


def _constant(table: Table, value: Any) -> Any:
    if type(value) in CONSTANT:
        return value
    try:
        kind, data = sent = _convert(value, table)
    except Error as error:
        return _Converted(error)
    # Bytes can go into a pickle.
    return data if kind == c.TYPE_BLOB else _Converted(sent)


def encode(parameters: Parameters, operation: str = "", table: Table = FOR_DQLITE) -> Any:
    """Return the array for the library, whose length is the number of parameters. `operation` does not have to use
    all parameters that have names."""
    if not isinstance(operation, str):
        raise TypeError(f"a statement must be a str, not {shown(operation)}")
    if isinstance(parameters, Mapping):
        used = _used(parameters, operation, table is FOR_DQLITE)
        return _fill(len(used), used.items(), table)
    if parameters is None:
        parameters = ()
    if isinstance(parameters, (str, bytes)):
        raise ProgrammingError(f"the parameters are a single {type(parameters).__name__}; put it into a tuple: (text,)")
    try:
        count = len(parameters)
    except TypeError:
        raise TypeError(f"the parameters must be a tuple, a list or a dict, not {shown(parameters)}") from None
    return _fill(count, enumerate(parameters, 1), table)


def _fill(count: int, values: Iterable[tuple[int | str, Any]], table: Table) -> Any:
    """Return the array for values with their numbers or names. ctypes keeps their bytes alive as long as that."""
    array = (c.Value * count)()
    for slot, (place, value) in zip(array, values):
        if isinstance(place, str):
            slot.name, slot.name_length = (name := place.encode()), len(name)
        try:
            # Most values are numbers, and a call costs more than this line.
            kind, data = (c.TYPE_INT64, value) if type(value) is int and value.bit_length() < 64 else _convert(value, table)
        except Error as error:
            error.args = (f"parameter {place}: {error}",)
            raise
        slot.kind = kind
        if isinstance(data, int):
            slot.integer = data
        elif kind == c.TYPE_DOUBLE:
            slot.real = data
        elif kind == c.TYPE_UUID:
            slot.uuid[:] = data
        elif kind == c.TYPE_TIMESTAMP:
            since, slot.utc_offset = data
            slot.seconds, slot.nanoseconds = since.days * 86400 + since.seconds, since.microseconds * 1000
        else:
            slot.pointer, slot.length = data, len(data)
    return array


def _used_names(operation: str, is_dqlite: bool) -> frozenset[str]:
    """Return the names of the parameters of a statement, all of which must have one."""
    try:
        used = names(operation, is_dqlite)
    except ProgrammingError as error:
        if "placeholders" not in str(error):
            raise
        used = frozenset(("",))
    if "" in used:
        option = "" if is_dqlite else " and set the option `placeholders` to named"
        text = "the statement has a parameter without a name, but was given a dict; pass a tuple or a list, or write `:name`"
        raise ProgrammingError(text + option)
    return used


def _used(parameters: Mapping[str, Any], operation: str, is_dqlite: bool) -> Mapping[str, Any]:
    """Return those of the values that a statement names."""
    # Such a mapping may have values for names that it does not list.
    computes = hasattr(parameters, "__missing__") or (
        isinstance(parameters, dict) and type(parameters).__getitem__ is not dict.__getitem__
    )
    for name in parameters:
        if not isinstance(name, str):
            raise TypeError(f"the name of a parameter must be a str, not {shown(name)}")
    if not operation or not (parameters or computes):
        return parameters
    used = _used_names(operation, is_dqlite)
    found = {name: parameters[name] for name in parameters if name.lstrip(":@$") in used}
    for name in used - {name.lstrip(":@$") for name in found} if computes else ():
        with suppress(KeyError):
            found[name] = parameters[name]
    return found
