"""Makes a program smaller, as long as it shows the same sort of difference."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any, TypeVar

from program import OPTIONAL, Batch, Program, Retried, Rows, Statement, Step, Together

T = TypeVar("T", bound=Any)
Test = Callable[[T], bool]


def reduced(program: Program, shows: Test[Program]) -> Program:
    while True:
        before = program
        for name, least in (("steps", 1), ("features", 1), ("options", 0), ("setup", 0)):
            program = with_fewer(program, name, least, shows)
        for name, simpler in (("steps", simpler_step), ("setup", simpler_text)):
            program = with_each(program, name, simpler, shows)
        if program == before:
            return program


def with_fewer[T: Any](whole: T, name: str, least: int, shows: Test[T]) -> T:
    """Leave out items of a field: halves of it first, and single ones at last."""
    size = max(1, len(getattr(whole, name)) // 2)
    while size:
        end = len(getattr(whole, name))
        while end > 0:
            items = getattr(whole, name)
            rest = items[: max(0, end - size)] + items[end:]
            if len(rest) >= least and shows(smaller := replace(whole, **{name: rest})):
                whole = smaller
            end -= size
        size //= 2
    return whole


def with_each[T: Any](whole: T, name: str, simpler: Callable[..., object], shows: Test[T]) -> T:
    """Make each item of a field simpler."""
    for index, item in enumerate(getattr(whole, name)):

        def having(other: object, whole: T = whole, index: int = index) -> T:
            items = getattr(whole, name)
            return replace(whole, **{name: (*items[:index], other, *items[index + 1 :])})

        whole = having(simpler(item, lambda other, having=having: shows(having(other))))
    return whole


def simpler_step(step: Step, shows: Test[Step]) -> Step:
    if isinstance(step, (Statement, Retried, Together, Rows)) and step.loses is not None and shows(replace(step, loses=None)):
        step = replace(step, loses=None)
    if isinstance(step, (Batch, Retried, Together)):
        return with_each(with_fewer(step, "writes", 1, shows), "writes", simpler_step, shows)
    if isinstance(step, Rows):
        step = with_fewer(step, "rows", 1, shows)
    if isinstance(step, (Statement, Rows)):
        return replace(step, sql=simpler_text(step.sql, lambda sql: shows(replace(step, sql=sql))))
    return step


def simpler_text(text: str, shows: Test[str]) -> str:
    for part in reversed(list(OPTIONAL.finditer(text))):
        if shows(shorter := text[: part.start()] + text[part.end() :]):
            text = shorter
    return text
