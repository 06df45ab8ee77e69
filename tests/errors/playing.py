"""Plays a program through a runner of the conformance suite, or one that reads the same lines."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass, field

from programs import AFTER, BEFORE, PEERS, VICTIM, Program
from protocol import Failure, Reply, Runner

# How long a victim runs before it is cancelled, in seconds. An earlier cancel only has another outcome.
CANCEL_AFTER = 0.05
WARNING = 2


@dataclass
class Call:
    """`step` is that of the statement's mark, or 0."""

    text: str
    step: int
    reply: Reply


@dataclass
class Story:
    """What a program was told."""

    calls: list[Call] = field(default_factory=list)
    # The steps that were sent without a result of their own, and those that the program has rolled back.
    unanswered: set[int] = field(default_factory=set)
    undone: set[int] = field(default_factory=set)
    # The call that was meant to commit the transaction.
    commit: Call | None = None
    is_logged: bool = False

    @property
    def errors(self) -> list[Call]:
        return [call for call in self.calls if call.reply.is_error]

    def __str__(self) -> str:
        lines = [f"    {call.text[:70]} => {str(call.reply)[:200]}" for call in self.calls]
        return "\n".join(lines + ["    a warning was logged"] * self.is_logged)


class Player:
    """`locked` gives a block at whose beginning another connection has the lock."""

    def __init__(
        self, runner: Runner, program: Program, number: int, locked: Callable[[], AbstractContextManager[object]]
    ) -> None:
        self.runner, self.program, self.number, self.locked = runner, program, number, locked
        self.story = Story()

    def call(self, verb: str, text: str = "", step: int = 0, values: str = "") -> bool:
        cancels = step == VICTIM and self.program.cause == "cancel" and self.program.interface not in PEERS
        self.runner.send(verb, text, values, cancellable=cancels)
        if cancels:
            time.sleep(CANCEL_AFTER)
            self.runner.write("cancel")
        self.story.calls.append(Call(f"{verb} {values} {text}", step, self.runner.read()[0]))
        return not self.story.calls[-1].reply.is_error

    def statements(self) -> list[tuple[str, int]]:
        program = self.program
        victim = [(program.victim_sql(self.number), VICTIM)]
        if program.scope == "savepoint":
            victim = [("SAVEPOINT s", 0), *victim, ("RELEASE SAVEPOINT s", 0)]
        is_first = program.scope == "first" or (program.database, program.cause) == ("dqlite", "lock")
        return (
            [(program.mark(self.number, BEFORE), BEFORE)] * (not is_first)
            + victim
            + [(program.mark(self.number, AFTER), AFTER)]
        )

    def play(self, url: str) -> Story:
        program = self.program
        if not self.call("open", url):
            raise Failure(f"cannot open {url}: {self.story}")
        is_own_transaction = program.is_transaction and "whole" not in program.form and program.form != "script"
        scope = "begin" if is_own_transaction else "acquire" if program.scope == "connection" else None
        if scope and not self.call(scope):
            raise Failure(f"cannot {scope}: {self.story}")
        goes_on = self.one_by_one() if program.form == "calls" else self.at_once()
        if scope == "begin" and not goes_on:
            self.story.undone = {BEFORE, VICTIM, AFTER}
            self.call("rollback")
        elif scope:
            self.call("commit" if scope == "begin" else "release")
            self.story.commit = self.story.calls[-1] if scope == "begin" else None
        self.call("close")
        self.runner.send("logged", "has failed")
        self.story.is_logged = str(WARNING) in self.runner.read()[0].text
        return self.story

    def one_by_one(self) -> bool:
        """Return whether the program wants to commit."""
        program = self.program
        for sql, step in self.statements():
            if step != VICTIM:
                is_done = self.call("exec", sql, step)
            else:
                with self.locked():
                    count = {"none": 0, "one": 1, "all": 1000}[program.read]
                    verb, values = ("exec", "") if program.victim == "write" else ("leave", f"{count}, '{program.rest}'")
                    is_done = self.call(verb, sql, step, values)
            if not is_done and program.is_transaction and program.reaction == "undo":
                if not (
                    program.scope == "savepoint" and (step == VICTIM or "RELEASE" in sql) and self.call("exec", "ROLLBACK TO s")
                ):
                    return False
                self.story.undone.add(VICTIM)
        return True

    def at_once(self) -> bool:
        program, statements = self.program, self.statements()
        is_whole = "whole" in program.form or (program.form == "script" and program.is_transaction)
        if is_whole:
            statements = [("BEGIN", 0), *statements, ("COMMIT", 0)]
        steps = {step for _, step in statements if step}
        with self.locked():
            if program.form == "script":
                self.call("exec", "; ".join(sql for sql, _ in statements))
                self.story.unanswered = steps
            else:
                self.batch(statements, steps)
        if is_whole and "post" not in program.form:
            self.story.commit = self.story.calls[-1]
        return not self.story.errors or program.reaction == "go on"

    def batch(self, statements: list[tuple[str, int]], steps: set[int]) -> None:
        for sql, _ in statements:
            self.runner.send("queue", sql)
            self.runner.read()
        self.runner.send("post" if "post" in self.program.form else "send")
        replies = self.runner.read()
        if len(replies) == len(statements):
            self.story.calls += [Call(sql, step, reply) for (sql, step), reply in zip(statements, replies)]
        else:
            self.story.calls.append(Call("the batch", 0, replies[0]))
            self.story.unanswered = steps
