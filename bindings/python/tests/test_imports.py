"""The modules of the package import each other in no circle. Imports in functions and for type checkers count too."""

from __future__ import annotations

import ast
from graphlib import TopologicalSorter
from pathlib import Path

import pytest

SOURCE = Path(__file__).parents[1] / "src"
MODULES = {
    ".".join(path.relative_to(SOURCE).with_suffix("").parts).removesuffix(".__init__"): ast.parse(path.read_text())
    for path in (SOURCE / "quorate").rglob("*.py")
}
# A public attribute leads from an object to the one that has made it. Its type is all that a module may know of one above it.
OWNERS = {
    ("quorate.connection", "quorate.pool"): "pool",
    ("quorate.cursor", "quorate.connection"): "connection",
}


def imported(tree: ast.AST) -> set[str]:
    found: set[str] = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            found.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            assert node.module and not node.level, "imports name the whole module"
            names = (f"{node.module}.{alias.name}" for alias in node.names)
            found.update(name if name in MODULES else node.module for name in names)
    return found & MODULES.keys()


def test_imports_form_no_circle() -> None:
    graph = {name: {one for one in imported(tree) if (name, one) not in OWNERS} for name, tree in MODULES.items()}
    assert "quorate._session" in graph["quorate._many"]
    # Its CycleError names the modules.
    TopologicalSorter(graph).prepare()


@pytest.mark.parametrize(("module", "owner"), OWNERS)
def test_a_module_knows_its_owner_only_as_the_type_of_an_attribute(module: str, owner: str) -> None:
    at_run_time = [node for node in MODULES[module].body if not ast.unparse(node).startswith("if TYPE_CHECKING:")]
    assert owner not in imported(ast.Module(at_run_time, []))

    def private(tree: ast.AST) -> set[str]:
        methods = (node.name for node in ast.walk(tree) if isinstance(node, ast.FunctionDef))
        return {name for name in methods if name.startswith("_") and not name.endswith("__")}

    below, reached = set(), imported(ast.Module(at_run_time, [])) | {module}
    while reached - below:
        below |= reached
        reached = {one for name in below for one in imported(MODULES[name]) if (name, one) not in OWNERS}
    only_above = private(MODULES[owner]).difference(*(private(MODULES[name]) for name in below))
    used = {node.attr for node in ast.walk(MODULES[module]) if isinstance(node, ast.Attribute)}
    assert not used & only_above
