"""A database backend for Django, on dqlite.

    DATABASES = {"default": {"ENGINE": "quorate.django", "NAME": BASE_DIR / "db"}}

`NAME` is a data directory or a connection string. The backend extends Django's SQLite backend; docs/django.md has the
differences.
"""
