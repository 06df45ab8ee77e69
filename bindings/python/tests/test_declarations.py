"""What ctypes is told of the library, against the header and against a C compiler."""

from __future__ import annotations

import ctypes
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

from quorate import _declarations

from clusters import ROOT

PRIVATE_HEADER = ROOT / "bindings/go/internal/capi/private.h"


def test_the_declarations_match_the_header() -> None:
    script = ROOT / "bindings/python/tools/declare.py"
    done = subprocess.run([sys.executable, script, "--check"], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr


def test_every_function_that_the_package_names_is_declared() -> None:
    exported = set((ROOT / "include/symbols.txt").read_text().split())
    sources = " ".join(file.read_text() for file in (ROOT / "bindings/python/src").rglob("*.py"))
    assert _declarations.FUNCTIONS.keys() == exported & set(re.findall(r"\w+", sources))


STRUCTURES = {
    "quorate_value": _declarations.Value,
    "quorate_value_data": _declarations.ValueData,
    "quorate_timestamp": _declarations.Timestamp,
    "quorate_result": _declarations.Result,
    "quorate_session_state": _declarations.SessionState,
    "quorate_sql": _declarations.Sql,
    "quorate_span": _declarations.Span,
}


def test_structures_have_the_layout_of_the_compiler(tmp_path: Path) -> None:
    source = ["#include <stdio.h>", "#include <stddef.h>", f'#include "{PRIVATE_HEADER}"', "int main(void) {"]
    expected = []
    for name, structure in STRUCTURES.items():
        source.append(f'printf("{name} %zu\\n", sizeof({name}));')
        expected.append(f"{name} {ctypes.sizeof(structure)}")
        fields: Any = structure._fields_
        for field in (one[0] for one in fields):
            source.append(f'printf("{name}.{field} %zu\\n", offsetof({name}, {field}));')
            expected.append(f"{name}.{field} {getattr(structure, field).offset}")
    source.append("return 0; }")
    (tmp_path / "layout.c").write_text("\n".join(source))
    program = tmp_path / "layout"
    subprocess.run(["cc", f"-I{ROOT / 'include'}", tmp_path / "layout.c", "-o", program], check=True)
    printed = subprocess.run([program], check=True, capture_output=True, text=True).stdout
    assert printed.split("\n")[:-1] == expected
