"""`manage.py dbshell`, which runs `quorate sql`."""

from __future__ import annotations

import os
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from django.db.backends.base.client import BaseDatabaseClient

from quorate.django._place import url_of_settings


class DatabaseClient(BaseDatabaseClient):
    executable_name = "quorate"

    @classmethod
    def settings_to_cmd_args_env(cls, settings_dict: dict[str, Any], parameters: Iterable[str]) -> tuple[list[str], None]:
        # The wheel has the program, whose environment need not be in PATH.
        packed = Path(__file__).parents[1] / cls.executable_name
        program = os.environ.get("QUORATE_PROGRAM") or (str(packed) if packed.is_file() else cls.executable_name)
        return [program, "sql", url_of_settings(settings_dict, "shell"), *parameters], None
