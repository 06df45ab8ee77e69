"""A dqlite node that joins its cluster and manages roles automatically."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterable
from contextlib import suppress
from ctypes import byref, c_void_p
from functools import partial
from typing import TYPE_CHECKING, Any

from quorate._blocking import run_in_thread
from quorate._callbacks import DialFunction, LogFunction, give, guarded, set_dial, set_log
from quorate._closing import Closing
from quorate._config import OwnUrl, set_option
from quorate._declarations import RolesFn
from quorate._ending import LastCall, end
from quorate._errors import Error, InterfaceError, invoke
from quorate._interrupt import cancel_handle, invoke_interruptible
from quorate._keywords import CheckoutArguments, ClusterArguments, PoolArguments
from quorate._library import library, milliseconds, text_from
from quorate._options import AppOptions
from quorate._owner import ConfigHandle, Handle, Owner
from quorate.cluster import Cluster, NodeInfo, nodes_of
from quorate.connection import Connection
from quorate.pool import Pool

if TYPE_CHECKING:
    from typing import Unpack

RolesFunction = Callable[[int, "list[NodeInfo]"], object]


class AppConfigHandle(Handle):
    _free = library.quorate_app_config_free


class AppHandle(Handle):
    _free = library.quorate_app_free

    def _prepare_end(self) -> LastCall:
        return partial(library.quorate_app_close, self, None)


class App(Owner, Closing):
    """An in-process dqlite node that joins its cluster and gets a role automatically. If it goes offline, another node
    takes over its role.

        with App("/var/lib/app", address="127.0.0.1:9002", cluster=["127.0.0.1:9001"]) as app:
            app.ready()
            with app.connect("main") as connection:
                connection.execute("INSERT INTO fruit VALUES (?, ?)", ("apple", 3))

    `directory` is created if it is missing. The constructor returns when the node accepts connections, after reading
    its log; `ready` waits until it has also joined the cluster. Raise ProgrammingError if an option is invalid or
    conflicts with what is recorded in the data directory.

    - `address`: `host:port`, at which the other nodes and clients reach the node. The default is the address recorded
      in the directory; for a new directory it is the network interface's address, with port 9000.
    - `cluster`: addresses of voters or stand-bys of the cluster to join. Without any, the node starts a new cluster.
      They only matter until the node has joined. Or give all nodes the same list of them all, as `initial_cluster`.
    - `voters`, `standbys`: how many of them the cluster should have. The default is 3 of each. All apps of a cluster
      must use the same numbers.
    - `failure_domain`: the node's failure domain, as a number. Voters are spread over the domains.
    - `weight`: of several candidates for a role, the one with the lowest weight gets it.
    - `sslcert`, `sslkey`, `sslrootcert`: files with the node's certificate, its key and the cluster's CA. They turn on
      TLS between the nodes and with clients, and are reloaded when they change. Without them, the address must be on
      loopback, unless you choose plain text with `sslmode="disable"`.
    - `on_roles`: a callback that receives the leader's id and the cluster's nodes after each role check, while this
      node is the leader. It is called on a thread of the app, and must not close the app.
    - `log`: a callback that receives a `logging` level and a message.
    - `dial`: as for a Pool, for all connections to other nodes. The node then listens only at `local_address`, and your
      application must forward incoming connections to that address.
    - Further options are those of the C API (`quorate_app_config_set`), such as `roles_interval`, `bind_address` and
      `snapshot_params`; a float is a number of seconds.

    Several threads may use an app at once. If you do not close it, it is closed when
    the interpreter exits. After a fork it keeps running only in the parent: in a child, calls raise InterfaceError.
    """

    def __init__(
        self,
        directory: str | os.PathLike[str],
        *,
        address: str | None = None,
        cluster: Iterable[str] = (),
        voters: int | None = None,
        standbys: int | None = None,
        failure_domain: int | None = None,
        weight: int | None = None,
        sslcert: str | os.PathLike[str] | None = None,
        sslkey: str | os.PathLike[str] | None = None,
        sslrootcert: str | os.PathLike[str] | None = None,
        on_roles: RolesFunction | None = None,
        log: LogFunction | None = None,
        dial: DialFunction | None = None,
        **keywords: Unpack[AppOptions],
    ) -> None:
        options: dict[str, object] = dict(keywords)
        self._process = os.getpid()
        self._pools: dict[str, Pool] = {}
        self._lock = threading.Lock()
        self._is_closed = False
        config, path = AppConfigHandle(), os.fsencode(directory)
        invoke(library.quorate_app_config_new, path, len(path), byref(config))
        named = {
            "address": address,
            "cluster": [cluster] if isinstance(cluster, str) else list(cluster),
            "voters": voters,
            "standbys": standbys,
            "failure_domain": failure_domain,
            "weight": weight,
            "sslcert": sslcert,
            "sslkey": sslkey,
            "sslrootcert": sslrootcert,
        }
        options.update((name, value) for name, value in named.items() if value is not None and value != [])
        for name, value in options.items():
            set_option(config, name, value, library.quorate_app_config_set)
        if on_roles is not None:
            self._set_roles(config, on_roles)
        if log is not None:
            set_log(config, log, library.quorate_app_config_set_log)
        if dial is not None:
            set_dial(config, dial, library.quorate_app_config_set_dial)

        def start() -> AppHandle:
            app = AppHandle()
            invoke(library.quorate_app_start, config, byref(app))
            return app

        self._handle = run_in_thread(start)
        # Pools of the app also hold it, and may exist for longer.
        end.close_at_exit(self._handle)

    @staticmethod
    def _set_roles(config: c_void_p, on_roles: RolesFunction) -> None:
        def call(_: int, leader: int, nodes: int) -> None:
            guarded(on_roles, leader, nodes_of(c_void_p(nodes)))

        give(config, library.quorate_app_config_set_roles, RolesFn(call))

    @property
    def id(self) -> int:
        """The node's Raft id."""
        return int(library.quorate_app_id(self._handle))

    @property
    def address(self) -> str:
        """The address at which clients and other nodes reach the node."""
        return text_from(library.quorate_app_address, self._handle)

    @property
    def bind_address(self) -> str:
        """The address at which the node listens, with host names resolved."""
        return text_from(library.quorate_app_bind_address, self._handle)

    @property
    def local_address(self) -> str:
        """The address at which only this process can reach the node, without TLS: `@name` for an abstract Unix socket,
        or `host:port`."""
        return text_from(library.quorate_app_local_address, self._handle)

    def ready(self, *, timeout: float | None = None) -> None:
        """Wait until the node is a member of its cluster and has its role, for at most `timeout` seconds (default
        30).

        Raise OperationalError of kind `timeout` if it is not ready in time. The message says why.
        """
        self._call(library.quorate_app_ready, timeout)

    def handover(self, *, timeout: float | None = None) -> None:
        """Prepare for a graceful shutdown: transfer the node's role to a node with a lower role, and the leadership to
        another voter. `timeout` is as for `ready`. You can close the app even if this fails."""
        self._call(library.quorate_app_handover, timeout)

    def leave(self, *, timeout: float | None = None) -> None:
        """Run `handover`, then remove the node from the cluster. Close the app afterwards. If an app is later started
        on the same data directory, the node rejoins. `timeout` is as for `ready`. Raise ProgrammingError if this is the
        only node."""
        self._call(library.quorate_app_leave, timeout)

    def _call(self, function: Any, timeout: float | None) -> None:
        invoke_interruptible(function, self._own(), milliseconds(timeout), cancel_handle())

    def _own(self) -> AppHandle:
        if self._process != os.getpid():
            raise InterfaceError("the app belongs to the parent process", kind="forked")
        if self._is_closed:
            raise InterfaceError("the app was closed", kind="closed")
        return self._handle

    def pool(self, name: str, **options: Unpack[PoolArguments]) -> Pool:
        """Return a new pool of connections to the database `name`, which follows the leader. `options` are those of a
        Pool."""
        return Pool(self._url(name), **options)

    def cluster(self, **options: Unpack[ClusterArguments]) -> Cluster:
        """Return a Cluster, for administration: finding the leader, managing nodes and dumping databases. `options` are
        passed to the Cluster."""
        return Cluster(self._url("main"), **options)

    def connect(self, name: str, **options: Unpack[CheckoutArguments]) -> Connection:
        """Open a connection to the database `name`. `options` are `autocommit`, `transaction_mode`, `timeout` and
        `row_factory`, as for `Pool.connection`. The app keeps a pool for each name until it is closed."""
        self._own()
        with self._lock:
            pool = self._pools.get(name)
            if pool is None:
                self._pools[name] = pool = self.pool(name, pool_max_conns=1000)
        return pool.connection(**options)

    def _url(self, name: str) -> OwnUrl:
        handle, text = self._own(), name.encode()

        def configure(config: ConfigHandle) -> None:
            invoke(library.quorate_app_client, handle, text, len(text), byref(config))

        url = OwnUrl(f"dqlite://{self.address}/{name}")
        url.configure = configure
        return url

    def close(self) -> None:
        """Stop the node. Its data is on disk afterwards, and connections from `connect` are closed. Closing again does
        nothing. In a forked child, closing does nothing either, because the app belongs to the parent.

        The other nodes detect that the node is offline. Call `handover` first so that they continue without a delay.
        """
        if self._process != os.getpid():
            return
        self._is_closed = True
        with self._lock:
            pools, self._pools = self._pools, {}
        for pool in pools.values():
            with suppress(Error):
                pool.close(timeout=0)
        run_in_thread(lambda: invoke(library.quorate_app_close, self._handle))
