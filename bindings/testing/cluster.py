"""Starts a cluster for the tests of a binding, and ends it when standard input closes.

    python3 bindings/testing/cluster.py dqlite [COUNT]      dqlite nodes, run by `quorate node`
    python3 bindings/testing/cluster.py picodata [COUNT]    PostgreSQL servers that look like one Picodata cluster
    python3 bindings/testing/cluster.py standin [COUNT]     a server that behaves like Picodata (examples/standin.rs)
    python3 bindings/testing/cluster.py real [LAYOUT]       Picodata itself: the program that QUORATE_PICODATA names

A LAYOUT is a number of replicasets, `2x2` with a replication factor, `1x3s` if that is synchronous, or `2,cold=1` for two
tiers. COUNT and LAYOUT are 3 by default.

The first line of standard output is `ready` and the connection string. After that, each line
of standard input is a command, and gets a reply of one line, `ok …` or `error …`:

    leader          returns the index of the leader
    kill INDEX      sends SIGKILL (dqlite), or stops the server immediately
    freeze INDEX    sends SIGSTOP: connections stay open, and get no replies
    thaw INDEX      sends SIGCONT
    restart INDEX   starts a killed instance again, with its data and at its address
    address INDEX   returns host:port

The program `quorate` is QUORATE_PROGRAM, or target/debug/quorate; `standin` is target/debug/examples/standin. All
processes listen on a loopback address that belongs to this process, and end with it, even if it is killed. Requires
only Python's standard library.
"""

import os
import shutil
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent))

from dqlite_testing import DqliteNodes
from picodata_servers import PicodataServers
from real_picodata import RealPicodata

KINDS = {"dqlite": DqliteNodes, "picodata": PicodataServers, "real": RealPicodata}
STANDIN = Path(__file__).resolve().parents[2] / "target/debug/examples/standin"


def loopback():
    """Return an address for this process alone; the Rust tests use 127.1 to 127.250."""
    process = os.getpid()
    return f"127.{251 + (process >> 16) % 4}.{process >> 8 & 0xFF}.{1 + process % 0xFE}"


def answer(cluster, line):
    """Run one command, and return the text of its reply."""
    word, *rest = line.split()
    if word == "leader":
        return cluster.leader()
    if word not in ("kill", "freeze", "thaw", "restart", "address"):
        raise ValueError(f"unknown command {word!r}")
    return getattr(cluster, word)(int(rest[0]))


def main():
    if len(sys.argv) not in (2, 3) or sys.argv[1] not in (*KINDS, "standin"):
        print(__doc__, file=sys.stderr)
        return 2
    size = sys.argv[2] if len(sys.argv) == 3 else "3"
    if sys.argv[1] == "standin":
        # The program takes the same commands as this one.
        os.execv(STANDIN, [STANDIN, size])
    directory = Path(tempfile.mkdtemp(prefix="quorate-binding-"))
    # PostgreSQL runs as another user if this process runs as root.
    directory.chmod(0o755)
    cluster = KINDS[sys.argv[1]](directory, loopback(), size if sys.argv[1] == "real" else int(size))
    try:
        cluster.start()
        print("ready", cluster.url(), flush=True)
        for line in sys.stdin:
            try:
                said = answer(cluster, line)
                print("ok", "" if said is None else said, flush=True)
            except Exception as error:  # every failure is reported to the caller
                print("error", " ".join(str(error).split()) or repr(error), flush=True)
    finally:
        cluster.end()
        shutil.rmtree(directory, ignore_errors=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
