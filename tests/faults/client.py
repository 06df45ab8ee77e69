"""The campaign's client in Python: client.py URL NAME SECONDS JOURNAL. `run.py` describes its work and journal."""

import os
import sys
import time
from contextlib import suppress
from pathlib import Path

import causes
import quorate

INSERT = "INSERT INTO written (client, n) VALUES (?, ?)"
TIMEOUT = float(os.environ["QUORATE_FAULTS_TIMEOUT"])
# Makes the client repeat writes that may have been applied, which the checker must find.
REPEATS_UNKNOWN = "QUORATE_FAULTS_REPEAT" in os.environ


class Client:
    def __init__(self, url, name, journal):
        self.counter = "global_counter" if name == "global" else "counter"
        self.pool = quorate.Pool(url)
        self.name = name
        self.journal = Path(journal).open("w", buffering=1)  # noqa: SIM115 (the process ends it)
        self.next = 0

    def values(self, count):
        self.next += count
        return range(self.next - count, self.next)

    def call(self, kind, values, run):
        """Run one call, and write a line before and after it."""
        print("begin", kind, ",".join(map(str, values)) or "-", sep="\t", file=self.journal)
        start = time.monotonic()
        try:
            answer = run()
            outcomes = answer if isinstance(answer, list) else ["ok" if answer is None else f"ok={answer}"]
        except quorate.Error as error:
            outcomes = [self.outcome(error)]
        micros = round((time.monotonic() - start) * 1e6)
        print("end", ",".join(outcomes), micros, sep="\t", file=self.journal)
        if "unknown" in outcomes and REPEATS_UNKNOWN:
            # The fault that made the outcome unknown often outlasts the first repetition.
            for _ in range(5):
                with suppress(quorate.Error):
                    run()
                    break

    @staticmethod
    def outcome(error):
        causes.note(error)
        if error.token:
            return f"unknown={error.token}"
        return "unknown" if error.outcome == quorate.Outcome.UNKNOWN else "refused"

    def insert(self):
        values = self.values(1)
        self.call("insert", values, lambda: self.write(self.pool.exec(INSERT, (self.name, values[0]))))

    @staticmethod
    def write(result):
        """Ignore the result of a write, which is not an outcome."""

    def transaction(self):
        values = self.values(3)

        def body(connection):
            for value in values:
                connection.execute(INSERT, (self.name, value))

        self.call("transaction", values, lambda: self.pool.run_transaction(body))

    def many(self):
        try:
            connection = self.pool.connection(autocommit=True)
        except quorate.Error as error:
            causes.note(error)
            return
        values = self.values(10)
        rows = [(self.name, value) for value in values]
        self.call("many", values, lambda: self.write(connection.executemany(INSERT, rows)))
        connection.close()

    def batch(self):
        values = self.values(4)

        def run():
            # The configured timeout would begin anew for each result.
            answers = self.pool.send_batch([(INSERT, (self.name, value)) for value in values], timeout=TIMEOUT)
            return [self.outcome(answer) if isinstance(answer, quorate.Error) else "ok" for answer in answers]

        self.call("batch", values, run)

    def count(self):
        sql = f"UPDATE {self.counter} SET n = n + 1 WHERE client = ?"
        self.call("count", (), lambda: self.write(self.pool.exec(sql, (self.name,))))

    def transfer(self):
        giver, taker = self.next % 10, (self.next + 3) % 10

        def body(connection):
            connection.execute("UPDATE account SET amount = amount - 1 WHERE id = ?", (giver,))
            connection.execute("UPDATE account SET amount = amount + 1 WHERE id = ?", (taker,))

        self.call("transfer", (), lambda: self.pool.run_transaction(body))

    def read(self):
        self.call("read", (), lambda: self.pool.query_row(f"SELECT n FROM {self.counter} WHERE client = ?", (self.name,))[0])

    def sum(self):
        self.call("sum", (), lambda: self.pool.query_row("SELECT sum(amount) FROM account")[0])


def main():
    url, name, seconds, journal = sys.argv[1:]
    client = Client(url, name, journal)
    work = [client.insert, client.count, client.read, client.transaction, client.insert, client.batch, client.transfer]
    work += [client.many, client.count, client.read if "QUORATE_FAULTS_KEYED" in os.environ else client.sum]
    if name == "global":
        work = [client.count, client.read, client.read]
    end = time.monotonic() + float(seconds)
    turn = 0
    while time.monotonic() < end:
        work[turn % len(work)]()
        turn += 1
        if turn % 400 == 0:
            fork(url, f"{name}-{turn}", f"{journal}-{turn}")
        time.sleep(0.002)
    client.pool.close(timeout=2)


def fork(url, name, journal):
    """Fork a child that opens a pool of its own and writes. The parent's connections stay usable."""
    child = os.fork()
    if child == 0:
        client = Client(url, name, journal)
        for _ in range(5):
            client.insert()
            client.transaction()
        # The child must not run the parent's exit handlers or write its buffers.
        os._exit(0)
    os.waitpid(child, 0)


if __name__ == "__main__":
    main()
