"""The keyword arguments that one function passes on to another, for type checkers. `_options` has those of the library."""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import TypedDict

from quorate._callbacks import BalanceFunction, DialFunction, EventFunction, LogFunction
from quorate._options import Options, PoolOptions
from quorate.notifications import NoticeFunction
from quorate.reports import StatementHook
from quorate.rows import RowFactory


class _OfCluster(TypedDict, total=False):
    log: LogFunction | None
    dial: DialFunction | None


class _OfPool(_OfCluster, total=False):
    on_event: EventFunction | None
    on_notice: NoticeFunction | None
    on_statement: StatementHook | None
    balance: BalanceFunction | str | None
    transactions: bool | None


class ClusterArguments(PoolOptions, _OfCluster, total=False):
    """Those of a Cluster."""


class PoolArguments(PoolOptions, _OfPool, total=False):
    """Those of a Pool."""


class ConnectArguments(Options, _OfPool, total=False):
    """Those that `connect` passes to its Pool."""


class ConnectKeywords(ConnectArguments, total=False):
    """These, and those that `connect` puts into the connection string."""

    host: str | os.PathLike[str] | Sequence[str] | None
    hostaddr: str | Sequence[str] | None
    port: int | str | Sequence[int] | None
    service: str | None
    servicefile: str | os.PathLike[str] | None


class CheckoutArguments(TypedDict, total=False):
    """Those of `Pool.connection`."""

    autocommit: bool
    transaction_mode: str | None
    timeout: float | None
    row_factory: RowFactory | None
