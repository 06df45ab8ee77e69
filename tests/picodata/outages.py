"""A pool under load while replicasets of a real Picodata stop, die, join and leave. `make test-picodata` runs it."""

from __future__ import annotations

import contextlib
import itertools
import threading
import time
import unittest
from collections import Counter
from collections.abc import Callable, Iterator
from decimal import Decimal

from layouts import OnCluster, quorate

KEYS = range(60)
# The seconds for which a pool may not know of new weights or an expel: twice the default of `topology_interval`.
UNSEEN = 1
READ = "SELECT n FROM item WHERE id = ?"


@contextlib.contextmanager
def repeated(*calls: Callable[[], object], pause: float = 0.01) -> Iterator[Counter[object]]:
    """Repeat each call on a thread of its own. Count the results, and the kinds and outcomes of the errors."""
    results: Counter[object] = Counter()
    stop, lock = threading.Event(), threading.Lock()

    def repeat(call: Callable[[], object]) -> None:
        while not stop.wait(pause):
            try:
                result = call()
            except quorate.Error as error:
                result = f"{error.kind} {error.outcome.name.lower()}"
            with lock:
                results[result] += 1

    threads = [threading.Thread(target=repeat, args=(call,)) for call in calls]
    for thread in threads:
        thread.start()
    try:
        yield results
    finally:
        stop.set()
        for thread in threads:
            thread.join()
        print(dict(results), flush=True)


class WithRows(OnCluster):
    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.cluster.rows("CREATE TABLE IF NOT EXISTS item (id INT PRIMARY KEY, n INT)")
        cls.cluster.rows(f"INSERT INTO item VALUES {', '.join(f'({key}, 0)' for key in KEYS)} ON CONFLICT DO NOTHING")
        for right in "READ", "WRITE":
            cls.cluster.rows(f"GRANT {right} ON TABLE item TO few")

    def stop(self, index: int) -> None:
        self.cluster.running(index).terminate()
        self.cluster.running(index).wait(60)
        self.cluster.processes[index] = None

    def start(self, index: int) -> None:
        self.cluster.restart(index)
        self.cluster.wait_until_serving(index)

    def keys_of(self, index: int) -> list[int]:
        """Return the keys whose master is this instance."""
        plans = {key: self.cluster.ask(index, f"EXPLAIN (FORWARD) SELECT n FROM item WHERE id = {key}") for key in KEYS}
        return [key for key, plan in plans.items() if plan[-1][0].strip() == "forward = off"]


class Offline(WithRows):
    layout = "3"

    def test_no_statement_leaves_a_replicaset_out(self) -> None:
        pool, gone, here = self.pool("few", timeout=2), self.keys_of(2)[0], self.keys_of(0)[0]
        pool.query_row(READ, (here,))
        self.stop(2)
        self.addCleanup(self.start, 2)
        for one, sql in itertools.product(
            (pool, self.pool(timeout=2)),
            ("SELECT count(*) FROM item", "DELETE FROM item", "UPDATE item SET n = 1", "SELECT max(id) FROM item WHERE n = 0"),
        ):
            with self.assertRaisesRegex(quorate.Error, "default_3 has no instance online") as raised:
                one.exec(sql)
            self.assertEqual((raised.exception.kind, raised.exception.outcome), ("busy", quorate.Outcome.NOT_SENT))
            self.assertEqual(one.query_row(READ, (here,)), (0,))
        with self.assertRaisesRegex(quorate.Error, "default_3 has no instance online"):
            pool.exec("UPDATE item SET n = 1 WHERE id = ?", (gone,))

    def test_a_key_that_is_searched_everywhere_needs_every_replicaset(self) -> None:
        pool = self.pool(timeout=60)
        pool.exec("CREATE TABLE price (k DECIMAL PRIMARY KEY)")
        self.stop(1)
        self.addCleanup(self.start, 1)
        for key in range(6):
            for sql, *parameters in [
                ("SELECT k FROM price WHERE k = ?", Decimal(key)),
                (f"DELETE FROM price WHERE k = {key}.0",),
            ]:
                with self.assertRaisesRegex(quorate.Error, "default_2 has no instance online"):
                    pool.exec(sql, parameters, timeout=2)

    def test_rolling_restarts_give_no_wrong_count(self) -> None:
        pool = self.pool("few", timeout=60)
        with repeated(*[lambda: pool.query_row("SELECT count(*) FROM item")] * 2, pause=0) as results:
            for index in 1, 2, 0, 1, 2:
                self.stop(index)
                self.start(index)
                time.sleep(1)
        self.assertEqual([one for one in results if isinstance(one, tuple)], [(len(KEYS),)])


class LostMaster(WithRows):
    layout = "2x2"

    def serves_the_other_replicaset(self, user: str, lose: Callable[[int], None], regain: Callable[[int], None]) -> None:
        kept, lost = self.cluster.masters()
        here, gone = self.keys_of(kept)[:6], self.keys_of(lost)[:10]
        pool = self.pool(user, timeout=1)

        def read(key: int) -> Callable[[], object]:
            return lambda: pool.query_row(READ, (key,))

        with repeated(*map(read, here + gone), pause=0.1):
            time.sleep(2)
            lose(lost)
            try:
                # If the master has led raft, a new leader comes first.
                time.sleep(15)
                for key in here:
                    pool.exec("UPDATE item SET n = n WHERE id = ?", (key,), timeout=5)
            finally:
                regain(lost)
            self.cluster.wait_until_balanced()
        self.assertEqual(pool.query_row("SELECT count(*) FROM item", timeout=30), (len(KEYS),))

    def test_a_killed_master(self) -> None:
        for user in "admin", "few":
            self.serves_the_other_replicaset(user, self.cluster.kill, self.cluster.restart)

    def test_a_frozen_master(self) -> None:
        self.serves_the_other_replicaset("admin", self.cluster.freeze, self.cluster.thaw)


class Moves(WithRows):
    layout = "2"

    def move(self, user: str, change: Callable[[], object], first: int, is_announced: bool = True) -> list[float]:
        """Return when the calls began that have missed a row during a change, or have lost or misplaced their own."""
        pool, keys, old = self.pool(user, timeout=2), itertools.count(first), itertools.cycle(KEYS)
        written: dict[int, float] = {}
        missed: list[float] = []

        def write() -> None:
            key, begun = next(keys), time.monotonic()
            pool.exec("INSERT INTO item VALUES (?, 0)", (key,))
            written[key] = begun

        def judged(is_right: Callable[[], bool]) -> Callable[[], None]:
            def call() -> None:
                begun = time.monotonic()
                if not is_right():
                    missed.append(begun)

            return call

        count = f"SELECT count(*) FROM item WHERE id < {len(KEYS)}"
        keyed = [lambda: pool.query_row("SELECT count(*) FROM item WHERE id = ?", (next(old),)) == (1,)] * 4
        wide = [
            lambda: pool.query_row(count) == (len(KEYS),),
            lambda: pool.query_row(f"{count} AND n = ({READ})", (next(old),)) == (len(KEYS),),
            lambda: pool.exec(f"UPDATE item SET n = 0 WHERE id < {len(KEYS)}").rows_affected == len(KEYS),
        ]
        # Moves that begin before the pool knows of them can deadlock with a statement on all replicasets.
        with repeated(*[write] * 8, *map(judged, keyed + wide * is_announced), pause=0.05):
            time.sleep(1)
            change()
            self.cluster.wake_rebalancer()
            self.cluster.wait_until_balanced()
        answers = pool.send_batch([(READ, (key,)) for key in written], timeout=120)
        misplaced = [begun for begun, rows in zip(written.values(), answers, strict=True) if not rows]
        print(f"{len(misplaced)} of {len(written)} rows are not found by their key; {len(missed)} calls missed", flush=True)
        return misplaced + missed

    def test_a_join_misplaces_no_row(self) -> None:
        self.assertEqual(self.move("few", self.cluster.join, 10**6), [])

    def test_an_expel_misplaces_no_row_once_the_pool_has_read_it(self) -> None:
        accepted = []

        def expel() -> None:
            self.cluster.expel([2])
            accepted.append(time.monotonic())

        delays = [at - accepted[0] for at in self.move("few", expel, 2 * 10**6)]
        print("seconds after the expel:", delays, flush=True)
        self.assertEqual([delay for delay in delays if abs(delay) > UNSEEN], [])

    def test_new_weights_misplace_no_row_once_the_pool_has_read_them(self) -> None:
        pool, changes = self.pool(timeout=120), []

        def weigh() -> None:
            for weight in 2, 1:
                pool.exec(f"UPDATE _pico_replicaset SET weight = {weight}, weight_origin = 'user' WHERE name = 'default_1'")
                changes.append(time.monotonic())
                pool.exec("UPDATE _pico_tier SET target_vshard_config_version = target_vshard_config_version + 1")
                time.sleep(2)
                self.cluster.wake_rebalancer()
                pool.wait_balanced()

        faults = self.move("admin", weigh, 3 * 10**6, is_announced=False)
        self.assertEqual([at for at in faults if all(abs(at - change) > UNSEEN for change in changes)], [])


class OtherTier(OnCluster):
    """An instance explains an INSERT with the `bucket_count` of its own tier."""

    layout = "1,cold=2/100"

    def test_new_weights_misplace_no_row_once_the_pool_has_read_them(self) -> None:
        admin, keys, begun = self.pool(timeout=120), itertools.count(), {}
        admin.exec('CREATE TABLE old (id INT PRIMARY KEY) DISTRIBUTED BY (id) IN TIER "cold"')
        pool = self.pool(timeout=2, tier="default")

        def write() -> None:
            key, now = next(keys), time.monotonic()
            pool.exec("INSERT INTO old VALUES (?)", (key,))
            begun[key] = now

        with repeated(*[write] * 8, pause=0.05):
            admin.exec("UPDATE _pico_replicaset SET weight = 4, weight_origin = 'user' WHERE name = 'cold_1'")
            changed = time.monotonic()
            admin.exec("UPDATE _pico_tier SET target_vshard_config_version = target_vshard_config_version + 1")
            time.sleep(3)
            self.cluster.wake_rebalancer()
            admin.wait_balanced()
        answers = admin.send_batch([("SELECT id FROM old WHERE id = ?", (key,)) for key in begun])
        delays = [at - changed for at, rows in zip(begun.values(), answers, strict=True) if not rows]
        print(f"{len(delays)} of {len(begun)} rows are not found by their key", flush=True)
        self.assertEqual([delay for delay in delays if delay > UNSEEN], [])


class Synchronous(WithRows):
    layout = "1x3s"

    def test_writes_follow_a_switch(self) -> None:
        self.cluster.make_master(1)
        self.cluster.wait_for("the switch", lambda: self.cluster.masters() == [1] or None)
        for user in "admin", "few":
            pool = self.pool(user)
            for _ in range(3):
                pool.exec("UPDATE item SET n = n + 1 WHERE id = ?", (1,))
                pool.exec("UPDATE item SET n = n + 1")
                pool.send_batch([("UPDATE item SET n = n + 1 WHERE id = ?", (1,))] * 2)
        self.assertEqual(self.pool(role="master").query_row(READ, (1,)), (24,))

    def test_queries_follow_a_switch(self) -> None:
        writers, reader = [self.pool(user) for user in ("admin", "few")], self.pool()
        reader.query_row(READ, (2,))
        self.cluster.make_master(2)
        self.cluster.wait_for("the switch", lambda: self.cluster.masters() == [2] or None)
        time.sleep(UNSEEN)
        stale = []
        for number, writer in enumerate(writers * 150, 1):
            writer.exec("UPDATE item SET n = ? WHERE id = ?", (number, 2))
            for pool in writer, reader:
                read = pool.query_row(READ, (2,)), pool.query_row("SELECT sum(n) FROM item WHERE id + 0 = 2")
                stale += [number for (value,) in read if value != number]
        self.assertEqual(stale, [])


if __name__ == "__main__":
    unittest.main()
