"""Tests that need a real Picodata of a certain layout, or that damage it. `make test-picodata` runs them."""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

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
