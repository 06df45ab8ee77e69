"""Compares today's tree with the last release. A difference passes only if differences.txt lists it. See README.md."""

from __future__ import annotations

import argparse
import re
import runpy
import sqlite3
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import griffe
from release import CHECKS, DIFFERENCES, ROOT, faults, listed, unpacked

sys.path.append(str(ROOT / "tests/manual"))

import programs

# The name of each thing that differs, and how it does.
Found = dict[str, str]
APIDIFF = "golang.org/x/exp/cmd/apidiff@v0.0.0-20261211212107-2c960c75c82f"


def manual(old: Path, new: Path) -> Found:
    """Build and run the programs of the release's manual, as its own list has them."""
    pages = [programs.Page(*page) for page in runpy.run_path(str(old / "tests/manual/programs.py"))["PAGES"]]
    return dict.fromkeys(programs.failing(pages, old, ["go"]), "its program fails")


def options(old: Path, new: Path) -> Found:
    def defaults(root: Path) -> dict[str, str]:
        rows = re.findall(r"(?m)^\| (`.*?) \|(.*?)\|.*\|$", (root / "docs/options.md").read_text("utf-8"))
        assert rows, "docs/options.md has no table of options"
        return {name: default.strip() for names, default in rows for name in re.findall(r"`(\w+)`", names)}

    return compare(defaults(old), defaults(new))


def declarations(header: str) -> dict[str, str]:
    """Return what a C header declares, by name: functions and types without the names of parameters, and constants."""
    without_includes = re.sub(r"(?m)^#include .*", "", header)
    text = subprocess.check_output(["cc", "-std=c11", "-E", "-dD", "-P", "-xc", "-"], input=without_includes, text=True)
    found = dict(re.findall(r"(?m)^#define (QUORATE_(?!VERSION)\w+)(.*)", text))
    text = " ".join(re.sub(r"(?m)^#.*", "", text).split())
    for body in re.findall(r"\benum \w* ?\{(.*?)\}", text):
        found.update(re.findall(r"(\w+) = ([^,]+)", body))
    # An enum may get more constants, and an inline function another body.
    text = re.sub(r"(\benum \w* ?)\{.*?\}", r"\1", text)
    braces = r"\{(?:[^{}]|\{(?:[^{}]|\{[^{}]*\})*\})*\}"
    text = re.sub(rf"\) {braces}", ");", text)
    for declaration in re.findall(rf"(?:[^;{{]|{braces})+", text):
        name = re.search(r"(quorate_\w+)(?:\)?\(|\s*$)", declaration) or re.search(r"struct (\w+) \{", declaration)
        assert name or not declaration.strip(), f"no name is found in {declaration}"
        if name and (fields := re.search(r"\{( size_t size;.*);", declaration)):
            # A struct that begins with its size may grow at its end.
            found.update({f"{name[1]}.{place}": field for place, field in enumerate(fields[1].split(";"))})
        elif name:
            without_names = re.sub(r"(?<=[ *])(?!quorate_)\w+(?=[,)])", "", declaration)
            found[name[1]] = found.get(name[1], "") + without_names
    return found


def c(old: Path, new: Path) -> Found:
    before, now = (declarations((root / "include/quorate.h").read_text("utf-8")) for root in (old, new))
    missed = set((old / "include/symbols.txt").read_text("utf-8").split()) - before.keys()
    if (private := old / "bindings/go/internal/capi/private.h").exists():
        missed -= declarations(private.read_text("utf-8")).keys()
    assert not missed, f"the declarations of {missed} were not understood"
    return compare(before, now)


def python(old: Path, new: Path) -> Found:
    before, now = (
        griffe.load("quorate", search_paths=[root / "bindings/python/src"], allow_inspection=False, resolve_aliases=True)
        for root in (old, new)
    )
    found: Found = {}
    for change in griffe.find_breaking_changes(before, now):
        parameters = [one.name for one in (change.old_value, change.new_value) if isinstance(one, griffe.Parameter)]
        found[change.obj.path + (f"({parameters[0]})" if parameters else "")] = change.kind.value
    return {path: kind for path, kind in found.items() if not is_of_sqlite3(path)}


def is_of_sqlite3(path: str) -> bool:
    """Return whether quorate.sqlite3 takes a name from the standard module, which griffe does not read."""
    module, _, name = path.rpartition(".")
    owners = {"": sqlite3, ".dbapi2": sqlite3, "._connection.Connection": sqlite3.Connection}
    is_own = name in ("connect", "Connection")
    return not is_own and any(module == f"quorate.sqlite3{end}" and hasattr(one, name) for end, one in owners.items())


def go(old: Path, new: Path) -> Found:
    module, exported = "github.com/quorate/quorate/bindings/go", str(old / "go.api")

    def apidiff(root: Path, *arguments: str) -> str:
        settings = [f"PKG_CONFIG_PATH={old}", f"CGO_CFLAGS=-I{root}/include"]
        command = ["env", *settings, "go", "run", APIDIFF, "-m", *arguments, module]
        return subprocess.check_output(command, cwd=root / "bindings/go", text=True)

    # Nothing is linked, and each tree has its own header, so pkg-config adds no flag.
    (old / "quorate.pc").write_text("Name: quorate\nDescription: -\nVersion: 0\n", "utf-8")
    apidiff(old, "-w", exported)
    lines = apidiff(new, "-incompatible", exported).splitlines()
    return {name: text for name, _, text in (line.removeprefix("- ").removeprefix("./").partition(": ") for line in lines)}


def rust(old: Path, new: Path) -> Found:
    command = ["cargo", "semver-checks", "--package", "quorate", "--baseline-root", str(old), "--release-type", "minor"]
    done = subprocess.run([*command, "--color", "never"], cwd=new, stdout=subprocess.PIPE, text=True)
    found = {}
    for lint, lines in re.findall(r"(?s)--- failure (\w+):.*?\nFailed in:\n((?:  [^\n]*\n)+)", done.stdout):
        for line in lines.splitlines():
            found[re.split(r",? (?:previously )?in (?:file )?/", line.strip())[0]] = lint
    assert bool(found) == bool(done.returncode), f"cargo semver-checks has failed:\n{done.stdout}"
    return found


def compare(before: dict[str, str], now: dict[str, str]) -> Found:
    changed = [name for name in before if now.get(name) != before[name]]
    return {name: f"was {before[name]!r}, is {now[name]!r}" if name in now else "is removed" for name in changed}


def main() -> None:
    run: dict[str, Callable[[Path, Path], Found]] = {one.__name__: one for one in (manual, options, c, python, go, rust)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("checks", nargs="+", choices=CHECKS)
    checks = parser.parse_args().checks
    allowed = listed(DIFFERENCES.read_text("utf-8"), (ROOT / "CHANGELOG.md").read_text("utf-8"))
    failures = []
    with unpacked() as old:
        for check in checks:
            found = run[check](old, ROOT)
            print(f"{check}: {len(found)} differences", flush=True)
            failures += faults(check, found, allowed[check])
    if failures:
        sys.exit("\n".join([*failures, f"The list is {DIFFERENCES.relative_to(ROOT)}."]))


if __name__ == "__main__":
    main()
