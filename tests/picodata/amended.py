"""Checks the texts that the driver changes or refuses, on the Picodata that QUORATE_TEST_PICODATA names.

    python3 tests/picodata/with_cluster.py 2 python3 tests/picodata/amended.py

The cluster needs several replicasets. Python's sqlite3 judges what a statement with CASE or COALESCE returns and stores.
"""

from __future__ import annotations

import os
import sqlite3
import sys
import unittest
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal
from itertools import product
from pathlib import Path
from typing import Any
from uuid import UUID

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "bindings/python/src"))
os.environ.setdefault("QUORATE_LIBRARY", str(ROOT / "target/debug/libquorate.so"))

import quorate  # noqa: E402

URL = os.environ["QUORATE_TEST_PICODATA"]
Rows = list[tuple[Any, ...]]
SOUND, DAMAGING = "00000000-0000-0000-d000-000000000001", "00000000-0000-0000-f000-000000000001"
CHOICES = [
    "CASE WHEN d IS NULL THEN 0 ELSE d END",
    "CASE id WHEN 1 THEN n WHEN 2 THEN NULL ELSE c END",
    "CASE WHEN id > 2 THEN 1 ELSE 0.5 END",
    "coalesce(d, 0)",
    "COALESCE(c, d, n)",
    "coalesce(CASE WHEN id = 1 THEN n ELSE d END, -1) + 1",
    "coalesce(n, 0) / 2",
    "CASE WHEN id = 1 THEN (NULL) WHEN id = 3 THEN 1 ELSE d END",
    "CASE WHEN id = 1 THEN 0 ELSE (CASE WHEN id = 2 THEN 1 ELSE coalesce(d, n) END) END",
]
# `{}` is one of CHOICES.
AROUND_CHOICES = [
    "SELECT id, {} FROM amended",
    "SELECT id, {} FROM amended ORDER BY id",
    "SELECT DISTINCT {} FROM amended",
    "SELECT max({0}), sum({0}) FROM amended",
    "SELECT {0}, count(*) FROM amended GROUP BY {0}",
    "SELECT count(*) FROM amended GROUP BY {}",
    "SELECT coalesce(x, 0) FROM (SELECT id, {} AS x FROM amended ORDER BY id LIMIT 9)",
    "UPDATE amended SET total = {}",
    "INSERT INTO amended (id, total) SELECT id + 10, {} FROM amended",
]


class Amended(unittest.TestCase):
    def setUp(self) -> None:
        self.pool = self.enterContext(quorate.Pool(URL, timeout="120s"))
        self.pool.wait_balanced()

    def create(self, columns: str, table: str = "amended") -> None:
        self.pool.exec(f"CREATE TABLE {table} ({columns})")
        self.addCleanup(self.pool.exec, f"DROP TABLE {table}")

    def rows(self, sql: str, *values: object) -> Rows:
        with self.pool.query(sql, values) as rows:
            return [tuple(row) for row in rows]

    def in_batch(self, sql: str, *values: object) -> Any:
        """Run a statement behind a change of the schema, where its types are not known in advance."""
        result = self.pool.send_batch([("DROP TABLE IF EXISTS amended_nothing", ()), (sql, values)])[1]
        if isinstance(result, quorate.Error):
            raise result
        return result if isinstance(result, list) else []

    def test_a_choice_keeps_its_fraction(self) -> None:
        def numbers(rows: Sequence[Sequence[Any]]) -> list[str]:
            return sorted(str([None if one is None else float(one) for one in row]) for row in rows)

        self.create("id INT PRIMARY KEY, n INT, d DOUBLE, c DECIMAL, total DECIMAL")
        judge = sqlite3.connect(":memory:")
        self.addCleanup(judge.close)
        judge.execute("CREATE TABLE amended (id INT, n INT, d REAL, c REAL, total REAL)")
        fill = "INSERT INTO amended VALUES (1, 7, NULL, NULL, 0), (2, NULL, 2.75, NULL, 0)"
        fill += ", (3, 3, 2.25, 0.125, 0), (4, 5, 0.5, 9.5, 0)"
        for around, choice, run in product(AROUND_CHOICES, CHOICES, (self.rows, self.in_batch)):
            with self.subTest(sql=(sql := around.format(choice)), way=run.__name__):
                for one in ("DELETE FROM amended", fill):
                    self.pool.exec(one)
                    judge.execute(one)
                self.assertEqual(numbers(run(sql)), numbers(judge.execute(sql).fetchall()))
                stored = "SELECT id, total FROM amended"
                self.assertEqual(numbers(self.rows(stored)), numbers(judge.execute(stored).fetchall()))
        self.pool.exec("DO $$ BEGIN UPDATE amended SET total = coalesce(d, 0) WHERE id = 2; END $$")
        self.assertEqual(self.rows("SELECT total FROM amended WHERE id = 2"), [(2.75,)])
        self.assertEqual(self.rows("SELECT coalesce(?, n), id FROM amended WHERE id < 2 ORDER BY id", 1.5), [(1.5, 1)])
        self.assertEqual(self.rows("SELECT CASE WHEN id = 1 THEN 7 ELSE d END / 2 FROM amended WHERE id = 1"), [(3.5,)])
        self.assertEqual(self.rows("SELECT coalesce(sum(d), 0), coalesce(sum(n), 0) FROM amended"), [(5.5, 15)])
        with self.pool.scan("SELECT coalesce(d, 0), n / ? FROM amended WHERE id = 3", (Decimal("2.0"),)) as rows:
            self.assertEqual([tuple(row) for row in rows], [(2.25, 1.5)])

    def test_a_cast_fits_its_place(self) -> None:
        self.create("id INT PRIMARY KEY, n INT, d DOUBLE, t TEXT")
        self.create("id INT PRIMARY KEY, n DOUBLE", "amended_other")
        judge = sqlite3.connect(":memory:")
        self.addCleanup(judge.close)
        judge.execute("CREATE TABLE amended (id INT, n INT, d REAL, t TEXT)")
        judge.execute("CREATE TABLE amended_other (id INT, n REAL)")
        both = "FROM amended AS t JOIN amended_other AS u ON t.id = u.id"
        for sql in (
            "INSERT INTO amended VALUES (1, 7, 1.5, NULL), (2, 8, 2.5, NULL)",
            "INSERT INTO amended_other VALUES (1, 1.5), (2, NULL)",
            f"SELECT t.id, coalesce(u.n, t.n) {both} ORDER BY 1",
            f"SELECT coalesce(u.n, 0), coalesce(t.n, 0) / 2 {both} GROUP BY coalesce(u.n, 0), coalesce(t.n, 0)",
            "SELECT (d = 1.5), count(*) FROM amended GROUP BY d = 1.5 HAVING d = 1.5",
            "SELECT " + "coalesce(" * 6 + "d" + ", 0)" * 6 + " FROM amended ORDER BY 1",
            "UPDATE amended SET d = CASE WHEN id = 1 THEN 1 ELSE 0.5 END",
            "UPDATE amended SET d = d * CASE WHEN id = 1 THEN 1 ELSE 0.5 END, t = 'a/b'",
            "UPDATE amended SET d = CASE WHEN id = 1 THEN 0.25 ELSE 0.5 END / 2",
            "UPDATE amended SET n = n + (SELECT coalesce(sum(n), 0) FROM amended WHERE id = 2) WHERE id = 1",
            "SELECT id, coalesce(sum(n), 0), coalesce(sum(d), 0) FROM amended GROUP BY id ORDER BY 1",
        ):
            for one in sql, "SELECT * FROM amended":
                with self.subTest(sql=sql):
                    self.assertEqual(sorted(self.rows(one)), sorted(judge.execute(one).fetchall()))

    def test_a_text_that_looks_like_a_number_keeps_its_bucket(self) -> None:
        self.create("k TEXT PRIMARY KEY")
        for key in "1.5", "4", "2026-01-02":
            self.assertRegex(self.rows(f"EXPLAIN SELECT k FROM amended WHERE k = '{key}'")[-1][0], r"^buckets = \[\d+\]$")

    def test_a_procedure_is_amended_too(self) -> None:
        self.create("k DECIMAL PRIMARY KEY, d DOUBLE, total DOUBLE")
        self.pool.exec("INSERT INTO amended VALUES (1.00, 2.75, 0)")
        update = "UPDATE amended SET total = coalesce(d, 0) WHERE k ="
        bodies = f"AS $$ {update} $1 $$", f"BEGIN atomic {update} 1.0 end"
        for body, run in product(bodies, (self.pool.exec, self.rows, self.in_batch)):
            run(f"CREATE PROCEDURE amended_call(decimal) {body}")
            self.pool.exec("CALL amended_call(1.000)")
            self.pool.exec("DROP PROCEDURE amended_call")
            self.assertEqual(self.rows("SELECT total FROM amended"), [(2.75,)])
            self.pool.exec("UPDATE amended SET total = 0")

    def test_a_key_is_found_in_another_form(self) -> None:
        self.create("k DECIMAL PRIMARY KEY, n INT")
        self.create("k DATETIME PRIMARY KEY, n INT", "amended_time")
        for n in range(1, 13):
            time = datetime(2026, 1, n, tzinfo=UTC)
            self.pool.exec("INSERT INTO amended VALUES (?, ?)", (Decimal(f"{n}.00"), n))
            self.pool.exec(
                "INSERT INTO amended_time VALUES (?, ?)", (time.astimezone(timezone(timedelta(hours=3))).isoformat(), n)
            )
            for (sql, *values), run in product(
                [
                    ("SELECT n FROM amended WHERE k = ?", n),
                    ("SELECT n FROM amended WHERE ? = k", Decimal(f"{n}.0")),
                    ("SELECT n FROM amended WHERE k IN (?, 0.5) AND n > 0", float(n)),
                    ("SELECT n FROM amended WHERE (k, n) = (CAST(? AS decimal), ?)", str(n), n),
                    (f"SELECT n FROM amended WHERE k = {n}.0",),
                    (f"SELECT n FROM amended WHERE n--1 > 0 AND k = '{n}'",),
                    (f"SELECT n FROM amended_time WHERE k = '{time.date()}'",),
                    ("SELECT n FROM amended_time WHERE k = ?", time),
                    (f"SELECT n FROM amended_time WHERE k = '{time.isoformat()}'",),
                ],
                (self.rows, self.in_batch),
            ):
                self.assertEqual(run(sql, *values), [(n,)], sql)
            self.assertEqual(self.pool.exec("UPDATE amended SET n = 0 WHERE k = ?", (n,)).rows_affected, 1)
            self.assertEqual(self.pool.exec("DELETE FROM amended WHERE k = ?", (Decimal(n),)).rows_affected, 1)
        plan = "".join(line for (line,) in self.rows("EXPLAIN (RAW) SELECT n FROM amended WHERE k = ?", 1))
        self.assertIn("SEARCH TABLE amended USING PRIMARY KEY", plan)

    def test_a_damaging_uuid_is_not_copied(self) -> None:
        self.create("id INT PRIMARY KEY, hash TEXT", "amended_text")
        self.create("id INT PRIMARY KEY, hash UUID")
        copies = [
            "INSERT INTO amended SELECT id, hash FROM amended_text",
            "INSERT INTO amended (hash, id) SELECT DISTINCT lower(t.hash) h, id + 1 FROM amended_text AS t ORDER BY h",
            "INSERT INTO amended SELECT 1, hash FROM amended_text UNION SELECT 1, hash FROM amended_text",
            "INSERT INTO amended WITH w AS (SELECT * FROM amended_text) SELECT id, hash FROM w ON CONFLICT DO NOTHING",
            "INSERT INTO amended SELECT id, '{}' FROM amended_text",
            "INSERT INTO amended SELECT id, ? FROM amended_text",
            "INSERT INTO amended SELECT id, hash::uuid FROM amended_text",
            "INSERT INTO amended SELECT id, max(hash) OVER w FROM amended_text WINDOW w AS ()",
        ]
        for text, sql, run in product((SOUND, DAMAGING), copies, (self.rows, self.in_batch)):
            with self.subTest(sql=sql, text=text, way=run.__name__):
                self.pool.exec("DELETE FROM amended")
                self.pool.exec("INSERT INTO amended_text VALUES (1, ?) ON CONFLICT DO REPLACE", (text,))
                arguments = sql.format(text), *[text] * ("?" in sql)
                run(*arguments) if text == SOUND else self.assertRaises(quorate.Error, run, *arguments)
                self.assertEqual(self.rows("SELECT hash FROM amended"), [(UUID(SOUND),)] * (text == SOUND))
        self.assertRaises(quorate.NotSupportedError, self.rows, "INSERT INTO amended SELECT * FROM amended_text")
        self.pool.exec("INSERT INTO amended VALUES (1, NULL)")
        for sql in (
            "INSERT INTO amended VALUES (2, (SELECT hash FROM amended_text))",
            "UPDATE amended SET hash = (SELECT hash FROM amended_text)",
            "UPDATE amended SET hash = t.h FROM (SELECT hash AS h FROM amended_text) AS t WHERE true",
        ):
            self.assertRaises(quorate.Error, self.rows, sql)

    def test_a_double_that_would_change_is_not_stored(self) -> None:
        self.create("id INT PRIMARY KEY, d DOUBLE, c DECIMAL, t TEXT, a DOUBLE[]")
        for (sql, *values), run in product(
            [
                ("INSERT INTO amended (id, d) VALUES (1, ?::text::double)", "1e-20"),
                ("INSERT INTO amended (id, d) VALUES (1, CAST(?::decimal AS double))", Decimal("1e30")),
                ("INSERT INTO amended (id, d) VALUES (1, -1e300)",),
                ("INSERT INTO amended (id, d) SELECT 1, ?", "1e-20"),
                ("INSERT INTO amended (id, a) VALUES (1, ?)", "{1,1e-20}"),
                ("INSERT INTO amended (id, a) VALUES (1, ARRAY[1e-20])",),
                ("UPDATE amended SET d = '1e-20'",),
                ("DO $$ BEGIN UPDATE amended SET d = 0.00000000000000000001 WHERE id = 1; END $$",),
            ],
            (self.rows, self.in_batch),
        ):
            with self.subTest(sql=sql, way=run.__name__):
                self.assertRaises(quorate.NotSupportedError, run, sql, *values)
        self.rows("INSERT INTO amended VALUES (1, ?::text::double, 0.00000000000000000001, '1e-20', NULL)", "0.5")
        self.rows("UPDATE amended SET t = ? WHERE d > ?::text::double AND d < 1e300", "1e300", "1e-20")
        self.assertEqual(self.rows("SELECT d, c, t FROM amended ORDER BY d"), [(0.5, Decimal("1e-20"), "1e300")])

    def test_a_remainder_is_not_dropped_in_silence(self) -> None:
        self.create("id INT PRIMARY KEY, n INT, c DECIMAL, t TEXT")
        with self.pool.connection(autocommit=True) as connection:
            rows = [(n, Decimal(2) if n % 2 else 2) for n in range(40)]
            connection.executemany("INSERT INTO amended VALUES (?, 7, 7 / (1 * ?), 'abc')", rows)
        self.assertEqual(self.rows("SELECT c FROM amended WHERE id = 1"), [(3.5,)])
        for run in (self.rows, self.in_batch):
            self.assertRaises(quorate.Error, run, "UPDATE amended SET n = n / ? * 2", Decimal(2))
            run("UPDATE amended SET n = n + ? WHERE id = ?", 2.0, Decimal("1.0"))
            self.assertEqual(
                run("SELECT substr(t, ?), n % ?, n / ? FROM amended WHERE id = 2", 2.0, 2.0, 2.0), [("bc", 1, 3.5)]
            )
        self.assertEqual(self.rows("SELECT n, ? < ? FROM amended WHERE id = 1", Decimal(9), Decimal(10)), [(11, True)])

    def test_comments_are_accepted(self) -> None:
        self.create("id INT PRIMARY KEY, -- the key's\n n /* a /* nested */ one */ INT")
        with quorate.Pool(URL, exactly_once=True) as once:
            once.exec("-- first\nINSERT INTO amended VALUES (?, /* ? */ 5) -- last", (0,))
            once.exec("DO $$ BEGIN -- it's\n UPDATE amended SET n = n--1 WHERE id = 0; END $$ -- last")
        with self.pool.connection(autocommit=True) as connection:
            connection.executemany("INSERT INTO amended /* a */ VALUES (?, 1) -- b", [(n,) for n in range(1, 40)])
            connection.executescript("DELETE FROM amended -- all; but one\n WHERE id > 0; /* the end */")
        with self.pool.scan("SELECT n -- only\n FROM amended -- last") as rows:
            self.assertEqual([tuple(row) for row in rows], self.in_batch("SELECT /**/ 6"))
        self.assertRaisesRegex(quorate.Error, "--> 2:16", self.rows, "/* a\n é */ SELECT 1 2")
        self.assertRaisesRegex(quorate.NotSupportedError, "crash_guard", self.rows, "/* a */ CALL p(?)", 1)

    def test_statements_are_given_back(self) -> None:
        self.create("id INT PRIMARY KEY")
        self.pool.exec("ALTER SYSTEM SET pg_statement_max = 24")
        self.addCleanup(self.pool.exec, "ALTER SYSTEM RESET pg_statement_max")

        def run(number: int) -> None:
            self.assertEqual(self.rows(f"SELECT ?::int + {number}", 1), [(number + 1,)])
            self.pool.exec(f"INSERT INTO amended VALUES (?::int + {number})", (0,))
            if number % 50 == 0:
                self.assertEqual(self.in_batch(f"SELECT {number}"), [(number,)])

        for number in range(100):
            run(number)
        with ThreadPoolExecutor(6) as threads:
            list(threads.map(run, range(100, 400)))


if __name__ == "__main__":
    unittest.main()
