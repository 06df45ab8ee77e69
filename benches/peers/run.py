"""Compare this driver with the fastest drivers of each language, on the same servers, and print a table of ratios.

    python3 benches/peers/run.py [--quick] [--built] [go|python|rust|callers|alone …]

A figure is the cost of one operation, or one row, with this driver, divided by the cost with the peer. It is the
median of the rounds, in which both have their turns right after each other, with the range that contains the median
with a probability of 95 %. Below 1, this driver is ahead. `wall` is the elapsed time, and `CPU` the user and system
time of the client's process. Figures without a peer or without rounds come last, and are called `alone`: see
figures.py. `callers` are many callers on few connections, in all three languages: see callers.py.

--quick, or QUICK=1, takes a rough measurement of the languages, with a library that is not optimised as a whole.
--built uses the library and the Rust program of the last run. All results are also written to target/peers.json.
This is not a test: the exit status is 0 even if a goal is missed.
"""

import argparse
import contextlib
import json
import os
import platform
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent))

import callers
import figures
from build import ENVIRONMENT, LANGUAGES, TARGET, build_library, build_topology
from servers import running
from table import compare, show

ALONE, CALLERS = "alone", "callers"
# Whole-program optimisation takes most of a build, and makes reading rows a fifth cheaper.
QUICKLY_BUILT = {
    "CARGO_PROFILE_RELEASE_LTO": "off",
    "CARGO_PROFILE_RELEASE_CODEGEN_UNITS": "16",
    "CARGO_PROFILE_RELEASE_DEBUG": "0",
    "CARGO_PROFILE_RELEASE_OPT_LEVEL": "2",
}


def measure(language, command, quick):
    """Run the program of a language against its own servers, and return what it printed."""
    command = [str(part) for part in command]
    # Python has no other driver for dqlite, and a file is not a peer.
    kinds = ["postgres"] + ["picodata"] * (language == "go") + ["dqlite"] * (not quick or language != "python")
    with contextlib.ExitStack() as servers:
        for kind in kinds:
            command += [f"--{kind}", servers.enter_context(running(kind))]
        command += ["--quick"] * quick
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env={**os.environ, **ENVIRONMENT}) as process:
            results = [json.loads(line) for line in process.stdout]
    if process.returncode != 0:
        print(f"{command[0]} has ended with {process.returncode}; what it had measured is shown", file=sys.stderr)
    return results


def machine():
    """Return a description of the machine on which the figures were taken."""
    lines = Path("/proc/cpuinfo").read_text().splitlines()
    model = next((line.split(":", 1)[1].strip() for line in lines if line.startswith("model name")), platform.machine())
    return f"{os.cpu_count()} × {model}, Linux {platform.release()}"


class Clock:
    """A clock that prints on standard error how long each part took."""

    def __init__(self):
        self.begun = self.last = time.monotonic()
        self.parts = {}

    def done(self, part):
        now = time.monotonic()
        self.parts[part], self.last = round(now - self.last), now
        print(f"{part}: {self.parts[part]} s", file=sys.stderr)

    def total(self):
        return round(time.monotonic() - self.begun)


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", metavar="PART", help="go, python, rust, callers, alone; all without one")
    parser.add_argument("--quick", action="store_true", default=os.environ.get("QUICK", "") not in ("", "0"))
    parser.add_argument("--built", action="store_true", help="compile no Rust: take what the last run has built")
    asked = parser.parse_args()
    unknown = set(asked.parts) - {*LANGUAGES, CALLERS, ALONE}
    if unknown:
        parser.error(f"unknown part {', '.join(sorted(unknown))}")
    asked.parts = asked.parts or [*LANGUAGES] + [CALLERS, ALONE] * (not asked.quick)
    return asked


def build(asked):
    """Build the library, and meanwhile the programs of the selected languages. Return the command of each."""
    # The programs of Go and Rust measure the figures without a peer.
    wanted = [name for name in LANGUAGES if name in asked.parts or (ALONE in asked.parts and name != "python")]
    wanted = list(LANGUAGES) if CALLERS in asked.parts else wanted
    commands = {}
    with ThreadPoolExecutor() as builders:
        library = builders.submit(lambda: None if asked.built else build_library())
        building = {language: builders.submit(LANGUAGES[language], library.result) for language in wanted}
        library.result()
        for language, built in building.items():
            try:
                commands[language] = built.result()
            except (OSError, subprocess.CalledProcessError) as error:
                print(f"{language} is left out: {error}", file=sys.stderr)
    return commands


def main():
    asked = arguments()
    clock = Clock()
    if asked.quick:
        os.environ |= QUICKLY_BUILT
    # Everything is built before anything is measured.
    commands = build(asked)
    clock.done("building")
    if ALONE in asked.parts:
        build_topology()
        clock.done("building the benchmark of the topology")
    results = []
    for language in commands:
        if language in asked.parts:
            results += measure(language, commands[language], asked.quick)
            clock.done(f"measuring {language}")
    rows = compare(results)
    found = list(figures.across_languages(results))
    if ALONE in asked.parts:
        found += figures.measure(commands, asked.quick, clock)
    loads = list(callers.measure(list(commands), 0.05 if asked.quick else 0.25)) if CALLERS in asked.parts else []
    if not rows and not found and not loads:
        sys.exit("nothing was measured")
    print(machine())
    show(rows)
    if loads:
        print("", callers.HEADING, *loads, sep="\n")
    figures.show(found)
    answer = {
        "machine": machine(),
        "quick": asked.quick,
        "seconds": clock.total(),
        "parts": clock.parts,
        "rows": rows,
        "callers": loads,
        "alone": found,
    }
    (TARGET / "peers.json").write_text(json.dumps(answer, indent=1, ensure_ascii=False) + "\n")
    print(f"\n{answer['seconds']} s; target/peers.json has the same", file=sys.stderr)


if __name__ == "__main__":
    main()
