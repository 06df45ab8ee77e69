"""Write rows to the table `load` of a Picodata cluster, and print the seconds that this takes. ../many_rows.py starts it.

many_rows.py quorate|picopyn URL ROWS
"""

import asyncio
import sys
import time
from collections.abc import Iterator

INSERT = "INSERT INTO load VALUES ($1, $2, $3)"


def rows(count: int) -> Iterator[tuple[int, str, float]]:
    return ((n, f"name {n}", n / 4) for n in range(1, count + 1))


def with_quorate(url: str, count: int) -> float:
    import quorate

    began = time.perf_counter()
    with quorate.connect(url, placeholders="native") as connection:
        connection.executemany(INSERT, rows(count))
    return time.perf_counter() - began


async def with_picopyn(url: str, count: int) -> float:
    from picopyn.asynchronous import Pool

    began = time.perf_counter()
    pool = Pool(url, max_size=1)
    await pool.open()
    async with pool.acquire() as connection:
        statement = await connection.prepare(INSERT)
        await statement.executemany(rows(count))
    await pool.close()
    return time.perf_counter() - began


if __name__ == "__main__":
    driver, url, count = sys.argv[1], sys.argv[2], int(sys.argv[3])
    print(with_quorate(url, count) if driver == "quorate" else asyncio.run(with_picopyn(url, count)))
