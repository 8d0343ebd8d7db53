"""The copy of a `RunContext` that one attempt of a step gets.

A replay does not call the step, so nothing that the step does to its context may reach the run
unrecorded. Pydantic AI records events, enqueued messages and capability state in the step's result.
`usage` adds the usage to those, and `ContextCopy` refuses every other change.
"""

from __future__ import annotations

import copy
import dataclasses
from typing import TYPE_CHECKING, Any

from pydantic_ai import RunContext, RunUsage
from pydantic_ai.durable_exec._toolset import guard_run_context

from fusee.integrations.pydantic_ai.deps import Classes, as_recorded, check_unchanged, describe

if TYPE_CHECKING:
    from fusee.integrations.pydantic_ai.history import Watched


def _replace(context: RunContext[Any], **changes: Any) -> RunContext[Any]:
    """Do as `dataclasses.replace`, which is slow with so many fields."""
    twin = copy.copy(context)
    vars(twin).update(changes)
    return twin


class ContextCopy:
    """A copy of the run's context for one attempt, with the `deps` that the journal has.

    `messages` is None for a step that needs neither the run's messages nor its tool manager.
    """

    def __init__(
        self,
        live: RunContext[Any],
        recorded_deps: Any,
        shared: Classes,
        messages: list[Watched] | None,
        usage: RunUsage,
    ) -> None:
        self._shared = shared
        self._messages = [message.twin() for message in messages or ()]
        found: dict[int, Any] = {}
        described = describe(live.deps, "deps", shared, found, for_journal=True)
        describe(live.metadata, "metadata", shared, found)
        self.shared_objects = list(found.values())
        deps = copy.deepcopy(live.deps, found)
        if described != recorded_deps:
            deps = as_recorded(deps, recorded_deps, shared)
        copies: dict[str, Any] = {
            "deps": deps,
            "usage": usage,
            "messages": [one.message for one in self._messages],
            "metadata": copy.deepcopy(live.metadata, found),
            "model_settings": copy.copy(live.model_settings),
            "retries": dict(live.retries),
            "loaded_capability_ids": set(live.loaded_capability_ids),
            "discovered_tool_names": set(live.discovered_tool_names),
        }
        self.context = _replace(live, tool_manager=None, **copies)
        if messages is not None and (manager := live.tool_manager) and manager.ctx is not None:
            # The hooks of a call that a tool makes through the manager get the manager's context.
            unguarded = vars(self.context)
            self.context = guard_run_context(
                self.context, unit_noun="step", container_noun="workflow"
            )
            copies |= {k: v for k, v in vars(self.context).items() if v is not unguarded.get(k)}
            managed = _replace(manager.ctx, **copies)
            self.context.tool_manager = dataclasses.replace(manager, ctx=managed)
        self._given_messages = self.context.messages
        self._before = self._describe()

    def _describe(self) -> dict[str, Any]:
        return {
            "deps": describe(self.context.deps, "deps", self._shared, {}),
            "metadata": describe(self.context.metadata, "metadata", self._shared, {}),
        }

    def check(self, step: str) -> None:
        """Raise `Unrecordable` if the attempt has changed its copy."""
        for path, after in self._describe().items():
            check_unchanged(step, path, self._before[path], after)
        intact = [one.message for one in self._messages if one.is_unchanged()]
        check_unchanged(step, "messages", intact, self._given_messages)
