"""Schemas and statements for dqlite. Each table has the columns id, a, b and c."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from features import value_of
from grammar import Grammar
from program import POOL, Call, Rows, Statement, Step, Together, Values, Whole, optional

CONFLICTS = ("ABORT", "IGNORE", "IGNORE", "REPLACE", "REPLACE", "ROLLBACK")
LARGEST = 2**63 - 1
# The columns of the table `source`, each with a good and a bad value for the expressions that read it.
SOURCE = {
    "json": ("'[1,2]'", "'no json'"),
    "large": ("1", str(LARGEST)),
    "small": ("-1", f"-{LARGEST} - 1"),
    "count": ("1", "0"),
    "number": ("1", "'x'"),
    "word": ("'hello'", "'\"x'"),
}
# Each fails for the one bad row of `source`, named s, and SQLite expects that of only some of them.
FAILING = (
    "(SELECT count(*) FROM json_each(s.json))",
    "(SELECT count(*) FROM json_tree(s.json))",
    "json_array_length(s.json)",
    "abs(s.small)",
    "(SELECT sum(large) FROM source WHERE n <= s.n)",
    "(SELECT ntile(count) OVER () FROM source WHERE n = s.n)",
    "(SELECT nth_value(n, count) OVER () FROM source WHERE n = s.n)",
    "(SELECT count(*) FROM words(s.word))",
    "s.number",
    "nullif(s.count, 0)",
)


class DqliteGrammar(Grammar):
    database = "dqlite"
    table_of_receipts = "{} WITHOUT ROWID"

    def make_schema(self) -> None:
        self.tables: list[str] = []
        self.with_rowid: list[str] = []
        self.names = 0
        # A write that fails with FAIL has no receipt (docs/exactly-once.md).
        self.can_lose_answers &= self.chance(0.7)
        self.fail = "ABORT" if self.can_lose_answers else "FAIL"
        self.conflicts = (*CONFLICTS, self.fail)
        # Programs differ in what they are made of, since one clause or statement can hide the fault of another.
        self.density, self.strictness = self.pick(0.2, 0.2, 1.0, 1.6), self.pick(0.0, 0.5, 1.0)
        rules = (4, self.insert), (3, self.replace_row), (3, self.insert_select), (3, self.update), (1, self.delete)
        self.writes = [(weight * self.pick(0.2, 1, 5), rule) for weight, rule in rules]
        bad = self.pick(1, 2, 3, 4, 4)
        rows = ", ".join(f"({n}, {', '.join(pair[n == bad] for pair in SOURCE.values())})" for n in range(1, 5))
        self.setup += [f"CREATE TABLE source (n INTEGER PRIMARY KEY, {', '.join(SOURCE)})", f"INSERT INTO source VALUES {rows}"]
        self.setup += ["CREATE VIRTUAL TABLE words USING fts5(word)", "INSERT INTO words VALUES ('hello')"]
        self.setup += ["CREATE TABLE log (what, value)"]
        for number in self.times(1, 3):
            self.table(f"t{number}")
        for _ in self.times(0, 2):
            self.setup += [self.index()] * self.chance(0.6) + [self.trigger()] * self.chance(0.5 * self.density)
        if self.chance(0.15):
            self.view()
        if self.chance(0.2):
            self.virtual_table()
        if self.chance(0.15):
            self.options["on_connect"] = f"PRAGMA {self.pick('recursive_triggers = on', 'foreign_keys = off')}"
        self.can_be_full = "on_connect" not in self.options and self.chance(0.15)
        if self.can_be_full:
            self.options["on_connect"] = "PRAGMA max_page_count = 200"
        if self.chance(0.2):
            self.options["statement_cache"] = self.pick("0", "2")

    def clause(self, probability: float, *texts: str) -> str:
        return self.maybe(probability * self.density, *texts)

    def constraint(self, probability: float, text: str) -> str:
        conflict = f" ON CONFLICT {self.pick(*self.conflicts)}" if self.chance(0.2 * self.density) else ""
        return self.clause(probability, text + conflict)

    def table(self, name: str) -> None:
        action = self.pick("", "", " ON DELETE CASCADE", " ON DELETE SET NULL ON UPDATE CASCADE", " ON DELETE RESTRICT")
        deferred = self.pick("", "", " DEFERRABLE INITIALLY DEFERRED")
        reference = self.clause(0.3, f" REFERENCES {self.pick(name, *self.tables)} (id){action}{deferred}")
        a = f"a INT{self.constraint(0.2, ' NOT NULL')}{self.clause(0.2, ' CHECK (a < 6)')}{self.clause(0.1, ' DEFAULT 3')}"
        unique = self.constraint(0.6 / self.density, " UNIQUE")
        b = f"b TEXT{unique}{self.clause(0.1, ' COLLATE NOCASE')}"
        generated = self.clause(0.1, ", d ANY AS (a * 2) STORED", ", d ANY AS (abs(a))", ", d ANY AS (json(c)) STORED")
        kinds = ["STRICT"] * self.chance(self.strictness) + ["WITHOUT ROWID"] * self.chance(0.15)
        has_rowid = "WITHOUT ROWID" not in kinds
        key = self.clause(0.25, " AUTOINCREMENT" if has_rowid else " DESC", f" ON CONFLICT {self.pick(*self.conflicts)}")
        columns = f"id INTEGER PRIMARY KEY{key}, {a}, {b}, c INT{reference}{generated}{self.constraint(0.1, ', UNIQUE (a, c)')}"
        self.setup.append(f"CREATE TABLE {name} ({columns}) {', '.join(kinds)}".strip())
        rows = ", ".join(f"({n}, {n}, 'v{n}')" for n in range(1, self.pick(2, 4, 5)))
        self.setup.append(f"INSERT INTO {name} (id, a, b) VALUES {rows}")
        self.tables.append(name)
        self.with_rowid += [name] * has_rowid

    def name(self, kind: str) -> str:
        self.names += 1
        return f"{kind}{self.names}"

    def real_table(self) -> str:
        return self.pick(*(name for name in self.tables if name.startswith("t")))

    def index(self) -> str:
        columns = self.pick("a", "b", "a, b", "c", "lower(b)", "a + c")
        partial = self.maybe(0.2, " WHERE a > 1")
        return f"CREATE {self.maybe(0.3, 'UNIQUE ')}INDEX {self.name('i')} ON {self.real_table()} ({columns}){partial}"

    def trigger(self) -> str:
        event = self.pick("INSERT", "INSERT", "UPDATE", "DELETE")
        row = "old" if event == "DELETE" else "new"
        head = f"{self.name('g')} {self.pick('BEFORE', 'AFTER', 'AFTER')} {event} ON {self.real_table()}"
        body = self.action(row) + self.maybe(0.5, self.action(row))
        return f"CREATE TRIGGER {head}{self.maybe(0.2, f' WHEN {row}.id > 2')} BEGIN {body}END"

    def action(self, row: str) -> str:
        raised = self.pick("ABORT, 'no'", "ABORT, 'no'", f"{self.fail}, 'no'", "ROLLBACK, 'no'", "IGNORE")
        return self.pick(
            f"INSERT INTO log VALUES ('row', {row}.id); ",
            f"INSERT INTO log SELECT 'each', value FROM json_each({row}.{self.pick('a', 'b')}); ",
            f"INSERT INTO log SELECT 'source', {self.pick(*FAILING)} FROM source s WHERE n <= {row}.a; ",
            f"SELECT RAISE({raised}) WHERE {row}.a = {self.number()}; ",
            f"UPDATE {self.real_table()} SET a = a + 1 WHERE id = {row}.id - 1; ",
            "INSERT INTO log VALUES ('one', 1); INSERT INTO log VALUES (changes(), last_insert_rowid()); ",
            f"INSERT INTO words VALUES ({row}.b); ",
        )

    def view(self) -> None:
        table = self.real_table()
        self.setup.append(f"CREATE VIEW v AS SELECT id, a, b, c FROM {table}")
        for event, write in (
            ("INSERT", f"INSERT INTO {table} (id, a, b, c) VALUES (new.id, new.a, new.b, new.c)"),
            ("UPDATE", f"UPDATE {table} SET a = new.a, b = new.b WHERE id = old.id"),
            ("DELETE", f"DELETE FROM {table} WHERE id = old.id"),
        ):
            more = self.maybe(0.4, self.action("old" if event == "DELETE" else "new"))
            self.setup.append(f"CREATE TRIGGER {self.name('g')} INSTEAD OF {event} ON v BEGIN {write}; {more}END")
        self.tables.append("v")

    def virtual_table(self) -> None:
        module = self.pick("fts5(id, a, b, c)", "fts4(id, a, b, c)", "rtree(id, a, c, +b)")
        self.setup.append(f"CREATE VIRTUAL TABLE x USING {module}")
        self.setup.append("INSERT INTO x (id, a, b, c) VALUES (1, 1, 'v1', 2), (2, 2, 'v2', 3)")
        self.tables.append("x")

    def number(self) -> int:
        return self.random.randint(1, 7)

    def value(self, column: str, mistakes: float = 0.15) -> Any:
        if self.chance(mistakes):
            return self.pick(None, "x", "x", 1.5, b"\x00\x01", "[1", -LARGEST - 1 if column != "id" else "y")
        if column == "b":
            return self.pick(f"v{self.number()}", f"v{self.number()}", f"V{self.number()}", "[3,4]", "é'\"")
        return None if self.chance({"id": 0.3, "a": 0, "c": 0.5}[column]) else self.number()

    def row(self, mistakes: float = 0.15) -> Values:
        return tuple(self.value(column, mistakes * (1 if column == "a" else 0.3)) for column in ("id", "a", "b", "c"))

    def conflict(self) -> str:
        return self.maybe(0.4, *(f" OR {word}" for word in (*self.conflicts, "REPLACE")))

    def where(self) -> str:
        number = self.number()
        return self.maybe(0.6, f" WHERE id = {number}", f" WHERE id <= {number}", f" WHERE a > {number - 3}", " WHERE b < 'v3'")

    def write(self) -> Statement:
        write = self.weighted(*self.writes, (3 * self.can_be_full, self.too_large))
        if self.chance(0.04):
            return replace(write, sql=f"{write.sql} RETURNING id, a", call="query")
        prefix = self.maybe(0.08, "/* a comment */ ", "WITH one AS (SELECT 1) ", "\n  ")
        return replace(write, sql=prefix + write.sql + self.maybe(0.05, ";", " -- a comment"))

    def too_large(self) -> Statement:
        rows = self.pick("VALUES ('large', zeroblob(1000000))", "SELECT 'large', zeroblob((n = 3) * 1000000) FROM source")
        return Statement(f"INSERT INTO log {rows}")

    def insert(self) -> Statement:
        table, count = self.pick(*self.tables), self.pick(1, 1, 1, 2, 3)
        upsert = self.maybe(0.15, " ON CONFLICT DO NOTHING", " ON CONFLICT (id) DO UPDATE SET a = excluded.a, b = excluded.b")
        sql = f"INSERT{self.conflict()} INTO {table} (id, a, b, c) VALUES {', '.join(['(?, ?, ?, ?)'] * count)}{upsert}"
        values = tuple(value for _ in range(count) for value in self.row())
        return Statement(sql, values, sets_id=table in self.with_rowid and not upsert)

    def replace_row(self) -> Statement:
        table, key = self.pick(*self.tables), self.pick(1, 1, 1, 2, 5)
        sql = f"{self.pick('REPLACE', 'INSERT OR REPLACE')} INTO {table} (id, a, b, c) VALUES (?, ?, ?, ?)"
        return Statement(sql, (key, *self.row(0.5)[1:]), sets_id=table in self.with_rowid)

    def insert_select(self) -> Statement:
        table, failing, limit = self.pick(*self.tables, "log"), self.pick(*FAILING), self.maybe(0.3, " WHERE n < 3")
        if table == "log":
            select = self.pick(
                f"SELECT 'select', {failing} FROM source s{limit}",
                "SELECT 'limit', 1 UNION ALL SELECT * FROM (SELECT 'limit', n FROM source LIMIT 'x')",
                f"SELECT 'join', value FROM source s, json_each(s.json){limit}",
            )
            return Statement(f"INSERT INTO log {select}", sets_id=True)
        select = f"SELECT n + {self.pick(0, 2, 10, 20)}, {failing}, {self.pick('NULL', 'n')}, NULL FROM source s{limit}"
        return Statement(f"INSERT{self.conflict()} INTO {table} (id, a, b, c) {select}", sets_id=table in self.with_rowid)

    def update(self) -> Statement:
        table, column = self.pick(*self.tables), self.pick("id", "a", "a", "b", "c")
        head = f"UPDATE{self.conflict()} {table} SET {column} ="
        if self.chance(0.3):
            return Statement(f"{head} ?{self.where()}", (self.value(column, 0.3),))
        failing = f"(SELECT {self.pick(*FAILING)} FROM source s WHERE s.n = {table}.id)"
        by_row = f"CASE id WHEN {self.pick(2, 3)} THEN {self.pick('NULL', '1.5', '9', 'b')} ELSE id END"
        return Statement(f"{head} {self.pick(failing, failing, by_row, f'{column} + 1', f'{column} * 2')}{self.where()}")

    def delete(self) -> Statement:
        table = self.pick(*self.tables)
        failing = optional(f" WHERE (SELECT {self.pick(*FAILING)} FROM source s WHERE s.n = {table}.id)")
        return Statement(f"DELETE FROM {table}{self.pick(self.where(), failing)}")

    def read(self) -> Statement:
        table = self.pick(*self.tables)
        sql = self.pick(
            f"SELECT id, a, b, c FROM {table}{self.where()} ORDER BY 1, 2, 3, 4",
            f"SELECT count(*), max(a) FROM {table}",
            f"SELECT count(*) FROM {table} WHERE b = 'v1'",
            f"SELECT {self.pick(*FAILING)} FROM source s{self.maybe(0.5, ' WHERE n < 3')}",
            "PRAGMA user_version",
        )
        return Statement(sql, call="query", only_reads=True)

    def change_of_schema(self) -> Statement:
        table, check = self.real_table(), self.maybe(0.5, " CHECK (a < 3)")
        return Statement(
            self.weighted(
                (2, self.index),
                (2, self.trigger),
                (1, lambda: f"ALTER TABLE {table} ADD COLUMN {self.name('e')} INT DEFAULT 1{check}"),
                (1, lambda: f"CREATE TABLE {self.name('n')} AS SELECT {self.pick(*FAILING)} AS a FROM source s"),
                (1, lambda: f"DROP {self.pick('INDEX IF EXISTS i1', 'TRIGGER IF EXISTS g1', f'TABLE {table}')}"),
                (1, lambda: f"PRAGMA user_version = {self.number()}"),
            )
        )

    def rows(self, on: str) -> Rows:
        table, count = self.pick(*self.tables), self.pick(1, 2, 3, 5, 5, 8, 8, 270)
        first = self.pick(10, 20, 30, 400)
        rows = [(first + n, self.pick(1, 2, 3), f"r{first + n}", None) for n in range(count)]
        for _ in range(self.pick(0, 0, 1, 1, 2)):
            rows[self.pick(-1, self.random.randrange(count))] = self.row(0.5)
        sql = self.pick(
            *[f"INSERT{self.conflict()} INTO {table} (id, a, b, c) VALUES (?, ?, ?, ?)"] * 4,
            f"INSERT INTO {table} (id, a, b, c) VALUES (?, ?, ?, ?) ON CONFLICT (id) DO UPDATE SET a = a + excluded.a",
            f"UPDATE{self.conflict()} {table} SET a = ?2, b = ?3 || id, c = ?4 WHERE id = ?1 % 5",
            f"INSERT INTO {table} (id, a, b, c) SELECT ?1, value, ?3, ?4 FROM json_each(?2)",
        )
        return Rows(sql, tuple(rows), on)

    def begin(self, only_reads: bool) -> tuple[str, list[str]]:
        if only_reads:
            return "deferred", []
        first = ["PRAGMA defer_foreign_keys = on"] * self.chance(0.1)
        return self.pick("immediate", "immediate", "deferred", "exclusive"), first

    def own_rules(self) -> list[tuple[float, Callable[[], list[Step]]]]:
        return [
            (25 * self.has("group_commit"), self.together),
            (0.5 + 4 * self.has("session_reset"), self.session),
            (0.5 * ("group_commit=on" not in self.features), self.last_id),
            (0.5, lambda: [Statement(f"{self.without_values()}; {self.without_values()}")]),
            (0.5, lambda: [*self.savepoint("a", 0), Call("a", "commit"), Call("a", "close")]),
        ]

    def last_id(self) -> list[Step]:
        ask = Statement("SELECT last_insert_rowid()", on="a", only_reads=True)
        return [Statement("INSERT INTO log VALUES ('id', 1)", on="a"), ask]

    def without_values(self) -> str:
        return self.pick(self.insert_select, self.delete)().sql

    def together(self) -> list[Step]:
        is_held = value_of(self.features, "group_commit") == "on"
        places = [f"thread{n}" if is_held and self.chance(0.7) else POOL for n in self.times(2, 4)]
        writes = tuple(replace(self.write(), on=on, call="exec") for on in places)
        return [Together(writes, loses=self.lost_request(2, 12))]

    def session(self) -> list[Step]:
        """Change a session, use it, and return it. The next user must not notice."""
        table = self.real_table()
        change = self.pick(
            "PRAGMA foreign_keys = off",
            "PRAGMA recursive_triggers = on",
            "PRAGMA query_only = on",
            f"CREATE TEMP TABLE {table} (id, a, b, c)",
            f"CREATE TABLE temp.{table} (id, a, b, c)",
            f"CREATE TEMP TRIGGER own BEFORE INSERT ON {table} BEGIN SELECT RAISE(IGNORE); END",
        )
        use = self.statements("a")
        if "group_commit=on" in self.features:
            use.append(Together((replace(self.write(), on="a", call="exec"), replace(self.write(), call="exec"))))
        return [Statement(change, on="a"), *use, Call("a", "close"), self.write()]

    def last_steps(self) -> list[Step]:
        return [Whole(self.pick("reload", "restore", "drop"))] * self.chance(0.3)
