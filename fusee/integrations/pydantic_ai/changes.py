"""Notices what a step changes through a function: the tool's own, or one that `deps` holds.

A step gets a copy of the data in its context, but a function still reaches the workflow's objects.

While a tool with `durable=False` runs in parallel, such a change is reported instead of refused.
"""

import functools
import inspect
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from pydantic_ai.toolsets import FunctionToolset

from fusee.integrations.fingerprints import (
    captured,
    deep_fingerprints,
    fingerprints,
    first_change,
    warn_unrecorded,
)
from fusee.integrations.frameworks import diagnose
from fusee.integrations.pydantic_ai.deps import ALWAYS_SHARED, Classes, Unrecordable


@dataclass(frozen=True)
class ContextRules:
    """The options `shared`, with the classes that are always shared, and `strict_context`."""

    shared: Classes
    is_strict: bool

    def report(self, step: str, changed: str) -> None:
        """Warn about a change that the journal lacks, or refuse it if the rules are strict."""
        if self.is_strict:
            raise _refusal(step, changed)
        warn_unrecorded(f"step {step!r}", changed)

    def report_difference(self, step: str, difference: str) -> None:
        """Warn that a step does not behave as in a plain agent, or refuse that if strict."""
        if self.is_strict:
            raise Unrecordable(f"The step {step!r} {difference}.")
        diagnose(
            "agent-differs",
            f"step {step!r} {difference}",
        )


def function_tools(agent: Any) -> list[tuple[str, int]]:
    """Return the name and the identity of each function tool in an agent's static toolsets."""
    leaves: list[Any] = []
    for toolset in getattr(agent, "toolsets", ()):
        toolset.apply(leaves.append)
    tools = [dict(leaf.tools) for leaf in leaves if FunctionToolset in leaf.__class__.__mro__]
    return [(name, id(tool.function)) for named in tools for name, tool in named.items()]


def has_workflow_tool(run: Any) -> bool:
    """Return whether the model's last answer calls a tool that runs as workflow code."""
    tools: dict[str, Any] = getattr(run.tool_manager, "tools", None) or {}
    calls = next((m.tool_calls for m in reversed(run.messages) if m.kind == "response"), ())
    called = [tools[call.tool_name].tool_def for call in calls if call.tool_name in tools]
    return any(tool.durable is False and not tool.sequential for tool in called)


def _refusal(step: str, changed: str) -> Unrecordable:
    return Unrecordable(
        f"The step {step!r} changed {changed}. A replay does not call the step again, so the "
        "change would be lost after a restart. Return the value instead, or make the change in an "
        "async tool with durable=False."
    )


def _held_by(function: Any, ignored: Classes) -> dict[str, Any]:
    is_builtin = inspect.isbuiltin(function)
    held = (
        {"the object whose method it is": function.__self__} if is_builtin else captured(function)
    )
    return {name: value for name, value in held.items() if not isinstance(value, ignored)}


class Watch:
    """The state before an attempt of what `tool` holds, and the functions among `in_context`."""

    def __init__(self, rules: ContextRules, tool: object, in_context: Iterable[Any]) -> None:
        self._rules, self._tool = rules, tool
        self._functions: list[Any] = [
            one for one in in_context if inspect.isroutine(one) or type(one) is functools.partial
        ]
        self._public, self._private = self._fingerprints()

    def _fingerprints(self) -> tuple[dict[str, Any], dict[str, Any]]:
        shared = self._rules.shared
        declared = shared[len(ALWAYS_SHARED) :]
        held = {} if self._tool is None else _held_by(self._tool, declared)
        public = {name: value for name, value in held.items() if not isinstance(value, shared)}
        for function in self._functions:
            name = getattr(getattr(function, "func", function), "__qualname__", "a partial")
            values = held.setdefault(f"what {name} in its context holds", [])
            values.extend(_held_by(function, declared).values())
        return fingerprints(public), deep_fingerprints(held)

    def check(self, step: str, *, is_alone: bool = True) -> None:
        """Refuse a change of the tool's public state if it ran alone, and report any other."""
        public, private = self._fingerprints()
        if changed := first_change(self._public, public):
            if is_alone:
                raise _refusal(step, changed)
            self._rules.report_difference(
                step,
                f"or a parallel tool with durable=False changed {changed}. A step's change is lost "
                "after a restart. Give the other tool sequential=True, so that Fusee can tell",
            )
        elif changed := first_change(self._private, private):
            self._rules.report(step, changed)
