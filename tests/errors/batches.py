"""Sends generated batches to dqlite and to PostgreSQL. The same statements must fail on both, and the same marks must stay."""

from __future__ import annotations

import argparse
import os
import random
import sys
import tempfile
from collections import Counter
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "conformance"))

import servers
from protocol import Failure, Reply, Runner

SCHEMA = """
    CREATE TABLE parent (id int PRIMARY KEY);
    INSERT INTO parent VALUES (1);
    CREATE TABLE step (n int, parent int REFERENCES parent DEFERRABLE INITIALLY DEFERRED)"""
NUMBERS = "WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < 2000)"
# By where it happens, a failure on PostgreSQL and on dqlite.
FAILURES = {
    "prepare": ("INSERT INTO missing VALUES (1)",) * 2,
    "step": ("INSERT INTO parent VALUES (1)",) * 2,
    "query": ("SELECT 1 / (id - 1) FROM parent", "SELECT abs(-9223372036854775807 - id) FROM parent"),
    "late row": (f"{NUMBERS} SELECT 1 / (i - 1500) FROM s", f"{NUMBERS} SELECT abs(-9223372036854775807 - (i = 1500)) FROM s"),
    "commit": ("INSERT INTO step VALUES (-1, 2)",) * 2,
    "size": ("INSERT INTO parent VALUES (1)", "INSERT INTO step VALUES (zeroblob(2000000000), 1)"),
    "rollback": ("INSERT INTO parent VALUES (1)", "INSERT OR ROLLBACK INTO parent VALUES (1)"),
}


@dataclass(frozen=True)
class Program:
    language: str
    options: str
    # `open` is a connection on which a statement has begun a transaction.
    scope: str
    verb: str
    # The statements of each batch, for PostgreSQL and for dqlite.
    batches: list[list[tuple[str, ...]]]
    failures: frozenset[str]


def draw(seed: int) -> Program:
    chance = random.Random(seed)
    language = chance.choice(("rust", "c", "python"))
    scope = "pool" if language == "python" else chance.choice(("pool", "acquire", "acquire", "open", "begin"))
    has_savepoints, count = (chance.random() < 0.6, 1 if scope == "pool" else chance.randint(1, 2))
    # No savepoint outlasts OR ROLLBACK, and of later calls only a rollback ends its transaction.
    causes = [cause for cause in FAILURES if cause != "rollback" or (count == 1 and not has_savepoints)]
    is_open, batches, failures = scope in ("open", "begin"), [], set()
    for number in range(count):
        batch: list[tuple[str, ...]] = []
        begin = None
        for left in range(chance.randint(1, 10), -1, -1):
            name, luck = chance.choice("ab"), chance.random()
            if is_open and scope != "begin" and (luck < 0.15 or (scope == "pool" and left == 0)):
                end = chance.choice(("COMMIT", "COMMIT", "ROLLBACK"))
                is_savepoint = begin is not None and chance.random() < 0.3
                if begin is not None and is_savepoint:
                    batch[begin] = ("BEGIN", "SAVEPOINT whole")
                batch.append((end, "RELEASE whole" if is_savepoint and end == "COMMIT" else end))
                is_open = False
            elif not is_open and luck < 0.5 and left > 0:
                is_open, begin = True, len(batch)
                batch.append(("BEGIN", chance.choice(("BEGIN", "BEGIN IMMEDIATE"))))
            elif is_open and has_savepoints and luck < 0.5:
                batch.append(
                    (f"{chance.choice(('SAVEPOINT', 'SAVEPOINT', 'ROLLBACK TO', 'ROLLBACK TO', 'RELEASE'))} {name}",) * 2
                )
            # A node stops a query whose rows are dropped, unless a statement is behind it.
            elif luck > 0.8 and (cause := chance.choice(causes)) and (left > 0 or cause != "late row"):
                failures.add(cause)
                batch.append(FAILURES[cause])
            else:
                mark = f"INSERT INTO step (n) VALUES ({100 * number + left})"
                batch.append((chance.choice((mark,) * 6 + ("SELECT id FROM parent", "-- nothing")),) * 2)
        batches.append(batch)
    verb = "send" if language == "python" else chance.choice(("send", "send", "post"))
    return Program(language, chance.choice(("", "", "&exactly_once=on")), scope, verb, batches, frozenset(failures))


def call(runner: Runner, verb: str, text: str = "") -> list[Reply]:
    runner.send(verb, text)
    return runner.read()


def ask(runner: Runner, verb: str, text: str = "") -> str:
    if (reply := call(runner, verb, text)[0]).is_error:
        raise Failure(f"{verb} {text}: {reply}")
    return reply.text


def play(runner: Runner, url: str, program: Program, side: int) -> tuple[list[tuple[str, Reply]], str]:
    """Return each statement with its result, and the marks. `side` is the index of the database's statements."""
    ask(runner, "open", f"{url}&report_values=off{program.options * side}")
    ask(runner, "exec", "DELETE FROM step")
    if program.scope != "pool":
        ask(runner, "begin" if program.scope == "begin" else "acquire")
    if program.scope == "open":
        ask(runner, "exec", "BEGIN")
    story = []
    for batch in program.batches:
        for statement in batch:
            ask(runner, "queue", statement[side])
        replies = call(runner, program.verb)
        if program.verb == "send":
            # A batch that is refused as a whole has one error. A comment does the same whether it runs or not.
            replies *= len(batch) // len(replies)
            story += [(one[side], reply) for one, reply in zip(batch, replies) if one[side] != "-- nothing"]
    if program.scope != "pool":
        story.append(("a later write", call(runner, "exec", "INSERT INTO step (n) VALUES (1000)")[0]))
        if program.scope == "begin":
            story.append(("the commit", call(runner, "commit")[0]))
        else:
            # Without a transaction, only PostgreSQL accepts it.
            call(runner, "exec", "COMMIT")
            ask(runner, "release")
    marks = ask(runner, "query", "SELECT n FROM step ORDER BY n")
    ask(runner, "close")
    call(runner, "logged", "has failed")
    return story, marks


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=1, help="the first seed")
    parser.add_argument("--programs", type=int, default=600)
    arguments, counts = parser.parse_args(), Counter[str]()
    with tempfile.TemporaryDirectory(prefix="quorate-batches-") as name, ExitStack() as stack:
        # PostgreSQL runs as another user if this process runs as root.
        os.chmod(name, 0o755)
        runners = {language: Runner(language, Path(name)) for language in ("rust", "c", "python")}
        urls = []
        for database in ("postgres", "dqlite"):
            server = servers.start(database, Path(name) / database)
            stack.callback(server.end)
            urls.append(server.url.format(hosts=server.addresses[0], t="test") + "?sslmode=disable")
            for verb, text in (("open", urls[-1]), ("exec", SCHEMA), ("close", "")):
                ask(runners["rust"], verb, text)
        for runner in runners.values():
            stack.callback(runner.end)
        for seed in range(arguments.first, arguments.first + arguments.programs):
            program = draw(seed)
            both = [play(runners[program.language], url, program, side) for side, url in enumerate(urls)]
            theirs, ours = (([reply.is_error for _, reply in story], marks) for story, marks in both)
            counts.update([*(f"a failure at: {cause}" for cause in program.failures), "programs"])
            if theirs != ours:
                counts["FAILED"] += 1
                print(f"FAILED seed {seed}: {program}")
                for story, marks in both:
                    print(*(f"    {sql[:60]} => {str(reply)[:160]}" for sql, reply in story), f"  found {marks}", sep="\n")
    print(*(f"{count:6} {what}" for what, count in sorted(counts.items())), sep="\n")
    return int(counts["FAILED"] > 0)


if __name__ == "__main__":
    sys.exit(main())
