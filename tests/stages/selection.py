"""Which tests run at another time than the rest of their program. Run it to list those that run alone."""

from __future__ import annotations

import itertools
import re
from collections.abc import Sequence
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# For each language: the files of its tests, and a function with its name and body.
SOURCES = {
    ".rs": (("src/**/*.rs", "tests/**/*.rs"), r"^( *)((?:#\[.*\]\n *)*)(?:pub\S* )?fn (\w+)(?s:.*?)\n\1\}\n"),
    ".py": (("bindings/python/tests/test_*.py",), r"^()()def (\w+).*\n(?:(?:[ )].*)?\n)*"),
    ".go": (("bindings/go/**/*_test.go",), r"^()()func (?:\(.*?\) )?(\w+)(?s:.*?)\n\}\n"),
}
# An assertion that something has taken less than a time.
TIME = r"(?:\.elapsed\(\)|\b(?:took|elapsed|waited|time|late))"
UPPER_BOUND = {
    ".rs": rf"assert!\([^;]*?(?:{TIME} <=? |\.contains\(&\w*{TIME})",
    ".py": rf"assert .*(?:(?:monotonic|perf_counter)\(\) - \w+\)?|{TIME}) <=? ",
    ".go": rf"(?:time\.Since\(\w+\)|{TIME}) >=? ",
}

Test = tuple[str, str]


def timed_in(text: str, suffix: str) -> list[str]:
    """Return the tests of a file that assert an upper bound of time, also through a function of that file."""
    if not re.search(UPPER_BOUND[suffix], text):
        return []
    functions = list(re.finditer(SOURCES[suffix][1], text, re.MULTILINE))
    timed = {one[3] for one in functions if re.search(UPPER_BOUND[suffix], one[0])}
    while callers := {one[3] for one in functions if timed & set(re.findall(r"(\w+)\(", one[0]))} - timed:
        timed |= callers
    return [one[3] for one in functions if one[3] in timed and ("#[test]" in one[2] or one[3].startswith(("test_", "Test")))]


@cache
def tests(section: str, suffix: str) -> list[Test]:
    """Return the file and the name of each test of a section of `selection.txt`, in one language."""
    found, current = [], ""
    for line in (Path(__file__).parent / "selection.txt").read_text("utf-8").splitlines():
        if line.startswith("["):
            current = line.strip("[]")
        elif line and not line.startswith("#") and current == section:
            file, name = line.split()
            if not re.search(rf"\b{name.rpartition('::')[2]}\b", (ROOT / file).read_text("utf-8")):
                raise SystemExit(f"tests/stages/selection.txt: {file} has no test {name}")
            found += [(file, name)] if file.endswith(suffix) else []
    if section == "alone":
        for path in sorted(path for pattern in SOURCES[suffix][0] for path in ROOT.glob(pattern)):
            found += [(str(path.relative_to(ROOT)), name) for name in timed_in(path.read_text("utf-8"), suffix)]
    return found


def names(section: str, suffix: str, files: Sequence[str] = ("",)) -> list[str]:
    return sorted({name for file, name in tests(section, suffix) if file.startswith(tuple(files))})


def filters(chosen: Sequence[str]) -> str:
    # Without any name, a program would run all its tests.
    return " ".join(chosen or ["no-test-has-this-name"])


def rust_only(section: str, files: Sequence[str] = ("",)) -> str:
    return filters(names(section, ".rs", files))


def rust_in_both(one: str, other: str) -> str:
    """Return the filters for the tests that are left out by `rust_without` of either section, because of the other."""
    pairs = itertools.product(names(one, ".rs"), names(other, ".rs"))
    return filters(sorted({max(pair, key=len) for pair in pairs if pair[0] in pair[1] or pair[1] in pair[0]}))


def rust_without(*sections: str) -> str:
    return " ".join(f"--skip {name}" for section in sections for name in names(section, ".rs"))


def python_alone() -> str:
    """Return an expression for pytest's -k."""
    return " or ".join(names("alone", ".py"))


def go_alone() -> str:
    """Return a pattern for -run and -skip."""
    return "|".join(names("alone", ".go"))


def go_alone_folders() -> str:
    return " ".join(sorted({str(Path(file).parent) for file, _ in tests("alone", ".go")}))


if __name__ == "__main__":
    for suffix in SOURCES:
        print(*(" ".join(test) for test in tests("alone", suffix)), sep="\n")
