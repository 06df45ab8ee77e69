"""Writers go on while the node's loop applies an entry, at whichever step that loses its processor."""

import random
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import quorate

import programs

# It takes about as long as a pause, and is never true.
SLOW = "(WITH c (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c LIMIT 8000) SELECT max(i) FROM c) < 0"
WITHOUT_COMMIT = [
    f"UPDATE counter SET n = 0 WHERE {SLOW}",
    f"INSERT OR IGNORE INTO counter (rowid, n) VALUES (1, {SLOW})",
    f"BEGIN; UPDATE counter SET n = {SLOW}; ROLLBACK",
]


def test_a_writer_builds_on_the_last_commit_behind_writers_that_commit_nothing(tmp_path, monkeypatch):
    pauses = tmp_path / "paused_loop.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", pauses, programs.ROOT / "tests/data/paused_loop.c", "-ldl"], check=True)
    monkeypatch.setenv("LD_PRELOAD", str(pauses))
    with quorate.Pool(
        f"dqlite://{tmp_path}/db/main", node_process="separate", pool_max_conns=16, busy_timeout=60, timeout=90
    ) as pool:
        pool.exec("CREATE TABLE counter AS SELECT 0 AS n")
        end = time.monotonic() + 6

        def work(seed):
            choices, counts = random.Random(seed), []
            while time.monotonic() < end or not counts:
                if choices.random() < 0.2:
                    counts += pool.query_row("UPDATE counter SET n = n + 1 RETURNING n")
                else:
                    pool.exec(choices.choice(WITHOUT_COMMIT))
            return counts

        with ThreadPoolExecutor(16) as threads:
            counts = sorted(count for some in threads.map(work, range(16)) for count in some)
        assert counts == list(range(1, len(counts) + 1))
