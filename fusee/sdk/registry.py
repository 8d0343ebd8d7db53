"""The workflows that an engine was opened with, by name and version."""

import inspect
import sys
from collections.abc import Iterable
from typing import Any

from fusee.base.errors import UnknownWorkflow
from fusee.base.language import open_option
from fusee.base.logging import logger
from fusee.base.version_order import follows, in_order, newest_versions, unordered_text
from fusee.record.kinds import QueueOptions, QueueRule
from fusee.record.schedules import SCHEDULE_WORKFLOW
from fusee.sdk.limits import LimitOption, rules_of, uses_of
from fusee.sdk.step import limits_among
from fusee.sdk.workflow import Workflow
lazy from fusee.api.code_types import CodeTypes
lazy from fusee.base.diagnostics.entry import Finding
lazy from fusee.sdk.interceptors import Interceptor, InterceptorChain
lazy from fusee.sdk.queues import rules_of_queues
lazy from fusee.sdk.schedules import workflow_v1

LOGGER = logger("fusee")


class Registry:
    """The workflows that an engine was opened with. A name may have several versions."""

    def __init__(
        self,
        workflows: Iterable[Workflow[Any, Any]],
        limits: LimitOption = (),
        queues: Iterable[object] = (),
        interceptors: Iterable[Interceptor] = (),
    ) -> None:
        self.interceptors = chain_of(interceptors)
        self.declared_types: list[CodeTypes] = []
        """The types of code that has no annotations, because it is in a host's program."""
        self.mistakes: dict[Workflow[Any, Any], Finding] = {}
        """What the opening has found in the source of workflows."""
        self._by_name: dict[str, dict[str, Workflow[Any, Any]]] = {}
        self._chosen: dict[tuple[str, str | None], list[str]] = {}
        if not isinstance(workflows, Iterable):  # pyright: ignore[reportUnnecessaryIsInstance]
            raise TypeError(f"workflows={workflows!r}: pass a list of workflows")
        for workflow in workflows:
            if not isinstance(workflow, Workflow):  # pyright: ignore[reportUnnecessaryIsInstance]
                raise TypeError(
                    "workflows=[...] takes functions decorated with @fusee.workflow, not "
                    f"{workflow!r}"
                )
            if workflow.name == SCHEDULE_WORKFLOW:
                raise ValueError(f"the name {workflow.name!r} is reserved; choose another name=")
            _ = workflow.signature  # Resolves names that were undefined at `@workflow`.
            versions = self._by_name.setdefault(workflow.name, {})
            other = versions.get(workflow.version)
            if other is not None and other.fn is not workflow.fn:
                raise ValueError(
                    f"two workflows are registered as {workflow.name}@{workflow.version}: give one "
                    "of them another name= or version="
                )
            versions[workflow.version] = workflow
        scopes = [getattr(inspect.unwrap(one.fn), "__globals__", {}) for one in self]
        distinct = {id(scope): scope for scope in scopes}.values()
        in_modules = [value for scope in distinct for value in list(scope.values())]
        self.limits = rules_of([*uses_of(limits, "limits"), *limits_among(in_modules)])
        """The definitions of the limits that are known before any step runs."""
        self.queues: list[QueueRule] = []
        """The queues that were passed, that a workflow has, or that are globals of its module."""
        self.default_queues: dict[tuple[str, str], QueueOptions] = {
            (one.name, one.version): one.queue.options for one in self if one.queue is not None
        }
        if queues or "fusee.sdk.queues" in sys.modules:  # Otherwise no `Queue` exists.
            self.queues = rules_of_queues(queues, [*(one.queue for one in self), *in_modules])

    def __iter__(self) -> Any:
        return (w for versions in self._by_name.values() for w in versions.values())

    def find(self, name: str, version: str) -> Workflow[Any, Any] | None:
        """Return the workflow with this name and version, or None if it is not registered."""
        return (self._by_name.get(name) or self._built_in(name)).get(version)

    def _built_in(self, name: str) -> dict[str, Workflow[Any, Any]]:
        """Return the versions of a workflow of Fusee itself. An engine without code runs none."""
        if name != SCHEDULE_WORKFLOW or self.is_empty:
            return {}
        return {workflow_v1.schedule.version: workflow_v1.schedule}

    def check_known(self, name: str) -> None:
        """Raise `UnknownWorkflow` unless some version of a name is registered."""
        if name not in self._by_name and not self._built_in(name):
            known = ", ".join(sorted(self._by_name)) or "none"
            raise UnknownWorkflow(
                f"no workflow {name!r} is registered (registered: {known}): pass it to "
                + open_option("workflows")
            )

    def newest(self, name: str, passed: str | None = None) -> Workflow[Any, Any]:
        """Return the newest version of a name. Raises `UnknownWorkflow`.

        `passed` is the version of the function that the caller has given. If it is registered, only
        a version that is known to follow it takes its place.
        """
        return self._newest(name, passed)[0]

    def choose(
        self, name: str, passed: str | None = None, *, error: type[Exception] | None = None
    ) -> Workflow[Any, Any]:
        """Like `newest`, for a start. A tie holds the calling run, or else raises `error`."""
        workflow, tied = self._newest(name, passed)
        if len(tied) > 1:
            text = unordered_text(name, tied, workflow.version)
            LOGGER.diagnose("unordered-versions", "%s", text, subject=(name, *tied), error=error)
        return workflow

    def _newest(self, name: str, passed: str | None) -> tuple[Workflow[Any, Any], list[str]]:
        """Also return all the versions that no other one is known to follow."""
        versions = self._by_name.get(name) or self._built_in(name)
        key = name, passed if passed in versions else None
        if key not in self._chosen:
            self.check_known(name)
            self._chosen[key] = _newest_from(list(versions), key[1])
        return versions[self._chosen[key][-1]], self._chosen[key]

    @property
    def is_empty(self) -> bool:
        """Whether no workflow is registered."""
        return not self._by_name

    @property
    def code(self) -> list[tuple[str, str]]:
        """The names and versions of the user's workflows."""
        return [(name, version) for name, versions in self._by_name.items() for version in versions]

    @property
    def runnable(self) -> list[tuple[str, str]]:
        """The names and versions for which `find` has a workflow, including the built-in ones."""
        return self.code if self.is_empty else [*self.code, (SCHEDULE_WORKFLOW, "1")]

    def versions(self, name: str) -> list[str]:
        """Return the registered versions of a name, the newest last."""
        return in_order(self._by_name.get(name, {}))


def chain_of(interceptors: Iterable[Interceptor]) -> InterceptorChain | None:
    """Check the argument `interceptors`, and return None if it is empty. Raises `TypeError`."""
    if not interceptors:
        return None
    return InterceptorChain(interceptors)


def _newest_from(versions: list[str], passed: str | None) -> list[str]:
    """Return the newest versions, or the newest from `passed` on."""
    if passed is not None:
        versions = [one for one in versions if one == passed or follows(one, passed)]
    return in_order(newest_versions(versions))
