"""Compare Python on PostgreSQL with psycopg on arrays, times, documents and statements that are used once.

    QUORATE_LIBRARY=target/prefix/lib/libquorate.so target/python-venv/bin/python benches/peers/python_shapes.py [ARGUMENT …]

It builds nothing, needs an interpreter with psycopg, and takes about half a minute. The arguments are those of
python/measure.py. `make bench-peers` has the same workloads, and run.py explains the table.
"""

import json
import os
import subprocess
import sys

from build import ENVIRONMENT, HERE
from servers import running
from table import compare, show


def main() -> None:
    with running("postgres") as url:
        command = [sys.executable, str(HERE / "python/measure.py"), "--postgres", url, "--shapes", "--quick", "--seconds", "1"]
        environment = {**ENVIRONMENT, **os.environ}
        lines = subprocess.run([*command, *sys.argv[1:]], stdout=subprocess.PIPE, text=True, check=True, env=environment).stdout
    show(compare(list(map(json.loads, lines.splitlines()))))


if __name__ == "__main__":
    main()
