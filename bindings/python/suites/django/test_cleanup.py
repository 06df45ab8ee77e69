"""A program's own cleanup can use Django's connections."""

from __future__ import annotations

from pathlib import Path

import programs
from test_exit import BEFORE_THE_IMPORT, CLEANUPS, NAMES, saved

INTERFACE = """
import django.conf, django.db
django.conf.settings.configure(DATABASES={"default": {"ENGINE": "quorate.django", "NAME": url}})
django.setup()
def open_(name):
    db = django.db.connections.create_connection("default")
    db.inc_thread_sharing()
    db.cursor().execute("CREATE TABLE IF NOT EXISTS saved (name TEXT)")
    db.set_autocommit(False)
    def save():
        db.cursor().execute("INSERT INTO saved VALUES (%s)", (name,))
        db.commit()
        with db.cursor() as cursor:
            cursor.execute("SELECT count(*) FROM saved WHERE name = %s", (name,))
            count = cursor.fetchone()[0]
        db.commit()
        return count
    return save
"""


def test_each_kind_of_cleanup_commits(tmp_path: Path) -> None:
    url = f"dqlite://{tmp_path}/app"
    output = programs.run(BEFORE_THE_IMPORT + INTERFACE + CLEANUPS, url, timeout=300)
    assert sorted(output.splitlines()) == [f"{name}: 1" for name in NAMES]
    assert saved(url) == NAMES
