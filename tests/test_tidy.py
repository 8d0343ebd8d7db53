"""Check that the package has docstrings and type annotations. There is no list of exceptions."""

from __future__ import annotations

import ast
import inspect
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from fusee.io.disk.write_methods import sync_file

if TYPE_CHECKING:
    from collections.abc import Iterator

ROOT = Path(__file__).parent.parent
pytestmark = pytest.mark.style
Function = ast.FunctionDef | ast.AsyncFunctionDef


PRODUCT = sorted((ROOT / "fusee").rglob("*.py"))


def named(path: Path) -> str:
    return str(path.relative_to(ROOT))


def functions_in(tree: ast.AST) -> list[Function]:
    return [node for node in ast.walk(tree) if isinstance(node, Function)]


def decorators_of(function: Function) -> set[str]:
    return {ast.unparse(node).rpartition(".")[2] for node in function.decorator_list}


Classes = dict[str, list[ast.ClassDef]]
"""By name; two modules may use one name."""


def classes_of(paths: list[Path]) -> Classes:
    found: Classes = {}
    for path in paths:
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.ClassDef):
                found.setdefault(node.name, []).append(node)
    return found


def told_by_base(owner: ast.ClassDef, method: str, classes: Classes) -> bool:
    """Whether a base class documents the method: an override inherits its words."""
    names = [ast.unparse(base).partition("[")[0].rpartition(".")[2] for base in owner.bases]
    for found in [base for name in names for base in classes.get(name, ())]:
        if found is owner:
            continue
        for node in found.body:
            if isinstance(node, Function) and node.name == method and ast.get_docstring(node):
                return True
        if told_by_base(found, method, classes):
            return True
    return False


def undocumented(source: str, classes: Classes | None = None) -> list[str]:
    tree = ast.parse(source)
    found = [] if ast.get_docstring(tree) else ["module has no docstring"]
    known = classes or {}

    def visit(body: list[ast.stmt], owner: ast.ClassDef | None) -> Iterator[str]:
        for node in body:
            if isinstance(node, ast.If):
                yield from visit(node.body + node.orelse, owner)
            if not isinstance(node, ast.ClassDef | Function) or node.name.startswith("_"):
                continue
            if isinstance(node, Function) and decorators_of(node) & {"overload", "setter"}:
                continue
            told = owner is not None and told_by_base(owner, node.name, known)
            if not ast.get_docstring(node) and not told:
                yield f"line {node.lineno}: {node.name} has no docstring"
            if isinstance(node, ast.ClassDef):
                yield from visit(node.body, node)

    return found + list(visit(tree.body, None))


def unannotated(source: str) -> list[str]:
    tree = ast.parse(source)
    bound = {
        id(function): "staticmethod" not in decorators_of(function)
        for node in ast.walk(tree)
        if isinstance(node, ast.ClassDef)
        for function in node.body
        if isinstance(function, Function)
    }
    found: list[str] = []
    for function in functions_in(tree):
        spec = function.args
        arguments = spec.posonlyargs + spec.args
        arguments = arguments[1:] if bound.get(id(function)) else arguments
        arguments = arguments + spec.kwonlyargs + [a for a in (spec.vararg, spec.kwarg) if a]
        missing = [argument.arg for argument in arguments if argument.annotation is None]
        missing += [] if function.returns is not None else ["return"]
        found += [f"line {function.lineno}: {function.name}: {name}" for name in missing]
    return found


@pytest.fixture(scope="module")
def product_classes() -> Classes:
    return classes_of(PRODUCT)


@pytest.mark.parametrize("path", PRODUCT, ids=named)
def test_everything_public_says_what_it_is_for(path: Path, product_classes: Classes) -> None:
    assert undocumented(path.read_text(), product_classes) == []


@pytest.mark.parametrize("path", PRODUCT, ids=named)
def test_every_function_is_annotated(path: Path) -> None:
    assert unannotated(path.read_text()) == []


def test_the_checks_see_what_they_are_for() -> None:
    source = "class Run:\n    def stop(self, now, *rest: int): ...\n    def _quiet(self): ...\n"
    assert undocumented(source) == [
        "module has no docstring",
        "line 1: Run has no docstring",
        "line 2: stop has no docstring",
    ]
    base = ast.parse('class Base:\n    def stop(self):\n        """Stop."""').body[0]
    assert isinstance(base, ast.ClassDef)
    told = undocumented(source.replace("Run:", "Run(Base):"), {"Base": [base]})
    assert "line 2: stop has no docstring" not in told

    assert unannotated(source) == [
        "line 2: stop: now",
        "line 2: stop: return",
        "line 3: _quiet: return",
    ]


def plain_flushes(source: str) -> list[int]:
    """Return the lines that use a flush which is not durable on macOS."""
    return [
        node.lineno
        for node in ast.walk(ast.parse(source))
        if (isinstance(node, ast.Attribute) and node.attr in ("fsync", "fdatasync"))
        or (isinstance(node, ast.alias) and node.name in ("fsync", "fdatasync"))
    ]


def test_only_the_module_that_knows_each_system_flushes_files() -> None:
    flushing = [path for path in PRODUCT if plain_flushes(path.read_text())]

    assert flushing == [Path(inspect.getfile(sync_file))], "use sync_file"
    assert plain_flushes("import os\nos.fsync(3)\nfrom os import fdatasync") != []
