"""Runs the cases of the conformance suite in each language. `make conformance` builds the runners first."""

from __future__ import annotations

import argparse
import itertools
import os
import socket
import sys
import tempfile
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import completeness
import generated
import matrix
import matrix_picodata
import servers
from case_files import DATABASES, Case, read_cases
from not_run import report
from protocol import COMMANDS, Runner
from proxy import Proxy
from trial import Meeting, Trial

# The values of `{limit}`, in milliseconds. On a busy machine a short limit can pass before the call has reached the fault, so
# a case that uses it fails only if it fails with each. Every repetition is reported.
LIMITS = (250, 1500, 8000)
MATRICES = {name: matrix.Matrix(name, options, partial(matrix.cells, name)) for name, options in matrix.OPTIONS.items()}
# The stand-in computes with SQLite, so it can judge no value.
if os.environ.get("QUORATE_PICODATA"):
    MATRICES["picodata"] = matrix.Matrix("picodata", matrix_picodata.OPTIONS, matrix_picodata.cells)


def is_timed(case: Case) -> bool:
    return any("within" in step.prefixes or "{limit}" in step.line for step in case.steps)


class Suite:
    def __init__(self, languages: list[str], directory: Path, verbose: bool) -> None:
        self.directory, self.verbose = directory, verbose
        self.runners = {language: [Runner(language, directory), Runner(language, directory)] for language in languages}
        self.counts = {language: Counter[str]() for language in languages}
        # A runner ends with the thread that has started it, and these threads stay.
        self.threads = ThreadPoolExecutor(len(languages))
        self.numbers, self.ports = itertools.count(), itertools.count(9100)
        # An address that refuses connections, and one that accepts them and never replies.
        self.refusing, self.silent = socket.socket(), socket.create_server((servers.HOST, 0), backlog=1024)
        self.refusing.bind((servers.HOST, 0))

    def run(self, database: str, cases: list[Case], has_matrix: bool, all_options: bool) -> None:
        server = servers.start(database, self.directory / database)
        try:
            proxies = {
                language: Proxy(servers.HOST, next(self.ports), server.addresses[0], is_dqlite=database == "dqlite")
                for language in self.runners
            }
            for case in cases:
                self.run_case(case, database, server, proxies)
            if has_matrix:
                url = server.url.format(hosts=server.addresses[0], t="matrix")
                firsts = {language: both[0] for language, both in self.runners.items()}
                failed = matrix.run(MATRICES[database], url, firsts, all_options)
                failed |= generated.run(url, firsts) if database == "dqlite" else set()
                for language, counts in self.counts.items():
                    counts["failed" if language in failed else "passed"] += 1
        finally:
            server.end()

    def run_case(self, case: Case, database: str, server: servers.Server, proxies: dict[str, Proxy]) -> None:
        steps = [step for step in case.steps if database in step.databases]
        failures = {language: "" for language in self.runners if language not in case.skips}
        began = time.monotonic()
        for limit in LIMITS if is_timed(case) else LIMITS[:1]:
            if not failures:
                break
            for language, last in failures.items():
                if last:
                    report(f"REPEATED: {case.name} [{database}, {language}], with {limit} ms: {' '.join(last.split())}")
            meeting, running = Meeting(server, len(failures)), {}
            for language in failures:
                variables = self.variables(server, proxies[language], limit) | {"language": language}
                trial = Trial(self.runners[language], proxies[language], meeting, variables)
                running[language] = self.threads.submit(trial.run, steps)
            failures = {language: why for language, result in running.items() if (why := result.result())}
            if any(step.verb == "server" for step in steps):
                server.restore()
        for language, counts in self.counts.items():
            counts["skipped" if language in case.skips else "failed" if language in failures else "passed"] += 1
        if failures or self.verbose:
            print(f"{'FAILED' if failures else 'passed'} {case.name} [{database}] {time.monotonic() - began:.2f} s", flush=True)
        for why in dict.fromkeys(failures.values()):
            print(f"  {', '.join(language for language in failures if failures[language] == why)}: {why}", flush=True)
        if self.verbose:
            print("".join(f"  {language} skips it: {why}\n" for language, why in case.skips.items()), end="")

    def variables(self, server: servers.Server, proxy: Proxy, limit: int) -> dict[str, str]:
        name = f"t{next(self.numbers):05}"
        return {
            "t": name,
            "limit": f"{limit}ms",
            "directory": str(self.directory / name),
            "relative": os.path.relpath(self.directory / name),
            "hosts": ",".join(server.addresses),
            "first": server.addresses[0],
            "proxy": proxy.address,
            "free": f"{servers.HOST}:{next(self.ports)}",
            "free2": f"{servers.HOST}:{next(self.ports)}",
            "url": server.url.format(hosts=server.addresses[0], t=name),
            "refusing": "{}:{}".format(*self.refusing.getsockname()),
            "silent": "{}:{}".format(*self.silent.getsockname()),
            **server.variables,
        }

    def end(self) -> None:
        for runners in self.runners.values():
            for runner in runners:
                runner.end()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("text", nargs="*", default=[""], help="run only the cases whose names contain one of these")
    parser.add_argument("--language", action="append", choices=COMMANDS)
    parser.add_argument("--database", action="append", choices=DATABASES)
    parser.add_argument("--verbose", action="store_true", help="print every case, and the reasons for skips")
    parser.add_argument("--timed", choices=["only", "no"], help="run only the cases with a short time limit, or the others")
    parser.add_argument("--all-options", action="store_true", help="run each cell of the matrix of values with every option")
    arguments = parser.parse_args()
    cases, began = read_cases(), time.monotonic()
    for gap in (gaps := completeness.gaps(cases)):
        print(f"FAILED {gap}")
    with tempfile.TemporaryDirectory(prefix="quorate-conformance-") as directory:
        # PostgreSQL runs as another user if this process runs as root.
        Path(directory).chmod(0o755)
        suite = Suite(arguments.language or list(COMMANDS), Path(directory), arguments.verbose)
        try:
            named = [case for case in cases if any(text in case.name for text in arguments.text)]
            named = [case for case in named if not arguments.timed or is_timed(case) == (arguments.timed == "only")]
            wants_matrix = arguments.timed != "only" and any(text in "matrix" for text in arguments.text)
            for database in arguments.database or DATABASES:
                has_matrix = wants_matrix and database in MATRICES
                if (chosen := [case for case in named if database in case.databases]) or has_matrix:
                    suite.run(database, chosen, has_matrix, arguments.all_options)
        finally:
            suite.end()
    print(f"conformance, {time.monotonic() - began:.0f} s; a case counts once for each of its databases")
    for language, counts in suite.counts.items():
        figures = ", ".join(f"{counts[word]} {word}" for word in ("passed", "skipped", "failed"))
        print(f"  {language:<7}{sum(counts.values())} cases, {figures}")
    return int(bool(gaps) or any(counts["failed"] or not counts for counts in suite.counts.values()))


if __name__ == "__main__":
    sys.exit(main())
