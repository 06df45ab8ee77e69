"""One case in one language. The languages run a case at the same time, and meet at each fault of a server."""

from __future__ import annotations

import re
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from urllib.parse import quote

from case_files import Step
from protocol import REPLY_DEADLINE, Failure, Reply, Runner
from proxy import Proxy
from servers import Server

BEGIN_SCOPE = ("acquire", "begin")
END_SCOPE = ("release", "commit", "rollback")
# How long `until` tries, in seconds.
UNTIL_DEADLINE = 20


class Meeting:
    """Causes a fault once, when every language that is still running has reached it."""

    def __init__(self, server: Server, members: int) -> None:
        self.server, self.members = server, members
        self.changed = threading.Condition()
        self.waiting = self.faults = 0

    def fault(self, name: str) -> None:
        with self.changed:
            faults = self.faults
            self.waiting += 1
            self.changed.wait_for(lambda: self.faults != faults or self.waiting == self.members)
            if self.faults == faults:
                self.faults, self.waiting = faults + 1, 0
                self.changed.notify_all()
                self.server.fault(name)

    def leave(self) -> None:
        with self.changed:
            self.members -= 1
            self.changed.notify_all()


@dataclass
class Client:
    """A runner, and its state in a case."""

    runner: Runner
    is_open: bool = False
    in_scope: bool = False
    # Whether a call was started and reads one more line.
    is_cancellable: bool = False


class Trial:
    def __init__(self, runners: list[Runner], proxy: Proxy, meeting: Meeting, variables: dict[str, str]) -> None:
        self.main, self.other = map(Client, runners)
        self.proxy, self.meeting, self.variables = proxy, meeting, variables
        self.attempts = 0
        self.step: Step | None = None

    def run(self, steps: list[Step]) -> str | None:
        """Return why the case has failed, or None."""
        try:
            remaining = iter(steps)
            for step in remaining:
                if step.verb == "transaction":
                    self.transaction(step, remaining)
                else:
                    self.check(step, self.perform(step))
            for client in (self.main, self.other):
                self.close(client)
            return None
        except (Failure, OSError) as failure:
            self.main.runner.end()
            self.other.runner.end()
            return f"{self.step.place}: {self.step.line}\n      {failure}" if self.step else str(failure)
        finally:
            self.meeting.leave()
            self.proxy.reset()

    def fill(self, text: str) -> str:
        return re.sub(r"\{(\w+)\}", lambda name: self.variables[name[1]], text)

    def meets(self, step: Step, replies: list[Reply]) -> bool:
        expected = self.fill(step.expected).split(" / ") if step.verb == "send" else [self.fill(step.expected)]
        return len(expected) == len(replies) and all(map(Reply.meets, replies, expected))

    def check(self, step: Step, replies: list[Reply]) -> None:
        self.step = step
        if found := re.search(r", token ([\w-]+)", replies[0].message):
            self.variables["token"] = found[1]
        if not self.meets(step, replies):
            raise Failure(f"got {' / '.join(map(str, replies))[:600]}")

    def perform(self, step: Step) -> list[Reply]:
        self.step = step
        end = time.monotonic() + UNTIL_DEADLINE
        replies = self.perform_once(step)
        while "until" in step.prefixes and not self.meets(step, replies) and time.monotonic() < end:
            time.sleep(0.02)
            replies = self.perform_once(step)
        return replies

    def perform_once(self, step: Step) -> list[Reply]:
        client, text = self.other if "other" in step.prefixes else self.main, self.fill(step.text)
        if step.verb == "server":
            self.meeting.fault(text)
            return [Reply("ok")]
        if step.verb == "network":
            return [Reply(self.network(*text.split(" ", 1)))]
        if step.verb == "attempts":
            return [Reply(str(self.attempts))]
        if step.verb == "retried":
            return [Reply("true" if self.attempts > 1 else "false")]
        if step.verb == "open":
            return self.open(client, text, self.fill(step.values))
        if step.verb == "connect":
            replies = self.open(client, text)
            return replies if replies[0].is_error else self.call(client, replace(step, verb="ping"), "")
        if step.verb in ("cancel", "finish"):
            if client.is_cancellable:
                client.runner.write(step.verb)
            elif step.verb == "cancel":
                raise ValueError(f"{step.place}: only a call on a connection can be cancelled in every language")
            return client.runner.read()
        return self.call(client, step, text)

    def call(self, client: Client, step: Step, text: str) -> list[Reply]:
        if not client.is_open:
            self.check(replace(step, expected="ok"), self.open(client, ""))
        if "within" in step.prefixes and client.in_scope:
            raise ValueError(f"{step.place}: only a call on the pool has a timeout of its own in every language")
        limit = int(self.variables["limit"].removesuffix("ms")) if "within" in step.prefixes else 0
        client.is_cancellable = "start" in step.prefixes and client.in_scope
        client.runner.send(step.verb, text, self.fill(step.values), limit, client.is_cancellable)
        replies = [Reply("ok")] if "start" in step.prefixes else client.runner.read()
        if step.verb in BEGIN_SCOPE + END_SCOPE:
            client.in_scope = step.verb in BEGIN_SCOPE and not replies[0].is_error
        return replies

    def open(self, client: Client, text: str, credentials: str = "") -> list[Reply]:
        """Open `[URL?]OPTIONS`, `@HOSTS?OPTIONS` or `@HOSTS`, in place of the pool that is open."""
        self.close(client)
        url, _, query = text.partition("?") if re.match(r"@|\w+://", text) else ("", "", text)
        if "://" not in url:
            url = self.fill(self.meeting.server.url.replace("{hosts}", url[1:] or "{hosts}"))
        options = {"placeholders": "question"}
        options.update(re.findall(r"(\w+)=([^&]*)", self.variables.get("options", "") + query))
        query = "&".join(f"{name}={quote(value)}" for name, value in options.items())
        client.runner.send("open", f"{url}?{query}", credentials)
        replies = client.runner.read()
        client.is_open = not replies[0].is_error
        return replies

    def close(self, client: Client) -> None:
        if client.in_scope:
            raise Failure("the case does not end its connection or transaction")
        if client.is_open:
            client.is_open = False
            client.runner.send("close")
            if (reply := client.runner.read()[0]).is_error:
                raise Failure(f"closing the pool afterwards: {reply}")

    def network(self, action: str, text: str = "") -> str:
        if action == "sent":
            return "true" if text.encode() in self.proxy.requests else "false"
        if action == "count":
            return str(self.proxy.requests.count(text.encode()))
        if action == "triggered":
            return "true" if self.proxy.triggered else "false"
        self.proxy.arm(action, text.removeprefix("second "), skip=text.startswith("second "))
        return "ok"

    def transaction(self, begin: Step, remaining: Iterator[Step]) -> None:
        """Run the steps up to `end` as the body, as often as the runner asks."""
        body = []
        while (step := next(remaining)).verb != "end":
            body.append(step)
        self.attempts, end = 0, time.monotonic() + REPLY_DEADLINE
        replies = self.perform(begin)
        while replies[0].text == "attempt" and time.monotonic() < end:
            self.attempts += 1
            self.main.in_scope = True
            self.attempt(body)
            self.main.in_scope = False
            self.main.runner.send("return")
            replies = self.main.runner.read()
        if replies[0].text == "attempt":
            raise Failure(f"still retrying after {REPLY_DEADLINE} s")
        self.check(step, replies)

    def attempt(self, body: list[Step]) -> None:
        """Run the steps until one of the transaction fails. The body returns that error, and `end` judges the result."""
        for step in list(body):
            if "once" in step.prefixes:
                body.remove(step)
            replies = self.perform(step)
            if replies[0].is_error and "other" not in step.prefixes:
                return
            self.check(step, replies)
