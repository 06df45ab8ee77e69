"""Transactions in parts beside the clients of a campaign on the engine, in a database of their own."""

from __future__ import annotations

import re
import subprocess
import threading

from servers import Dqlite

# isort: split
import sheets

DATABASE = "large"
# In seconds.
PAUSE, TIMEOUT = 1.0, 10


class Large(threading.Thread):
    """Writes one edition after the other, and reads each. `faults` has what is wrong, with its kind."""

    def __init__(self, servers: Dqlite) -> None:
        super().__init__(daemon=True)
        self.command = [str(servers.program), "sql", f"{servers.url(DATABASE)}?timeout={TIMEOUT}s"]
        self.ends = threading.Event()
        self.sent = self.acknowledged = self.count = 0
        self.faults: list[tuple[str, str]] = []

    def sql(self, *statements: str) -> str | None:
        done = subprocess.run([*self.command, *statements], capture_output=True, text=True, stdin=subprocess.DEVNULL)
        return None if done.returncode else done.stdout

    def run(self) -> None:
        while not self.ends.wait(PAUSE):
            self.sent += 1
            if self.sql(sheets.TABLE, sheets.write(self.sent)) is not None:
                self.acknowledged, self.count = self.sent, self.count + 1
            # It may be stale, but never torn.
            self.read()

    def read(self) -> int | None:
        line = "printf('<%d %d %d %d %d>', a, b, c, d, e)"
        answer = self.sql(f"WITH summary (a, b, c, d, e) AS ({sheets.SUMMARY}) SELECT {line} AS line FROM summary")
        if answer is None:
            return None
        try:
            return sheets.edition_of([int(word) for word in re.findall(r"<([\d ]+)>", answer)[0].split()])
        except sheets.Torn as torn:
            self.faults.append(("torn", str(torn)))
            return None

    def finish(self) -> None:
        """Stop writing, and judge the last edition. The faults must be over."""
        self.ends.set()
        self.join()
        if not self.count:
            self.faults.append(("missed", "no large transaction was acknowledged"))
        elif not self.acknowledged <= ((found := self.read()) or 0) <= self.sent:
            self.faults.append(("lost", f"the edition is {found}, and {self.acknowledged} was acknowledged"))
