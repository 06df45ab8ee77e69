"""Each value in each position of a statement, beside the same statement with a literal: its rows, what it stores, and its plan.

The server turns every result into a text, so the driver has no part in the judgement. `run.py` runs the short form, in which
the options take turns; `run.py matrix --all-options` runs every cell with each.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from functools import partial
from typing import NamedTuple

from protocol import Failure, Reply, Runner


class Subject(NamedTuple):
    """A parameter, and the type of its column. The rows are literals: a smaller value, the same, and a greater one."""

    value: str
    column: str
    rows: tuple[str, str, str]
    # Who stores the value in this form, if the driver has another.
    peer: str = ""

    @property
    def kind(self) -> str:
        return (self.value.partition("'")[0] or "text") if "'" in self.value else "number"


class Cell(NamedTuple):
    subject: Subject
    position: str
    ask: Callable[[Runner], Reply]
    wanted: Reply
    # The verdicts other than `equal` that the manual allows.
    documented: set[str]


def texts(value: str, column: str, low: str, same: str, high: str, peer: str = "") -> Subject:
    return Subject(value, column, (f"'{low}'", f"'{same}'", f"'{high}'"), peer)


def time(value: str, stored: str, peer: str = "", column: str = "DATETIME") -> Subject:
    low, same, high = (f"2024-03-{day}{stored}" for day in ("01", "02", "03"))
    return texts(f"timestamp'2024-03-02T{value}'", column, low, same, high, peer)


IDS = [f"{first}b2c4d94-3d67-45bc-bea9-b2de3bc05208" for first in "123"]
HEX = [one.replace("-", "") for one in IDS]
UUID = f"uuid'{IDS[1]}'"
BOTH = [
    Subject("7", "INTEGER", ("6", "7", "10")),
    Subject("7.0", "INTEGER", ("6", "7.0", "10")),
    Subject("decimal'7.00'", "INTEGER", ("6", "7.00", "10")),
    Subject("decimal'9007199254740993'", "BIGINT", ("9007199254740992", "9007199254740993", "9007199254740994")),
    Subject("decimal'19.90'", "NUMERIC(10,2)", ("5", "19.90", "100")),
    Subject("decimal'-0.5'", "DOUBLE PRECISION", ("-10", "-0.5", "0")),
    Subject("2.5", "DOUBLE PRECISION", ("-1e300", "2.5", "1e300")),
    texts("'? OR $1; --'", "TEXT", "", "? OR $1; --", "z"),
    texts(UUID, "TEXT", *IDS),
]
SUBJECTS = {
    "dqlite": [
        *BOTH,
        Subject("-0.0", "REAL", ("-1", "-0.0", "1")),
        Subject("decimal'10.50'", "", ("9.5", "10.50", "100")),
        texts("decimal'10.50'", "TEXT", "9.50", "10.50", "100.00"),
        texts(UUID, "BLOB", *IDS),
        Subject(UUID, "BLOB", (f"x'{HEX[0]}'", f"x'{HEX[1]}'", f"x'{HEX[2]}'"), "rusqlite"),
        texts(UUID, "CHAR(32)", HEX[0], HEX[1], HEX[2], "Django"),
        time("15:00:00.500+05:00", " 10:00:00.5+00:00"),
        time("15:00:00+00:00", " 15:00:00.0+00:00", "rusqlite"),
        time("15:00:00.250+00:00", " 15:00:00.250000", "sqlite3"),
        time("15:00:00+00:00", "T15:00:00+00:00", "sqlx"),
    ],
    "postgres": [
        *BOTH,
        Subject("1.0", "BIGINT", ("0", "1.0", "9007199254740992")),
        texts("nan", "DOUBLE PRECISION", "0", "NaN", "Infinity"),
        texts(UUID, "UUID", *IDS),
        texts("date'2024-03-02'", "DATE", "2024-03-01", "2024-03-02", "2024-03-03"),
        time("15:00:00+05:00", " 15:00:00+05:00", column="TIMESTAMP"),
        time("15:00:00+05:00", " 15:00:00+05:00", column="TIMESTAMPTZ"),
        time("00:00:00+05:00", " 00:00:00+05:00", column="DATE"),
    ],
}
# The tables are too small for an index to pay. A scan that remains seems so costly that it would be compiled.
PLANNER = "options=-cenable_seqscan%3Doff%20-cjit%3Doff"
OPTIONS = {
    "dqlite": ["", "statement_cache=0", "convert_types=off"],
    "postgres": [f"{PLANNER}%20-cTimeZone%3D{rest}" for rest in ("UTC", "Asia/Tokyo", "UTC&statement_cache=0")],
}
LOOKUPS = ["v = ?", "v >= ?", "v IN (?, ?)", "v = coalesce(?, {low})", "(v, id) > (?, 1)", "v = CASE WHEN 1 = 1 THEN ? END"]
CONDITIONS = [
    *LOOKUPS,
    "? < v",
    "v <> (?)",
    "v BETWEEN ? AND ?",
    "v >= coalesce(?, v)",
    "coalesce(v, v) = ?",
    "(v, id) = (?, 2)",
    "? IN (v)",
    "v IN (SELECT ?)",
    "(id, v) IN (VALUES (2, ?))",
    "CASE v WHEN ? THEN true END",
    "id IN (SELECT id FROM {t} GROUP BY id HAVING max(v) >= ?)",
    "id IN (WITH p (x) AS (VALUES (?)) SELECT id FROM {t}, p WHERE v >= p.x)",
]
OF_NUMBERS = [
    "v * 1 < ?",
    "? = v + 0",
    "? BETWEEN v - 0 AND v + 1",
    "v + ? = v",
    "(id + ?) / 2 > 4",
    "nullif(v + 0, ?) IS NULL",
]
STORES = [
    "?",
    "coalesce(?, v)",
    "CASE id WHEN 1 THEN ? END",
    "(SELECT ?)",
    "nullif(?, v)",
    "p.column2 FROM (VALUES (1, ?)) AS p",
]


def positions(database: str, subject: Subject) -> Iterator[tuple[str, str]]:
    """Yield what is judged, and the SQL of the position."""
    is_number, lookups = subject.kind in ("number", "decimal"), list(LOOKUPS)
    conditions = CONDITIONS + OF_NUMBERS * is_number
    if database == "dqlite":
        conditions += ["v IS ?", *["max(v, ?) = v + 0", "nullif(?, v) IS NULL"] * is_number]
    else:
        more = ["v = ANY(ARRAY[?, ?])", *["v = ? + 0"] * is_number]
        more += ["v < ? + interval '1 hour'"] * (subject.kind == "timestamp")
        conditions += [*more, *["v = coalesce(?, '')"] * (subject.column == "TEXT")]
        lookups += more
    yield from (("rows", one) for one in conditions)
    yield from (("plan", one) for one in lookups)
    yield from (("store", one) for one in STORES if not subject.peer)
    yield "key", "VALUES (4, ?)"
    yield "key", "SELECT * FROM (VALUES (4, ?)) AS p"


def documented(database: str, subject: Subject, what: str, sql: str) -> set[str]:
    """Return the verdicts other than `equal` that docs/types.md allows."""
    if subject.peer and subject.kind == "uuid":
        return {"refused"}
    if subject.peer:
        is_ordered = "<>" not in sql and any(one in sql for one in ("<", ">", "BETWEEN"))
        return {"different"} if is_ordered and subject.peer == "sqlx" else set()
    if database == "dqlite" and subject.kind == "decimal" and subject.column in ("TEXT", ""):
        is_scan = what == "plan" and sql not in ("v = ?", "v IN (?, ?)")
        return {"different"} if is_scan or (what == "key" and not subject.column) else set()
    return set()


class Table:
    """The rows of a subject, and a row to write to."""

    def __init__(self, database: str, name: str) -> None:
        self.database, self.name = database, name

    def create(self, runner: Runner, subject: Subject) -> None:
        rows = ", ".join(f"({number}, {one})" for number, one in enumerate(subject.rows, 1))
        for name, values in ((self.name, rows), (f"{self.name}w", "(1, NULL)")):
            must(runner, "exec", f"CREATE TABLE {name} (id INTEGER, v {subject.column} UNIQUE)")
            must(runner, "exec", f"INSERT INTO {name} VALUES {values}")

    def answer(self, runner: Runner, subject: Subject, what: str, sql: str, literal: str | None = None) -> Reply:
        values = "" if literal else ", ".join([subject.value] * sql.count("?"))
        sql = sql.replace("?", literal or "?").format(t=self.name, low=subject.rows[0])
        query = f"SELECT CAST(id AS TEXT) FROM {self.name} WHERE {sql}"
        if what == "rows":
            return call(runner, "query", f"{query} ORDER BY id", values)
        if what == "plan":
            explain, mark = ("EXPLAIN QUERY PLAN", "SEARCH") if self.database == "dqlite" else ("EXPLAIN", "Index Cond")
            plan = call(runner, "query", f"{explain} {query}", values)
            return plan if plan.is_error else Reply("index" if mark in plan.text else "scan")
        # A rollback costs no write to the disk.
        must(runner, "begin")
        if what == "key":
            reply = call(runner, "exec", f"INSERT INTO {self.name} {sql}", values)
            reply = Reply("duplicate") if "constraint" in reply.text else reply
        elif not (reply := call(runner, "exec", f"UPDATE {self.name}w SET v = {sql}", values)).is_error:
            stored = "v AT TIME ZONE 'UTC'" if subject.column == "TIMESTAMPTZ" else "v"
            reply = call(runner, "query", f"SELECT CAST({stored} AS TEXT) FROM {self.name}w")
        must(runner, "rollback")
        return reply


def call(runner: Runner, verb: str, text: str = "", values: str = "") -> Reply:
    runner.send(verb, text, values)
    return runner.read()[0]


def must(runner: Runner, verb: str, text: str = "", values: str = "") -> None:
    if (reply := call(runner, verb, text, values)).is_error:
        raise Failure(f"{verb} {text}: {reply}")


def judge(runner: Runner, table: Table, subject: Subject) -> dict[tuple[str, str], Reply]:
    """Return the answer of each position that the server accepts with a literal."""
    table.create(runner, subject)
    numbers, is_text = table, table.database == "dqlite" and subject.kind == "decimal"
    if is_text and subject.column == "TEXT":
        numbers = Table(table.database, f"{table.name}n")
        numbers.create(runner, subject._replace(column="NUMERIC"))
    found = {}
    for what, sql in positions(table.database, subject):
        literal, where = subject.rows[1], table
        if is_text and what == "rows":
            literal, where = literal.strip("'"), numbers
        elif is_text and what == "store":
            literal = subject.value.removeprefix("decimal")
        elif table.database == "postgres" and ("'" in literal or what == "plan"):
            literal = f"CAST({literal} AS {subject.column})"
        found[what, sql] = where.answer(runner, subject, what, sql, literal)
    return {position: reply for position, reply in found.items() if not reply.is_error}


def cells(database: str, runner: Runner) -> list[Cell]:
    found = []
    for number, subject in enumerate(SUBJECTS[database]):
        table = Table(database, f"matrix{number}")
        for (what, sql), wanted in judge(runner, table, subject).items():
            ask = partial(table.answer, subject=subject, what=what, sql=sql)
            found.append(Cell(subject, f"{what} of {sql}", ask, wanted, documented(database, subject, what, sql)))
    return found


class Matrix(NamedTuple):
    database: str
    options: list[str]
    # Creates the tables, and asks the judge.
    cells: Callable[[Runner], list[Cell]]


def run(matrix: Matrix, url: str, runners: dict[str, Runner], all_options: bool) -> set[str]:
    """Print the counts and the faults, and return the languages that have any."""
    database, options, first = matrix.database, matrix.options, next(iter(runners.values()))
    must(first, "open", f"{url}?placeholders=question&{options[0]}")
    every = matrix.cells(first)
    must(first, "close")
    counts, failed = Counter[str](), set()
    for shift, (language, runner) in enumerate(runners.items()):
        # It sends values as psycopg does, which judges it in bindings/python/tests/test_beside_psycopg.py.
        if (language, database) == ("python", "postgres"):
            continue
        for turn, option in enumerate(options):
            must(runner, "open", f"{url}?placeholders=question&{option}")
            chosen = every if all_options else every[(shift + turn) % len(options) :: len(options)]
            for subject, position, ask, wanted, allowed in chosen:
                # Go has no such types.
                if language == "go" and subject.kind in ("decimal", "date"):
                    continue
                came = ask(runner)
                is_equal = came == wanted or came.text == "index"
                verdict = "equal" if is_equal else "refused" if came.is_error else "different"
                counts[verdict] += 1
                if not is_equal and verdict not in allowed:
                    failed.add(language)
                    cell = f"{subject.value} beside {subject.column} {subject.rows[1]}, {position}"
                    print(f"FAILED {cell} [{database}, {language}, {option}]\n  got {came}, with a literal {wanted}")
            must(runner, "close")
    print(f"matrix [{database}]:", ", ".join(f"{counts[one]} {one}" for one in ("equal", "refused", "different")), flush=True)
    return failed
