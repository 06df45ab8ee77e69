"""A database backend for Django, on dqlite.

    DATABASES = {"default": {"ENGINE": "quorate.django", "NAME": BASE_DIR / "db"}}

`NAME` is a path or a connection string. It is Django's SQLite backend with the connections of `quorate.sqlite3`;
docs/django.md has the differences.
"""
