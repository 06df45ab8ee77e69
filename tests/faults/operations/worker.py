"""A client of the campaign: worker.py NAME KIND JOURNAL. KIND is `write`, or the consistency of its reads.

A line on standard input with a connection string lets it work, and with `rush` before that, work without pauses. An empty
one makes it pause, which it confirms with an empty line. `restart` gives it new pools. The journal gets the fields of a
`ledger.Call` for each call.
"""

from __future__ import annotations

import itertools
import json
import os
import random
import sys
import threading
import traceback

import quorate
import work

# The threads of a writer. Each has a pool, and so a connection, of its own.
THREADS = 4
# The mean pauses in seconds. The longest one bounds the number of open writes, which Porcupine has to try in all combinations.
AFTER_WRITE, AFTER_READ, AFTER_READ_IN_RUSH, AFTER_FAILURE = 0.4, 0.06, 0.01, 1.0


class Worker:
    def __init__(self, name: str, kind: str, journal: int) -> None:
        self.name, self.kind, self.journal = name, kind, journal
        self.numbers, self.chance = itertools.count(), random.Random(name)
        self.changed = threading.Condition()
        self.works = self.rushes = False
        self.url = ""
        self.pools: list[quorate.Pool] = []
        self.threads: list[threading.Thread] = []

    def call(self, pool: quorate.Pool) -> float:
        """Make one call, and return the pause after it."""
        if self.kind == "write":
            call = work.write(pool, work.next_write(self.name, self.numbers, self.chance))
            pause = AFTER_FAILURE if call.outcome == "unknown" or not call.is_answered() else 0 if self.rushes else AFTER_WRITE
        else:
            call = work.read(pool, self.name, self.kind, self.chance)
            pause = AFTER_READ_IN_RUSH if self.rushes else AFTER_READ
        # In one piece, because all clients append to the same file.
        os.write(self.journal, json.dumps(call).encode() + b"\n")
        return pause * self.chance.uniform(0, 2)

    def run(self, pool: quorate.Pool) -> None:
        try:
            while self.works:
                pause = self.call(pool)
                with self.changed:
                    if pause and self.works:
                        self.changed.wait(pause)
        except BaseException:
            # The campaign notices the end of a process, and not that of a thread.
            traceback.print_exc()
            os._exit(1)

    def pause(self) -> None:
        with self.changed:
            self.works = False
            self.changed.notify_all()
        while self.threads:
            self.threads.pop().join()

    def work(self, url: str, rushes: bool) -> None:
        if url != self.url:
            self.pause()
            for pool in self.pools:
                pool.close()
            self.url = url
            url += "" if self.kind in ("write", "default") else f"&consistency={self.kind}"
            count = THREADS if self.kind == "write" else 1
            self.pools = [quorate.Pool(url + work.EARLY * (index % 2)) for index in range(count)]
        with self.changed:
            self.works, self.rushes = True, rushes
            self.changed.notify_all()
        if not self.threads:
            self.threads = [threading.Thread(target=self.run, args=(pool,), daemon=True) for pool in self.pools]
            for thread in self.threads:
                thread.start()

    def restart(self) -> None:
        url, self.url = self.url, ""
        if self.works:
            self.work(url, self.rushes)


def main() -> None:
    name, kind, path = sys.argv[1:]
    worker = Worker(name, kind, os.open(path, os.O_WRONLY | os.O_APPEND))
    for line in sys.stdin:
        if (words := line.split()) == ["restart"]:
            worker.restart()
        elif words:
            worker.work(words[-1], rushes=words[0] == "rush")
        else:
            worker.pause()
            print(flush=True)


if __name__ == "__main__":
    main()
