"""Which code a run gets: workflows by name and version, and how a run is loaded."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any

from fusee.base.errors import UnknownWorkflow
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.version import __version__
from fusee.engine.listing import NO_CODE
from fusee.engine.messages import stage
from fusee.engine.run import Held
from fusee.record.kinds import Started
from fusee.sdk.activation import Activation, LegacyActivation
from fusee.sdk.workflow import Workflow

if TYPE_CHECKING:
    from fusee.engine.core import Core
    from fusee.engine.program import Program
    from fusee.engine.run import Run
    from fusee.journal.machine import Machine
    from fusee.journal.texts import RunFacts
    from fusee.sdk.search import Described


class Registry:
    """The workflows an engine was opened with. Several versions of a name may be registered."""

    def __init__(self, workflows: Iterable[Workflow[Any, Any]]) -> None:
        self._by_name: dict[str, dict[str, Workflow[Any, Any]]] = {}
        if not isinstance(workflows, Iterable):  # pyright: ignore[reportUnnecessaryIsInstance]
            raise TypeError(f"workflows={workflows!r}: pass a list of workflows")
        for workflow in workflows:
            if not isinstance(workflow, Workflow):  # pyright: ignore[reportUnnecessaryIsInstance]
                raise TypeError(
                    "workflows=[...] takes functions decorated with @fusee.workflow, not "
                    f"{workflow!r}"
                )
            _ = workflow.signature  # Resolves names that were undefined at `@workflow`.
            versions = self._by_name.setdefault(workflow.name, {})
            other = versions.get(workflow.version)
            if other is not None and other.fn is not workflow.fn:
                raise ValueError(
                    f"two workflows are registered as {workflow.name}@{workflow.version}: give one "
                    "of them another name= or version="
                )
            versions[workflow.version] = workflow

    def __iter__(self) -> Any:
        return (w for versions in self._by_name.values() for w in versions.values())

    def find(self, name: str, version: str) -> Workflow[Any, Any] | None:
        """Return the workflow a run started with, None when it is not registered."""
        return self._by_name.get(name, {}).get(version)

    def newest(self, name: str) -> Workflow[Any, Any]:
        """Return the highest version of a name. Raises `UnknownWorkflow`."""
        versions = self._by_name.get(name)
        if not versions:
            known = ", ".join(sorted(self._by_name)) or "none"
            raise UnknownWorkflow(
                f"no workflow {name!r} is registered (registered: {known}): pass it to "
                "Engine.open(workflows=[...])"
            )
        return versions[max(versions, key=_version_order)]

    @property
    def is_empty(self) -> bool:
        """Whether the engine runs no code at all."""
        return not self._by_name

    @property
    def code(self) -> list[tuple[str, str]]:
        """The names and versions for which `find` has a workflow."""
        return [(name, version) for name, versions in self._by_name.items() for version in versions]

    def versions(self, name: str) -> list[str]:
        """Return the registered versions of a name."""
        return sorted(self._by_name.get(name, {}), key=_version_order)


def _version_order(version: str) -> tuple[tuple[int, int | str], ...]:
    """Order "2" before "10": digits as numbers, the rest as text."""
    parts = version.replace("-", ".").split(".")
    return tuple((0, int(p)) if p.isdigit() else (1, p) for p in parts)


def _no_code(registry: Registry, run: Run, facts: RunFacts) -> Held:
    versions = ", ".join(registry.versions(facts.workflow)) or "none"
    return Held(
        NO_CODE,
        f"run {run.key} is of {facts.workflow}@{facts.version}, which is not registered "
        f"(registered versions: {versions}); open the engine with that version",
        is_meant=registry.is_empty,  # As by a command that only brings a signal.
    )


class Loader:
    """Loads the code of runs for one engine. Implements `sdk.activation.RunServices`."""

    def __init__(
        self,
        registry: Registry,
        core_of: Callable[[], Core],
        entropy: Callable[[int], bytes],
        python: str,
    ) -> None:
        """`core_of` returns the engine, which is made after its loader."""
        self._registry = registry
        self._core_of = core_of
        self.entropy = entropy
        self._python = python

    def load(self, run: Run, machine: Machine) -> Program | Held:
        """Return the code of a run before its first turn, or why the run is held."""
        facts = machine.facts
        workflow = self._registry.find(facts.workflow, facts.version)
        if workflow is None:
            return _no_code(self._registry, run, facts)
        if facts.format_level < NEWEST_LEVEL:
            return LegacyActivation(workflow, machine, run, self)
        return Activation(workflow, machine, run, self)

    def now_us(self) -> int:
        """Return the time of the group."""
        return self._core_of().log.now_us()

    def stage(self, run: Run, position: int, target_id: str, name: str, payload: bytes) -> None:
        """Add a signal for another run to the present turn."""
        stage(self._core_of(), run, position, target_id, name, payload)

    def begin_next(
        self,
        run: Run,
        search: Described,
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
        version: str | None,
    ) -> Callable[[], Started]:
        """Encode the arguments of the next run, and return a function that makes its start."""
        started, find = run.facts(), self._registry.find
        version = version or started.version
        # Of a version that is not here the next run says so, and waits for it.
        code = find(started.workflow, version) or find(started.workflow, started.version)
        assert code is not None, "the code that calls this is registered"
        payload = code.signature.check(args, kwargs)
        return lambda: Started(
            started.workflow,
            version,
            payload,
            started.request_id,
            self.now_us(),
            self._python,
            __version__,
            code.retention_s,
            search.attributes,
            started.trace_context,
            self._core_of().log.format_level,
        )
