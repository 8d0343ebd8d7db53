"""The modules of `fusee.engine` import each other without cycles, type-only imports included."""

import ast
from graphlib import CycleError, TopologicalSorter
from pathlib import Path

import pytest

import fusee.engine

PACKAGE = Path(fusee.engine.__file__).parent


def engine_sources() -> dict[str, str]:
    sources = {}
    for path in PACKAGE.rglob("*.py"):
        name = ".".join(path.relative_to(PACKAGE.parents[1]).with_suffix("").parts)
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


def test_the_engine_has_no_import_cycle():
    check_no_cycle(engine_sources())


def test_a_type_only_import_from_core_to_its_users_is_a_cycle():
    sources = engine_sources()
    sources["fusee.engine.core"] += "if TYPE_CHECKING:\n    from fusee.engine import lifecycle\n"
    with pytest.raises(CycleError):
        check_no_cycle(sources)
