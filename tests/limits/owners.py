"""Clients that use each owner of a node's memory, all at once. Each does one seeded step at a time."""

import itertools
import random
import signal
import ssl
import subprocess
import threading
import time
from collections import Counter
from contextlib import ExitStack, closing, suppress

import quorate
from dqlite_testing import default_program, wire

MIB = 1 << 20
# Seconds: for a call, and for which errors of a lost leader are expected after a fault.
DEADLINE, AFTER_FAULT = 150, 20
REFUSALS = ("quota of", "was idle and kept", "memory limit", "room for three times", "too many connections")
ROWS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {})"
SORT = ROWS + " SELECT count(v) FROM (SELECT printf('%.4000c%d', 'x', i) AS v FROM n ORDER BY -i LIMIT -1 OFFSET 1)"
SCHEMA = """CREATE TABLE item (id INTEGER PRIMARY KEY, n, body); CREATE TABLE file (id INTEGER PRIMARY KEY, body);
    CREATE TABLE ledger (id INTEGER PRIMARY KEY, mark); INSERT INTO ledger VALUES (0, 0)"""


class Owners:
    def __init__(self, nodes, tls, memory, seed):
        self.nodes, self.tls, self.memory, self.seed = nodes, tls, memory, seed
        self.stop, self.counts, self.failures = threading.Event(), Counter(), []
        self.calm_from, self.marks, self.acknowledged, self.longest_write = 0.0, itertools.count(1), 0, 0.0

    def url(self, name="test"):
        return self.nodes.url(name) + (f"?{self.tls.options()}" if self.tls else "")

    def connect(self, name="test"):
        options = {"timeout": DEADLINE, "busy_timeout": DEADLINE, "max_message": 1 << 30}
        return closing(quorate.connect(self.url(name), autocommit=True, **options))

    def run(self, seconds):
        with self.connect() as db:
            db.executescript(SCHEMA)
        steps = [self.mark, self.fill, self.update, self.sort, self.read_idly, self.read_slowly, self.crowd, self.tenant]
        steps += [self.back_up, *[self.upload] * 8]
        threads = [threading.Thread(target=self.repeat, args=one) for one in enumerate(steps)]
        for thread in threads:
            thread.start()
        (timer := threading.Timer(seconds, self.stop.set)).start()
        # A node ends with the thread that has started it.
        self.repeat(-1, self.disturb)
        timer.cancel()
        for thread in threads:
            thread.join()

    def repeat(self, number, step):
        chance = random.Random(f"{self.seed} {number}")
        while not self.stop.is_set():
            began = time.monotonic()
            try:
                step(chance)
                self.counts[step.__name__] += 1
            except Exception as error:
                cause = self.cause_of(error, began)
                self.counts[f"{step.__name__}: {cause}"] += 1
                if cause is None or (step == self.mark and cause != "fault"):
                    self.failures.append(f"{step.__name__}, after {time.monotonic() - began:.0f} s: {error!r}")
                    self.stop.set()
                self.stop.wait(0.1)

    def cause_of(self, error, began):
        for cause in REFUSALS:
            if cause in str(error):
                return cause
        return "fault" if began < self.calm_from and isinstance(error, (quorate.Error, wire.Failure, OSError)) else None

    def mark(self, chance):
        """A small write that needs no page. It may wait, but must succeed."""
        began, mark = time.monotonic(), next(self.marks)
        with self.connect() as db:
            db.execute("UPDATE ledger SET mark = ? WHERE id = 0", (mark,))
            self.acknowledged, self.longest_write = mark, max(self.longest_write, time.monotonic() - began)
            if (found := db.execute("SELECT mark FROM ledger").fetchone()[0]) != mark:
                self.failures.append(f"the write of {mark} was lost: {found}")
        self.stop.wait(0.05)

    def fill(self, chance):
        with self.connect() as db:
            if chance.random() < 0.1:
                db.execute("DELETE FROM item WHERE id IN (SELECT id FROM item ORDER BY random() LIMIT 1500)")
            for _ in range(8):
                db.execute(f"{ROWS.format(1024)} INSERT INTO item (n, body) SELECT 0, randomblob(950) FROM n")

    def update(self, chance):
        with self.connect() as db:
            if chance.random() < 0.15:
                db.execute("UPDATE item SET n = n + 1")
            (last,) = db.execute("SELECT coalesce(max(id), 1) FROM item").fetchone()
            for _ in range(20):
                db.execute("UPDATE item SET n = n + 1 WHERE id > ?1 AND id <= ?1 + 1024", (chance.randrange(last),))

    def upload(self, chance):
        self.stop.wait(chance.random() * 4)
        value = chance.randbytes(1000) * int(chance.choice([0.1, 0.9, 3, 10, 10, 10, 40, 200]) * self.memory / 256_000)
        with self.connect() as db:
            db.execute(*chance.choice([("REPLACE INTO file VALUES (1, ?)", [value]), ("SELECT length(?)", [value])])).close()

    def sort(self, chance):
        size = int(chance.choice([0.02, 0.3, 1.2]) * self.memory)
        rows = ROWS.format(size // 4000)
        script = chance.choice(
            [
                SORT.format(size // 4000),
                f"{rows} SELECT length(group_concat(hex(zeroblob(2000)))) FROM n",
                f"CREATE TEMP TABLE copy AS {rows} SELECT i, zeroblob(4000) FROM n",
                f"SELECT length(reverse(repeat('x', {size // 2})))",
                f"SELECT zeroblob({size // 3})",
                "SELECT 'é' REGEXP '\\w{200}'",
            ]
        )
        with self.connect() as db:
            db.executescript(script)
        self.stop.wait(chance.random())

    def read_idly(self, chance):
        with ExitStack() as stack:
            readers = []
            for _ in range(12):
                readers.append(db := stack.enter_context(self.connect()))
                db.execute("BEGIN")
                db.total = db.execute("SELECT total(n) FROM item").fetchone()
                self.stop.wait(chance.random() * 2)
            for db in reversed(readers):
                assert db.execute("SELECT total(n) FROM item").fetchone() == db.total

    def plain(self, stack):
        try:
            client = wire.Client(self.nodes.address(self.nodes.leader()), DEADLINE, self.tls and self.tls.context())
            return stack.enter_context(closing(client)).open("test")
        except OSError as error:
            # A node that refuses connections closes the oldest of them.
            raise ConnectionError("too many connections") from error

    def read_slowly(self, chance):
        with ExitStack() as stack:
            for _ in range(30):
                (client := self.plain(stack)).start_query("SELECT * FROM item")
                # The next request lies in the socket, as far as that takes it.
                client.socket.setblocking(False)
                with suppress(BlockingIOError, ssl.SSLWantWriteError):
                    client.socket.sendall(wire.header(MIB, wire.EXEC_SQL) + bytes(chance.choice([0, 4 * MIB])))
            self.stop.wait(chance.random() * 10)

    def crowd(self, chance):
        with ExitStack() as stack:
            for _ in range(100):
                self.plain(stack).query("SELECT max(n) FROM (SELECT n FROM item LIMIT 3000)")
            self.stop.wait(chance.random() * 5)

    def tenant(self, chance):
        with ExitStack() as stack:
            for number in range(10):
                db = stack.enter_context(self.connect(f"tenant{number}"))
                db.execute("CREATE TABLE IF NOT EXISTS t AS SELECT zeroblob(100000) AS a")
                for _ in range(30):
                    db.execute("UPDATE t SET a = randomblob(100000)")

    def back_up(self, chance):
        self.stop.wait(chance.random() * 10)
        command = [default_program(), "backup", "--keep", "1", self.url(), self.nodes.directory / "meanwhile"]
        if (done := subprocess.run(command, capture_output=True, text=True, timeout=300)).returncode:
            raise OSError(done.stderr)

    def disturb(self, chance):
        if self.stop.wait(10 + chance.random() * 20):
            return
        index, self.calm_from = chance.randrange(3), float("inf")
        self.nodes.check()
        try:
            if chance.random() < 0.5:
                self.nodes.running(index).send_signal(signal.SIGSTOP)
                self.stop.wait(chance.random() * 8)
                self.nodes.running(index).send_signal(signal.SIGCONT)
            else:
                self.nodes.kill(index)
                self.stop.wait(chance.random() * 8)
                self.nodes.restart(index)
        finally:
            self.calm_from = time.monotonic() + AFTER_FAULT

    def watch(self, differences):
        """Note by how much the kernel's figure of each node exceeds its account, with what is reserved."""
        while not self.stop.wait(0.3):
            for index in range(3):
                with suppress(OSError):
                    if figures := self.nodes.memory(index):
                        used, _ = map(figures.pop, ("used", "limit"))
                        differences.append(used - sum(figures.values()))
