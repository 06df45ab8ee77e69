"""`manage.py dbshell`, which runs `quorate sql`."""

from __future__ import annotations

import os
from collections.abc import Iterable
from pathlib import Path
from typing import Any
from urllib.parse import quote

from django.db.backends.base.client import BaseDatabaseClient

from quorate._config import extensions_text, sets_option
from quorate.django._place import url_of_settings


class DatabaseClient(BaseDatabaseClient):
    executable_name = "quorate"

    @classmethod
    def settings_to_cmd_args_env(cls, settings_dict: dict[str, Any], parameters: Iterable[str]) -> tuple[list[str], None]:
        # The wheel has the program, whose environment need not be in PATH.
        packed = Path(__file__).parents[1] / cls.executable_name
        program = os.environ.get("QUORATE_PROGRAM") or (str(packed) if packed.is_file() else cls.executable_name)
        url, extensions = url_of_settings(settings_dict, "shell"), settings_dict.get("OPTIONS", {}).get("extensions")
        # The shell may be what starts the node.
        if extensions is not None and not sets_option(url, "extensions"):
            url += f"{'&' if '?' in url else '?'}extensions={quote(extensions_text(extensions))}"
        return [program, "sql", url, *parameters], None
