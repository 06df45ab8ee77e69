"""The fault campaign: clients in four languages write while servers and network fail, and every call is accounted for.

    python3 tests/faults/run.py DATABASE [--seconds 60] [--seed 1] [--clients python,rust,go,c] [--repeat-unknown]
        [--timeout 2] [--exactly-once] [--multiplexing] [--linearizable]

DATABASE is `dqlite`, `postgres`, or `picodata-tables`: three PostgreSQL servers with the tables of a Picodata cluster.
`picodata` is a real one, of the program QUORATE_PICODATA, in the layout QUORATE_PICODATA_LAYOUT (bindings/testing/cluster.py).
The campaign needs root, for a network of its own. The seed determines every choice, but not the exact times.

A client is started with a connection string, its name, the seconds to run, and a journal. It writes its own numbers
into `written`, one by one, in transactions and in batches, counts in `counter`, moves amounts between the rows of
`account`, and reads. For each call it writes two lines, with tabs between the words:

    begin   KIND       VALUES, or -
    end     OUTCOMES   MICROSECONDS

An outcome is `ok`, `ok=NUMBER` for a number that was read, `refused` if the driver
reports not sent or rejected, `unknown`, or `unknown=TOKEN`.

At the end other programs than the driver read the tables, and these counts must be 0:

    lost      acknowledged, but not stored
    doubled   stored more than once
    ghost     refused, but stored
    torn      only a part of a transaction
    stale     a read that misses a write that the same client has read before, or that was acknowledged to it
    late      a call that ran past its deadline
    grown     a client that uses more and more descriptors, threads or memory
    stuck     a client whose calls all fail for six seconds, although the faults are over
    uncaused  an error that no fault explains, a stalled event loop, or a failed assertion (bindings/testing/causes.py)

On the engine, each fault waits for a moment at which several writes are open, and the nodes count shared commits:

    missed    no fault has met several open writes, or no commit was shared
    diverged  a voter or stand-by whose own copy still differs a minute after the clients have ended

There another database gets a transaction of 9 MB each second, which goes in parts. None may be `torn` or `lost`.

With `--repeat-unknown` the client in Python repeats calls that may have been applied, which the campaign must find.

With `--linearizable` the clients have `consistency=linearizable`. On Picodata that refuses a query of several buckets, so they
read their counters in place of the sum of the accounts.

With `--multiplexing` the clients have `multiplexing=on` and two connections to a server, and that in Rust has more threads.

With `--exactly-once` the clients have that option, and `group_commit=on` for nodes that share no commits. Another process
settles their tokens at the end, and its answers are compared with the tables like all others. No write may stay unknown:

    unsettled   a write whose outcome is unknown, and that has no token

On `picodata`, masters are switched too, and one more client, `global`, counts in a global table. Its writes have no receipt,
and many rows are not written together, so a token says nothing of the other rows. Both may stay unknown.
"""

from __future__ import annotations

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter, defaultdict
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "bindings/testing"))

import causes
import copies
from checker import RECOVERY, Checker, Found, calls, is_writing
from commits import SEVERAL
from dqlite_testing import is_stock
from large import DATABASE, Large
from network import Network
from resources import Resources, grew
from schedule import carry_out
from servers import ACCOUNTS, AMOUNT, DATABASES, ROOT, Dqlite, Picodata, Servers, fillings

DEBUG = ROOT / "target/debug"
# How long a call may run past its time limit on a machine that is so busy, in seconds.
GRACE = 0.5
# How long the clients continue after the last fault has begun, in seconds: for its end, and for the recovery.
CALM = 2 * RECOVERY
COMMANDS = {
    "python": [os.environ.get("PYTHON", sys.executable), ROOT / "tests/faults/client.py"],
    "global": [os.environ.get("PYTHON", sys.executable), ROOT / "tests/faults/client.py"],
    "rust": [DEBUG / "examples/faults_client"],
    "go": [ROOT / "target/faults/go"],
    "c": [ROOT / "target/faults/c"],
}


def environment(arguments: argparse.Namespace) -> dict[str, str]:
    found = dict(os.environ, QUORATE_LIBRARY=str(DEBUG / "libquorate.so"), LD_LIBRARY_PATH=str(ROOT / "target/debug-library"))
    found["PYTHONPATH"] = f"{ROOT}/bindings/python/src:{ROOT}/bindings/testing"
    found["QUORATE_FAULTS_TIMEOUT"] = str(arguments.timeout)
    if arguments.repeat_unknown:
        found["QUORATE_FAULTS_REPEAT"] = "1"
    if arguments.linearizable and arguments.database == "picodata":
        found["QUORATE_FAULTS_KEYED"] = "1"
    return found


def start(language: str, url: str, seconds: float, directory: Path, arguments: argparse.Namespace) -> subprocess.Popen[bytes]:
    command = [*COMMANDS[language], url, language, str(seconds), directory / f"journal-{language}"]
    return subprocess.Popen(command, env=environment(arguments))


def settle(url: str, directory: Path, arguments: argparse.Namespace) -> list[int]:
    """Replace the tokens in the journals by their outcomes. Return how many were applied, and how many were not."""
    command = [COMMANDS["python"][0], ROOT / "tests/faults/settle.py", url, *directory.glob("journal-*")]
    return [int(word) for word in subprocess.check_output(command, env=environment(arguments)).split()]


def read(servers: Servers) -> Found:
    written: dict[str, Counter[int]] = defaultdict(Counter)
    for client, values in servers.rows(f"SELECT client, {servers.together} FROM written GROUP BY client"):
        written[client].update(int(value) for value in values.split(","))
    counters: Counter[str] = Counter()
    for table in servers.counters:
        for client, n in servers.rows(f"SELECT client, n FROM {table}"):
            counters[client] += int(n)
    return Found(written, counters, [int(total) for (total,) in servers.rows("SELECT sum(amount) FROM account")])


def await_writes(servers: Dqlite, directory: Path) -> int:
    """Wait up to a second for several open writes, and return their number. The fault may end a node, and its counts."""
    servers.count_commits()
    journals, end = list(directory.glob("journal-*")), time.monotonic() + 1
    while (count := sum(map(is_writing, journals))) < SEVERAL and time.monotonic() < end:
        time.sleep(0.002)
    return count


def campaign(arguments: argparse.Namespace, directory: Path) -> bool:
    database = DATABASES[arguments.database]
    network = Network(database.residents + database.guests)
    servers = database(directory, network)
    languages = arguments.clients.split(",")
    clients: dict[str, subprocess.Popen[bytes]] = {}
    try:
        servers.start()
        for sql in fillings(servers.tables, languages):
            servers.rows(sql)
        languages += ["global"] * ("global_counter" in servers.counters)
        url = servers.url()
        url += f"{'&' if '?' in url else '?'}timeout={arguments.timeout}s&acquire_timeout=0"
        if arguments.exactly_once:
            url += "&exactly_once=on" + "&group_commit=on" * url.startswith("dqlite")
        url += "&consistency=linearizable" * arguments.linearizable
        url += "&multiplexing=on&pool_max_conns=2" * arguments.multiplexing
        seconds = arguments.seconds + CALM
        clients_end = time.monotonic() + seconds
        for one in languages:
            clients[one] = start(one, url, seconds, directory, arguments)
        resources = Resources(clients)
        resources.start()
        counted = servers if isinstance(servers, Dqlite) and not is_stock() else None
        open_writes: list[int] = []
        if large := Large(counted) if counted else None:
            large.start()

        def aim() -> None:
            if counted:
                open_writes.append(await_writes(counted, directory))

        # The faults follow each other faster than a cluster recovers, and its members change between them.
        with causes.injected(aftermath=RECOVERY + arguments.timeout):
            faults = carry_out(servers, network, arguments.seed, arguments.seconds, aim)
        # The last fault takes longer if it has to wait for an election.
        ends_calmly = clients_end - time.monotonic() >= RECOVERY
        failed = [language for language, client in clients.items() if client.wait(60) != 0]
        commits = counted.count_commits() if counted else None
        if not servers.has_transactions:
            for journal in directory.glob("journal-*"):
                journal.write_text(re.sub(r"(?m)^(begin\tmany\t.*\nend\tunknown)=[\w-]+", r"\1", journal.read_text()))
        applied, not_applied = settle(url, directory, arguments)
        if isinstance(servers, Picodata):
            servers.route_to_masters()
        checker = Checker(read(servers), ACCOUNTS * AMOUNT, arguments.timeout + GRACE, servers.has_transactions)
        if large:
            large.finish()
            for kind, text in large.faults:
                checker.fault(kind, text)
        replicas = []
        if counted:
            for name in "test", DATABASE:
                are_equal, sizes = copies.await_equal(counted, name)
                replicas.append(f"{name}: {sizes}")
                if not are_equal:
                    checker.fault("diverged", replicas[-1])
    finally:
        for client in clients.values():
            client.kill()
        servers.end()
    used = resources.compared()
    for language, (before, after) in used.items():
        for name in grew(before, after):
            checker.fault("grown", f"{language}: {name} from {getattr(before, name):.0f} to {getattr(after, name):.0f}")
    for journal in sorted(directory.glob("journal-*")):
        name = journal.name.removeprefix("journal-")
        checker.client(name, calls(journal), outlives_faults=ends_calmly and name in languages)
    excused = checker.unknown_by_kind["many"] + checker.unknown_by_kind["global"] if not servers.has_transactions else 0
    if arguments.exactly_once and checker.unknown > excused:
        checker.fault("unsettled", f"{checker.unknown - excused} writes have no outcome and no token")
    amid = sum(count >= SEVERAL for count in open_writes)
    if commits and not (amid and commits.shared()):
        checker.fault("missed", f"{amid} faults amid several writes, {commits}")

    print(f"{arguments.database}, seed {arguments.seed}, {arguments.seconds:g} s: {checker.calls} calls,", end=" ")
    unknown = checker.unknown + applied + not_applied
    print(f"{faults.total()} faults, {unknown} unknown, longest {checker.longest:.2f} s", end="; ")
    print(", ".join(f"{kind} {count}" for kind, count in checker.counts.items()))
    print(f"  tokens: {applied} applied, {not_applied} not applied; reads without an answer: {checker.unanswered_reads}")
    print("  unknown without a token:", ", ".join(f"{kind} {count}" for kind, count in checker.unknown_by_kind.items()) or 0)
    print("  faults:", ", ".join(f"{name} {count}" for name, count in sorted(faults.items())))
    if commits:
        print(f"  {amid} of {len(open_writes)} faults amid several open writes, at most {max(open_writes)}; {commits}")
        print("".join(f"  {line}\n" for line in replicas), end="")
    if large:
        print(f"  {large.count} of {large.sent} large transactions were acknowledged")
    for language, (_, after) in used.items():
        print(f"  {language}: {after.descriptors:.0f} descriptors, {after.threads:.0f} threads, {after.memory:.0f} MiB")
    for example in checker.examples:
        print("  " + example)
    for language in failed:
        print(f"  the client in {language} has failed")
    return not failed and checker.counts.total() == 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("database", choices=DATABASES)
    parser.add_argument("--seconds", type=float, default=60)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--clients", default="python,rust,go,c")
    parser.add_argument("--repeat-unknown", action="store_true")
    parser.add_argument("--timeout", type=int, default=2, help="the time limit of each call, in seconds")
    parser.add_argument("--exactly-once", action="store_true")
    parser.add_argument("--linearizable", action="store_true")
    parser.add_argument("--multiplexing", action="store_true")
    arguments = parser.parse_args()
    directory = Path(tempfile.mkdtemp(prefix="quorate-faults-"))
    # PostgreSQL runs as another user.
    directory.chmod(0o755)
    try:
        with causes.watched():
            fine = campaign(arguments, directory)
    except causes.Uncaused as uncaused:
        print(f"  uncaused: {uncaused}")
        fine = False
    if fine:
        shutil.rmtree(directory, ignore_errors=True)
    else:
        print(f"  the journals are in {directory}")
    return 0 if fine else 1


if __name__ == "__main__":
    sys.exit(main())
