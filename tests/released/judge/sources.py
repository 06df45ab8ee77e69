"""The programs that are judged. Each source yields what a user could observe, by a key that names the input."""

from __future__ import annotations

import ast
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import product
from pathlib import Path

import matrix
import programs as manual
import servers
from builds import ROOT, Build, Side, compiled
from case_files import read_cases
from protocol import Runner
from proxy import Proxy
from trial import Meeting, Trial

PROBES = Path(__file__).parent / "probes"
# Some cases create schemas of their own.
EMPTY = """DO $$ DECLARE name text; BEGIN
    FOR name IN SELECT nspname FROM pg_namespace WHERE nspname !~ '^(pg_|information_schema)' LOOP
        EXECUTE format('DROP SCHEMA %I CASCADE', name);
    END LOOP;
END $$; CREATE SCHEMA public"""
Observations = Iterator[tuple[str, str]]


@dataclass
class World:
    """New servers and an empty folder. `old` is the release whose cases and manual are run."""

    side: Side
    old: Build
    folder: Path
    node: str
    postgres: servers.Postgres

    def url(self, place: str, name: str) -> str:
        """Return the connection string of a new database, which ends where an option can follow."""
        if place == "postgres":
            self.postgres.servers.psql(0, EMPTY)
            return f"postgres://postgres@{self.postgres.addresses[0]}/postgres?{self.side.options}"
        return f"dqlite://{self.node if place == 'tcp' else self.folder / name}/{name}?{self.side.options}"

    @property
    def has_python(self) -> bool:
        # The package is upgraded together with its library.
        return self.side.bindings == self.side.library

    def run(
        self, *command: str | Path, build: Build | None = None, cwd: Path | None = None
    ) -> subprocess.CompletedProcess[str]:
        environment = (build or self.side.library).environment
        return subprocess.run(command, env=environment, cwd=cwd or self.folder, capture_output=True, text=True, timeout=900)

    def probe(self, prefix: str, *command: str | Path, build: Build | None = None) -> Observations:
        """Run a program that prints a key, a tab and an observation in each line."""
        done = self.run(*command, build=build)
        if done.returncode:
            raise RuntimeError(f"{command} has ended with {done.returncode}: {done.stderr[-2000:]}")
        for line in done.stdout.split("\n")[:-1]:
            key, _, seen = line.partition("\t")
            yield f"{prefix} {key}", seen

    def runner(self, language: str) -> Runner:
        runner, folder = Runner(language, self.folder), self.old.source / "tests/conformance/runners"
        files = {"c": [folder / "runner.c"], "go": sorted(folder.glob("go/*.go"))}.get(language)
        name = f"{self.old.name}-{language}"
        runner.command = [compiled(self.side.bindings, name, *files)] if files else [sys.executable, str(folder / "runner.py")]
        runner.environment = self.side.library.environment
        return runner

    @property
    def languages(self) -> list[str]:
        return ["c", "go", *["python"] * self.has_python]


def times(world: World) -> Observations:
    url = world.url("tcp", "times")
    yield from world.probe("write", sys.executable, PROBES / "times.py", "write", url, build=world.side.writer)
    yield from world.probe("use", sys.executable, PROBES / "times.py", "use", url)


def columns(world: World) -> Observations:
    """Each value under each declared type, through each way to read it."""
    declared = [
        "BOOLEAN",
        "boolean",
        "DATE",
        "DATETIME",
        "INTEGER",
        "POINT",
        "NUMERIC",
        "DECIMAL(30)",
        "REAL",
        "TEXT",
        "BLOB",
        "",
    ]
    values = ["NULL", "0", "1", "-1", "9007199254740993", "0.1+0.2", "''", "'yes'", "'2024-03-01'", "x'00ff'"]
    script, queries = "BEGIN;", []
    for number, kind in enumerate(declared):
        script += f"CREATE TABLE t{number} (n, v {kind});"
        for row, value in enumerate(values):
            script += f"INSERT INTO t{number} VALUES ({row}, {value});"
            queries += [f"{value} in {kind or 'none'}", f"SELECT v FROM t{number} WHERE n = {row}"]
        queries += [f"integers in {kind or 'none'}", f"SELECT v FROM t{number} WHERE n BETWEEN 1 AND 3"]
    for place in ("tcp", "embedded"):
        url = world.url(place, "columns")
        writes = "import quorate, sys; quorate.Pool(sys.argv[1]).exec(sys.argv[2])"
        yield from world.probe(place, sys.executable, "-c", writes, url, script + "COMMIT", build=world.side.writer)
        yield from world.probe(f"{place} c", compiled(world.side.bindings, "getters", PROBES / "getters.c"), url, *queries)
        yield from world.probe(f"{place} go", go_probe(world), "columns", url, *queries)
        if world.has_python:
            yield from world.probe(f"{place} python", sys.executable, PROBES / "columns.py", url, *queries)


def costs(world: World) -> Observations:
    yield from world.probe("python", sys.executable, PROBES / "costs.py", world.url("tcp", "costs"), world.url("postgres", ""))


def go_probe(world: World) -> str:
    return compiled(
        world.side.bindings, "probe", *sorted(PROBES.glob("go/*.go")), ROOT / "bindings/go/compat/matrix/values_test.go"
    )


def parameters(world: World) -> Observations:
    return world.probe("go", go_probe(world), "parameters", world.url("postgres", ""))


def wrappers(world: World) -> Observations:
    for place in ("tcp", "postgres"):
        yield from world.probe(place, go_probe(world), "wrappers", world.url(place, "wrappers"))


def shell(world: World) -> Observations:
    """Each way to name a database, beside one that exists."""
    names = ["shop.db/main", "shop.db", "audit.db", "audit"]
    for number, pair in enumerate(product(names[:2], names)):
        (folder := world.folder / f"shell{number}").mkdir()
        for name, sql in zip(pair, ("CREATE TABLE t (n)", "SELECT count(*) FROM sqlite_schema")):
            done = world.run(
                world.side.library.folder / "quorate", "sql", f"dqlite://./{name}?{world.side.options}", sql, cwd=folder
            )
        yield " then ".join(pair), f"error {done.returncode}" if done.returncode else repr(done.stdout)


def signatures(world: World) -> Observations:
    """The arguments that each public function of Python requires."""

    def of(prefix: str, body: list[ast.stmt]) -> Observations:
        for one in body:
            if isinstance(one, ast.ClassDef) and not one.name.startswith("_"):
                yield from of(f"{prefix}.{one.name}", one.body)
            elif isinstance(one, ast.FunctionDef) and (one.name == "__init__" or not one.name.startswith("_")):
                required = [*one.args.posonlyargs, *one.args.args][: -len(one.args.defaults) or None]
                required += [name for name, default in zip(one.args.kwonlyargs, one.args.kw_defaults) if default is None]
                yield f"{prefix}.{one.name}", ", ".join(name.arg for name in required)

    package = world.side.bindings.source / "bindings/python/src/quorate"
    for path in sorted(package.rglob("*.py")):
        if not re.match("_[a-z]", path.name):
            yield from of(str(path.relative_to(package)), ast.parse(path.read_text("utf-8")).body)


def values(world: World) -> Observations:
    """The matrix of the conformance suite. The languages take turns."""
    for place, database in (("tcp", "dqlite"), ("postgres", "postgres")):
        url, cells = f"{world.url(place, 'matrix')}placeholders=question&{matrix.OPTIONS[database][0]}", list[matrix.Cell]()
        for turn, language in enumerate(world.languages):
            runner = world.runner(language)
            matrix.must(runner, "open", url)
            cells = cells or matrix.cells(database, runner)
            for subject, position, ask, wanted, _ in cells[turn::3]:
                if language != "go" or subject.kind not in ("decimal", "date"):
                    came = ask(runner)
                    verdict = "" if came.is_error else "right " if came == wanted or came.text == "index" else "wrong "
                    yield (
                        f"{database} {language} {subject.value} {subject.column} {subject.rows[1]} {position}",
                        verdict + came.text,
                    )
            runner.end()


def conformance(world: World) -> Observations:
    """The release's own cases that need no fault and no other address."""
    for place, database in (("tcp", "dqlite"), ("postgres", "postgres")):
        world.url(place, "cases")
        server = servers.Server()
        server.url = servers.Dqlite.url if place == "tcp" else world.postgres.url
        hosts = world.node if place == "tcp" else world.postgres.addresses[0]
        proxy = Proxy(servers.HOST, 0, hosts, is_dqlite=place == "tcp")
        for language in world.languages:
            runners = [world.runner(language), world.runner(language)]
            for number, case in enumerate(read_cases(world.old.source / "tests/conformance/cases")):
                steps = [step for step in case.steps if database in step.databases]
                is_plain = not any(
                    re.search(r"\{(?!t\})\w+\}|\b(server|network|within|start) |\dm?s\b", step.line) for step in steps
                )
                if is_plain and database in case.databases and language not in case.skips:
                    variables = {"t": f"{language[0]}{number:05}", "hosts": hosts, "options": world.side.options}
                    failure = Trial(runners, proxy, Meeting(server, 1), variables).run(steps)
                    yield f"{database} {language} {case.name}", " ".join((failure or "passed").split())
            for runner in runners:
                runner.end()


def sessions(world: World) -> Observations:
    return world.probe("tcp", sys.executable, PROBES / "sessions.py", world.url("tcp", "sessions"))


def examples(world: World) -> Observations:
    """The programs of the release's own manual, without the figures that differ from run to run."""
    for number, page in enumerate(manual.PAGES):
        path = world.old.source / page.path
        if page.language not in world.languages or not path.exists() or manual.URL not in path.read_text("utf-8"):
            continue
        (folder := world.folder / f"page{number}").mkdir()
        file = folder / f"main.{page.language[:2]}"
        file.write_text(manual.assemble(page, world.old.source), "utf-8")
        command = [sys.executable, str(file)] if page.language == "python" else [compiled(world.side.bindings, "page", file)]
        done = world.run("env", f"URL=dqlite://./fruit/shop?{world.side.options}".rstrip("?&"), *command, cwd=folder)
        printed = re.sub(r"\d+ of them", "some", done.stdout.replace(str(folder), ""))
        yield page.path, f"status {done.returncode}: {printed!r}"


SOURCES: dict[str, Callable[[World], Observations]] = {
    one.__name__: one
    for one in (times, columns, parameters, wrappers, shell, signatures, costs, values, conformance, sessions, examples)
}
