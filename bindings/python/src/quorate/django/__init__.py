"""A database backend for Django, on dqlite.

    DATABASES = {"default": {"ENGINE": "quorate.django", "NAME": BASE_DIR / "db"}}

`NAME` is a directory or a connection string. The backend extends Django's own for SQLite; docs/django.md has the differences.
"""
