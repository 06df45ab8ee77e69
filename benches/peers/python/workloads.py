"""The workloads on which the Python drivers are compared."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import cached_property
from typing import Any, NamedTuple

COLUMNS = 50
BLOB = bytes(range(256)) * 4096


class Driver:
    """A driver for one database: how it connects, and how it writes a parameter."""

    def __init__(
        self,
        name: str,
        ours: bool,
        parameter: str,
        connect: Callable[[bool], Any],
        first_row: Callable[[], Any] | None = None,
    ) -> None:
        self.name = name
        self.ours = ours
        self.parameter = parameter
        self.connect = connect
        """Makes a connection; whether each statement is a transaction of its own is told."""
        self.first_row = first_row or self._first_row
        """Gives the row of `SELECT 1` over a connection that is made for it, and closes that."""

    def _first_row(self) -> Any:
        connection = self.connect(True)
        row = connection.execute("SELECT 1").fetchone()
        connection.close()
        return row

    @cached_property
    def connection(self) -> Any:
        """A connection on which the program commits."""
        return self.connect(False)

    @cached_property
    def autocommit(self) -> Any:
        """A connection on which each statement is a transaction of its own."""
        return self.connect(True)

    def another(self) -> Driver:
        """Return the same driver with connections of its own."""
        return Driver(self.name, self.ours, self.parameter, self.connect, self.first_row)

    def sql(self, text: str) -> str:
        """Return a statement with the placeholders of this driver."""
        return text.replace("?", self.parameter)


# A workload takes a driver and a number of repetitions. It returns the function to measure, so that everything is
# prepared before the clock starts.
Work = Callable[[Driver, int], Callable[[], None]]


def point_select(driver: Driver, times: int) -> Callable[[], None]:
    cursor, sql = driver.autocommit.cursor(), driver.sql("SELECT name FROM item WHERE id = ?")

    def run() -> None:
        for number in range(times):
            cursor.execute(sql, (number,))
            if cursor.fetchone()[0] != f"item number {number}":
                raise AssertionError(f"{driver.name} answers another row")

    return run


def from_threads(work: Work, callers: int) -> Work:
    """Return the work as this many threads do it together, each with its own connection."""

    others: dict[str, list[Driver]] = {}

    def together(driver: Driver, times: int) -> Callable[[], None]:
        drivers = others.setdefault(driver.name, [driver.another() for _ in range(callers)])
        calls = [work(one, times // callers) for one in drivers]

        def run() -> None:
            with ThreadPoolExecutor(callers) as threads:
                for done in [threads.submit(call) for call in calls]:
                    done.result()

        return run

    return together


def insert(driver: Driver, times: int) -> Callable[[], None]:
    cursor, sql = driver.autocommit.cursor(), driver.sql("INSERT INTO entry VALUES (?, ?, ?)")
    driver.autocommit.execute("DELETE FROM entry")

    def run() -> None:
        for number in range(times):
            cursor.execute(sql, (number, "an entry", number / 4))

    return run


def transaction(driver: Driver, times: int) -> Callable[[], None]:
    connection, sql = driver.connection, driver.sql("UPDATE item SET price = price + ? WHERE id = ?")
    cursor = connection.cursor()

    def run() -> None:
        for number in range(times):
            cursor.execute(sql, (-1.5, number))
            cursor.execute(sql, (1.5, number + 1))
            connection.commit()

    return run


def many(driver: Driver, rows: int) -> Callable[[], None]:
    connection, sql = driver.connection, driver.sql("INSERT INTO entry VALUES (?, ?, ?)")
    connection.execute("DELETE FROM entry")
    connection.commit()
    cursor = connection.cursor()
    parameters = [(number, f"entry number {number}", number / 4) for number in range(rows)]

    def run() -> None:
        cursor.executemany(sql, parameters)
        connection.commit()

    return run


def copy_from(driver: Driver, rows: int) -> Callable[[], None]:
    cursor = driver.autocommit.cursor()
    cursor.execute("DROP TABLE IF EXISTS copied")
    cursor.execute("CREATE TABLE copied (LIKE entry)")
    values = [(number, "the name of an item", number / 4) for number in range(rows)]

    def run() -> None:
        with cursor.copy("COPY copied FROM STDIN") as copy:
            for row in values:
                copy.write_row(row)
        if cursor.rowcount != rows:
            raise AssertionError(f"{driver.name} copies another number of rows")

    return run


def copy_to(driver: Driver, rows: int) -> Callable[[], None]:
    cursor = driver.autocommit.cursor()

    def run() -> None:
        with cursor.copy(f"COPY (SELECT * FROM item LIMIT {rows}) TO STDOUT") as copy:
            size = sum(map(len, copy))
        if cursor.rowcount != rows or size < rows:
            raise AssertionError(f"{driver.name} copies another number of rows")

    return run


def fetch(driver: Driver, columns: str, rows: int) -> Callable[[], None]:
    cursor, sql = driver.autocommit.cursor(), driver.sql(f"SELECT {columns} FROM item WHERE id < ?")

    def run() -> None:
        cursor.execute(sql, (rows,))
        if len(cursor.fetchall()) != rows:
            raise AssertionError(f"{driver.name} answers another number of rows")

    return run


def scan(driver: Driver, rows: int) -> Callable[[], None]:
    return fetch(driver, "id, name, price", rows)


def wide(driver: Driver, rows: int) -> Callable[[], None]:
    columns = (("id + {0}", "name", "price * {0}")[number % 3].format(number) for number in range(COLUMNS))
    return fetch(driver, ", ".join(columns), rows)


def blob(driver: Driver, times: int) -> Callable[[], None]:
    cursor, sql = driver.autocommit.cursor(), driver.sql("SELECT data FROM document WHERE id = ?")

    def run() -> None:
        for _ in range(times):
            cursor.execute(sql, (1,))
            if len(cursor.fetchone()[0]) != len(BLOB):
                raise AssertionError(f"{driver.name} answers another document")

    return run


def first_row(driver: Driver, times: int) -> Callable[[], None]:
    def run() -> None:
        for _ in range(times):
            if driver.first_row()[0] != 1:
                raise AssertionError(f"{driver.name} answers another row")

    return run


class Workload(NamedTuple):
    """The work, its repetitions in a round, and its number of threads."""

    name: str
    work: Work
    size: int
    callers: int = 1


def workloads(rows: int, written: int) -> list[Workload]:
    """Return all workloads for a table of `rows` rows, with `written` rows written at once."""
    return [
        Workload("point SELECT", point_select, 2000),
        Workload("point SELECT", from_threads(point_select, 8), 4000, 8),
        Workload("point SELECT", from_threads(point_select, 64), 6400, 64),
        Workload("INSERT", insert, 500),
        Workload("transaction of two UPDATEs", transaction, 300),
        Workload("executemany of 100, a row", many, 100),
        Workload("bulk executemany, a row", many, written),
        Workload("COPY FROM, a row", copy_from, rows),
        Workload("COPY TO, a row", copy_to, rows),
        Workload("fetchall, a row of 3 columns", scan, rows),
        Workload("fetchall, a row of 50 columns", wide, 2000),
        Workload("a blob of 1 MB", blob, 10),
        Workload("first row of a new connection", first_row, 10),
    ]
