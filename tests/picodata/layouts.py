"""Tests that need a real Picodata of a certain layout, or that damage it. `make test-picodata` runs them."""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from uuid import UUID

ROOT = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "bindings/testing"), str(ROOT / "bindings/python/src")]
os.environ["QUORATE_LIBRARY"] = str(ROOT / "target/debug/libquorate.so")

import quorate  # noqa: E402
from cluster import loopback  # noqa: E402
from real_picodata import RealPicodata  # noqa: E402

MASTERS, REPLICAS = {"default_1_1", "default_2_1"}, {"default_1_2", "default_2_2"}


def used(pool: quorate.Pool) -> set[str]:
    return {pool.query_row("SELECT pico_instance_name(pico_instance_uuid())")[0] for _ in range(10)}


def findings(url: str) -> dict[str, str]:
    """Return the warnings and problems of `quorate check`, by their codes."""
    done = subprocess.run([ROOT / "target/debug/quorate", "check", "--json", url], capture_output=True)
    return {one["code"]: one["message"] for one in json.loads(done.stdout)["findings"] if one["level"] != "ok"}


class OnCluster(unittest.TestCase):
    layout: str
    cluster: RealPicodata

    @classmethod
    def setUpClass(cls) -> None:
        directory = tempfile.TemporaryDirectory(prefix="quorate-layout-")
        cls.addClassCleanup(directory.cleanup)
        cls.cluster = RealPicodata(Path(directory.name), loopback(), cls.layout)
        cls.addClassCleanup(cls.cluster.end)
        cls.cluster.start()

    def pool(self, user: str = "admin", **options: object) -> quorate.Pool:
        pool = quorate.Pool(self.cluster.url(user), **options)
        self.addCleanup(pool.close)
        return pool


class TwoTiers(OnCluster):
    """The tests run in the order of their names; the last one damages the cluster."""

    layout = "2x2,cold=1"

    def test_a_role_needs_the_grant_that_the_error_names(self) -> None:
        masters, replicas = (self.pool("few", role=role, tier="default") for role in ("master", "replica"))
        with self.assertRaisesRegex(quorate.Error, "GRANT") as raised:
            used(replicas)
        self.assertFalse(raised.exception.is_retryable)
        self.pool().exec(str(raised.exception).partition("run: ")[2])

        def chosen() -> tuple[set[str], set[str]] | None:
            with contextlib.suppress(quorate.Error):
                return used(masters), used(replicas)
            return None

        self.assertEqual(self.cluster.wait_for("the roles", chosen), (MASTERS, REPLICAS))

    def test_b_a_forbidden_tier_gets_no_calls_and_its_tables_are_reached(self) -> None:
        pool = self.pool(forbidden_tiers="cold")
        self.assertEqual(used(pool), MASTERS | REPLICAS)
        pool.exec("CREATE TABLE archive (id INT PRIMARY KEY) DISTRIBUTED BY (id) IN TIER cold")
        for key in range(5):
            pool.exec("INSERT INTO archive VALUES (?)", (key,))
        self.assertEqual(pool.query_row("SELECT count(*) FROM archive"), (5,))

    def test_c_statements_find_their_master_if_nothing_is_forwarded(self) -> None:
        pool = self.pool(options="forward=off", sharding_delay="1s")
        pool.exec("CREATE TABLE near (id INT PRIMARY KEY, n INT)")
        for key in range(12):
            pool.exec("INSERT INTO near VALUES (?, 0)", (key,))
            self.assertEqual(pool.exec("UPDATE near SET n = 1 WHERE id = ?", (key,)).rows_affected, 1)
            self.assertEqual(pool.query_row("SELECT n FROM near WHERE id = ?", (key,)), (1,))
        with self.assertRaisesRegex(quorate.Error, "span multiple nodes"):
            pool.query_row("SELECT count(*) FROM near")
        pool.wait_balanced()
        with pool.connection(autocommit=True) as connection:
            connection.executemany("INSERT INTO near VALUES (?, ?)", [(key, 1) for key in range(12, 50)])
            connection.executemany("UPDATE near SET n = n + 1 WHERE id = ?", [(key,) for key in range(50)])
        self.assertEqual(pool.query_row("SELECT count(*) FROM near WHERE n = 2 OPTION (forward = on)"), (50,))

    def test_d_the_check_finds_replicas_that_have_stopped(self) -> None:
        pool = self.pool(crash_guard="off")
        pool.exec("CREATE TABLE odd (id INT PRIMARY KEY, u UUID)")
        pool.exec("CREATE UNLOGGED TABLE scratch (id INT PRIMARY KEY)")
        pool.exec("INSERT INTO scratch VALUES (1)")
        self.assertEqual(findings(self.cluster.url()), {})
        pool.exec("INSERT INTO odd VALUES (1, ?)", ("00000000-0000-0000-f000-000000000001",))
        self.assertIn("odd", findings(self.cluster.url()).get("replication", ""))

        def refusal() -> quorate.Error | None:
            try:
                pool.query_row("SELECT count(*) FROM odd OPTION (read_preference = replica)")
            except quorate.Error as error:
                return error
            return None

        self.cluster.wait_for("the cluster to give up on the replica", refusal)
        self.assertIn("odd", findings(self.cluster.url()).get("replication", ""))


class Replicas(OnCluster):
    layout = "2x2"

    def test_a_pool_reads_its_writes_to_a_global_table(self) -> None:
        pool = self.pool()
        pool.exec("CREATE TABLE setting (id INT PRIMARY KEY, n INT) DISTRIBUTED GLOBALLY")
        pool.exec("CREATE TABLE joined (id INT PRIMARY KEY)")
        for key in range(40):
            pool.exec("INSERT INTO joined VALUES (?)", (key,))
            pool.exec("INSERT INTO setting VALUES (?, 0)", (key,))
            self.assertEqual(pool.query_row("SELECT count(*) FROM joined JOIN setting ON joined.id = setting.id"), (key + 1,))
            self.assertEqual(pool.exec("UPDATE setting SET n = 1 WHERE id = ?", (key,)).rows_affected, 1)
            self.assertEqual(pool.query_row("SELECT n FROM setting WHERE id = ?", (key,)), (1,))

    def test_many_rows_outlast_switches_of_their_masters(self) -> None:
        pool = self.pool(timeout="120s")
        pool.exec("CREATE TABLE loaded (id INT PRIMARY KEY)")
        pool.wait_balanced()
        keys = itertools.count()

        def rows() -> Iterator[tuple[int]]:
            for index in 1, 3, 0, 2:
                self.cluster.make_master(index)
                while index not in self.cluster.masters():
                    yield from zip(itertools.islice(keys, 256))
                yield from zip(itertools.islice(keys, 512))

        with pool.connection(autocommit=True) as connection:
            connection.executemany("INSERT INTO loaded VALUES (?)", rows())
        with pool.scan("SELECT id FROM loaded") as found:
            self.assertEqual(list(found), list(zip(range(next(keys)))))

    def test_scan_follows_every_kind_of_key(self) -> None:
        pool, paged = self.pool(), self.pool(options="sql_motion_row_max=20")
        start = datetime(2026, 1, 1, tzinfo=UTC)
        keys: dict[str, Callable[[int], object]] = {
            "TEXT": lambda n: f"é{n:03}",
            "DOUBLE": lambda n: n / 4 - 3,
            "DECIMAL": lambda n: Decimal(n).scaleb(-2),
            "DATETIME": lambda n: start + timedelta(microseconds=n),
            "UUID": lambda n: UUID(int=n),
        }
        for kind, key in keys.items():
            with self.subTest(kind):
                pool.exec(f"CREATE TABLE by_{kind} (n INT, a {kind}, b INT, PRIMARY KEY (a, b)) DISTRIBUTED BY (b)")
                with pool.connection(autocommit=True) as connection:
                    connection.executemany(f"INSERT INTO by_{kind} VALUES (?, ?, ?)", [(n, key(n // 7), n) for n in range(70)])
                with paged.scan(f"SELECT n FROM by_{kind} WHERE n <> ?", (0,)) as found:
                    self.assertEqual(list(found), list(zip(range(1, 70))))

    def test_scan_returns_doubles_that_an_ordered_result_would_change(self) -> None:
        pool = self.pool(options="sql_motion_row_max=20", crash_guard="off")
        pool.exec("CREATE TABLE measured (a INT, b INT, d DOUBLE, j JSON, PRIMARY KEY (a, b))")
        doubles = [1e300, 0.5, -1e-20, 0.0, 7.0, -1e19] * 10
        for n, double in enumerate(doubles):
            pool.exec("INSERT INTO measured (a, b, d) VALUES (?, ?, ?::text::double)", (n // 25, n, repr(double)))
        with pool.scan("SELECT d, j FROM measured") as found:
            self.assertEqual([double for double, _ in found], doubles)

    def test_scan_returns_equal_keys_of_different_replicasets(self) -> None:
        pool = self.pool(options="sql_motion_row_max=3")
        pool.exec("CREATE TABLE twice (id INT PRIMARY KEY, place INT) DISTRIBUTED BY (place)")
        stored = []
        for row in itertools.product(range(5), range(8)):
            stored += [row] * pool.exec("INSERT INTO twice VALUES (?, ?) ON CONFLICT DO NOTHING", row).rows_affected
        with pool.scan("SELECT * FROM twice") as found:
            self.assertEqual((sorted(found), len(stored)), (stored, 10))


class LostQuorum(OnCluster):
    layout = "3"

    def test_a_write_to_a_global_table_is_not_sent_without_a_leader(self) -> None:
        self.pool().exec("CREATE TABLE setting (id INT PRIMARY KEY) DISTRIBUTED GLOBALLY")
        for index in 0, 1:
            self.cluster.kill(index)
        self.cluster.wait_for("no leader", lambda: self.cluster.ask(2, "SELECT pico_raft_leader_id()") == [["0"]] or None)
        pool = self.pool()
        with self.assertRaisesRegex(quorate.Error, "no raft leader") as raised:
            pool.exec("INSERT INTO setting VALUES (?)", (1,), timeout=3)
        self.assertEqual((raised.exception.kind, raised.exception.outcome), ("busy", quorate.Outcome.NOT_SENT))
        for index in 0, 1:
            self.cluster.restart(index)
        pool.exec("INSERT INTO setting VALUES (?)", (2,), timeout=120)
        with pool.query("SELECT id FROM setting") as rows:
            self.assertEqual(list(rows), [(2,)])


if __name__ == "__main__":
    unittest.main()
