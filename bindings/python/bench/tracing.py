"""Shows the trace of a write through a failover of dqlite, or measures what a hook and spans cost.

    python3 bindings/python/bench/tracing.py failover|cost
"""

from __future__ import annotations

import statistics
import sys
import threading
import time
from pathlib import Path

from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import ConsoleSpanExporter, SimpleSpanProcessor

import quorate
from quorate.opentelemetry import Hook

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests"))

from clusters import Cluster

QUERIES, ROUNDS = 500, 15


def failover(cluster: Cluster) -> None:
    """The leader stops while the write is on its way, and is then killed."""
    provider = TracerProvider()
    with quorate.Pool(cluster.url, exactly_once=True, on_statement=Hook(provider)) as pool:
        pool.exec("CREATE TABLE fruit (name TEXT, n INTEGER)")
        insert = "INSERT INTO fruit VALUES ('apple', ?)"
        pool.exec(insert, [1])
        provider.add_span_processor(SimpleSpanProcessor(ConsoleSpanExporter()))
        leader = cluster.tell("leader")
        cluster.tell(f"freeze {leader}")
        killer = threading.Timer(0.1, cluster.tell, [f"kill {leader}"])
        killer.start()
        with provider.get_tracer("shop").start_as_current_span("order"):
            pool.exec(insert, [2])
        killer.join()
        provider.shutdown()
    with quorate.Pool(cluster.url) as pool:
        print("rows:", list(pool.query("SELECT * FROM fruit")))


def cost(cluster: Cluster) -> None:
    """The variants take turns. The SDK records each span, and exports none."""
    hooks = {"no hook": None, "empty hook": lambda _: None, "OpenTelemetry": Hook(TracerProvider())}
    pools = {name: quorate.Pool(cluster.url, on_statement=hook) for name, hook in hooks.items()}
    times: dict[str, list[float]] = {name: [] for name in hooks}
    for _ in range(ROUNDS):
        for name, pool in pools.items():
            with pool.connection() as connection:
                before = time.process_time()
                for number in range(QUERIES):
                    connection.execute("SELECT ?", (number,)).fetchone()
                times[name].append((time.process_time() - before) / QUERIES * 1e6)
    for name, pool in pools.items():
        ratio = statistics.median(own / plain for own, plain in zip(times[name], times["no hook"]))
        print(f"{name}: {statistics.median(times[name]):.1f} µs of CPU, {ratio:.2f} times")
        pool.close()


def main() -> None:
    if sys.argv[1:] not in (["failover"], ["cost"]):
        sys.exit(__doc__)
    run, nodes = (failover, 3) if sys.argv[1] == "failover" else (cost, 1)
    cluster = Cluster("dqlite", nodes)
    try:
        run(cluster)
    finally:
        cluster.end()


if __name__ == "__main__":
    main()
