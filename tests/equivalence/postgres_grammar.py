"""Schemas, roles and statements for PostgreSQL. Each table has the columns id, a, b, c, and v of some type."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from features import SHARED_SESSIONS, value_of
from grammar import Grammar
from postgres_values import BINARY_TYPES, TEXT_TYPES, Type
from program import OTHER, POOL, Batch, Call, Rows, Statement, Step, Values

# Errors that a driver may take for its own, for those of a lost connection, or for a reason to try again.
STATES = ("P0001", "23505", "25P02", "25P02", "25P02", "25006", "25001", "42P01", "42501", "26000", "0A000", "22012", "XX000")
SETTINGS = (
    ("search_path", "tenant, public"),
    ("search_path", "tenant"),
    ("role", "member"),
    ("role", "reader"),
    ("TimeZone", "'America/Lima'"),
    ("DateStyle", "'ISO, DMY'"),
    ("default_transaction_read_only", "on"),
    ("default_transaction_isolation", "'serializable'"),
    ("work_mem", "'5MB'"),
    ("session_replication_role", "replica"),
    ("app.tenant", "'7'"),
)
SESSION = (
    "SELECT current_user::text, current_setting('search_path'), current_setting('TimeZone'), current_setting('DateStyle'), "
    "current_setting('transaction_read_only'), current_setting('transaction_isolation'), current_setting('work_mem'), "
    "current_setting('session_replication_role'), nullif(current_setting('app.tenant', true), '')"
)
OBJECTS = (
    "SELECT (SELECT count(*) FROM pg_listening_channels()), (SELECT count(*) FROM pg_cursors WHERE is_holdable), "
    "(SELECT count(*) FROM pg_prepared_statements WHERE from_sql), "
    "(SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid())"
)
COLUMNS = "(id, a, b, c, v)"


class PostgresGrammar(Grammar):
    database = "postgres"
    table_of_receipts = "{}; GRANT SELECT, INSERT, UPDATE, DELETE ON quorate_receipts TO member, owner"

    def make_schema(self) -> None:
        self.types: dict[str, Type] = {}
        self.names, self.next_id = 0, 10
        self.is_binary = value_of(self.features, "rows") == "copy-binary"
        self.is_copy = self.is_binary or value_of(self.features, "rows") == "copy-text"
        self.shares_sessions = SHARED_SESSIONS in self.features
        # A write that is tried again, or rows that fail together, take other numbers of a sequence.
        self.has_sequences = not self.has("rows") and self.chance(0.3)
        self.can_lose_answers &= not self.has_sequences
        self.setup += ["CREATE SCHEMA tenant", "CREATE TABLE log (what text, value text)"]
        for number in self.times(1, 2):
            self.table(f"t{number}")
        for _ in self.times(0, 2):
            self.trigger()
        self.setup += [self.index()] * self.chance(0.3)
        self.function("twice(n int) RETURNS int IMMUTABLE", "RETURN n * 2;")
        self.function("note(n int) RETURNS int", "IF n > 2 THEN INSERT INTO public.log VALUES ('note', n); END IF; RETURN n;")
        self.function("change(sql text) RETURNS int", "EXECUTE sql; RETURN 1;")
        self.setup += [
            "CREATE TABLE changes (sql text CHECK (public.change(sql) = 1))",
            "CREATE VIEW noting AS SELECT public.note(3)",
            "CREATE PROCEDURE twice_noted(commits bool) LANGUAGE plpgsql AS "
            "$$ BEGIN PERFORM public.note(3); IF commits THEN COMMIT; END IF; PERFORM public.note(4); END $$",
        ]
        self.rights()
        self.choose_options()

    def function(self, head: str, body: str) -> None:
        self.setup.append(f"CREATE FUNCTION {head} LANGUAGE plpgsql AS $$ BEGIN {body} END $$")

    def table(self, name: str) -> None:
        kind = self.pick(*BINARY_TYPES, *(() if self.is_binary else TEXT_TYPES))
        self.setup += ["CREATE DOMAIN positive AS int CHECK (VALUE > 0)"] * (kind.name == "positive")
        self.setup += ["CREATE TYPE mood AS ENUM ('sad', 'glad')"] * (kind.name == "mood")
        self.setup[:] = dict.fromkeys(self.setup)
        deferred = self.pick("", " DEFERRABLE", " DEFERRABLE INITIALLY DEFERRED")
        reference = f" REFERENCES {self.pick(name, *self.types)}{self.pick('', ' ON DELETE CASCADE')}{deferred}"
        more = self.maybe(0.15, ", d int GENERATED ALWAYS AS (12 / (a - 6)) STORED")
        more += self.maybe(self.has_sequences, ", s serial")
        more += self.maybe(0.3, ", who text DEFAULT current_user", ", zone text DEFAULT current_setting('TimeZone')")
        a = f"a int{self.maybe(0.2, ' NOT NULL')}{self.maybe(0.2, ' CHECK (a < 7)')}"
        b = f"b text{self.maybe(0.4, f' UNIQUE{deferred}')}"
        c = f"c int{self.maybe(0.3, reference)}"
        self.setup.append(f"CREATE TABLE {name} (id int PRIMARY KEY, {a}, {b}, {c}, v {kind.name}{more})")
        self.setup.append(f"INSERT INTO {name} (id, a, b) SELECT n, n, 'v' || n FROM generate_series(1, 3) n")
        if self.chance(0.5):
            self.setup.append(f"CREATE TABLE tenant.{name} (LIKE {name} INCLUDING ALL)")
        self.types[name] = kind

    def name(self, kind: str) -> str:
        self.names += 1
        return f"{kind}{self.names}"

    def any_table(self) -> str:
        return self.pick(*self.types)

    def index(self, how: str = "") -> str:
        columns = self.pick("a", "a, b", "lower(b)", "(6 / (a - 3))", "to_tsquery('english', b || ' x')")
        return f"CREATE {self.maybe(0.3, 'UNIQUE ')}INDEX {how}{self.name('i')} ON {self.any_table()} ({columns})"

    def trigger(self) -> None:
        name, table = self.name("g"), self.any_table()
        refusal = f"IF new.a % {self.pick(2, 3, 5)} = 0 THEN RAISE 'no' USING ERRCODE = '{self.pick(*STATES)}'; END IF; "
        actions = [refusal, refusal, "INSERT INTO public.log VALUES (current_user, new.id); ", "new.b := upper(new.b); "]
        actions += ["IF new.a = 2 THEN RETURN NULL; END IF; ", "RAISE NOTICE 'row %', new.id; "]
        self.function(f"{name}() RETURNS trigger", f"{self.pick(*actions)}{self.maybe(0.3, *actions)}RETURN new;")
        head = self.pick(
            f"TRIGGER {name} {self.pick('BEFORE', 'AFTER')} INSERT OR UPDATE ON {table}",
            f"CONSTRAINT TRIGGER {name} AFTER INSERT OR UPDATE ON {table} INITIALLY DEFERRED",
        )
        self.setup.append(f"CREATE {head} FOR EACH ROW EXECUTE FUNCTION {name}()")

    def rights(self) -> None:
        """`reader` may read, `member` may write the program's tables, and `owner` may also create tables."""
        tables = "ALL TABLES IN SCHEMA public, tenant"
        self.setup += [
            "GRANT USAGE ON SCHEMA tenant TO public; GRANT CREATE ON SCHEMA public, tenant TO owner",
            f"GRANT SELECT ON {tables} TO reader; GRANT ALL ON {tables} TO member, owner",
        ]
        self.setup += ["GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO member, owner"] * self.has_sequences
        # PostgreSQL has no COPY into a table with policies.
        if not self.is_copy and self.chance(0.15):
            table = self.any_table()
            self.setup.append(f"ALTER TABLE {table} ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON {table} USING (a <> 2)")

    def choose_options(self) -> None:
        user = "postgres"
        if self.chance(0.35):
            user = self.options["user"] = self.pick("owner", "owner", "reader", "reader", "member")
        if self.chance(0.7 if self.has("pgbouncer") else 0.2):
            self.options["startup_parameters"] = self.pick("TimeZone=Asia/Tokyo", "TimeZone=Asia/Tokyo DateStyle=ISO,DMY")
        if self.shares_sessions:
            self.options["statement_cache"] = "0"
            if self.chance(0.5):
                role = {"postgres": "owner", "owner": "member"}.get(user, user)
                self.options["preset"] = self.pick("search_path=tenant", f"role={role}", f"role={role}", "work_mem=6144")
            return
        if self.chance(0.2):
            self.options["statement_cache"] = self.pick("0", "2")
        if self.chance(0.25):
            self.options["on_connect"] = "SET {} = {}".format(*self.pick(*SETTINGS))

    def value(self, table: str, mistakes: float) -> Any:
        kind = self.types[table]
        good = kind.good if self.is_binary else kind.good + kind.only_as_text
        return self.pick(*kind.odd) if self.chance(mistakes) else self.pick(None, *good)

    def row(self, table: str, mistakes: float) -> Values:
        self.next_id += 1
        key = self.pick(1, 2, None) if self.chance(mistakes) else self.next_id
        a = self.pick(None, 6, 7, "x") if self.chance(mistakes) else self.pick(1, 1, 1, 2, 3, 4, 5)
        b = "v1" if self.chance(mistakes) else f"r{self.next_id}"
        return key, a, b, 99 if self.chance(mistakes) else self.pick(None, 1), self.value(table, mistakes)

    def where(self) -> str:
        number = self.pick(1, 2, 3, 11, 99)
        return self.maybe(0.7, f" WHERE id = {number}", f" WHERE id <= {number}", f" WHERE a > {number}")

    def failing(self, column: str) -> str:
        nth = self.pick(1, 2, 3, 9, 9)
        cast = f"(CASE {column} WHEN {nth} THEN 'x' ELSE '1' END)::int"
        return self.pick(f"1 + 0 / ({column} - {nth})", cast, f"{column} + 1")

    def write(self) -> Statement:
        table = self.any_table()
        named = self.maybe(0.2, "public.") + table
        self.next_id += 3
        upsert = self.maybe(0.2, " ON CONFLICT (id) DO NOTHING", " ON CONFLICT (id) DO UPDATE SET a = excluded.a")
        select = f"SELECT {self.next_id} - n, {self.failing('n')} FROM generate_series(0, 2) n"
        write = self.pick(
            *[Statement(f"INSERT INTO {named} {COLUMNS} VALUES (?, ?, ?, ?, ?){upsert}", self.row(table, 0.05))] * 4,
            Statement(f"INSERT INTO {named} (id, a) {select}"),
            Statement(f"UPDATE {named} SET a = {self.failing('id')}{self.where()}"),
            Statement(f"UPDATE {named} SET v = ?{self.where()}", (self.value(table, 0.1),)),
            Statement(f"DELETE FROM {named}{self.where()}"),
        )
        return self.weighted(
            (7, lambda: write),
            (1, lambda: replace(write, sql=f"{write.sql} RETURNING 1", call="query")),
            (1, lambda: replace(write, sql=f"WITH w AS ({write.sql} RETURNING id) SELECT count(*) FROM w", call="query")),
            (1, lambda: Statement(f"SELECT public.note({self.failing('n')}) FROM generate_series(1, 3) n", call="query")),
        )

    def read(self) -> Statement:
        table = self.any_table()
        sql = self.pick(
            f"SELECT id, a, b, v::text FROM {table}{self.where()} ORDER BY id",
            f"SELECT count(*), max(a) FROM {table}",
            f"SELECT {self.pick('reverse(b)', 'public.twice(a)', 'public.note(1)')} FROM {table} ORDER BY id",
            f"SELECT sum({self.failing('id')}) FROM {table}",
            "SHOW search_path",
            SESSION,
        )
        return Statement(sql, call="query", only_reads=True)

    def change_of_schema(self) -> Statement:
        table, check = self.any_table(), self.maybe(0.5, " CHECK (a < 3)")
        return Statement(
            self.weighted(
                (1, self.index),
                (1, lambda: f"ALTER TABLE {table} ADD COLUMN {self.name('e')} int DEFAULT 1{check}"),
                (1, lambda: f"ALTER TABLE {table} ALTER c TYPE bigint"),
                (1, lambda: f"CREATE TABLE {self.name('n')} AS SELECT {self.failing('id')} AS a FROM {table}"),
                (1, lambda: f"TRUNCATE {table} CASCADE"),
                (1, lambda: "DROP SCHEMA tenant CASCADE"),
            )
        )

    def rows(self, on: str) -> Rows:
        table, count = self.any_table(), self.pick(1, 1, 2, 3, 5, 8, 8, 1100 if self.chance(0.2) else 20)
        rows = [self.row(table, 0) for _ in range(count)]
        if self.chance(0.6):
            place = self.pick(-1, self.random.randrange(count))
            rows[place] = self.pick(self.row(table, 0.3), (*rows[place][:-1], self.value(table, 1)))
        sql = f"INSERT INTO {table} {COLUMNS} VALUES (?, ?, ?, ?, ?)"
        if self.is_copy:
            return Rows(sql, tuple(rows), on, f"{table} {COLUMNS}")
        upserts = " ON CONFLICT (id) DO NOTHING", " ON CONFLICT (id) DO UPDATE SET v = excluded.v"
        tail = self.maybe(0.3, *upserts, " RETURNING id")
        return Rows(sql + tail, tuple(rows), on)

    def begin(self, only_reads: bool) -> tuple[str, list[str]]:
        first = [f"SET TRANSACTION {self.pick('READ ONLY', 'ISOLATION LEVEL REPEATABLE READ')}"] * self.chance(0.2)
        first += ["SET LOCAL {} = {}".format(*self.pick(*SETTINGS))] * self.chance(0.3)
        first += [f"SET LOCAL ROLE {self.pick('member', 'reader' if only_reads else 'member')}"] * self.chance(0.15)
        return "", first + [f"SET CONSTRAINTS ALL {self.pick('DEFERRED', 'IMMEDIATE')}"] * self.chance(0.1)

    def own_rules(self) -> list[tuple[float, Callable[[], list[Step]]]]:
        return [
            (0 if self.shares_sessions else 2 + 6 * self.has("session_reset"), self.session),
            (3 * self.has("pgbouncer"), lambda: [self.on_pool(self.read()), self.look(self.pick(POOL, OTHER))]),
            (0.4, lambda: [Statement(self.index("CONCURRENTLY "))]),
            (0.3, lambda: [Statement(f"VACUUM {self.any_table()}")]),
            (0.5, lambda: [Statement(f"{self.change_of_schema().sql}; DELETE FROM {self.any_table()}{self.where()}")]),
            (0.5, self.block),
            (1 + 2 * self.has("exactly_once"), lambda: [self.on_pool(self.unusual())]),
            (1 + 2 * self.has("exactly_once"), lambda: self.held("a", self.unusual_transaction("a"))),
        ]

    def unusual(self) -> Statement:
        """Return a statement whose first word does not tell whether it writes."""
        table = self.any_table()
        sql = self.pick(
            "SELECT * FROM public.noting",
            f"CALL public.twice_noted({self.pick('true', 'false')})",
            f"SELECT id FROM {table} ORDER BY id FOR {self.pick('UPDATE', 'SHARE')}",
            f"MERGE INTO {table} USING (VALUES (2)) s (n) ON id = n WHEN MATCHED THEN UPDATE SET a = {self.failing('a')}",
            f"EXPLAIN (ANALYZE, COSTS off, TIMING off, SUMMARY off) INSERT INTO log VALUES ('explain', {self.failing('2')})",
            "NOTIFY unheard",
            "SELECT pg_current_xact_id() IS NULL",
            f"COMMENT ON TABLE {table} IS 'a comment'",
            "VALUES (public.note(3))",
        )
        return Statement(sql, call="query")

    def unusual_transaction(self, on: str) -> list[Step]:
        def plain(*texts: str) -> list[Step]:
            return [Statement(sql, on=on) for sql in texts]

        middle: list[Step] = self.pick(
            [replace(self.unusual(), on=on)],
            plain("SET TRANSACTION READ ONLY"),
            plain("SET LOCAL {} = {}".format(*self.pick(*SETTINGS))),
            plain(f"{self.pick('COMMIT', 'ROLLBACK')} AND CHAIN"),
            plain(f"LOCK {self.any_table()}"),
            plain("CREATE TEMP TABLE brief (n int) ON COMMIT DROP", "INSERT INTO brief VALUES (1)"),
            plain("DECLARE open CURSOR FOR SELECT public.note(3)", "FETCH open"),
        )
        first, last = (self.statements(on)[:1] * self.chance(0.6) for _ in range(2))
        return self.within(on, False, [*first, *middle, *last])

    def block(self) -> list[Step]:
        commit = self.maybe(0.3, "COMMIT; ")
        update = f"UPDATE {self.any_table()} SET a = {self.failing('id')}"
        return [Statement(f"DO $$ BEGIN INSERT INTO log VALUES ('block'); {commit}{update}; END $$")]

    def look(self, on: str) -> Statement:
        return Statement(self.pick(SESSION, SESSION, OBJECTS), on=on, call="query", only_reads=True)

    def change_of_session(self) -> str:
        name, value = self.pick(*SETTINGS)
        table, text = self.any_table(), "'" + value.strip("'") + "'"
        temporary = self.pick(f"TEMP TABLE {table}", f"GLOBAL TEMPORARY TABLE {table}", f"TABLE pg_temp.{table}")
        return self.pick(
            *[f"SET {self.maybe(0.2, 'SESSION ')}{name} {self.pick('=', 'TO')} {value}"] * 7,
            f"SELECT {self.maybe(0.3, 'pg_catalog.')}set_config('{name}', {text}, false)",
            f"UPDATE pg_settings SET setting = {text} WHERE name = '{name}'",
            f"SET {self.pick('TIME ZONE 2', 'ROLE member', 'SESSION AUTHORIZATION member')}",
            "SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY",
            f"CREATE {temporary} (LIKE public.{table})",
            f"EXPLAIN (ANALYZE, COSTS off, TIMING off, SUMMARY off) CREATE {temporary} AS SELECT 1 AS id",
            f"CREATE TEMP VIEW {table} AS SELECT * FROM public.{table} WHERE id > 1",
            "SELECT pg_advisory_lock_shared(1)",
            "LISTEN channel",
            "DECLARE kept CURSOR WITH HOLD FOR SELECT 1",
            "PREPARE kept AS SELECT 1",
            self.pick("DEALLOCATE ALL", "DISCARD TEMP"),
        )

    def session(self) -> list[Step]:
        """Change a session, use it, and return it. The next user must not notice."""
        sql, reset = self.change_of_session(), value_of(self.features, "session_reset")
        # What each value of `session_reset` sees is in docs/postgres.md. No reset undoes the PREPARE of a function.
        if not sql.startswith(("PREPARE", "DEALLOCATE")):
            sql = self.pick(
                *[sql] * 4,
                f"DO $do$ BEGIN EXECUTE $q${sql}$q$; END $do$",
                *[f"SELECT public.change($q${sql}$q$)"] * 2 * (reset != "explicit"),
                *[f"INSERT INTO public.changes VALUES ($q${sql}$q$)"] * 3 * (reset == "always"),
            )
        first = Statement(self.maybe(0.1, "/* a comment */ ") + sql, on="a")
        change = self.within("a", False, [first]) if self.chance(0.2) else [first]
        use = [*change, *self.pick(self.statements, self.transaction)("a"), self.look("a"), Call("a", "close")]
        on_pool = replace(first, on=POOL)
        script = Statement(f"{first.sql}; SELECT 1 / {self.pick(0, 1)}")
        others: list[Step] = [on_pool, Batch((on_pool, Statement("SELECT 1"))), script]
        after = self.pick(self.look(POOL), self.look(POOL), self.write())
        return [*use, after] if self.chance(0.7) else [self.pick(*others), after]

    def last_steps(self) -> list[Step]:
        steps: list[Step] = [self.look(POOL)]
        if self.chance(0.15):
            steps += map(Statement, ("DROP SCHEMA public CASCADE", "CREATE SCHEMA public", "CREATE TABLE again ()"))
        return steps
