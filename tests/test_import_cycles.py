"""The modules of these packages import each other without cycles, lazy imports included."""

import ast
from graphlib import CycleError, TopologicalSorter
from pathlib import Path

import pytest

import fusee

ROOT = Path(fusee.__file__).parent
PACKAGES = (
    "engine",
    "executor",
    "admin",
    "client",
    "runtime",
    "embed",
    "server",
    "worker",
    "step_worker",
    "integrations",
    "io",
    "journal",
)
SDK_BACK_REFERENCES = {
    "activation": (
        "context",
        "ops.children",
        "ops.completion",
        "ops.conditions",
        "ops.later_calls",
        "ops.map_items",
        "ops.patches",
        "ops.races",
        "ops.repeated_updates",
        "ops.signal_handlers",
        "ops.updates",
    ),
    "workflow": ("context", "ops.children"),
}
"""The modules that may name `Activation` or `Workflow` in annotations. The parts of an activation
use so much of it that a protocol would repeat the class, and `ctx.child` takes a workflow."""


def sources_of(package: str) -> dict[str, str]:
    sources = {}
    for path in (ROOT / package).rglob("*.py"):
        name = ".".join(path.relative_to(ROOT.parent).with_suffix("").parts)
        sources[name.removesuffix(".__init__")] = path.read_text()
    return sources


def check_no_cycle(sources: dict[str, str]) -> None:
    """Raise `CycleError`, which lists the modules of a cycle."""
    graph: dict[str, set[str]] = {name: set() for name in sources}
    for name, source in sources.items():
        for node in ast.walk(ast.parse(source)):
            if isinstance(node, ast.Import):
                graph[name].update(alias.name for alias in node.names)
            elif isinstance(node, ast.ImportFrom):
                assert not node.level, f"{name} has a relative import"
                for alias in node.names:
                    submodule = f"{node.module}.{alias.name}"
                    graph[name].add(submodule if submodule in sources else node.module)
    TopologicalSorter(graph).prepare()


@pytest.mark.parametrize("package", PACKAGES)
def test_a_package_has_no_import_cycle(package):
    sources = sources_of(package)
    assert sources
    check_no_cycle(sources)


def test_only_the_listed_annotations_form_cycles_in_the_sdk():
    sources = sources_of("sdk")
    for target, users in SDK_BACK_REFERENCES.items():
        line = f"lazy from fusee.sdk.{target} import {target.title()}"
        for name in (f"fusee.sdk.{user}" for user in users):
            assert f"{line}\n" in sources[name]
            sources[name] = sources[name].replace(f"{line}\n", "")

    check_no_cycle(sources)


def test_a_lazy_import_from_core_to_its_users_is_a_cycle():
    sources = sources_of("engine")
    sources["fusee.engine.core"] += "lazy from fusee.engine import roles\n"
    with pytest.raises(CycleError):
        check_no_cycle(sources)
