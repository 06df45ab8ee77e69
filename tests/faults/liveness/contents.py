"""What the databases of a run contain."""

from __future__ import annotations

from nodes import Nodes, Violation

# A node cannot call the functions of a program in a cluster, so they are put into the schema afterwards.
RENAME = "PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = replace(sql, '{}', 'mine'); PRAGMA writable_schema = OFF"
SCHEMAS = {
    "fts4": "CREATE TABLE u AS SELECT 'word' AS a; CREATE VIRTUAL TABLE f USING fts4 (a, content=u)",
    "fts5": "CREATE VIRTUAL TABLE f USING fts5 (a); INSERT INTO f VALUES ('word')",
    "rtree": "CREATE VIRTUAL TABLE r USING rtree (id, low, high); INSERT INTO r VALUES (1, 2, 3)",
    "generated": "CREATE TABLE u (a, b AS (a * 2) STORED, c AS (a + 1) UNIQUE); INSERT INTO u VALUES (1)",
    "check": "CREATE TABLE u (a CHECK (a < 0)); PRAGMA ignore_check_constraints = ON; INSERT INTO u VALUES (1)",
    "function": f"CREATE TABLE u (a); CREATE INDEX i ON u (abs(a)); INSERT INTO u VALUES (1); {RENAME.format('abs')}",
    "collation": f"CREATE TABLE u (a COLLATE nocase UNIQUE); INSERT INTO u VALUES (1); {RENAME.format('nocase')}",
    "many": "",
}
MANY = 25


class Contents:
    """Each database has the table `mark` with its own name, unless it was deleted."""

    def __init__(self, nodes: Nodes) -> None:
        self.nodes = nodes
        self.marks: dict[str, str | None] = {}

    def run(self, name: str, script: str) -> None:
        with self.nodes.pool(name) as pool, pool.connection(autocommit=True) as connection:
            for sql in filter(str.strip, script.split(";")):
                connection.execute(sql)

    def create(self, name: str) -> None:
        self.run(name, f"CREATE TABLE mark AS SELECT '{name}' AS name; {SCHEMAS.get(name, '')}")
        self.marks[name] = name
        for number in range(MANY if name == "many" else 0):
            self.create(f"many{number}")

    def delete(self, name: str) -> None:
        self.run(name, "BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT")
        self.marks[name] = None

    def grow(self, megabytes: int) -> None:
        """Add rows that LZ4 compresses to a quarter."""
        rows = "WITH n (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n WHERE n < 980)"
        insert = f"{rows} INSERT INTO t SELECT randomblob(250), zeroblob(750) FROM n;"
        self.run("bulk", "CREATE TABLE IF NOT EXISTS t (a, b);" + insert * megabytes)

    def age(self, commits: int) -> None:
        self.run("age", "CREATE TABLE IF NOT EXISTS t (a);" + "INSERT INTO t VALUES (1);" * commits)

    def verify(self) -> None:
        for name, mark in self.marks.items():
            with self.nodes.pool(name) as pool:
                exists = pool.query_row("SELECT count(*) FROM sqlite_schema") != (0,)
                found = pool.query_row("SELECT name FROM mark") if exists else (None,)
            if found != (mark,):
                raise Violation(f"the database {name} has {found} in place of {mark}")
