"""The values of PostgreSQL's types of ranges."""

from __future__ import annotations

from typing import Any, TypeVar

T = TypeVar("T")


class Range[T]:
    """The values between two bounds, with the attributes of psycopg's class. None is no bound. `bounds` says which of them
    belong to the range: `[)`, `(]`, `()` or `[]`."""

    def __init__(self, lower: T | None = None, upper: T | None = None, bounds: str = "[)", empty: bool = False) -> None:
        if not empty and bounds not in ("[)", "(]", "()", "[]"):
            raise ValueError(f"the bounds must be '[)', '(]', '()' or '[]', not {bounds!r}")
        marks = "" if empty else ("(" if lower is None else bounds[0]) + (")" if upper is None else bounds[1])
        self._parts = (None, None, marks) if empty else (lower, upper, marks)

    @property
    def lower(self) -> T | None:
        """The lower bound, or None."""
        return self._parts[0]

    @property
    def upper(self) -> T | None:
        """The upper bound, or None."""
        return self._parts[1]

    @property
    def bounds(self) -> str:
        """The two brackets, or an empty string if the range is empty."""
        return self._parts[2]

    @property
    def isempty(self) -> bool:
        """Whether the range is PostgreSQL's `empty`."""
        return not self.bounds

    @property
    def lower_inc(self) -> bool:
        """Whether the lower bound belongs to the range."""
        return "[" in self.bounds

    @property
    def upper_inc(self) -> bool:
        """Whether the upper bound belongs to the range."""
        return "]" in self.bounds

    @property
    def lower_inf(self) -> bool:
        """Whether the range has values, and no lower bound."""
        return self.lower is None and not self.isempty

    @property
    def upper_inf(self) -> bool:
        """Whether the range has values, and no upper bound."""
        return self.upper is None and not self.isempty

    def __contains__(self, value: Any) -> bool:
        is_above = self.lower is None or (value >= self.lower if self.lower_inc else value > self.lower)
        is_below = self.upper is None or (value <= self.upper if self.upper_inc else value < self.upper)
        return bool(self.bounds and is_above and is_below)

    def __bool__(self) -> bool:
        return not self.isempty

    def __eq__(self, other: object) -> bool:
        return self._parts == other._parts if isinstance(other, Range) else NotImplemented

    def __hash__(self) -> int:
        return hash(self._parts)

    def __repr__(self) -> str:
        return f"Range{self._parts!r}" if self.bounds else "Range(empty=True)"

    def __str__(self) -> str:
        return f"{self.bounds[0]}{self.lower}, {self.upper}{self.bounds[1]}" if self.bounds else "empty"


class Multirange(list[Range[T]]):
    """Several ranges in one value. A plain list of them is an array."""
