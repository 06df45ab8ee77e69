"""Measure interactive transactions on three nodes, beside a PostgreSQL primary with two standbys. Both acknowledge a commit
once two have synced it.

    make install PREFIX=$PWD/target/prefix
    python3 benches/peers/transactions.py [MILLISECONDS]

MILLISECONDS is an even round trip between two servers, and needs root. The data goes to TMPDIR, which must be on a real disk.
"""

from __future__ import annotations

import os
import subprocess
import sys
from contextlib import ExitStack

from build import ENVIRONMENT, GO, HERE, TARGET, run
from clusters import Quorate, enter_own_network, replicated_postgres, running

PROGRAM = TARGET / "peers/transactions"
HEAD = ["work", "callers", "PostgreSQL", "quorate", "ratio", "with `early_answers`", "ratio"]


def main() -> None:
    milliseconds, environment = int(sys.argv[1]) if sys.argv[1:] else 0, {**os.environ, **ENVIRONMENT, "GOTOOLCHAIN": GO}
    run("go", "build", "-o", PROGRAM, "./transactions", cwd=HERE / "go", env=environment)
    if milliseconds:
        enter_own_network()
    with ExitStack() as stack:
        nodes, postgres = stack.enter_context(running(Quorate, milliseconds)), replicated_postgres(milliseconds, stack)
        print(*(f"| {' | '.join(row)} |" for row in (HEAD, ["---"] * len(HEAD))), sep="\n", flush=True)
        subprocess.run([PROGRAM, f"dqlite://{nodes.entrance()}/test", postgres], check=True, env=environment)


if __name__ == "__main__":
    main()
