"""An engine saves exactly the modules that it may import later, and survives a deploy (LI-1)."""

import ast
import shutil
import subprocess
import sys
from functools import cache
from pathlib import Path

import pytest

import fusee
from fusee.runtime.late_imports import LATE_MODULES, METRICS_MODULES

ROOT = Path(fusee.__file__).parents[1]
TOOLS = ("cli", "testing")
"""A command imports what it needs before it opens an engine, and tests see no deploys."""
SET_UP = {
    "fusee.embed.arguments": "resolve_config _checked_cluster",
    "fusee.embed.engine": (
        "open __aenter__ _open backend_opener frontend health _health_monitor _serve_health"
    ),
    "fusee.embed.ignored_variables": "_settings_of_named_file",
    "fusee.embed.switches": "_read with_hang_switch",
    "fusee.embed.workflow_checks": "check_workflows",
    "fusee.host.session": "__init__ _create_engine _replay _serve _simulate",
    "fusee.host.workflows": "registry_of",
    "fusee.io.encryption.keys": "cipher_of",
    "fusee.runtime.backends.standalone": "check_deploy create_services",
    "fusee.runtime.lifecycle": "__init__",
    "fusee.worker.controller": "__init__",
    "fusee.runtime.service_list": "__init__ start _create_archive _create_metrics",
}
"""The functions that run only until an engine is open, or while an application mounts its pages."""
CALLED_ONLY_WITH = {("fusee.embed.engine", "_client"): "fusee.worker.backend"}
"""A module that is always loaded when the function imports anything."""


@cache
def imports_in(source):
    """Return each dotted name that a module imports, and the function that does it or None."""
    found = []

    def visit(node, function):
        if isinstance(node, ast.Import):
            found.extend((alias.name, function) for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            found.extend((f"{node.module}.{alias.name}", function) for alias in node.names)
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            function = function or node.name
        is_for_types = isinstance(node, ast.If) and getattr(node.test, "id", "") == "TYPE_CHECKING"
        for child in node.orelse if is_for_types else ast.iter_child_nodes(node):
            if not isinstance(child, ast.expr):
                visit(child, function)

    visit(ast.parse(source), None)
    return found


def loaded_with(name, sources, loaded=frozenset()):
    """Return the modules that the import of a dotted name adds to `loaded`."""
    seen, names = set(), [name]
    while names:
        if (name := names.pop()) not in seen and name not in loaded:
            seen.add(name)
            names.append(name.rpartition(".")[0])
            names += [one for one, function in imports_in(sources.get(name, "")) if not function]
    return seen & sources.keys()


def late_modules(sources):
    """Return the modules that an open engine may import, each with a place that does it."""
    at_open = loaded_with("fusee.embed.engine", sources)
    imports = [
        (module, function, name)
        for module, source in sources.items()
        for name, function in imports_in(source)
        if function and function not in SET_UP.get(module, "").split()
    ]
    # A public name is loaded at its first use. `Cluster` serves only to open an engine.
    homes = set(fusee._HOMES) - {"fusee.runtime.cluster"}
    imports += [("fusee", "__getattr__", home) for home in homes]
    late = {}
    for module, function, name in imports:
        if new := loaded_with(name, sources, at_open):
            new -= loaded_with(CALLED_ONLY_WITH.get((module, function), module), sources, at_open)
            late |= dict.fromkeys(new, f"{module}.{function}")
    return late


def unsaved(sources):
    """Return the late modules that are neither listed nor a package of a listed one."""
    listed = [f"{name}." for name in (*LATE_MODULES, *METRICS_MODULES)]
    late = late_modules(sources).items()
    return {name: by for name, by in late if not any(one.startswith(f"{name}.") for one in listed)}


@pytest.fixture(scope="module")
def sources():
    return read_sources()


def read_sources():
    paths = (path.relative_to(ROOT) for path in (ROOT / "fusee").rglob("*.py"))
    named = {".".join(path.with_suffix("").parts).removesuffix(".__init__"): path for path in paths}
    return {n: (ROOT / path).read_text() for n, path in named.items() if path.parts[1] not in TOOLS}


def test_every_module_that_an_open_engine_may_import_is_listed(sources):
    assert unsaved(sources) == {}, "add them to fusee/runtime/late_imports.py"


def test_every_listed_module_is_late(sources):
    assert {*LATE_MODULES, *METRICS_MODULES} - late_modules(sources).keys() == set()


def test_only_the_page_of_metrics_needs_the_modules_of_metrics(sources):
    without_the_page = {**sources, "fusee.admin.health.pages": ""}

    assert late_modules(without_the_page).keys() & set(METRICS_MODULES) == set()


def test_every_exempt_function_imports_something(sources):
    for module, functions in SET_UP.items():
        assert set(functions.split()) <= {function for _, function in imports_in(sources[module])}


@pytest.mark.parametrize(
    "statement", ["import fusee.new", "from fusee import new", "from fusee.new import name"]
)
def test_a_planted_import_is_found_with_the_modules_that_it_brings(sources, statement):
    planted = {
        **sources,
        "fusee.engine.gate": f"class Gate:\n  async def use(self):\n    if x:\n      {statement}",
        "fusee.new": "import fusee.helper\nif TYPE_CHECKING:\n  import fusee.types",
        "fusee.helper": "",
        "fusee.types": "",
    }

    assert unsaved(planted) == dict.fromkeys(["fusee.new", "fusee.helper"], "fusee.engine.gate.use")


@pytest.mark.real
def test_the_first_use_of_each_feature_works_after_the_package_was_removed(tmp_path):
    # Other processes write compiled modules meanwhile, under names that come and go.
    shutil.copytree(ROOT / "fusee", tmp_path / "fusee", ignore=shutil.ignore_patterns("*.pyc.*"))
    shutil.copy(ROOT / "tests/support/apps/deployed_app.py", tmp_path)
    shutil.copy(ROOT / "tests/support/waiting.py", tmp_path)

    output = subprocess.check_output(
        [sys.executable, "deployed_app.py"], cwd=tmp_path, text=True, timeout=300
    )

    assert output.splitlines() == [
        "scheduled: ['nightly']",
        "waits for a pool: True",
        "pages: [200, 200, 200, 200, 200]",
        "the same step process: True",
        "a new step process: ChildProcessError",
        "stopped: None",
    ]
