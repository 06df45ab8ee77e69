"""The events on a Picodata cluster."""

from __future__ import annotations

import os
import time
from collections.abc import Callable

from clusters import COUNT, Real, StandIn
from pg_wire import query
from real_picodata import PASSWORD
from scene import Scene

BALANCER = "127.0.0.1:5432"
# A replica, which no statement of another instance needs.
LAST = COUNT - 1


class Picodata(Scene):
    drivers = ("quorate-picodata", "picodata-go")

    def serve(self, *listed: str) -> Real | StandIn:
        """Start a cluster, whose instances list these addresses in place of their own."""
        is_real = bool(os.environ.get("QUORATE_PICODATA"))
        cluster: Real | StandIn = Real(self.directory, list(listed)) if is_real else StandIn(list(listed))
        self.callback(cluster.end)
        cluster.start()
        self.first = cluster.addresses()[0]
        self.sql("CREATE TABLE item (id INT PRIMARY KEY, n INT)")
        self.sql("CREATE TABLE setting (id INT PRIMARY KEY) DISTRIBUTED GLOBALLY")
        self.work = [
            "INSERT INTO item (id, n) VALUES ($1, 0)",
            "SELECT n FROM item WHERE id = $1",
            "SELECT id FROM setting WHERE id = $1",
        ]
        return cluster

    def sql(self, statement: str) -> None:
        query(self.first, "tester", PASSWORD, statement, 60)

    def open(self, host: str = "", lifetime: str = "1h", own: str = "") -> None:
        url = f"postgres://tester:{PASSWORD}@{host or self.first}/any?sslmode=disable"
        self.connect((f"{url}&sharding_delay=1s{own}", url), lifetime)


def instance_is_busy(scene: Picodata) -> None:
    """A process that is stopped looks to all others like one that computes."""
    cluster = scene.serve()
    heavy = "SELECT count(*) FROM setting WHERE id < $1 OPTION (sql_vdbe_opcode_max = 0)"
    scene.work = [heavy]
    scene.open()
    cluster.freeze(LAST)
    for _ in range(COUNT):
        scene.call(heavy)
    cluster.await_state(LAST, "Offline")
    time.sleep(6)
    cluster.thaw(LAST)
    cluster.await_state(LAST, "Online")


def name_fails(scene: Picodata) -> None:
    scene.serve()
    host, port = scene.first.split(":")
    scene.name(db=host)
    scene.open(f"db:{port}")
    scene.name()


def haproxy_is_listed(scene: Picodata) -> None:
    scene.haproxy(BALANCER, scene.serve(*[BALANCER] * COUNT).addresses())
    scene.open(BALANCER, "1s")
    scene.run(4)


def haproxy_hides_instances(scene: Picodata) -> None:
    cluster = scene.serve(*(f"127.0.9.{index + 1}:1" for index in range(COUNT)))
    scene.haproxy(BALANCER, cluster.addresses())
    scene.open(BALANCER, "1s", "&role=master")


def master_changes_behind_haproxy(scene: Picodata) -> None:
    cluster = scene.serve(*[BALANCER] * COUNT)
    scene.haproxy(BALANCER, cluster.addresses())
    scene.open(BALANCER, own="&role=master")
    for index in (1, LAST):
        cluster.make_master(index)
        scene.run(1)


def one_instance_locks_out(scene: Picodata) -> None:
    cluster = scene.serve()
    scene.open(lifetime="500ms")
    cluster.lock_out(LAST)


def lockout_behind_haproxy(scene: Picodata) -> None:
    cluster = scene.serve(*[BALANCER] * COUNT)
    scene.haproxy(BALANCER, cluster.addresses())
    scene.open(BALANCER, "500ms")
    cluster.lock_out(LAST)
    scene.run(4)


def password_changes(scene: Picodata) -> None:
    """The pools have only the old one, and go on with the connections that they have."""
    cluster = scene.serve()
    scene.open()
    scene.run(2)
    cluster.set_password("N3wsecret")


def migrations(scene: Picodata) -> None:
    scene.serve()
    scene.open()
    for change in ("CREATE INDEX by_n ON item (n)", "ALTER TABLE item ADD COLUMN m INT"):
        scene.sql(change)
        scene.run(1)


def restore(scene: Picodata) -> None:
    cluster = scene.serve()
    cluster.back_up()
    scene.open()
    for _ in range(100 // scene.processes):
        scene.call("INSERT INTO setting VALUES ($1)")
        scene.finish()
    cluster.restore()
    # picodata-go checks a connection only if that has been idle for a second.
    time.sleep(2)


EVENTS: list[Callable[[Picodata], None]] = [
    instance_is_busy,
    name_fails,
    haproxy_is_listed,
    haproxy_hides_instances,
    master_changes_behind_haproxy,
    one_instance_locks_out,
    lockout_behind_haproxy,
    password_changes,
    migrations,
    restore,
]
