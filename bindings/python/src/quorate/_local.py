"""A query that the local pages answer is one call of the library.

It waits for nothing, calls no code of the program and changes nothing. So it needs no lock and no cancel handle, and after
any failure the statement takes the usual way. The library says which texts are worth trying, and keeps other threads out.
"""

from __future__ import annotations

from marshal import dumps, loads

from quorate._adapters import PrepareProtocol, adapters
from quorate._decode import MARSHALLED, Buffer, Row
from quorate._library import library
from quorate._query import PLAIN
from quorate._rows import Whole, whole_of
from quorate._session import Session


def read_locally(connection: Session, operation: object, parameters: object) -> tuple[Whole, list[Row], int] | None:
    """Return the columns, all rows and the number of the statement, or None."""
    query, turn = connection._query, connection._turn
    if type(operation) is not str or (head := query.local.get(operation)) is None:
        return None
    if type(parameters) is not tuple:
        return read_locally(connection, operation, tuple(parameters)) if type(parameters) is list else None
    for value in parameters:
        if type(value) not in PLAIN or (adapters and (type(value), PrepareProtocol) in adapters):
            return None
    if turn.owners or connection._unsent or connection._until or connection.timeout == 0:
        return None
    calls = query.calls
    try:
        # From here on, another statement uses another structure, after which the library refuses this one.
        call = calls.pop()
        memory, rest, asked, out_rows, _ = call.places
        memory.raw = head + dumps(parameters, 2)
    except IndexError, ValueError:
        return None
    # In this order, the statement of another thread is either seen here, or gets a later number.
    query.count = number = query.count + 1
    if turn.owners or not turn.is_whole:
        calls.append(call)
        return None
    status = library.quorate_session_query_local(connection._handle, asked, out_rows, None)
    if not status and not rest and memory[0] == MARSHALLED:
        found = loads(memory)
        calls.append(call)
        return whole_of(found[0]), found[1], number
    query.local.pop(operation, None)
    if rest:
        call.renew(Buffer.USUAL)
    calls.append(call)
    return None
