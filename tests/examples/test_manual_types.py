"""mypy and pyright accept every Python example of the manual, in their default modes.

Each example becomes a module, and each checker runs once on all of them. A fragment is the body of
an async function. It takes the names that it does not define from the scripts of its page, from the
tutorial's shop or from Fusee; any other name has the type `Any`. Code for other engines is left
out. So are the tabs that show `examples/manual/`, which `make types` checks.
"""

from __future__ import annotations

import builtins
import json
import re
import subprocess
import symtable
import sys
import textwrap
from pathlib import Path

import pytest

import fusee
import fusee.testing
from tests.examples.test_manual import EXAMPLES, SCRIPTS, SHOP, Example
from tests.support.children import ROOT

pytestmark = pytest.mark.manual

PLAIN_LIST = """\
from fusee import Context, Engine, workflow
from fusee.testing import Replayer, Simulator
@workflow
async def first(ctx: Context, number: int) -> str: return ""
@workflow
async def second(ctx: Context) -> int: return 1
workflows = [first, second]
Engine.open(":memory:", workflows=workflows), Simulator(workflows), Replayer(workflows)
"""
WRONG = """\
from fusee.testing import Simulator
Simulator([print])
"""
WRONG_FRAGMENT = 'print("first")\nawait engine.start(checkout, "id", "no order")\n'
READERS_MODULES = {"chat_views": "worker: object = None\n"}
"""The modules of the reader's own application that an example imports."""
MYPY_CONFIG = f"""\
[mypy]
mypy_path = {ROOT}
cache_dir = /dev/null
check_untyped_defs = True
# A fragment may leave out a function's body.
disable_error_code = empty-body
[mypy-fusee.*]
ignore_errors = True
# The agent frameworks import these. They are large, and no example names their types.
[mypy-openai.*,mcp.*,mcp_types.*]
follow_imports = skip
"""
MYPY_ERROR = re.compile(r"^(\w+)\.py:(\d+): error: (.*)", re.MULTILINE)


def is_for_another_engine(example: Example) -> bool:
    return example.page.startswith("from-") and not re.search(r"\b(ctx|fusee)\b", example.code)


def module_of(example: Example) -> str:
    return "shop" if example is SHOP else "page_" + re.sub(r"\W", "_", str(example))


def defined_names(code: str) -> set[str]:
    symbols = symtable.symtable(code, "example", "exec").get_symbols()
    return {one.get_name() for one in symbols if one.is_assigned() or one.is_imported()}


def global_names(table: symtable.SymbolTable) -> set[str]:
    own = {one.get_name() for one in table.get_symbols() if one.is_global() and one.is_referenced()}
    return own.union(*map(global_names, table.get_children()))


def declaration_of(name: str, fragment: Example) -> str:
    """Return the line that defines a name for a fragment."""
    if name in ("ctx", "engine"):
        return f"{name}: fusee.{'Context' if name == 'ctx' else 'Engine'} = cast(Any, None)"
    scripts = [one for one in SCRIPTS if one.page == fragment.page]
    if name.islower():  # Other pages have their own idea of a class such as `Order`.
        scripts.append(SHOP)
    for script in scripts:
        if name in defined_names(script.code):
            return f"from {module_of(script)} import {name}"
    for package in (fusee, fusee.testing):
        if name in package.__all__:
            return f"from {package.__name__} import {name}"
    if name in sys.stdlib_module_names:
        return f"import {name}"
    return f"from elsewhere import {name}  # type: ignore"


def source_of(example: Example) -> str:
    """Return a module that ends with the lines of the example."""
    if not example.is_fragment:
        return example.code
    function = "async def fragment() -> Any:\n" + textwrap.indent(example.code, "    ")
    names = global_names(symtable.symtable(function, "fragment", "exec"))
    unknown = sorted(names - {*vars(builtins), "Any", "fusee"})
    lines = ["from typing import Any, cast", "import fusee"]
    return "\n".join([*lines, *(declaration_of(name, example) for name in unknown), function])


def complaints(folder: Path, examples: list[Example]) -> dict[str, list[str]]:
    """Run both checkers, and return the errors of each as "page:line: text"."""
    modules = {module_of(example): example for example in examples}
    for name, example in modules.items():
        (folder / f"{name}.py").write_text(source_of(example))
    for name, source in READERS_MODULES.items():
        (folder / f"{name}.py").write_text(source)
    (folder / "mypy.ini").write_text(MYPY_CONFIG)
    pyright_config = {"typeCheckingMode": "standard", "extraPaths": [str(ROOT)]}
    (folder / "pyrightconfig.json").write_text(json.dumps(pyright_config))

    def output_of(*command: str) -> str:
        done = subprocess.run(
            [sys.executable, "-m", *command],
            cwd=folder,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode in (0, 1), done.stdout + done.stderr
        return done.stdout

    def located(module: str, line: int | str, text: str) -> str:
        example = modules[module]
        added = source_of(example).count("\n") - example.code.count("\n")
        return f"{example.page}:{example.line + int(line) - added}: {text}"

    report = json.loads(output_of("pyright", "--outputjson", "--pythonpath", sys.executable))
    return {
        "mypy": [located(*error) for error in MYPY_ERROR.findall(output_of("mypy", "."))],
        "pyright": [
            located(Path(one["file"]).stem, one["range"]["start"]["line"] + 1, one["message"])
            for one in report["generalDiagnostics"]
            if one["severity"] == "error"
        ],
    }


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.style
def test_type_checkers_accept_the_manual_and_refuse_planted_errors(tmp_path: Path) -> None:
    pytest.importorskip("mypy")
    pytest.importorskip("pyright")
    added = [
        Example("plain list", 0, PLAIN_LIST, is_fragment=False, output=None),
        Example("planted", 0, WRONG, is_fragment=False, output=None),
        Example("planted", 10, WRONG_FRAGMENT, is_fragment=True, output=None),
    ]
    ours = [example for example in EXAMPLES if not is_for_another_engine(example)]

    found = complaints(tmp_path, [*ours, *added])

    errors = [f"{checker}: {line}" for checker, lines in found.items() for line in lines]
    assert "\n".join(error for error in errors if ": planted:" not in error) == ""
    for lines in found.values():
        assert {line.partition(": ")[0] for line in lines} == {"planted:2", "planted:12"}
