"""The differences that the manual documents. Every other one is a fault."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import NamedTuple

from calls import Answer
from features import RECEIPTS
from program import Call, Program, Rows, Statement, Step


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


RULES = (
    Rule("the error of many rows", error_of_rows, ends_comparison=False),
    Rule("no right to the table of receipts", no_right_to_receipts, ends_comparison=True),
    Rule("a number for a text by COPY", number_as_text, ends_comparison=True),
)


def rule_for(program: Program, step: Step, ours: Answer, plain: Answer) -> Rule | None:
    return next((rule for rule in RULES if rule.applies(program, step, ours, plain)), None)
