"""Generates programs that run statements beside open results."""

from __future__ import annotations

import random
import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

SURFACE = Path(__file__).resolve().parents[2] / "engine/src/requests/surface.h"
SCENES = 6
ALL = -1


class Step(NamedTuple):
    verb: str
    """connect, disconnect, open, fetch, close, drop; or for a whole statement: run, script, first, timeout, cancel."""
    text: str = ""
    connection: str = "own"
    result: str = ""
    rows: int = ALL
    is_judged: bool = True


ENDLESS = "WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c)"
SCHEMA = f"""
PRAGMA foreign_keys = ON;
BEGIN;
CREATE TABLE kind (id INTEGER PRIMARY KEY);
CREATE TABLE item (n INTEGER PRIMARY KEY AUTOINCREMENT, price, name TEXT UNIQUE, kind REFERENCES kind ON DELETE CASCADE);
CREATE TABLE log (n);
CREATE TABLE spare (n);
CREATE TABLE once (n UNIQUE ON CONFLICT ROLLBACK);
CREATE TABLE late (kind REFERENCES kind DEFERRABLE INITIALLY DEFERRED);
CREATE TABLE alarm (n);
CREATE TRIGGER raises BEFORE INSERT ON alarm WHEN new.n = 0 BEGIN SELECT raise(ROLLBACK, 'alarm'); END;
CREATE TRIGGER reprices AFTER INSERT ON alarm BEGIN UPDATE item SET price = price + 1; END;
CREATE VIEW priced AS SELECT n, price FROM item;
CREATE VIRTUAL TABLE search USING fts5 (name);
CREATE VIRTUAL TABLE older USING fts4 (name);
INSERT INTO kind VALUES (0), (1), (2);
INSERT INTO once VALUES (1);
INSERT INTO item {ENDLESS} SELECT n, 10, 'Item ' || n, n % 3 FROM c LIMIT 300;
INSERT INTO search SELECT name FROM item;
INSERT INTO older SELECT name FROM item;
CREATE TEMP TABLE draft AS SELECT n FROM item;
COMMIT
"""
# The bytes of the wide column. With the last, a result exceeds what two sockets hold.
WIDTHS = [0, 2000, 6000, *[50_000] * 9]
QUERIES = [
    "SELECT n, price, {wide} FROM item",
    "SELECT *, {wide} FROM priced",
    "SELECT n, price, (SELECT count(*) FROM once WHERE once.n = item.n), {wide} FROM item",
    "SELECT name, {wide} FROM item ORDER BY name",
    "SELECT n, price, {wide} FROM item ORDER BY price, -n",
    "SELECT n, name LIKE 'item%', length(CAST({wide} AS BLOB)), sum(price) OVER (ORDER BY n), {wide} FROM item",
    "SELECT n, {wide} FROM item UNION ALL SELECT count(*), 0 FROM log UNION ALL SELECT seq, 0 FROM sqlite_sequence",
    "SELECT n, {wide} FROM draft JOIN item USING (n) ORDER BY n",
    "SELECT n, {wide} FROM draft",
    "SELECT rowid, name, {wide} FROM search WHERE search MATCH 'item'",
    "SELECT rowid, name, {wide} FROM older WHERE older MATCH 'item'",
    "SELECT n, (SELECT count(*) FROM pragma_table_info(iif(n % 2, 'spare', 'log'))), {wide} FROM item",
    "SELECT n, (SELECT count(*) FROM sqlite_schema WHERE rootpage < n), {wide} FROM item",
    "SELECT id, c0, {wide} FROM search_content",
    "SELECT n, value, {wide} FROM item, json_each(json_array(price))",
    ENDLESS + " SELECT n, 'A' || n LIKE 'a%', {wide} FROM c LIMIT 300",
]
# A stop finds it between two rows.
SLOW = "SELECT n, (SELECT sum(a.price + item.n) FROM item AS a, item AS b WHERE b.n < 16), {wide} FROM item"
REPRICE = "UPDATE item SET price = price + 1"
PRELUDES = [
    *[[]] * 4,
    ["BEGIN"],
    *[["BEGIN", "SAVEPOINT s", "INSERT INTO item (price) SELECT price FROM item LIMIT 50"]] * 2,
    ["BEGIN IMMEDIATE", "SAVEPOINT s", "INSERT INTO log VALUES (1)"],
    ["SAVEPOINT s", "CREATE TABLE IF NOT EXISTS fresh (n)"],
    *[["BEGIN", "SAVEPOINT s", REPRICE, "UPDATE draft SET n = n + 1", "INSERT INTO search VALUES ('item')"]] * 3,
]
# Most results stay open beside these, which change what the next statement does to them.
INTERLUDES = [["SAVEPOINT s"], ["SAVEPOINT s", "CREATE TABLE IF NOT EXISTS later (n)"], ["SAVEPOINT s", "DELETE FROM spare"]]
OTHERS = ["INSERT INTO log VALUES (2)", REPRICE, "CREATE INDEX IF NOT EXISTS by_log ON log (n)", "ALTER TABLE log ADD more"]
STATEMENTS = f"""
SELECT count(*), sum(price) FROM item
VALUES (1)
EXPLAIN QUERY PLAN DELETE FROM item
EXPLAIN PRAGMA case_sensitive_like = ON
SELECT name FROM pragma_table_info('item')
SELECT * FROM pragma_optimize
SELECT optimize(older) FROM older LIMIT 1
SELECT abs(-9223372036854775808) FROM item
SELECT * FROM missing
INSERT INTO log VALUES (3)
INSERT INTO log SELECT n FROM item RETURNING n
INSERT INTO item (price, name) SELECT 1, 'Item z' || max(n) FROM item
INSERT INTO item (n) VALUES (299) ON CONFLICT DO UPDATE SET price = -price
REPLACE INTO item VALUES (298, 0, 'Item 99', 0)
{REPRICE}
UPDATE item SET name = name || 'x'
UPDATE OR FAIL item SET price = 0, name = iif(n = 300, 'Item 1', name)
DELETE FROM item WHERE n > 290
DELETE FROM log
DELETE FROM kind WHERE id = 2
DELETE FROM draft WHERE n > 290
DELETE FROM search WHERE rowid > 290
INSERT INTO search (search) VALUES ('optimize')
INSERT INTO alarm VALUES (1)
BEGIN
BEGIN IMMEDIATE
BEGIN EXCLUSIVE
COMMIT
END
SAVEPOINT t
RELEASE s
CREATE TABLE made AS SELECT n FROM item
CREATE TEMP TABLE log (n)
CREATE INDEX by_kind ON item (kind); DROP INDEX by_kind
CREATE VIEW seen AS SELECT 1
CREATE TRIGGER logs AFTER UPDATE ON item BEGIN INSERT INTO log (n) VALUES (4); END
CREATE VIRTUAL TABLE boxes USING rtree (id, low, high); DROP TABLE boxes
ALTER TABLE item ADD extra DEFAULT 1; ALTER TABLE item DROP extra
ALTER TABLE spare RENAME TO renamed
DROP TABLE spare
DROP TABLE IF EXISTS missing
DROP VIEW priced
DROP TRIGGER reprices
ANALYZE
REINDEX
VACUUM
ATTACH ':memory:' AS side; DETACH side
INSERT INTO spare VALUES (1); PRAGMA case_sensitive_like = ON; {REPRICE}
"""
ROLLBACKS = [
    "ROLLBACK",
    "ROLLBACK TO s",
    "INSERT INTO once VALUES (1)",
    "INSERT OR ROLLBACK INTO kind VALUES (1)",
    "INSERT INTO alarm VALUES (0)",
    "INSERT INTO late VALUES (9); COMMIT",
]
LONG_TEXT = "hex(zeroblob(3000)) || n"
ENDLESS_READS = [f"{ENDLESS} SELECT max(n) FROM c", f"{ENDLESS} SELECT n FROM c WHERE {LONG_TEXT} LIKE '%x%'"]
ENDLESS_WRITES = [
    f"INSERT INTO spare {ENDLESS} SELECT max(n) FROM c",
    f"UPDATE item SET price = ({ENDLESS} SELECT max(n) FROM c) RETURNING n",
]
# Their rows tell the name of the database, or how the connection has been used.
UNJUDGED = {"data_version", "database_list", "module_list"}
ARGUMENTS = {
    "encoding": "utf8",
    "journal_mode": "wal",
    "locking_mode": "normal",
    "max_page_count": "100000",
    "optimize": "65538",
}

ROLLBACK = Step("script", "ROLLBACK", is_judged=False)
# It has a row for each result that is open on the node.
PROBE = Step("run", "SELECT 1 FROM sqlite_stmt WHERE busy AND sql NOT LIKE '%sqlite_stmt%'", is_judged=False)
STATE = Step("run", "SELECT count(*), sum(price), (SELECT count(*) FROM log), 'a' LIKE 'A' FROM item")


def statement(sql: str) -> Step:
    return Step("script" if ";" in sql else "run", sql)


def pragmas() -> Iterator[Step]:
    for name in " ".join(re.findall(r'^RULE\(PRAGMA, \w+, "([^"]+)"', SURFACE.read_text(), re.MULTILINE)).split():
        argument = ARGUMENTS.get(name, "item" if name.endswith(("_list", "info", "key_check")) else "1")
        for sql in (f"PRAGMA {name}", f"PRAGMA {name}({argument})"):
            yield Step("run", sql, is_judged=name not in UNJUDGED)


def stops() -> Iterator[list[Step]]:
    """Whether a write that is stopped has begun, and so ends its transaction, is a matter of time."""
    for before, verb in (([], "timeout"), ([PROBE], "cancel")):
        for sql in ENDLESS_READS:
            yield [*before, Step(verb, sql, is_judged=False)]
        for sql in ENDLESS_WRITES:
            yield [*before, Step(verb, sql, is_judged=False), ROLLBACK]
    yield [Step("first", f"{ENDLESS} SELECT n FROM c")]
    yield [Step("first", f"{ENDLESS} SELECT {LONG_TEXT} FROM c WHERE n < 400 OR {LONG_TEXT} LIKE '%x%'")]


ACTIONS = [
    *([step] for step in pragmas()),
    *([statement(sql)] for sql in STATEMENTS.strip().splitlines() + ROLLBACKS * 4),
    *list(stops()) * 2,
]
random.Random(0).shuffle(ACTIONS)
# So many programs in a row have each action.
ROUND = -(-len(ACTIONS) // SCENES)


def scene(number: int, chance: random.Random) -> Iterator[Step]:
    prelude = chance.choice(PRELUDES)
    yield from map(statement, prelude)
    action = ACTIONS[number % len(ACTIONS)]
    is_slow = any(step.verb in ("timeout", "cancel") for step in action) and chance.random() < 0.5
    results = "ab"[: chance.choice([1, 1, 2])]
    for result in results:
        yield Step(
            "open",
            (SLOW if is_slow else chance.choice(QUERIES)).format(wide=f"zeroblob({chance.choice(WIDTHS)})"),
            result=result,
        )
        yield Step("fetch", result=result, rows=chance.choice([1, 1, 40]))
    if chance.random() < (0.3 if is_slow else 0.8):
        yield PROBE
    if len(results) > 1 and chance.random() < 0.5:
        yield Step(chance.choice(["close", "drop"]), result="b")
        results = "a"
    if len(prelude) < 2 and chance.random() < 0.3:
        yield Step("run", chance.choice(OTHERS), "other")
        if chance.random() < 0.5:
            yield Step("run", f"CREATE TABLE new{number} (n)", "other")
            yield Step("run", f"SELECT * FROM new{number}")
    if chance.random() < 0.3:
        yield from map(statement, chance.choice(INTERLUDES))
    yield from action
    yield STATE
    if chance.random() < 0.3:
        yield Step("fetch", result="a", rows=60)
        yield from chance.choice(ACTIONS)
    for result in results:
        if chance.random() < 0.85:
            yield Step("fetch", result=result)
        yield Step(chance.choice(["close", "drop"]), result=result)
    yield from (ROLLBACK, STATE, PROBE._replace(is_judged=True))


def generate(seed: int) -> list[Step]:
    chance = random.Random(seed)
    return [step for number in range(seed * SCENES, (seed + 1) * SCENES) for step in scene(number, chance)]
