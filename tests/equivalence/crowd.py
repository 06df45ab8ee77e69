"""Makes a call of a pool wait for a connection among others, so that it shares one if it may."""

from __future__ import annotations

import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial

import quorate

CROWDED, MULTIPLEXED = "crowded statements", "statements that shared a connection"
# The longest wait for all callers to queue, in seconds. A write that waits for a group is not seen to.
GATHERING = 0.05


def in_crowd(pool: quorate.Pool, limit: int, free: int, call: Callable[[], object], counts: Counter[str]) -> object:
    """`limit` is that of the pool's connections, of which the program does not hold `free`."""

    def neighbour(number: int) -> None:
        found = pool.query_row("SELECT 1 + CAST(? AS integer)", (number,))
        assert found == (number + 1,), f"the neighbour {number} has got {found}"

    def run(action: Callable[[], object]) -> object:
        start.wait()
        return action()

    # With more than twice as many callers as connections, a round has three.
    actions: list[Callable[[], object]] = [partial(neighbour, number) for number in range(2 * limit)]
    actions.insert(1, call)
    before, start = pool.stats()["multiplexed"], threading.Barrier(len(actions) + 1)
    with ThreadPoolExecutor(len(actions)) as threads, ExitStack() as held:
        # It is the same one each time, which has the texts prepared.
        *_, last = [held.enter_context(closing(pool.connection(autocommit=True))) for _ in range(free)]
        futures = [threads.submit(run, action) for action in actions]
        start.wait()
        end = time.monotonic() + GATHERING
        while pool.stats()["waiting"] < len(actions) and time.monotonic() < end:
            time.sleep(0.0005)
        last.close()
        own = futures.pop(1)
        failures = [failure for one in futures if (failure := one.exception())]
        assert not failures, f"neighbours have failed: {failures}"
        own.exception()
    counts[CROWDED] += 1
    counts[MULTIPLEXED] += pool.stats()["multiplexed"] - before == len(actions)
    return own.result()
