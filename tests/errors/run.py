"""Plays generated programs that meet a failure, and judges them by the tables. README.md has the rules."""

from __future__ import annotations

import argparse
import itertools
import os
import subprocess
import sys
import tempfile
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "conformance"))

import judge
import servers
from dqlite_testing import DqliteNodes, default_program
from not_run import report
from playing import Player, Story
from programs import AXES, MAX_MESSAGE, PEERS, QUOTA, SCHEMAS, Program, draw
from protocol import COMMANDS, ROOT, Failure, Runner

HERE = Path(__file__).resolve().parent
PLAYERS = {
    **COMMANDS,
    "python": [*COMMANDS["python"], "execute"],
    **{name: [sys.executable, str(HERE / "dbapi.py"), name] for name in ("sqlalchemy", "stream", "psycopg")},
    "pgx": [str(ROOT / "target/conformance/pgx")],
}
# The deadlines of a victim, in milliseconds. On a busy machine the first can pass in another statement.
LIMITS = (250, 1500, 8000)
# In seconds. The lock is free again for the statement behind the victim.
BUSY_TIMEOUT, LOCK_TIME = 0.06, 0.09
NODE_MEMORY = 500 << 20


class Node(DqliteNodes):
    def prefix(self, index: int) -> list[str]:
        return ["prlimit", f"--as={NODE_MEMORY}"]


class Site:
    """The servers, and a runner of Python that prepares and reads their tables."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self.folder, self.stack = folder, stack
        self.runners: dict[tuple[str, str], Runner] = {}
        # For each database, the connection string of the judge and of the programs.
        self.urls: dict[str, tuple[str, str]] = {}
        self.numbers = itertools.count(1)

    def runner(self, name: str, use: str = "") -> Runner:
        if (name, use) not in self.runners:
            runner = self.runners[name, use] = Runner("python", self.folder)
            runner.command = PLAYERS[name]
            self.stack.callback(runner.end)
        return self.runners[name, use]

    def ask(self, use: str, verb: str, text: str = "") -> str:
        runner = self.runner("python", use)
        runner.send(verb, text)
        if (reply := runner.read()[0]).is_error:
            raise Failure(f"{verb} {text}: {reply}")
        return reply.text

    def start(self, name: str) -> tuple[str, str]:
        if not name.startswith("dqlite"):
            server = servers.start(name, self.folder / name)
            self.stack.callback(server.end)
            return (server.url.format(hosts=server.addresses[0]) + "?sslmode=disable",) * 2
        program = default_program()
        arguments, logins, tls = ["--quota", str(QUOTA)], ["sslmode=disable"] * 2, self.folder / "tls"
        if name == "dqlite with roles":
            for more in ([], ["--name", "reader", "--role", "read", "--database", "test"]):
                subprocess.run([program, "certificates", tls, *more], check=True, capture_output=True)
            arguments = [f"--ca={tls}/ca.crt", f"--cert={tls}/node.crt", f"--key={tls}/node.key"]
            logins = [
                f"sslrootcert={tls}/ca.crt&sslmode=verify-ca&sslcert={tls}/{n}.crt&sslkey={tls}/{n}.key"
                for n in ("client", "reader")
            ]
        node = Node(self.folder / name, servers.HOST, 1, arguments=arguments, program=program)
        node.first_port = 9001 + len(self.urls)
        self.stack.enter_context(node)
        return f"{node.url()}?{logins[0]}", f"{node.url()}?{logins[1]}"

    def server_of(self, program: Program) -> str:
        name = program.database + " with roles" * ((program.database, program.cause) == ("dqlite", "role"))
        if name not in self.urls:
            self.urls[name] = self.start(name)
            self.ask(name, "open", self.urls[name][0])
            self.ask(name, "exec", SCHEMAS[program.database])
            if name in ("postgres", "dqlite"):
                self.ask(f"{name} lock", "open", self.urls[name][0])
            if name == "postgres":
                self.ask("postgres lock", "begin")
                self.ask("postgres lock", "query", "SELECT id FROM locked FOR UPDATE")
        return name

    @contextmanager
    def locked(self, program: Program) -> Iterator[None]:
        if (program.database, program.cause) != ("dqlite", "lock"):
            yield
            return
        self.ask("dqlite lock", "begin")
        timer = threading.Timer(LOCK_TIME, self.ask, ("dqlite lock", "rollback"))
        timer.start()
        try:
            yield
        finally:
            timer.join()

    def play(self, program: Program, limit: int) -> tuple[Story, set[int]]:
        server, number = self.server_of(program), next(self.numbers)
        options = [self.urls[server][1]]
        if program.interface not in PEERS:
            options += ["report_values=off", program.options, *[f"max_message={MAX_MESSAGE}"] * (program.cause == "message")]
            options += [f"timeout={limit}ms"] * (program.cause in ("deadline", "cancel"))
            options += ["transaction_mode=deferred", f"busy_timeout={BUSY_TIMEOUT * 1000:.0f}ms"] * (
                program.database == "dqlite"
            )
        runner = self.runner(program.interface)
        try:
            story = Player(runner, program, number, lambda: self.locked(program)).play("&".join(filter(None, options)))
        except Failure:
            runner.end()
            raise
        if program.database == "postgres" and program.cause in ("deadline", "cancel"):
            self.ask(server, "query", "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
        found = self.ask(server, "query", f"SELECT DISTINCT step FROM mark WHERE program = {number}")
        self.ask(server, "exec", f"DELETE FROM mark WHERE program = {number}")
        return story, {int(step) for step in found.split(";") if found != "no rows"}


def has_peers(program: Program) -> bool:
    """Report whether plain drivers must leave the same marks. They have no deadline, cancel or checks like ours."""
    is_same = program.cause not in ("deadline", "cancel", "misuse")
    # Nor do they run a statement beside a stream. Outside of a transaction, ours then raises the error of the stream's write.
    is_beside = (program.interface, program.rest) == ("stream", "keep") and not program.is_transaction
    return program.database == "postgres" and program.form == "calls" and is_same and not is_beside


def trial(site: Site, program: Program, limit: int, counts: Counter[str]) -> list[str]:
    """Return the faults of a program, and then its story."""
    story, marks = site.play(program, limit)
    faults = list(judge.faults(program, story, marks))
    for peer in PEERS if has_peers(program) else ():
        theirs = replace(program, interface=peer, rest="close", scope=program.scope.replace("pool", "connection"))
        their_story, their_marks = site.play(theirs, limit)
        counts[f"also through {peer}"] += 1
        faults += [f"{peer}: {fault}" for fault in judge.faults(theirs, their_story, their_marks)]
        if marks != their_marks:
            faults.append(f"differs: {peer} leaves {their_marks or 'nothing'}\n{their_story}\n    ours:")
    if not faults:
        way = judge.reached(program, story)
        counts[f"{program.database}: {way}"] += 1
        counts.update(f"{axis}={getattr(program, axis)}" for axis in AXES if way != "no failure")
        is_behind = any("was not run" in call.reply.message for call in story.errors)
        counts["dqlite: not run behind a refusal"] += is_behind and program.database == "dqlite"
    return [*faults, f"found {marks or 'nothing'}\n{story}"] if faults else []


def run(site: Site, seeds: range, counts: Counter[str]) -> Counter[str]:
    """Return the number of programs that have broken each rule."""
    broken = Counter[str]()
    for seed in seeds:
        program = draw(seed)
        for limit in LIMITS:
            faults = trial(site, program, limit, counts)
            if program.cause not in ("deadline", "cancel") or not any(fault.startswith("no cause") for fault in faults):
                break
            report(f"REPEATED: seed {seed}, after a deadline of {limit} ms")
        if faults:
            broken.update({f"{program.database}, {fault.partition(':')[0]}" for fault in faults[:-1]})
            print(f"FAILED seed {seed}: {program}", *faults, sep="\n  ", flush=True)
    return broken


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=1, help="the first seed")
    parser.add_argument("--programs", type=int, default=600)
    arguments, counts = parser.parse_args(), Counter[str]()
    with tempfile.TemporaryDirectory(prefix="quorate-errors-") as folder, ExitStack() as stack:
        # PostgreSQL runs as another user if this process runs as root.
        os.chmod(folder, 0o755)
        site = Site(Path(folder), stack)
        broken = run(site, range(arguments.first, arguments.first + arguments.programs), counts)
    print(
        "programs with a failure, and how they have learnt of it:",
        *(f"{n:6} {name}" for name, n in sorted(counts.items())),
        sep="\n",
    )
    wanted = {f"{axis}={value}" for axis, values in AXES.items() for value in values} - {"cause=none"}
    wanted |= {
        f"{database}: {way}" for database in ("postgres", "dqlite") for way in ("own call", "later call", "commit", "log")
    }
    wanted |= {"dqlite: not run behind a refusal", *(f"also through {peer}" for peer in PEERS)}
    if arguments.programs >= parser.get_default("programs"):
        broken.update(f"never reached: {name}" for name in wanted if not counts[name])
    print(*(f"FAILED {count} times: {rule}" for rule, count in sorted(broken.items())), sep="\n")
    return int(bool(broken))


if __name__ == "__main__":
    sys.exit(main())
