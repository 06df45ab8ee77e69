"""Conditions at random on dqlite: a decimal parameter finds the rows that its literal finds."""

from __future__ import annotations

import re
from decimal import Decimal
from random import Random

import pytest
import quorate

# `@` stands for an expression, and `#` for a condition.
LEAVES = ["?", "?", "price", "t.price*n", "7"]
EXPRESSIONS = ["@", "(@)", "@+@", "@/@", "- @", "+@", "coalesce(@,@)", "max(@,@)", "nullif(@,@)", "abs(@)", "round(@,1)"]
EXPRESSIONS += ["iif(#,@,@)", "CASE WHEN # THEN @ ELSE @ END", "(SELECT @)", "(SELECT x FROM (SELECT @ AS x))"]
CONDITIONS = ["@<@", "@>=@", "@=@", "NOT @<>@", "@ IS NOT @", "@ NOT BETWEEN @ AND @", "@ IN(@,@)", "(@,n)>(@,1)"]
CONDITIONS += ["@ IN(SELECT @ UNION SELECT @)"]


def expanded(form: str, depth: int, random: Random) -> str:
    forms = {"@": EXPRESSIONS if depth > 0 else LEAVES, "#": CONDITIONS}
    return "".join(expanded(random.choice(forms[one]), depth - 1, random) if one in forms else one for one in form)


@pytest.mark.parametrize(("number", "literal"), [("10.50", " 10.50 "), ("5", " 5.0 ")])
def test_a_decimal_means_what_its_literal_does(dqlite, table, number, literal):
    random = Random(1)
    with quorate.connect(dqlite, autocommit=True) as connection:
        connection.execute(f"CREATE TABLE {table} (price DECIMAL(10,2), n INTEGER)")
        connection.execute(f"INSERT INTO {table} VALUES (19.99, 3), (5, 1), (10.5, 1), (NULL, 2)")
        for _ in range(500):
            sql = f"SELECT rowid FROM {table} AS t WHERE {expanded('#', random.randint(1, 3), random)}"
            wanted = connection.execute(sql.replace("?", literal)).fetchall()
            assert connection.execute(sql, [Decimal(number)] * sql.count("?")).fetchall() == wanted, sql


LONG = [f"8944100030000000000{last}" for last in "012"] + ["9" * 20, "1" + "0" * 20, "1" + "0" * 20 + ".5"]
LONG += ["0." + "9" * 18, "2." + "0" * 18, "2." + "0" * 17 + "1", "1." + "0" * 17 + "1"]
LONG += [f"-{one}" for one in LONG]
SHORT = ["0", "1", "-1", "9.5"]
ORDERS = ["v < :a", "v <= :a", ":a <= t.v", "NOT :a < v", "v BETWEEN :a AND :b", "v NOT BETWEEN :a AND :b"]
ORDERS += ["coalesce(v, w) >= :a", "v > coalesce(:a, 0)", "v = :a", "v IS DISTINCT FROM :a", "v IN (:a, :b)", "v <> (:a)"]
ORDERS += ["(id, v) = (id + :n, :a)", "id > :n AND (v > :a OR w < :b)", f"v NOT IN ({':a, ' * 10}:b)"]
ORDERS += [":a BETWEEN v AND w", "EXISTS (SELECT 1 FROM (SELECT :a AS x) p WHERE v > p.x)"]
ORDERS += ["v <= coalesce(:b, :a)", "CASE WHEN id > 9 THEN :a ELSE :b END > v", "coalesce(v, :a) < :b", ":a < :b"]
ORDERS += ["v <= :a IS TRUE", "id IN (SELECT id FROM {t} GROUP BY id HAVING max(v) > :a)"]
OF_LONG = ["(v, id) > (:a, :n)", "(0, v) <= (:n, :a)", "v IN (SELECT :a)", "CASE v WHEN :a THEN true END"]


@pytest.mark.parametrize("declared", ["TEXT", ""])
def test_decimals_in_a_text_compare_as_on_postgres(dqlite, picodata, table, declared):
    random, numbers = Random(2), sorted(map(Decimal, LONG + SHORT))
    rows = [(0, None, None), *zip(range(1, 99), numbers, numbers[1:] + numbers[:1])]
    with quorate.connect(dqlite, autocommit=True) as ours, quorate.connect(picodata, autocommit=True) as judge:
        for connection, kind in ((ours, declared), (judge, "NUMERIC")):
            connection.execute(f"CREATE TABLE {table} (id INTEGER, v {kind} UNIQUE, w {kind})")
            connection.executemany(f"INSERT INTO {table} VALUES (?, ?, ?)", rows)
        for condition in ORDERS + OF_LONG:
            sql = f"SELECT id FROM {table} AS t WHERE {condition.format(t=table)} ORDER BY id"
            for _, a, b in (row for row in rows[1:] if condition in ORDERS or str(row[1]) in LONG):
                values, names = {"a": a, "b": b, "n": 0}, re.findall(r":(\w)", sql)
                wanted = judge.execute(re.sub(r":(\w)", r"{\1}", sql).format(**values)).fetchall()
                by_place = (re.sub(r":\w", "?", sql), [values[name] for name in names])
                by_first_place = (sql, [values[name] for name in dict.fromkeys(names)])
                assert ours.execute(*random.choice([(sql, values), by_place, by_first_place])).fetchall() == wanted, (sql, a)
        for function in (max, min):
            ours.execute(f"UPDATE {table} SET w = {function.__name__}(v, ?)", [Decimal(LONG[1])])
            found = ours.execute(f"SELECT w FROM {table} WHERE id > 0 ORDER BY id").fetchall()
            assert found == [(str(function(one, Decimal(LONG[1]))),) for one in numbers]


@pytest.mark.parametrize("condition", ["v > ?", "? >= v", "v BETWEEN ? AND ?", "v = ?", "(v, n) > (?, 1) AND v NOTNULL"])
def test_a_decimal_has_the_plan_of_a_float(dqlite, table, condition):
    with quorate.connect(dqlite, autocommit=True) as connection:
        connection.execute(f"CREATE TABLE {table} (v NUMERIC, n)")
        connection.execute(f"CREATE INDEX {table}i ON {table} (v, n) WHERE v IS NOT NULL")
        sql = f"EXPLAIN QUERY PLAN SELECT n FROM {table} WHERE {condition} ORDER BY v"
        plans = [[step[3] for step in connection.execute(sql, [one] * sql.count("?"))] for one in (1.5, Decimal("1.5"))]
        assert plans[0] == plans[1] and "SEARCH" in plans[0][0]
