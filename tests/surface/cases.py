"""What the generator sends. A case is the requests of one connection."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from random import Random

from dqlite_testing import wire
from dqlite_testing.wire import text, word

TABLE = (Path(__file__).resolve().parents[2] / "engine/src/requests/surface.h").read_text()
SCHEMA = """BEGIN IMMEDIATE; CREATE TABLE t (a UNIQUE, b BOOLEAN, c DATETIME);
    INSERT INTO t VALUES (1, 'x', 1.5), ('a', 2, x'00');
    CREATE VIRTUAL TABLE f4 USING fts4 (a); INSERT INTO f4 VALUES ('a b a'); CREATE VIRTUAL TABLE f5 USING fts5 (a);
    INSERT INTO f5 VALUES ('a b a'); CREATE VIRTUAL TABLE r USING rtree (id, x, y); INSERT INTO r VALUES (1, 1, 2); COMMIT"""
NUMBERS = [0, 1, -1, 2, 64, 65536, 2**31 - 1, -(2**31), 2**32, 2**63 - 1, -(2**63)]
TEXTS = ["", "a", "t", "r", "main", "simple", "%", "%.*c", "$", "$[#-1]", "$.a", '{"a":[1,{}]}', "[" * 2000, "(a*)*b", "a*"]
TEXTS += ["9999-12-31 23:59:59", "now", "year", "UTC", "+", "\U0010ffff", "\\u", "pcxnalsyb", "SELECT * FROM t"]
LITERALS = [*map(str, NUMBERS), *(f"'{one}'" for one in TEXTS), "NULL", "1e999", "-0.0", "5e-324"]
VALUES = [*LITERALS, "x''", "x'ff'", "x'0101010101010101'", "x'cbff'", "CAST(x'61ff00c3' AS TEXT)", "zeroblob(100000)"]
VALUES += ["printf('%.*c', 20000, 'a')"]
HUGE = ["999999999", "zeroblob(999999999)", "printf('%.*c', 10000000, 'a')", "printf('%.*cb', 5000000, 'a')"]
SETTINGS = [*LITERALS, "ON", "OFF", "FULL", "FILE", "EXCLUSIVE", "DELETE", "TRUNCATE", "RESET", "'UTF-16'", "'.'"]
OPTIONS = ["a", "b", "id, x, y", "f4", "f5, row", "+z", "tokenize=porter", "tokenize=trigram", "tokenize=a", "content=t"]
OPTIONS += ["content=v", "content=''", "prefix=999", "detail=none", "compress=hex, uncompress=zeroblob", "languageid=a"]
ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)"
STEPS = ["BEGIN", "BEGIN IMMEDIATE", "COMMIT", "ROLLBACK", "SAVEPOINT s", "ROLLBACK TO s", "RELEASE s", "VACUUM", "ANALYZE"]
STEPS += ["ATTACH '' AS m", "ATTACH ':memory:' AS m", "DETACH m", "CREATE TABLE m.u AS SELECT 1", "CREATE TEMP TABLE u (a)"]
STEPS += ["INSERT INTO t (a) VALUES (random()) RETURNING *", "INSERT OR FAIL INTO t (a) VALUES (random()), (1)", "REINDEX"]
STEPS += ["INSERT INTO f5 VALUES ('c')", "SELECT optimize(f4) FROM f4", "SELECT * FROM t", "VACUUM INTO 'copy'", ";", "-- a"]
DAMAGE = ["PRAGMA delete_database", "PRAGMA writable_schema = RESET", "DROP TABLE t", "UPDATE f5_data SET block = zeroblob(9)"]
DAMAGE += ["UPDATE sqlite_schema SET rootpage = 3", "UPDATE sqlite_schema SET sql = 'x'", "PRAGMA integrity_check"]
# In the native protocol, a PARK is sent behind a query that has this comment.
PARKED_QUERY = b"/* parked */"

# The type, the body and the schema.
Request = tuple[int, bytes, int]


@dataclass
class Case:
    subject: str
    requests: list[Request]
    opens: bool = True
    # Bytes that are sent last, with no wait for an answer.
    rest: bytes = b""
    must_fail: bool = False
    # Whether the next case needs another database.
    damages: bool = False
    # In the native protocol: for each request, its `extra`, and whether an INTERRUPT follows it at once.
    native: list[tuple[int, bool]] | None = None


def names(kind: str, decision: str = r"\w+") -> list[str]:
    return " ".join(re.findall(rf'^RULE\({kind}, {decision}, "(.*?)"', TABLE, re.M)).split()


def queries(*statements: str) -> list[Request]:
    return [(wire.QUERY_SQL, word(0) + text(sql), 0) for sql in statements]


class Generator:
    """With `is_heavy`, some cases take gigabytes or hours unless they are stopped."""

    def __init__(self, seed: int, is_heavy: bool) -> None:
        self.random, self.is_heavy = Random(seed), is_heavy

    def round(self) -> list[Case]:
        """Return cases that have each name of the table."""
        cases = [*self.functions(), *self.pragmas(), *self.modules(), *self.databases(), *self.messages(), *self.sessions()]
        cases += self.parked()
        cases += self.slow() if self.is_heavy else []
        self.random.shuffle(cases)
        for case in cases[::2]:
            case.native = [self.native_form(kind) for kind, _, _ in case.requests]
        return cases

    def native_form(self, kind: int) -> tuple[int, bool]:
        limit = wire.LIMITS_WAIT | self.random.choice([0, 1, self.random.randrange(wire.LIMITS_WAIT)])
        extra = self.random.choice([wire.NEEDS_TRANSACTION, wire.OPENS_NATIVE, *[limit] * 6, *[0] * 12])
        return extra, kind != wire.CONNECT and self.random.random() < 0.1

    def values(self, count: int) -> list[str]:
        pool = HUGE if self.is_heavy and self.random.random() < 0.01 else VALUES
        return self.random.choices(pool, k=count)

    def functions(self) -> Iterator[Case]:
        refused = names("FUNCTION", "REFUSED")
        for name in names("FUNCTION"):
            calls = [f'"{name}"({", ".join(self.values(count))})' for count in (0, 1, 1, 2, 2, 3, 4)]
            sql = [f"SELECT {call}" for call in calls]
            sql += [f"SELECT {call} OVER (ORDER BY a ROWS 1 PRECEDING) FROM t" for call in calls[:6:2]]
            for table in ("f4", "f5"):
                arguments = ", ".join([table, *self.values(self.random.choice([0, 1, 3, 5]))])
                sql.append(f"SELECT \"{name}\"({arguments}) FROM {table} WHERE {table} MATCH 'a'")
            yield Case(f"function {name}", queries(*sql))
        for name in refused:
            yield Case(f"function {name}", queries(*(f"SELECT {name}({value})" for value in VALUES)), must_fail=True)

    def pragmas(self) -> Iterator[Case]:
        choice = self.random.choice
        for name in names("PRAGMA"):
            sql = [choice(STEPS), f"PRAGMA {name}", f"SELECT * FROM pragma_{name}({choice(VALUES)})"]
            for schema in ("", choice(["main.", "temp.", "m."])):
                sql += [f"PRAGMA {schema}{name} = {choice(SETTINGS)}", choice(STEPS)]
            yield Case(f"pragma {name}", queries(*sql))

    def modules(self) -> Iterator[Case]:
        for name in names("MODULE"):
            options = self.random.choices(self.random.choice([OPTIONS, OPTIONS, LITERALS]), k=self.random.randrange(4))
            sql = ["BEGIN IMMEDIATE", f"CREATE VIRTUAL TABLE v USING {name} ({', '.join(options)})"]
            for count in range(4):
                values = ", ".join(self.values(count))
                sql += [f"SELECT * FROM {name}({values})", f"INSERT INTO v VALUES ({values})", f"SELECT * FROM v({values})"]
            for value in self.values(2):
                sql += [f"SELECT * FROM v WHERE v MATCH {value}", f"INSERT INTO v (v) VALUES ({value})"]
            yield Case(f"module {name}", queries(*sql, "DROP TABLE v"))

    def databases(self) -> Iterator[Case]:
        for name in ("", ":memory:", "file:made?vfs=unix", "file:x?mode=memory", "other-wal", "./made", "n" * 240, "n" * 9999):
            use = queries("CREATE TABLE IF NOT EXISTS t (a)", "INSERT INTO t VALUES (1)")
            yield Case(f"database {name[:20]!r}", [(wire.OPEN, text(name) + word(0) + text(""), 0), *use], opens=False)

    def message(self, kind: int) -> Request:
        choice = self.random.choice
        parts = [*map(word, NUMBERS), text("SELECT ?"), text("other"), b"no end!!", self.random.randbytes(8)]
        body = b"".join(self.random.choices(parts, k=self.random.randrange(5)))
        types = bytes([choice([1, 1, 2, 255]), *self.random.choices(range(wire.SIZED_TEXT + 2), k=7)])
        # A valid change of the members is administration, which any client may do.
        if kind in (wire.ADD, wire.ASSIGN, wire.REMOVE):
            body = word(0) + body
        elif kind == wire.TRANSFER:
            body = word(99) + body
        elif kind == wire.COPY and choice([True, False]):
            action = choice([wire.SESSIONS, wire.END_SESSION, wire.STOP_SESSION])
            body = word(action) + word(choice(NUMBERS)) * 2 + body + word(0)
        elif kind in (wire.EXEC, wire.QUERY, wire.FINALIZE):
            body = word(choice([0, 1, 9]) << 32) + types + body
        elif kind in (wire.PREPARE, wire.EXEC_SQL, wire.QUERY_SQL) and choice([True, False]):
            body = word(0) + text("SELECT ?, ?") + types + body
        return kind, body, choice([0, 0, 0, 1, 255])

    def messages(self) -> Iterator[Case]:
        choice, prepare = self.random.choice, (wire.PREPARE, word(0) + text("SELECT ?"), 0)
        for kind in [*range(22), wire.COPY, wire.PARK, wire.RESUME, wire.DROP_ROWS, 255] * 3:
            before = [*queries(choice(STEPS)), prepare, prepare, (wire.FINALIZE, word(0), 0)]
            # What follows CONNECT is raft's protocol, which trusts its peers.
            own = [self.message(kind) for _ in range(1 if kind == wire.CONNECT else 4)]
            yield Case(f"message {kind}", before + own, opens=choice([True, True, False]))
        for _ in range(12):
            requests = []
            for action in self.random.choices([wire.LOG, wire.LOG_AND_PIN, wire.FIRST_PIN, wire.PAGES, wire.UNPIN], k=12):
                first, count = (word(choice([0, 0, 1, 3, choice(NUMBERS)])) for _ in range(2))
                requests += [(wire.COPY, word(action) + first + count + word(0), 0), *queries(choice(STEPS))]
            yield Case("log and pins", requests, opens=choice([True, True, False]))
        for size in [*NUMBERS, 3, 8]:
            value = bytes([1, wire.SIZED_TEXT, 0, 0, 0, 0, 0, 0]) + word(size) + b"a\0b\xff\0\0\0c"
            yield Case("sized text", [(wire.QUERY_SQL, word(0) + text("SELECT ?1, upper(?1)") + value, 0)])
        for words in (0, 9, 2**27, 2**27 + 1, 2**28 + 1, 2**32 - 1):
            yield Case(f"header of {words} words", [], rest=wire.header(words, wire.EXEC_SQL) + bytes(choice([0, 3, 70000])))

    def sessions(self) -> Iterator[Case]:
        for damages in [False] * 10 + [True] * 4:
            steps = self.random.choices(STEPS + DAMAGE * 3 * damages, k=12)
            kinds = self.random.choices([wire.QUERY_SQL, wire.EXEC_SQL, wire.EXEC_SQL, wire.PREPARE], k=len(steps))
            requests = [(kind, word(0) + text(sql), 0) for kind, sql in zip(kinds, steps)]
            yield Case("session", queries("PRAGMA writable_schema = ON") + requests, damages=damages)

    def parked(self) -> Iterator[Case]:
        choice = self.random.choice
        for damages in [False] * 20 + [True] * 6:
            requests: list[Request] = []
            for _ in range(8):
                source = choice(["t", "f4", "f5", "r", "sqlite_schema", "json_each('[1, 2]')"])
                number = self.random.randrange(4)
                rows = f"SELECT *, zeroblob(2000) FROM (SELECT i FROM n LIMIT 50), {source}"
                query = f"{PARKED_QUERY.decode()} {ENDLESS} {rows}"
                resume = (wire.RESUME, word(number) + word(choice([0, 5000, -1])), 0)
                requests += [*queries(query), choice([resume, resume, (wire.DROP_ROWS, word(number), 0)])]
                requests.append((wire.EXEC_SQL, word(0) + text(choice(STEPS + DAMAGE * 3 * damages)), 0))
            yield Case("parked results", requests, damages=damages)

    def slow(self) -> Iterator[Case]:
        long = "printf('%.*c', 5000000, 'a')"
        doubled = ", ".join(f"c{n + 1} AS (SELECT 1 FROM c{n}, c{n})" for n in range(40))
        chained = ", ".join(f"c{n + 1} AS (SELECT * FROM c{n})" for n in range(30000))
        for subject, sql in {
            "bulk update": f"UPDATE t SET b = CASE {'WHEN a = ? THEN ? ' * 25000} END",
            "REGEXP": f"SELECT {long} REGEXP '(?=.*b).*c'",
            "LIKE": f"SELECT {long} LIKE printf('%%%.*cb', 40000, 'a')",
            "sort": f"{ENDLESS} SELECT i, zeroblob(1000) FROM n ORDER BY random()",
            "temporary table": f"CREATE TEMP TABLE big AS {ENDLESS} SELECT randomblob(100000) FROM n",
            "write": f"{ENDLESS} INSERT INTO t (b) SELECT zeroblob(10000) FROM n",
            "doubled subqueries": f"WITH c0 AS (SELECT 1), {doubled} SELECT * FROM c40",
            "chained subqueries": f"WITH c0 AS (SELECT 1), {chained} SELECT * FROM c30000",
        }.items():
            yield Case(f"slow {subject}", queries(sql))
