"""The names of SQLite's result codes (https://sqlite.org/rescode.html)."""

from __future__ import annotations

_PRIMARY = (
    "OK ERROR INTERNAL PERM ABORT BUSY LOCKED NOMEM READONLY INTERRUPT IOERR CORRUPT NOTFOUND FULL CANTOPEN PROTOCOL EMPTY "
    "SCHEMA TOOBIG CONSTRAINT MISMATCH MISUSE NOLFS AUTH FORMAT RANGE NOTADB NOTICE WARNING"
)
# The extended codes that programs tell apart, from the first one on.
_EXTENDED = {
    "ERROR": "MISSING_COLLSEQ",
    "BUSY": "RECOVERY SNAPSHOT TIMEOUT",
    "CONSTRAINT": "CHECK COMMITHOOK FOREIGNKEY FUNCTION NOTNULL PRIMARYKEY TRIGGER UNIQUE VTAB ROWID PINNED DATATYPE",
}

NAMES = {code: f"SQLITE_{name}" for code, name in enumerate(_PRIMARY.split())}
NAMES |= {
    number << 8 | code: f"SQLITE_{name}_{detail}"
    for code, name in enumerate(_PRIMARY.split())
    for number, detail in enumerate(_EXTENDED.get(name, "").split(), 1)
}
