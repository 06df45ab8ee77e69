"""State that a forked child must not share with its parent.

`os.register_at_fork` is not enough: uWSGI and other programs that embed Python fork without its hooks.
"""

from __future__ import annotations

import os
from collections.abc import Callable


class PerProcess[T]:
    """A value that each process makes for itself, when it first asks for it."""

    def __init__(self, make: Callable[[], T]) -> None:
        self._make = make
        self._values: dict[int, T] = {}

    def get(self) -> T:
        process = os.getpid()
        if process not in self._values:
            # There is no lock, since a thread that the child lacks could hold it.
            self._values.setdefault(process, self._make())
            # A later child may get the id of an ancestor that has ended.
            for other in set(self._values) - {process}:
                self._values.pop(other, None)
        return self._values[process]
