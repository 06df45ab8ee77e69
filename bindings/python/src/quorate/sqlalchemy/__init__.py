"""Dialects for SQLAlchemy 2: `quorate+dqlite://host:port/database` and `quorate+picodata://user:password@host/database`.

Further hosts are passed as `?host=host:port`, because SQLAlchemy accepts one address before the path. One is enough,
because the driver discovers the others. All other options are those of the driver.

`quorate+dqlite:///data/app` is the embedded database `app` in the data directory `data`, which needs no server. As with
SQLite, an absolute path has four slashes: `quorate+dqlite:////srv/data/app`.
"""
