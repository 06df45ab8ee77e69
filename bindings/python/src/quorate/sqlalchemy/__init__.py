"""Dialects for SQLAlchemy 2.

    sqlite+quorate:///shop.db                            an embedded database, with the URLs of SQLite
    sqlite+quorate://host:port/database                  a dqlite cluster
    postgresql+quorate://user:password@host/database
    quorate+picodata://user:password@host/database

Further hosts are passed as `?host=host:port`, because SQLAlchemy accepts one address before the path. One is enough,
because the driver discovers the others. docs/python-reference.md has the options, and the dialect `quorate+dqlite`,
which has the driver's own defaults.
"""
