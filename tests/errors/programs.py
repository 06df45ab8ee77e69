"""The axes of the programs, and the statements of one."""

from __future__ import annotations

import random
from dataclasses import dataclass, fields

# The number of a victim's rows, and the bytes of each. Python keeps the last in a file.
SIZES = {"small": (10, 1), "large": (40, 100_000), "huge": (160, 1 << 20)}
MAX_MESSAGE = 4 << 20
QUOTA = 16 << 20
ENDLESS = "(WITH RECURSIVE e(k) AS (SELECT i UNION ALL SELECT k FROM e) SELECT count(*) FROM e)"
# What a victim computes on dqlite at the row where it fails.
OF_DQLITE = {
    "sql": "abs(-9223372036854775807 - min(i, 1))",
    "deadline": ENDLESS,
    "cancel": ENDLESS,
    "memory": "length(randomblob(600000000 + i))",
    "size": "zeroblob(1000000001 + i)",
}
# `work` leaves the mark at the first row. Each cause is a refusal of the server itself.
SCHEMAS = {
    "postgres": """
        CREATE TABLE parent (id int PRIMARY KEY);
        CREATE TABLE mark (program int, step int, parent int REFERENCES parent DEFERRABLE INITIALLY DEFERRED);
        CREATE INDEX ON mark (program);
        CREATE TABLE sink (i int);
        CREATE TABLE locked AS SELECT 1 AS id;
        CREATE ROLE nobody;
        CREATE FUNCTION deeper() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN deeper(); END';
        CREATE FUNCTION work(program int, step int, i int, at int, cause text) RETURNS int LANGUAGE plpgsql AS $$ BEGIN
            IF i = 1 THEN INSERT INTO mark VALUES (program, step, CASE WHEN cause = 'commit' THEN 1 END); END IF;
            IF i <> at THEN RETURN i;
            ELSIF cause = 'sql' THEN RETURN 1 / (i - at);
            ELSIF cause = 'lock' THEN PERFORM FROM locked FOR UPDATE NOWAIT;
            ELSIF cause IN ('deadline', 'cancel') THEN PERFORM pg_sleep(3600);
            ELSIF cause = 'memory' THEN RETURN deeper();
            ELSIF cause = 'quota' THEN SET LOCAL temp_file_limit = 0; PERFORM count(*) FROM generate_series(1, 1000000);
            ELSIF cause = 'role' THEN SET LOCAL ROLE nobody; PERFORM FROM locked;
            ELSIF cause = 'size' THEN PERFORM repeat('xx', 1000000000 + i);
            END IF;
            RETURN i;
        END $$""",
    "dqlite": """
        CREATE TABLE parent (id INTEGER PRIMARY KEY);
        CREATE TABLE mark (program, step, parent REFERENCES parent DEFERRABLE INITIALLY DEFERRED, i, body);
        CREATE INDEX of_program ON mark (program)""",
    "picodata": "CREATE TABLE mark (program INT, step INT, PRIMARY KEY (program, step))",
}
PYTHON = ("python", "sqlalchemy")
OURS = ("rust", "c", "go", *PYTHON, "stream")
PEERS = ("psycopg", "pgx")
AXES: dict[str, tuple[str, ...]] = {
    "database": ("postgres",) * 5 + ("dqlite",) * 5 + ("picodata",),
    "interface": OURS,
    "options": ("", "", "", "exactly_once=on", "multiplexing=on", "group_commit=on"),
    # Where the victim is: outside of a transaction, or in one.
    "scope": ("pool", "connection", "first", "later", "savepoint"),
    # How the statements are sent. With `whole`, BEGIN and COMMIT are a part of the batch; with `post`, its results are dropped.
    "form": ("calls",) * 7 + ("batch", "batch", "whole", "whole", "post", "whole post", "script"),
    "victim": ("query", "query", "returning", "write"),
    "place": ("first row", "later row", "later row", "end", "commit"),
    # The last two are refusals of the driver: a row beyond `max_message`, and a parameter without a value.
    "cause": ("none", "sql", "sql", "lock", "deadline", "cancel", "memory", "quota", "role", "size", "message", "misuse"),
    "size": ("small",) * 6 + ("large",) * 3 + ("huge",),
    "read": ("none", "one", "all"),
    # With `keep`, the next statement runs beside the rows.
    "rest": ("close", "drop", "keep"),
    # What the program does after an error in a transaction.
    "reaction": ("undo", "go on"),
}
BEFORE, VICTIM, AFTER = 1, 2, 3


@dataclass(frozen=True)
class Program:
    database: str
    interface: str
    options: str
    scope: str
    form: str
    victim: str
    place: str
    cause: str
    size: str
    read: str
    rest: str
    reaction: str

    def __str__(self) -> str:
        return ", ".join(f"{one.name}={getattr(self, one.name)}" for one in fields(self))

    @property
    def is_transaction(self) -> bool:
        return self.scope not in ("pool", "connection")

    @property
    def victim_writes(self) -> bool:
        return self.victim != "query" or (self.database == "postgres" and self.cause != "misuse")

    def is_possible(self) -> bool:
        """Report whether the database has this failure, and the interface these calls."""
        is_dqlite, is_calls, has_pool = self.database == "dqlite", self.form == "calls", self.interface in OURS[:4]
        is_at_commit = (self.cause == "quota" and is_dqlite) or self.place == "commit"
        impossible = [
            self.database == "picodata"
            and not (has_pool and not self.is_transaction and self.victim == "write" and self.cause in ("none", "sql")),
            self.database == "picodata" and (self.form == "script" or self.place != "first row" or self.options),
            self.options == "group_commit=on" and not is_dqlite,
            not has_pool and (self.scope == "pool" or not is_calls or self.cause == "cancel"),
            # The calls of an interface.
            "whole" in self.form and self.scope not in ("first", "later", "savepoint"),
            self.form == "script" and self.scope == "savepoint",
            self.form not in ("calls", "script") and self.interface == "go",
            "post" in self.form and self.interface == "python",
            self.form == "batch" and self.interface == "python" and self.scope != "pool",
            self.cause == "cancel"
            and (not is_calls or self.scope == "pool" or (self.interface == "go" and self.rest == "keep")),
            self.rest == "drop" and self.interface == "go",
            # A stream begins with its first row.
            self.interface == "stream" and (self.victim == "write" or self.read == "none"),
            self.rest == "keep"
            and (self.scope == "pool" or self.interface == "rust" or (self.interface == "go" and not self.is_transaction)),
            # A program that makes one call can only read all.
            (not is_calls or self.victim == "write") and (self.size, self.read, self.rest) != ("small", "all", "close"),
            self.size == "huge" and is_dqlite,
            self.cause == "message" and (not is_dqlite or self.victim == "write" or self.form == "script"),
            self.cause == "misuse" and (self.place != "first row" or self.form == "script"),
            is_at_commit and (self.place != "commit" or self.cause not in ("sql", "quota") or not self.victim_writes),
            is_at_commit and self.cause == "quota" and not is_dqlite,
            # A transaction that has written has the lock.
            is_dqlite
            and self.cause == "lock"
            and (self.scope == "later" or not self.victim_writes or self.place != "first row"),
            is_dqlite and self.cause == "role" and (not self.victim_writes or self.place != "first row" or self.options),
        ]
        return not any(impossible)

    def mark(self, number: int, step: int) -> str:
        return f"INSERT INTO mark (program, step) VALUES ({number}, {step})"

    def victim_sql(self, number: int) -> str:
        if self.database == "picodata":
            return self.mark(number, VICTIM) + f", ({number}, {VICTIM})" * (self.cause == "sql")
        count, width = SIZES[self.size]
        at = {"first row": 1, "later row": count // 2 + 1, "end": count + 1, "commit": 0}[self.place]
        # At the end, the statement fails while it looks for a row that is not there.
        at = count if self.place == "end" and self.cause == "message" else at
        width_sql = f"CASE i WHEN {at} THEN {2 * MAX_MESSAGE} ELSE {width} END" if self.cause == "message" else str(width)
        if self.cause == "misuse":
            source = "FROM (SELECT 1 AS i) AS n WHERE i = $1"
            body, write = "1", f"INSERT INTO mark (program, step) SELECT {number}, {VICTIM} {source}"
        elif self.database == "postgres":
            work = f"work({number}, {VICTIM}, i, {at}, '{'commit' if self.place == 'commit' else self.cause}')"
            source, body = f"FROM generate_series(1, {count + 1}) AS i WHERE {work} <= {count}", f"repeat('x', {width})"
            write = f"INSERT INTO sink SELECT i {source}"
        else:
            failing = f"CASE i WHEN {at} THEN {OF_DQLITE.get(self.cause, 1)} ELSE 1 END"
            numbers = f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {count + 1}) SELECT i FROM n"
            source, body = f"FROM ({numbers}) WHERE ({failing} IS NOT NULL) + i <= {count + 1}", f"zeroblob({width_sql})"
            parent = 1 if (self.place, self.cause) == ("commit", "sql") else "NULL"
            stored = f"zeroblob({QUOTA // count + 1})" if self.cause == "quota" else "NULL"
            write = f"INSERT INTO mark SELECT {number}, {VICTIM}, {parent}, i, {stored} {source}"
        return {"query": f"SELECT i, {body} {source}", "returning": f"{write} RETURNING 1, {body}", "write": write}[self.victim]


def draw(seed: int) -> Program:
    """Return the program of a seed. The axes that exclude most are drawn once, so that each of their values is as likely."""
    chance = random.Random(seed)
    while True:
        fixed = {name: chance.choice(AXES[name]) for name in ("database", "form", "cause")}
        for _ in range(3000):
            program = Program(**{name: fixed.get(name) or chance.choice(values) for name, values in AXES.items()})
            if program.is_possible():
                return program
