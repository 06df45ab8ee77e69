"""Crosses the states of a waiting connection with events in a cluster, and has plain SQLite judge. See README.md."""

from __future__ import annotations

import argparse
import shlex
import sys
import time
from collections import Counter, deque
from contextlib import closing

from copies import check_backup, check_replicas
from events import EVENTS, THRESHOLD, TRAILING
from faults import FAILURES, WrongAnswer
from nodes import Nodes, add_options, started
from programs import Program, generate
from scenes import Scene
from shared import report
from stage import Stage
from states import STATES

NAME = "tests/bystanders/run.py"


class Run:
    def __init__(self, options: argparse.Namespace, programs: list[Program]) -> None:
        self.options, self.waiting = options, deque(programs)
        self.counts = Counter(faults=0, programs=0, scenes=0)
        self.cells: set[tuple[str, str]] = set()
        self.repeated: Program | None = None

    def command(self, program: Program) -> str:
        words = ["python3", NAME, "--quorate", self.options.quorate, "--seed", program.seed, *program.scenes]
        return shlex.join(map(str, words))

    def play(self, nodes: Nodes, program: Program) -> bool:
        """Report whether the cluster is fit for another program."""
        self.counts["programs"] += 1
        stage, begun = Stage(nodes, f"program-{self.counts['programs']}", []), 0
        try:
            with stage:
                stage.connect()
                for scene in program.scenes:
                    begun, began = begun + 1, time.monotonic()
                    scene.play(stage, program.seed)
                    self.counts["scenes"] += 1
                    self.cells.update((state, scene.event) for state in scene.states)
                    if self.options.verbose:
                        print(f"{time.monotonic() - began:.2f} s for", "\n    ".join(stage.trace), flush=True)
                check_backup(stage)
                check_replicas(stage)
            stage.trace.append("all connections close, and a new one deletes the database")
            with closing(nodes.open(stage.name)) as session:
                session.delete_database()
            nodes.catch_up()
        except FAILURES as error:
            self.fail(stage, program, max(begun, 1), error)
            return False
        return True

    def fail(self, stage: Stage, program: Program, begun: int, error: Exception) -> None:
        seed, scenes = program
        command = self.command(Program(seed, scenes[:begun]))
        if not isinstance(error, WrongAnswer) and program is not self.repeated and stage.nodes.had_election():
            report(f"REPEATED: {command}: after an election that nobody asked for: {error}")
            self.repeated = program
            self.waiting.appendleft(program)
            return
        self.counts["faults"] += 1
        print(f"FAULT in {scenes[begun - 1]}: {'; '.join([str(error), *stage.nodes.deaths()])}", *stage.trace, sep="\n    ")
        print(f"{stage.nodes.last_words()}  To repeat it: {command}", flush=True)
        if scenes[begun:]:
            self.waiting.appendleft(Program(seed, scenes[begun:]))


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("scenes", nargs="*", type=Scene.parse, metavar="EVENT:STATE[+STATE]", help="run only this program")
    parser.add_argument("--all", action="store_true", help="the whole product of states and events")
    parser.add_argument("--only", default="", metavar="TEXT", help="only the scenes with this text in their names")
    parser.add_argument("--seed", type=int, default=1, help="the first seed")
    parser.add_argument("--seeds", type=int, default=1, help="the number of seeds")
    parser.add_argument("--verbose", action="store_true", help="print the steps of each scene")
    add_options(parser)
    return parser.parse_args()


def main() -> int:
    options, programs = parse_options(), []
    for seed in range(options.seed, options.seed + options.seeds):
        programs += [Program(seed, options.scenes)] if options.scenes else generate(seed, options.all, options.only)
    if not programs:
        sys.exit("these options leave no scene")
    run = Run(options, programs)
    while run.waiting:
        with started(options, "--snapshot-threshold", str(THRESHOLD), "--snapshot-trailing", str(TRAILING)) as nodes:
            while run.waiting and run.play(nodes, run.waiting.popleft()):
                pass
    print(*(f"{number} {name}," for name, number in run.counts.items()), end=" ")
    print(f"{len(run.cells)} of {len(STATES) * len(EVENTS)} cells ({len(STATES)} states × {len(EVENTS)} events)")
    return int(run.counts["faults"] > 0)


if __name__ == "__main__":
    sys.exit(main())
