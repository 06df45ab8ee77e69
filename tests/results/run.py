"""Runs each generated program twice, once with each result read to its end at once, and compares the steps. See README.md."""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from programs import ALL, PROBE, ROUND, SCHEMA, Step, generate

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
sys.path.insert(0, str(ROOT / "bindings/testing"))

from cluster import loopback  # noqa: E402
from dqlite_testing import DqliteNodes  # noqa: E402

# The checksums of rows, or an error.
Answer = list[int] | str
Player = Callable[[Step], Answer]

# They share a node, which keeps their databases in memory.
PROGRAMS_PER_NODE = 20
FRUIT = "CREATE TABLE fruit (name TEXT UNIQUE); INSERT INTO fruit VALUES ('Apple'), ('apple pie'), ('APPLES'), ('pear')"
WATCHED = [
    "SELECT name FROM fruit WHERE name LIKE 'apple%'",
    "SELECT * FROM pragma_function_list WHERE builtin",
    "SELECT * FROM pragma_soft_heap_limit, pragma_hard_heap_limit, pragma_threads, pragma_cache_size",
    "PRAGMA temp_store_directory",
    "PRAGMA mmap_size",
]


def command_of(language: str, checkout: Path, folder: str) -> list[str]:
    if language == "python":
        return ["env", f"PYTHONPATH={checkout}/bindings/python/src", sys.executable, "-B", str(HERE / "player.py")]
    subprocess.run(["go", "build", "-o", f"{folder}/player", HERE / "player.go"], cwd=checkout / "bindings/go", check=True)
    return [f"{folder}/player"]


@contextmanager
def started(command: list[str], place: str) -> Iterator[tuple[Player, str]]:
    """Yield a player, and the URL of a new node without the name of a database."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        node = stack.enter_context(DqliteNodes(folder, loopback(), 1)).address(0) if place == "tcp" else folder / "node"
        process = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))

        def play(step: Step) -> Answer:
            assert process.stdout is not None
            print(json.dumps(step._asdict()), file=process.stdin, flush=True)
            answer: Answer = json.loads(process.stdout.readline())
            # Some pragmas list a hash table, whose size depends on the allocator.
            return sorted(answer) if isinstance(answer, list) and step.text.startswith("PRAGMA") else answer

        require(play, Step("connect", f"dqlite://{node}/watched", "keeper"), Step("script", FRUIT, "keeper"))
        yield play, f"dqlite://{node}"
        require(play, Step("disconnect", connection="keeper"))


def require(play: Player, *steps: Step) -> list[Answer]:
    answers = [play(step) for step in steps]
    assert all(isinstance(answer, list) for answer in answers), answers
    return answers


def at_once(play: Player) -> Player:
    """Return a player that leaves no result open."""
    results: dict[str, list[int]] = {}

    def play_at_once(step: Step) -> Answer:
        if step.verb == "open":
            answer = play(step._replace(verb="run"))
            results[step.result] = answer if isinstance(answer, list) else []
            return [] if isinstance(answer, list) else answer
        if step.verb == "fetch":
            rows = results[step.result]
            count = len(rows) if step.rows == ALL else step.rows
            results[step.result] = rows[count:]
            return rows[:count]
        return play(step)

    return play_at_once


def answers_to(steps: list[Step], play: Player, url: str) -> list[Answer]:
    require(play, Step("connect", url), Step("script", SCHEMA), Step("connect", url, "other"))
    answers = [play(step) for step in steps]
    require(play, Step("disconnect"), Step("disconnect", connection="other"))
    return answers


def watch(play: Player, node: str) -> list[Answer]:
    """Return what a new connection sees of a second database. Its temporary table keeps it from reading locally."""
    queries = (Step("run", sql) for sql in ["CREATE TEMP TABLE own (n)", *WATCHED])
    return require(play, Step("connect", f"{node}/watched"), *queries, Step("disconnect"))


def shown(answer: Answer) -> str:
    return answer if isinstance(answer, str) else f"{len(answer)} rows with the checksum {hash(tuple(answer)) % 65536}"


def judge(seed: int, play: Player, node: str, counts: Counter[str]) -> Iterator[str]:
    """Yield what is wrong with the program of a seed."""
    steps, before = generate(seed), watch(play, node)
    wanted, found = answers_to(steps, at_once(play), f"{node}/whole{seed}"), answers_to(steps, play, f"{node}/open{seed}")
    if watch(play, node) != before:
        yield "a second database has changed"
    for number, (step, one, other) in enumerate(zip(steps, wanted, found)):
        counts["steps"] += 1
        counts["errors"] += step.is_judged and isinstance(one, str)
        counts["probes"] += step == PROBE
        counts["with a result open on the node"] += step == PROBE and isinstance(other, list) and bool(other)
        if step.is_judged and one != other:
            earlier = [f"{one.connection} {one.verb} {one.result} {one.text:.110}" for one in steps[: number + 1]][-12:]
            yield "\n    ".join([f"step {number} gives {shown(other)}, and not {shown(one)}", *earlier])
            return


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--programs", type=int, default=ROUND, help="for each language and place")
    parser.add_argument("--languages", nargs="+", choices=["python", "go"], default=["python", "go"])
    parser.add_argument("--places", nargs="+", choices=["embedded", "tcp"], default=["embedded", "tcp"])
    parser.add_argument("--checkout", type=Path, default=ROOT, help="whose bindings play")
    options = parser.parse_args()
    os.environ.setdefault("QUORATE_LIBRARY", str(ROOT / "target/debug/libquorate.so"))
    first, has_failed = options.first, False
    with tempfile.TemporaryDirectory() as folder:
        for language in options.languages:
            command = command_of(language, options.checkout, folder)
            for place in options.places:
                seeds, counts = range(first, first + options.programs), Counter({"differences": 0})
                first = seeds.stop
                for start in range(0, len(seeds), PROGRAMS_PER_NODE):
                    with started(command, place) as (play, node):
                        for seed in seeds[start : start + PROGRAMS_PER_NODE]:
                            for fault in judge(seed, play, node, counts):
                                counts["differences"] += 1
                                print(f"seed {seed}, {language}, {place}: {fault}", flush=True)
                print(f"{language}, {place}:", ", ".join(f"{count} {name}" for name, count in counts.items()), flush=True)
                has_failed |= counts["differences"] > 0 or counts["with a result open on the node"] < counts["probes"] // 4
    return has_failed


if __name__ == "__main__":
    sys.exit(main())
