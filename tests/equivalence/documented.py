"""The differences that the manual documents. Every other one is a fault."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import NamedTuple

from calls import Answer
from features import RECEIPTS
from program import Batch, Call, Program, Retried, Rows, Statement, Step


class Rule(NamedTuple):
    name: str
    applies: Callable[[Program, Step, Answer, Answer], bool]
    """Takes the answer with the features, and then the plain one."""
    ends_comparison: bool
    """Whether the two runs have different tables or transactions from there on."""


def error_of_rows(program: Program, step: Step, ours: Answer, plain: Answer) -> bool:
    """Many rows fail as a whole (docs/many-rows.md, docs/copy.md). The driver converts rows before it sends them, and COPY
    parses texts in the driver and checks keys late, so the error may be that of another row or check. In a transaction
    the outcome covers the other rows too. That a refusal has changed nothing is checked apart from this."""
    if not isinstance(step, Rows) or not ours.kind or not plain.kind:
        return False
    return bool(step.target) or ours.outcome == "NOT_SENT" or (ours.kind, ours.code) == (plain.kind, plain.code)


def no_right_to_receipts(program: Program, step: Step, ours: Answer, plain: Answer) -> bool:
    """Without the right to create the table of receipts, each write fails; queries work (docs/exactly-once.md)."""
    only_reads = isinstance(step, (Statement, Call)) and step.only_reads
    return RECEIPTS in program.features and ours.kind == "config" and ours.is_refusal and not only_reads


def number_as_text(program: Program, step: Step, ours: Answer, plain: Answer) -> bool:
    """COPY takes a number for a column of texts, which an INSERT refuses (docs/copy.md)."""
    refusal = r"expects (text|varchar|bpchar), but a value of type (int|float|decimal) was"
    return isinstance(step, Rows) and bool(step.target) and not ours.kind and bool(re.search(refusal, plain.message))


def copy_into_view(program: Program, step: Step, ours: Answer, plain: Answer) -> bool:
    """PostgreSQL refuses COPY into a view, which takes an INSERT (docs/copy.md)."""
    return isinstance(step, Rows) and bool(step.target) and ours.is_refusal and "cannot copy to view" in ours.message


def untyped_in_batch(program: Program, step: Step, ours: Answer, plain: Answer) -> bool:
    """Behind a statement that names `search_path`, a batch has no types for its parameters (docs/postgres.md). With receipts,
    its writes are sent one at a time (docs/exactly-once.md), so they have."""
    if not isinstance(step, Batch) or RECEIPTS not in program.features:
        return False
    is_untyped = any("search_path" in write.sql for write in step.writes[:-1])
    return is_untyped and bool(re.search(r'invalid input syntax for type \w+: "-?\d+\.0"', plain.message))


def functions_without_rows(program: Program, step: Step, ours: Answer, plain: Answer) -> bool:
    """A transaction whose functions have written no row has no receipt (docs/exactly-once.md). `note(1)` writes none."""
    if not isinstance(step, Retried) or step.loses is None or plain.kind:
        return False
    notes = sum("public.note(" in write.sql for write in step.writes)
    others = plain.result.replace("[(1,), (1,), (1,)]", "", notes)
    return notes > 0 and not re.search("[1-9]", others) and (ours.outcome, ours.kind) == ("UNKNOWN", "disconnected")


RULES = (
    Rule("the error of many rows", error_of_rows, ends_comparison=False),
    Rule("no right to the table of receipts", no_right_to_receipts, ends_comparison=True),
    Rule("a number for a text by COPY", number_as_text, ends_comparison=True),
    Rule("COPY into a view", copy_into_view, ends_comparison=True),
    Rule("a whole float without a type in a batch", untyped_in_batch, ends_comparison=True),
    Rule("a lost commit of functions without rows", functions_without_rows, ends_comparison=False),
)


def rule_for(program: Program, step: Step, ours: Answer, plain: Answer) -> Rule | None:
    return next((rule for rule in RULES if rule.applies(program, step, ours, plain)), None)
