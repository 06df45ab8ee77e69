"""A client of upgrade.py: writer.py URL NAME JOURNAL. It makes the calls of the fault campaign.

A line on standard input pauses it between two calls, which it confirms with a line. The next one resumes it. It ends with its
input.
"""

import itertools
import select
import sys

from checker import PAUSE
from client import Client


def main() -> None:
    client = Client(*sys.argv[1:])
    work = [client.insert, client.count, client.read, client.transaction, client.batch, client.transfer, client.many]
    for call in itertools.cycle([*work, client.sum]):
        call()
        if select.select([sys.stdin], [], [], PAUSE)[0]:
            if not sys.stdin.readline():
                break
            print("paused", flush=True)
            if not sys.stdin.readline():
                break
    client.pool.close()


if __name__ == "__main__":
    main()
