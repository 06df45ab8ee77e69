"""Runs the programs of the manual as a reader would put them together, on a dqlite node, PostgreSQL and Picodata.

The blocks of a page in its language are one program. In Python they follow each other. In the other languages the first is
a whole program, and the later ones go where it says so, except for Go's imports and C's functions. Picodata is the
stand-in, or the program that QUORATE_PICODATA names.
"""

from __future__ import annotations

import argparse
import os
import re
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import product
from pathlib import Path
from typing import NamedTuple

from pages import ROOT, chapters

DEBUG = ROOT / "target/debug"
CLUSTER = [sys.executable, str(ROOT / "bindings/testing/cluster.py")]
STANDIN = [str(DEBUG / "examples/standin"), "2", "1", "26.2"]
MARK = "// The next examples go here.\n"
URL = '"dqlite://./fruit/shop"'
# A program with one of these connection strings runs only on that server.
POSTGRES_URL = '"postgres://app@localhost/shop"'
PICODATA_URL = '"picodata://app:secret@10.0.0.1:4327"'
GUIDE = "apple 3\n1 changed\nnot written: .*constraint failed.*\n"
EVERYDAY = (
    "1 1\n(1, 5)\n(5,)\n('second', 'first')\n(1,)\n[('apple',), ('pear',)]\nconstraint\n"
    "2024-03-01 10:00:00+00:00\nread-only\n('ripe pears',)\n"
)


class Page(NamedTuple):
    path: str
    language: str
    # A regular expression for all that the program prints.
    output: str
    also_postgres: bool = False


PAGES = [
    Page("README.md", "python", re.escape("[('apple', 3)]\n")),
    Page("docs/rust.md", "rust", GUIDE, also_postgres=True),
    Page("docs/go.md", "go", "connected\n" + GUIDE, also_postgres=True),
    Page("docs/python.md", "python", GUIDE, also_postgres=True),
    Page("docs/c.md", "c", GUIDE, also_postgres=True),
    Page("docs/tutorial.md", "python", "sales: 1\n"),
    Page("docs/failover.md", "python", "written\n"),
    Page("docs/exactly-once.md", "python", "written\n"),
    Page("docs/local-reads.md", "python", "True\n"),
    Page("docs/multiplexing.md", "python", r"sum: 39800\n\d+ statements shared a connection\n"),
    Page("docs/many-rows.md", "python", "3 rows\n"),
    Page("docs/logins.md", "python", "connected\n"),
    Page("docs/copy.md", "python", "apple,3\npear,5\n"),
    Page("docs/notifications.md", "python", "jobs apple\nthe pears are ripe\n"),
    Page("docs/watches.md", "python", re.escape("['bake', 'peel', 'slice']\napple 3\napple 4\napple None\n")),
    Page("docs/tracing.md", "python", re.escape("ok: SELECT 1 + 1\n")),
    Page("docs/python-porting.md", "python", re.escape("apple\n")),
    Page("docs/rust-porting.md", "rust", "box 1\n"),
    Page("docs/transactions.md", "python", re.escape("[False, True, True, True]\n(100,)\n")),
    Page("docs/dqlite.md", "python", re.escape("UNKNOWN (1,)\n(1,)\ntimeout True\n(1,)\nbusy\n(0,)\n(2,)\n")),
    Page("docs/sql.md", "python", re.escape(EVERYDAY)),
    Page("docs/directory.md", "python", re.escape("(1,)\n(0,)\n")),
    Page("docs/functions.md", "python", re.escape("(1, '007')\n")),
    Page("docs/postgres.md", "python", re.escape("(19.99,)\n(2,)\n('5s',)\n('0',)\n")),
    Page("docs/picodata.md", "python", re.escape("50\n(10,)\n")),
]

# Blocks that need other packages or a cluster. Each of their lines must be in these programs, which other tests run.
QUOTED = {
    "docs/rust-structs.md": ["examples/service/main.rs"],
    "docs/tracing.md": ["bindings/go/otelquorate/example_test.go"],
    "docs/go-reference.md": ["examples/go/app/main.go", "bindings/go/dqlite/client/client_test.go"],
}
# Blocks that test_sqlalchemy.py, test_real_extensions.py, Django's test_settings.py and tests/vfs read and run.
RUN_ELSEWHERE = {"docs/libraries.md", "docs/django.md", "docs/extensions.md", "docs/vfs.md"}

# What stands for the connection string, so that one build serves both databases.
FROM_ENVIRONMENT = {
    "rust": '&std::env::var("URL").unwrap()',
    "go": 'os.Getenv("URL")',
    "python": '__import__("os").environ["URL"]',
    "c": 'getenv("URL")',
}


def blocks(path: str, language: str, root: Path = ROOT) -> list[str]:
    return re.findall(rf"(?ms)^```{language}\n(.*?)^```$", (root / path).read_text("utf-8"))


def untested() -> Iterator[str]:
    """Return the first line of each block of the manual that no test runs."""
    paths = {str(page.relative_to(ROOT)) for page in chapters() if page.parent in (ROOT, ROOT / "docs")}
    programs = {(page.path, page.language) for page in PAGES}
    for path, language in sorted(set(product(paths - RUN_ELSEWHERE, FROM_ENVIRONMENT)) - programs):
        tested = {line.strip() for file in QUOTED.get(path, []) for line in (ROOT / file).read_text("utf-8").splitlines()}
        for block in blocks(path, language):
            if not {line.strip() for line in block.splitlines()} <= tested:
                yield f"{path}: no test runs {block.splitlines()[0]}"


def assemble(page: Page, root: Path) -> str:
    first, *later = blocks(page.path, page.language, root)
    if page.language == "python":
        program = "\n".join([first, *later])
    else:
        assert MARK in first or not later, f"the first program of {page.path} lacks the line {MARK}"
        functions = [block for block in later if block.startswith("static ")]
        body = "".join(block for block in later if block not in functions)
        imports = re.findall(r"(?m)^import .*\n", body)
        program = first.replace(MARK, re.sub(r"(?m)^import .*\n", "", body))
        program = program.replace("int main(", "".join(functions) + "int main(")
        program = program.replace("package main\n", 'package main\nimport "os"\n' + "".join(imports))
    for url in (URL, POSTGRES_URL, PICODATA_URL):
        program = program.replace(url, FROM_ENVIRONMENT[page.language])
    return program


def build(page: Page, root: Path, folder: Path, go: list[str]) -> list[str] | None:
    """Build the program of a page, and return the command that runs it, or None if it does not compile."""
    source = folder / {"rust": "main.rs", "go": "main.go", "python": "main.py", "c": "main.c"}[page.language]
    source.write_text(assemble(page, root), "utf-8")
    if page.language == "python":
        return [sys.executable, str(source)]
    program = str(folder / "program")
    crate = ["--extern", f"quorate={DEBUG}/libquorate.rlib", *(f"-Ldependency={one}" for one in DEBUG.glob("build/*/*/out"))]
    command = {
        "rust": ["rustc", "--edition=2024", "-Dwarnings", "-Cstrip=debuginfo", *crate, "-o", program, str(source)],
        "go": [*go, "build", "-o", program, str(source)],
        "c": ["cc", "-Wall", "-Wextra", "-Werror", f"-I{ROOT}/include", "-o", program, str(source), f"-L{DEBUG}", "-lquorate"],
    }[page.language]
    # Go takes the driver from the module of this folder.
    return None if subprocess.run(command, cwd=ROOT / "examples/go").returncode else [program]


@contextmanager
def started(scheme: str, command: list[str]) -> Iterator[str]:
    """Start a server, and yield its connection string."""
    # The server ends with its standard input.
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as server:
        assert server.stdout is not None
        yield f"{scheme}://" + server.stdout.readline().strip().partition("://")[2]


def run(page: Page, command: list[str], folder: Path, url: str) -> bool:
    environment = {
        **os.environ,
        "URL": url,
        # The tutorial reads it, and must not find a database of the developer there.
        "DATABASE_URL": url,
        "PYTHONPATH": str(ROOT / "bindings/python/src"),
        "QUORATE_LIBRARY": str(DEBUG / "libquorate.so"),
        "QUORATE_PROGRAM": str(DEBUG / "quorate"),
        "LD_LIBRARY_PATH": str(ROOT / "target/debug-library"),
    }
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, timeout=120)
    has_passed = done.returncode == 0 and re.fullmatch(page.output, done.stdout) is not None
    print(f"{'ok' if has_passed else 'FAILED'}: {page.path} on {url.partition(':')[0]}")
    if not has_passed:
        print(f"expected {page.output!r}, but it ended with {done.returncode} after:\n{done.stdout}{done.stderr}")
    return has_passed


def passes(page: Page, root: Path, folder: Path, go: list[str], server: str) -> bool:
    """Run the program of a page on each database that it is for. `server` is the connection string of PostgreSQL."""
    if not (command := build(page, root, folder, go)):
        print(f"FAILED: {page.path} does not compile")
        return False
    results = []
    text = (root / page.path).read_text("utf-8")
    only_postgres = POSTGRES_URL in text
    if PICODATA_URL in text:
        with started("picodata", [*CLUSTER, "real", "2"] if "QUORATE_PICODATA" in os.environ else STANDIN) as url:
            results.append(run(page, command, folder, url))
    elif not only_postgres:
        results.append(run(page, command, folder, URL.strip('"')))
    if only_postgres or page.also_postgres:
        subprocess.check_output([DEBUG / "quorate", "sql", server, "DROP TABLE IF EXISTS fruit"])
        options = "" if page.language == "python" else "?placeholders=question"
        results.append(run(page, command, folder, server + options))
    return all(results)


def failing(pages: list[Page], root: Path, go: list[str]) -> list[str]:
    """Run the programs of the manual in `root` on today's build, and return the paths of those that fail."""
    paths = []
    with started("postgres", [*CLUSTER, "picodata", "1"]) as server:
        for page in pages:
            with tempfile.TemporaryDirectory() as folder:
                if not passes(page, root, Path(folder), go, server):
                    paths.append(page.path)
    return paths


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--go", default="go", type=shlex.split, help="the command that runs Go")
    parser.add_argument("pages", nargs="*", help="all without one")
    asked = parser.parse_args()
    if unknown := set(asked.pages) - {page.path for page in PAGES}:
        parser.error(f"no program is listed for {', '.join(unknown)}")
    if faults := list(untested()):
        sys.exit("\n".join(faults))
    pages = [page for page in PAGES if not asked.pages or page.path in asked.pages]
    return 1 if failing(pages, ROOT, asked.go) else 0


if __name__ == "__main__":
    sys.exit(main())
