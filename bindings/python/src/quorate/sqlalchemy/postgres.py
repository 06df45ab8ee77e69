"""The refusal of `quorate+postgres`. SQLAlchemy itself would only say that it cannot load a plugin."""

from __future__ import annotations

from typing import NoReturn

from sqlalchemy.engine import URL
from sqlalchemy.exc import ArgumentError


class PostgresDialect:
    """Stands where SQLAlchemy looks for the dialect."""

    @classmethod
    def get_dialect_cls(cls, url: URL) -> NoReturn:
        raise ArgumentError("the dialect quorate+postgres was removed: begin the URL with postgresql+quorate://")
