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
from typing import Any, NamedTuple, Union

from quorate import _declarations as c
from quorate._adapters import PrepareProtocol, adapters, conformed
from quorate._errors import DataError, Error, ProgrammingError
from quorate._library import shown
from quorate._statements import names
from quorate._stored_time import StoredTime, short_form

Parameters = Union[Sequence[Any], Mapping[str, Any], None]
"""By position, for `?`; or by name, for `:name`, if the database supports names (dqlite). None means no
parameters."""

_EPOCH = datetime.datetime(1970, 1, 1)
_EPOCH_IN_UTC = _EPOCH.replace(tzinfo=datetime.timezone.utc)
_EPOCH_DAY = datetime.date(1970, 1, 1).toordinal()
_SECOND = datetime.timedelta(seconds=1)
# PostgreSQL's numbers of types.
_TIME, _TIMESTAMP, _TIMESTAMPTZ, _INTERVAL, _TIMETZ, _NUMERIC, _INET = 1083, 1114, 1184, 1186, 1266, 1700, 869


class Json:
    """Marks a value to be sent as a JSON document. Dicts and lists are sent that way without it."""

    def __init__(self, value: Any) -> None:
        self.value = value


class Typed(NamedTuple):
    """The text of a value, and PostgreSQL's number of its type."""

    number: int
    text: str


def _put_none(slot: c.Value, value: None) -> None:
    slot.kind = c.TYPE_NULL


def _put_bool(slot: c.Value, value: bool) -> None:
    slot.kind = c.TYPE_BOOL
    slot.integer = value


def _put_int(slot: c.Value, value: int) -> None:
    if not -(2**63) <= value < 2**63:
        text = f"the integer {value} does not fit 64 bits"
        raise DataError(text) from OverflowError(text)
    slot.kind = c.TYPE_INT64
    slot.integer = value


def _put_any_int(slot: c.Value, value: int) -> None:
    if -(2**63) <= value < 2**63:
        _put_int(slot, value)
    else:
        # PostgreSQL says if the type that it expects is too small.
        _put_typed(slot, (_NUMERIC, int.__repr__(value)))


def _put_float(slot: c.Value, value: float) -> None:
    slot.kind = c.TYPE_DOUBLE
    slot.real = value


def _put_bytes(slot: c.Value, kind: int, value: bytes) -> None:
    slot.kind = kind
    # ctypes keeps the object alive as long as the slot.
    slot.pointer = value
    slot.length = len(value)


def _put_str(slot: c.Value, value: str) -> None:
    try:
        _put_bytes(slot, c.TYPE_TEXT, value.encode())
    except UnicodeEncodeError as error:
        raise DataError(f"the text cannot be sent as UTF-8: {error}") from None


def _put_typed(slot: c.Value, value: tuple[int, str]) -> None:
    _put_str(slot, f"{value[0]} {value[1]}")
    slot.kind = c.TYPE_TYPED


def _put_blob(slot: c.Value, value: Any) -> None:
    _put_bytes(slot, c.TYPE_BLOB, bytes(value))


def _put_datetime(slot: c.Value, value: datetime.datetime) -> None:
    offset = value.utcoffset() or datetime.timedelta()
    since = value.replace(tzinfo=None) - offset - _EPOCH
    slot.kind = c.TYPE_TIMESTAMP
    slot.seconds = since // _SECOND
    slot.nanoseconds = since.microseconds * 1000
    slot.utc_offset = offset // _SECOND


def _put_any_datetime(slot: c.Value, value: datetime.datetime) -> None:
    if value.utcoffset() is None:
        _put_typed(slot, (_TIMESTAMP, datetime.datetime.isoformat(value)))
    else:
        _put_datetime(slot, value)


def _put_datetime_as_read(slot: c.Value, value: datetime.datetime) -> None:
    if text := short_form(value):
        _put_typed(slot, (_TIMESTAMPTZ, text))
    elif type(value) is datetime.datetime and value.tzinfo is datetime.timezone.utc:
        since = value - _EPOCH_IN_UTC
        slot.kind, slot.utc_offset = c.TYPE_TIMESTAMP, 0
        slot.seconds, slot.nanoseconds = since.days * 86400 + since.seconds, since.microseconds * 1000
    else:
        _put_datetime(slot, value)


def _put_stored_time(slot: c.Value, value: StoredTime) -> None:
    if value.stored is None:
        _put_datetime(slot, value)
    elif isinstance(value.stored, int):
        _put_int(slot, value.stored)
    else:
        _put_typed(slot, (_TIMESTAMPTZ, value.stored))


def _put_date(slot: c.Value, value: datetime.date) -> None:
    slot.kind = c.TYPE_DATE
    slot.integer = value.toordinal() - _EPOCH_DAY


def _put_time(slot: c.Value, value: datetime.time) -> None:
    _put_str(slot, value.isoformat())


def _put_typed_time(slot: c.Value, value: datetime.time) -> None:
    _put_typed(slot, (_TIME if value.utcoffset() is None else _TIMETZ, value.isoformat()))


def _span_text(value: datetime.timedelta, sign: str = "") -> str:
    hours, rest = divmod(value.seconds, 3600)
    return f"{value.days} days {sign}{hours:02}:{rest // 60:02}:{rest % 60:02}.{value.microseconds:06}"


def _put_timedelta(slot: c.Value, value: datetime.timedelta) -> None:
    _put_str(slot, _span_text(value))


def interval_text(value: datetime.timedelta) -> str:
    # With the IntervalStyle sql_standard, a leading minus holds for every field, unless another one has a sign.
    return _span_text(value, "+" if value.days < 0 else "")


def _put_interval(slot: c.Value, value: datetime.timedelta) -> None:
    _put_typed(slot, (_INTERVAL, interval_text(value)))


# No database holds a number with a larger exponent. It is not written out in digits, and the library refuses it.
_LARGEST_EXPONENT = 1 << 17


def _decimal_text(value: decimal.Decimal) -> str:
    exponent = value.adjusted()
    is_plain = value.is_finite() and exponent > -_LARGEST_EXPONENT and (exponent < _LARGEST_EXPONENT or not value)
    return format(value, "f") if is_plain else str(value)


def _put_decimal(slot: c.Value, value: decimal.Decimal) -> None:
    _put_bytes(slot, c.TYPE_DECIMAL, _decimal_text(value).encode())


def _put_uuid(slot: c.Value, value: uuid.UUID) -> None:
    slot.kind = c.TYPE_UUID
    slot.uuid[:] = value.bytes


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


def _put_json(slot: c.Value, value: Any) -> None:
    _put_bytes(slot, c.TYPE_JSON, json_text(value))


def moment_text(value: datetime.datetime) -> str:
    # Without an offset, PostgreSQL would take the session's time zone.
    return (value if value.tzinfo else value.replace(tzinfo=datetime.timezone.utc)).isoformat()


def _bytes_text(value: Any) -> str:
    return f"\\x{value.hex()}"


_ADDRESSES = (ipaddress.IPv4Address, ipaddress.IPv6Address, ipaddress.IPv4Network, ipaddress.IPv6Network)
# The texts of array elements that JSON has no type for, in a form that PostgreSQL reads.
_ELEMENT_TEXTS: dict[type, Callable[[Any], str]] = {
    datetime.datetime: moment_text,
    datetime.date: datetime.date.isoformat,
    datetime.time: datetime.time.isoformat,
    datetime.timedelta: interval_text,
    decimal.Decimal: _decimal_text,
    **dict.fromkeys((uuid.UUID, *_ADDRESSES), str),
    bytes: _bytes_text,
    bytearray: _bytes_text,
    memoryview: _bytes_text,
}


def _element(value: Any) -> Any:
    """Return an element of an array as a value that JSON has."""
    if isinstance(value, (list, tuple)):
        return list(map(_element, value))
    if _is_of_numpy(value):
        return _element(_from_numpy(value))
    if _is_missing(value):
        return None
    text = next((_ELEMENT_TEXTS[kind] for kind in type(value).__mro__ if kind in _ELEMENT_TEXTS), None)
    return text(value) if text else value


def _put_array(slot: c.Value, value: list[Any]) -> None:
    """Store a list as JSON, which the library converts if the parameter is an array."""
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
    _put_bytes(slot, c.TYPE_JSON, text)


def _put_marked_json(slot: c.Value, value: Json) -> None:
    _put_json(slot, value.value)


def _put_json_as_text(slot: c.Value, value: Json) -> None:
    """Store a document as the text that dqlite gets for it. Unlike a list, that may stand in `IN (?)`."""
    _put_bytes(slot, c.TYPE_TEXT, json_text(value.value))


class _Converted:
    """A value that the program may go on to change, as it was. It takes the place of a slot, and fills one later."""

    error: Error | None = None

    def __init__(self) -> None:
        self.uuid = bytearray(16)


def _put_converted(slot: c.Value, value: _Converted) -> None:
    if value.error is not None:
        # Its message gets the number of the parameter, each time.
        raise type(value.error)(*value.error.args) from value.error.__cause__
    for field, content in vars(value).items():
        if field != "uuid":
            setattr(slot, field, content)
    if slot.kind == c.TYPE_UUID:
        slot.uuid[:] = value.uuid


_Put = Callable[[c.Value, Any], None]
# The functions for parameters of dqlite.
_PUT: dict[type, _Put] = {
    type(None): _put_none,
    bool: _put_bool,
    int: _put_int,
    float: _put_float,
    str: _put_str,
    bytes: _put_blob,
    bytearray: _put_blob,
    memoryview: _put_blob,
    datetime.datetime: _put_datetime_as_read,
    StoredTime: _put_stored_time,
    datetime.date: _put_date,
    datetime.time: _put_time,
    datetime.timedelta: _put_timedelta,
    decimal.Decimal: _put_decimal,
    uuid.UUID: _put_uuid,
    dict: _put_json,
    list: _put_json,
    Json: _put_json_as_text,
    _Converted: _put_converted,
}
# Those for PostgreSQL and Picodata, which also have larger numbers, and arrays.
_PUT_ELSEWHERE: dict[type, _Put] = {
    **_PUT,
    int: _put_any_int,
    datetime.datetime: _put_any_datetime,
    StoredTime: _put_any_datetime,
    datetime.time: _put_typed_time,
    Typed: _put_typed,
    datetime.timedelta: _put_interval,
    list: _put_array,
    Json: _put_marked_json,
    **dict.fromkeys(_ADDRESSES, lambda slot, value: _put_typed(slot, (_INET, str(value)))),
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


def _has_number(plain: Any) -> bool:
    """Return whether numpy has returned a time or a span as a number, without its unit. It does so if the value is out
    of Python's range, or if its unit has no fixed length."""
    return any(map(_has_number, plain)) if isinstance(plain, list) else isinstance(plain, int)


def _put_numpy(put: dict[type, _Put], slot: c.Value, value: Any) -> None:
    plain = _from_numpy(value)
    (put.get(type(plain)) or _find(plain, put))(slot, plain)


def _find(value: Any, put: dict[type, _Put]) -> _Put:
    """Return the function for a value of a subclass, such as an enumeration of integers, or of a type of numpy or
    pandas, which are not imported for that."""
    if _is_missing(value):
        return _put_none
    if hasattr(value, "__conform__") and (plain := conformed(value)) is not None and not hasattr(plain, "__conform__"):
        return lambda slot, _: (put.get(type(plain)) or _find(plain, put))(slot, plain)
    for kind in type(value).__mro__:
        if kind in put:
            return put[kind]
    if _is_of_numpy(value):
        return partial(_put_numpy, put)
    text = f"a value of type {type(value).__name__} cannot be sent as a parameter"
    if isinstance(value, enum.Enum):
        text += "; pass its value"
    elif isinstance(value, (tuple, set, frozenset)):
        text += "; write a `?` for each element"
        text += "" if put is _PUT else ", or on PostgreSQL pass a list, for an array: `= ANY(?)`"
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

    if isinstance(parameters, Mapping):
        return {name: adapt(value) for name, value in _used(parameters, operation, is_dqlite).items()}
    if parameters is None or isinstance(parameters, (str, bytes)) or not hasattr(parameters, "__len__"):
        return parameters
    return tuple(map(adapt, islice(parameters, len(parameters))))


# Values of exactly these types never change.
_CONSTANT = frozenset(_PUT.keys() - {bytearray, memoryview, dict, list, Json})
_are_constant = _CONSTANT.issuperset


def as_given(sets: Iterable[Parameters], operation: str, is_dqlite: bool) -> Iterator[Parameters]:
    """Yield each set of parameters with the values that it has when the program gives it. An iterator may go on to change
    the set, or an object in it, for the next one. What is wrong is left to `encode`."""
    for one in sets:
        if type(one) is tuple:
            # For a row of a few values, this loop is faster than `_are_constant`.
            for value in one:
                if type(value) not in _CONSTANT:
                    break
            else:
                yield one
                continue
        yield constant_set(one, operation, is_dqlite)


def constant_set(one: Parameters, operation: str, is_dqlite: bool) -> Parameters:
    """Like `as_given`, for one set."""
    if (type(one) is tuple or type(one) is list) and _are_constant(map(type, one)):
        return tuple(one)
    if type(one) is dict and _are_constant(map(type, one.values())):
        return one.copy()
    constant = partial(_constant, _PUT if is_dqlite else _PUT_ELSEWHERE)
    if type(one) is tuple or type(one) is list:
        return tuple(map(constant, one))
    if isinstance(one, Mapping):
        try:
            used = _used(one, operation, is_dqlite)
        except (Error, TypeError):
            used = one
        return dict(zip(used, map(constant, used.values())))
    if one is None or isinstance(one, (str, bytes)) or not hasattr(one, "__len__"):
        return one
    return tuple(map(constant, islice(one, len(one))))


def _constant(put: dict[type, _Put], value: Any) -> Any:
    if _are_constant((type(value),)):
        return value
    converted: Any = _Converted()
    try:
        (put.get(type(value)) or _find(value, put))(converted, value)
    except _UNFIT as error:
        converted.error = _unfit(value, error)
        converted.error.__cause__ = error
    except Error as error:
        converted.error = error
    else:
        # Bytes can go into a pickle.
        if converted.kind == c.TYPE_BLOB:
            return converted.pointer
    return converted


def encode(parameters: Parameters, operation: str = "", is_dqlite: bool = True) -> Any:
    """Return the array for the library, whose length is the number of parameters. `operation` does not have to use
    all parameters that have names."""
    if not isinstance(operation, str):
        raise TypeError(f"a statement must be a str, not {shown(operation)}")
    if isinstance(parameters, Mapping):
        if used := _used(parameters, operation, is_dqlite):
            return _encode_named(used, is_dqlite)
        parameters = None
    if parameters is None:
        parameters = ()
    if isinstance(parameters, (str, bytes)):
        raise ProgrammingError(f"the parameters are a single {type(parameters).__name__}; put it into a tuple: (text,)")
    try:
        count = len(parameters)
    except TypeError:
        raise TypeError(f"the parameters must be a tuple, a list or a dict, not {shown(parameters)}") from None
    array = (c.Value * count)()
    _fill(array, parameters, is_dqlite)
    return array


def _fill(slots: Iterable[c.Value], parameters: Sequence[Any], is_dqlite: bool) -> None:
    put, value = _PUT if is_dqlite else _PUT_ELSEWHERE, None
    try:
        for slot, value in zip(slots, parameters):
            # Most values are numbers, and a call costs more than these lines.
            kind = type(value)
            if kind is int and -(2**63) <= value < 2**63:
                slot.kind, slot.integer = c.TYPE_INT64, value
            elif kind is float:
                slot.kind, slot.real = c.TYPE_DOUBLE, value
            else:
                (put.get(kind) or _find(value, put))(slot, value)
    except _UNFIT as error:
        raise _located(_unfit(value, error), _place_of(value, parameters)) from error
    except Error as error:
        _located(error, _place_of(value, parameters))
        raise


def _place_of(value: Any, parameters: Sequence[Any]) -> int | None:
    """Return the number of a parameter that cannot be sent, or None if the sequence makes its elements when asked, as
    numpy's arrays do. Counting from the beginning would take time in every call."""
    return next((number for number, one in enumerate(parameters, 1) if one is value), None)


# Exceptions that a value of a class of the program, or of a library, may raise.
_UNFIT = (ValueError, TypeError, ArithmeticError, AttributeError)


def _unfit(value: Any, error: Exception) -> DataError:
    return DataError(f"a value of type {type(value).__name__} cannot be sent as a parameter: {error}")


def _located(error: Error, place: object) -> Error:
    """Name the parameter in an error, and return it."""
    if place is not None:
        error.args = (f"parameter {place}: {error}",)
    return error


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


def _encode_named(parameters: Mapping[str, Any], is_dqlite: bool) -> Any:
    array = (c.Value * len(parameters))()
    put = _PUT if is_dqlite else _PUT_ELSEWHERE
    for slot, (name, value) in zip(array, parameters.items()):
        encoded = name.encode()
        slot.name = encoded
        slot.name_length = len(encoded)
        try:
            (put.get(type(value)) or _find(value, put))(slot, value)
        except _UNFIT as error:
            raise _located(_unfit(value, error), name) from error
        except Error as error:
            _located(error, name)
            raise
    return array
