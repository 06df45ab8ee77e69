"""Conditions at random on dqlite: a decimal parameter finds the rows that its literal finds."""

from __future__ import annotations

from decimal import Decimal
from random import Random

import quorate

# `@` stands for an expression, and `#` for a condition.
LEAVES = ["?", "?", "price", "t.price*n", "7"]
EXPRESSIONS = ["@", "(@)", "@+@", "- @", "+@", "coalesce(@,@)", "max(@,@)", "nullif(@,@)", "abs(@)", "round(@,1)", "iif(#,@,@)"]
EXPRESSIONS += ["CASE WHEN # THEN @ ELSE @ END", "(SELECT @)", "(SELECT x FROM (SELECT @ AS x))"]
CONDITIONS = ["@<@", "@>=@", "@=@", "NOT @<>@", "@ IS NOT @", "@ NOT BETWEEN @ AND @", "@ IN(@,@)", "(@,n)>(@,1)"]
CONDITIONS += ["@ IN(SELECT @ UNION SELECT @)"]


def expanded(form: str, depth: int, random: Random) -> str:
    forms = {"@": EXPRESSIONS if depth > 0 else LEAVES, "#": CONDITIONS}
    return "".join(expanded(random.choice(forms[one]), depth - 1, random) if one in forms else one for one in form)


def test_a_decimal_means_what_its_literal_does(dqlite: str, table: str) -> None:
    random = Random(1)
    with quorate.connect(dqlite, autocommit=True) as connection:
        connection.execute(f"CREATE TABLE {table} (price DECIMAL(10,2), n INTEGER)")
        connection.execute(f"INSERT INTO {table} VALUES (19.99, 3), (5, 1), (10.5, 1), (NULL, 2)")
        for _ in range(500):
            sql = f"SELECT rowid FROM {table} AS t WHERE {expanded('#', random.randint(1, 3), random)}"
            wanted = connection.execute(sql.replace("?", " 10.50 ")).fetchall()
            assert connection.execute(sql, [Decimal("10.50")] * sql.count("?")).fetchall() == wanted, sql
