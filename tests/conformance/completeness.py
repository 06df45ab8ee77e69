"""Checks that the cases name every option, every kind of error and every type of value."""

from __future__ import annotations

import re

import notation
from case_files import Case
from protocol import KINDS, ROOT, constants

# The statuses of the C interface that no case can expect, with the reason.
NOT_PROVOKED = {
    "ok": "it is no error",
    "internal": "it is a bug of the library",
    "null_pointer": "only C can pass one: ffi-tests/null.c",
    "buffer_too_small": "only C passes buffers: ffi-tests/bulk.c",
}

# Options of a node: tests/program/monitor.rs has `monitor`, and tests/limits `quota` and `storage`.
TESTED_ELSEWHERE = {"monitor", "quota", "storage"}


def options() -> set[str]:
    """Return the names in the tables of options, which no public interface lists."""
    source = "".join(path.read_text(encoding="utf-8") for path in (ROOT / "src/config").rglob("*.rs"))
    return set(re.findall(r'\b(?:entry|field!|words!|ignored!|of_node!)\(\s*"(\w+)"', source))


def gaps(cases: list[Case]) -> list[str]:
    steps = [step for case in cases for step in case.steps]
    opened = [step for step in steps if step.verb in ("open", "connect")]
    named = {name for step in opened if step.expected == "ok" for name in re.findall(r"(?:^|[&?])(\w+)=", step.text)}
    kinds = {kind for step in steps for kind in re.findall(r"\berror (\w+) ", step.expected)}
    plain = [step for step in steps if step.verb == "query" or "{" not in step.values]
    sent = {word.partition(":")[0] for step in plain for word in notation.words(step.values)}
    read = [step.expected for step in plain if step.verb == "query" and not re.match(r"ok|error|no rows", step.expected)]
    received = {word.partition(":")[0] for rows in read for word in notation.words(rows)}
    # Only a parameter of Rust, C and Python is `typed`: tests/postgres/own_types.rs, and test_beside_psycopg.py.
    types = set(constants("TYPE").values()) - {"typed"}
    missing = {
        # This also fails if `options` no longer finds a table.
        "src/config has no option {}, which a case sets": named - options(),
        "no case sets the option {}": options() - named - TESTED_ELSEWHERE,
        "no case expects the error kind {}": set(KINDS.values()) - kinds - set(NOT_PROVOKED),
        "no case sends a value of the type {}": types - sent,
        "no case reads a value of the type {}": types - received,
    }
    return [text.format(name) for text, names in missing.items() for name in sorted(names)]
