"""A statement near the recursion limit ends, and leaves its connection usable."""

import subprocess
import sys

PROGRAM = """
import ctypes, signal, sys
from contextlib import suppress
import quorate

db = quorate.connect("dqlite://:memory:", autocommit=True)
slow = "WITH n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 30000) SELECT count(*) FROM n WHERE random()"

def at(depth):
    return at(depth - 1) if depth else db.execute(slow)

# A signal makes the library call back.
signal.signal(signal.SIGALRM, {}.get)
signal.setitimer(signal.ITIMER_REAL, 0.002, 0.002)
for depth in range(sys.getrecursionlimit(), sys.getrecursionlimit() - 25, -1):
    with suppress(RecursionError):
        db.execute("SELECT 1")
    with suppress(RecursionError, ctypes.ArgumentError, quorate.Error):
        at(depth)
    if db._turn.busy.locked():
        print("locked at", depth, flush=True)
        break
signal.setitimer(signal.ITIMER_REAL, 0)
print("done")
"""


def test_a_recursion_error_at_any_depth_releases_the_connection():
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, timeout=30, check=False)
    assert done.stdout == "done\n", done.stderr[-2000:]
