"""Compares the run of a program that has its features with the plain one."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from itertools import permutations

import documented
from calls import Answer, Order
from execution import Executor, Record, Trace, changes
from program import Call, Program, Statement, Step, Together, short

# How long a lock is waited for, in seconds. Programs meet none, so only a fault or a busy machine makes them wait.
SHORT_WAIT, LONG_WAIT = 0.1, 10.0


@dataclass(frozen=True)
class Difference:
    sort: str
    """What it has in common with others of its cause. The reducer keeps it."""
    step: int
    details: str
    has_waited: bool = False
    """Whether a lock was not got in time."""

    def __str__(self) -> str:
        return f"step {self.step}: {self.sort}\n{self.details}"


def label(step: Step | None) -> str:
    if isinstance(step, Statement):
        return "a read" if step.only_reads else "a write" if step.loses is None else "a write whose answer is lost"
    return "the end" if step is None else step.method if isinstance(step, Call) else type(step).__name__.lower()


def brief(answer: Answer) -> str:
    return " ".join(filter(None, (answer.outcome, answer.kind, answer.code))) or "a result"


def has_waited(*records: Record) -> bool:
    return any(one.kind == "busy" or one.code == "55P03" for record in records for one in record.answers)


class Judge:
    def __init__(self, executor: Executor) -> None:
        self.executor = executor
        self.counts: Counter[str] = Counter()
        # The sorts of differences that a long wait has not cured.
        self.real: set[str] = set()

    def confirmed(self, program: Program) -> Difference | None:
        """Like `difference`, whatever the load of the machine."""
        found = self.difference(program, SHORT_WAIT, self.counts)
        if found and found.has_waited and found.sort not in self.real:
            found = self.difference(program, LONG_WAIT, Counter())
            self.real.update([found.sort] if found else [])
        return found

    def difference(self, program: Program, patience: float, counts: Counter[str]) -> Difference | None:
        featured = self.executor.run(program, patience)
        counts.update(featured.counts)
        if featured.damage:
            return Difference("integrity_check fails", len(program.steps), "\n".join(dict.fromkeys(featured.damage)))
        return self.compare(program, featured, self.plain_run(program, patience, featured), counts)

    def plain_run(self, program: Program, patience: float, featured: Trace) -> Trace:
        """Writes that were made at the same time may have run in any order. Look for one with their answers and tables."""
        orders: dict[int, Order] = {}
        untried: dict[int, list[Order]] = {}
        for number, step in enumerate(program.steps):
            if isinstance(step, Together):
                orders[number], *untried[number] = permutations(range(len(step.writes)))

        def is_wrong(number: int, record: Record) -> bool:
            return number in orders and record != featured.records[number]

        best = None
        while True:
            plain = self.executor.run_plainly(program, patience, orders, is_wrong)
            best = plain if best is None or len(plain.records) > len(best.records) else best
            number = len(plain.records) - 1
            if not is_wrong(number, plain.records[number]):
                return plain
            ours, theirs, order = featured.records[number].answers, plain.records[number].answers, orders[number]
            # An order that begins like this one, up to its first wrong answer, has that answer too.
            length = next((place + 1 for place, index in enumerate(order) if ours[index] != theirs[index]), len(order))
            untried[number] = [other for other in untried[number] if other[:length] != order[:length]]
            if not untried[number]:
                return best
            orders[number] = untried[number].pop(0)

    def compare(self, program: Program, featured: Trace, plain: Trace, counts: Counter[str]) -> Difference | None:
        """Return the first difference."""
        for number, (ours, theirs) in enumerate(zip(featured.records, plain.records)):
            step = program.steps[number] if number < len(program.steps) else None
            waited = has_waited(ours, theirs)
            for record, run in ((theirs, "plainly"), (ours, "with the features")):
                if record.remains:
                    sort = f"{label(step)} is refused and changes something, {run}"
                    return Difference(sort, number, "\n".join([*map(str, record.answers), short(record.remains)]), waited)
            for one, other in zip(ours.answers, theirs.answers):
                if one != other:
                    assert step is not None
                    rule = documented.rule_for(program, step, one, other)
                    if rule is None:
                        sort = f"{label(step)} gives {brief(one)}, and plainly {brief(other)}"
                        sort = "writes give answers that no order gives" if isinstance(step, Together) else sort
                        return Difference(sort, number, f"with the features: {one}\nplainly: {other}", waited)
                    counts[f"allowed: {rule.name}"] += 1
                    if rule.ends_comparison:
                        return None
            if ours.state != theirs.state:
                lines = [*map(str, ours.answers), f"against the plain run: {short(changes(theirs.state, ours.state))}"]
                return Difference(f"{label(step)} leaves other tables", number, "\n".join(lines), waited)
        if plain.damage:
            return Difference("integrity_check fails, plainly", len(program.steps), "\n".join(plain.damage))
        return None
