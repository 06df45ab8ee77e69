"""The sharding key of a Picodata table."""

from __future__ import annotations

from ctypes import byref, c_uint64

from quorate._errors import invoke
from quorate._interrupt import cancel_handle, invoke_interruptible
from quorate._library import library, milliseconds, text_from
from quorate._owner import ConnectionHandle, Owner, ShardingKeyHandle
from quorate._source import Source
from quorate._values import Parameters, encode
from quorate.connection import Connection
from quorate.rows import RowFactory, tuple_row


class ShardingKey(Owner):
    """The columns by which the rows of a table are distributed over the instances. It returns the bucket of a row,
    and connections to the instance that stores it. `Pool.sharding_key` returns one.

        key = pool.sharding_key("orders")
        with key.connection((42,)) as connection:
            connection.execute("UPDATE orders SET paid = true WHERE id = ?", (42,))

    A statement that runs there needs no hop within the cluster; any other instance can run it, too. So a stale key only
    makes statements slower. During rebalancing, a row that is written may not be found by its key; see
    `Pool.wait_balanced`. A key describes the table as it was when the key was requested; requesting it again costs no
    round trip while the schema is the same. Any thread may use it.

    The values of the key's columns are passed by position, in the order of `columns`, or as a dict keyed by column
    name. A value must have the column's type, except that an int can be used for a double or a decimal.
    """

    def __init__(self, pool: Source, table: str, timeout: float | None = None) -> None:
        self._pool = pool
        text, handle, ask = table.encode(), ShardingKeyHandle(), library.quorate_pool_sharding_key
        within = milliseconds(timeout)
        invoke_interruptible(ask, pool._handle, text, len(text), within, cancel_handle(), byref(handle))
        self._handle = handle
        self.table: str = text_from(library.quorate_sharding_key_table, handle)
        """The name of the table."""
        self.tier: str = text_from(library.quorate_sharding_key_tier, handle)
        """The tier that stores the table's buckets."""
        self.columns: tuple[str, ...] = tuple(
            text_from(library.quorate_sharding_key_column_name, handle, index)
            for index in range(library.quorate_sharding_key_columns(handle))
        )
        """The names of the columns, in the order in which values are passed by position."""

    def bucket(self, parameters: Parameters) -> int:
        """Return the bucket of a row with these values in the columns of the key, a number from 1 to the number of
        buckets of the tier. This never blocks.

        Raise ProgrammingError if a column has no value, has two, or does not exist. Raise DataError if a value does not
        have its column's type, or is a decimal that the server would round. Both errors name the column.
        """
        values, bucket = encode(parameters), c_uint64()
        invoke(library.quorate_sharding_key_bucket, self._handle, values, len(values), byref(bucket))
        return bucket.value

    def connection(
        self,
        parameters: Parameters,
        *,
        autocommit: bool = False,
        transaction_mode: str | None = None,
        timeout: float | None = None,
        row_factory: RowFactory = tuple_row,
    ) -> Connection:
        """Check out a connection, like `Pool.connection`, to the master instance of the bucket for these key values. If
        that instance is not known, cannot be reached, is excluded by the pool's role and tier, or has no free
        connection, the connection is to any instance.

        Raise the same errors as `bucket` and `Pool.connection`.
        """
        values = encode(parameters)

        def acquire(within: int) -> ConnectionHandle:
            handle, take = ConnectionHandle(), library.quorate_sharding_key_acquire
            invoke_interruptible(take, self._handle, values, len(values), within, cancel_handle(), byref(handle))
            return handle

        return Connection(
            self._pool,
            autocommit=autocommit,
            transaction_mode=transaction_mode,
            timeout=timeout,
            row_factory=row_factory,
            acquire=acquire,
        )

    acquire = connection

    def __repr__(self) -> str:
        return f"ShardingKey(table={self.table!r}, tier={self.tier!r}, columns={self.columns!r})"
