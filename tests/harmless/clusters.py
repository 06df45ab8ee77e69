"""Two replicasets of two instances, and what the events do to them: on the stand-in, and on a real Picodata."""

from __future__ import annotations

import subprocess
from contextlib import suppress
from pathlib import Path

from pg_wire import ServerError, query
from real_picodata import RealPicodata, program
from scene import ROOT

COUNT = 4


class StandIn:
    def __init__(self, listed: list[str]) -> None:
        command = [str(ROOT / "target/debug/examples/standin"), str(COUNT), "2", "26.2"]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.listed = listed

    def reply(self) -> str:
        assert self.process.stdout
        word, _, rest = str(self.process.stdout.readline()).strip().partition(" ")
        if word not in ("ready", "ok"):
            raise RuntimeError(f"the stand-in: {rest}")
        return rest

    def order(self, *words: object) -> str:
        print(*words, file=self.process.stdin, flush=True)
        return self.reply()

    def start(self) -> None:
        self.reply()
        for index, address in enumerate(self.listed):
            self.order("advertise", index, address)

    def end(self) -> None:
        self.process.communicate()

    def addresses(self) -> list[str]:
        return [self.order("address", index) for index in range(COUNT)]

    def make_master(self, index: int) -> None:
        self.order("master", index)

    def freeze(self, index: int) -> None:
        self.order("freeze", index)

    def thaw(self, index: int) -> None:
        self.order("thaw", index)

    def await_state(self, index: int, state: str) -> None:
        self.order(state.lower(), index)

    def lock_out(self, index: int) -> None:
        self.order("lock-out", index)

    def set_password(self, password: str) -> None:
        self.order("password", password)

    def back_up(self) -> None:
        """The stand-in goes back to the start of its log."""

    def restore(self) -> None:
        self.order("restore")


class Real(RealPicodata):
    def __init__(self, directory: Path, listed: list[str]) -> None:
        super().__init__(directory, "127.0.0.1", "2x2")
        self.listed = listed

    def configuration(self, index: int) -> dict[str, object]:
        found = super().configuration(index)
        assert isinstance(found["instance"], dict)
        if self.listed:
            found["instance"]["pgproto"]["advertise"] = self.listed[index]
        return found

    def freeze(self, index: int) -> None:
        # ALTER SYSTEM waits for all instances.
        self.rows("ALTER SYSTEM SET governor_auto_offline_timeout = 3")
        super().freeze(index)

    def await_state(self, index: int, state: str) -> None:
        self.wait_for_state(index, state)

    def lock_out(self, index: int) -> None:
        for _ in range(4):
            with suppress(ServerError):
                query(self.address(index), "tester", "mistyped", "SELECT 1", 10)

    def set_password(self, password: str) -> None:
        self.rows(f"ALTER USER tester WITH PASSWORD '{password}' USING md5")

    def back_up(self) -> None:
        self.ask(0, "BACKUP", 60)

    def restore(self) -> None:
        self.end()
        for index in range(COUNT):
            data = self.directory / str(index)
            (backup,) = (data / "backup").iterdir()
            subprocess.run(
                [program(), "restore", "--path", backup, "--config", "picodata.yaml"], cwd=data, check=True, capture_output=True
            )
        for index in range(COUNT):
            self.restart(index)
        self.wait_until_balanced()
