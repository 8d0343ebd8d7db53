"""The copy of a `RunContext` that one attempt of a step gets.

A replay does not call the step, so nothing that the step does to its context may reach the run
unrecorded. Pydantic AI records events, enqueued messages and capability state in the step's result.
`usage` adds the usage to those, and `ContextCopy` refuses every other change.
"""

import copy
import dataclasses
from functools import cached_property, lru_cache
from typing import Any

from pydantic_ai import RunContext, RunUsage
from pydantic_ai.durable_exec._toolset import guard_run_context

from fusee.integrations.pydantic_ai.deps import Classes, check_unchanged, describe
from fusee.integrations.pydantic_ai.restore import Restorer
lazy from fusee.integrations.pydantic_ai.history import Watched


def _replace(context: RunContext[Any], **changes: Any) -> RunContext[Any]:
    """Do as `dataclasses.replace`, which is slow with so many fields."""
    twin = copy.copy(context)
    vars(twin).update(changes)
    return twin


@lru_cache(maxsize=1024)
def _cached_properties(cls: type) -> list[str]:
    members = {name: one for base in reversed(cls.__mro__) for name, one in vars(base).items()}
    return [name for name, one in members.items() if isinstance(one, cached_property)]


class ContextCopy:
    """A copy of the run's context for one attempt, with the `deps` that the journal has.

    `deps_at_call` is a copy from the call of the step, after which workflow code may change them.
    `messages` is None for a step that needs neither the run's messages nor its tool manager.
    """

    def __init__(
        self,
        live: RunContext[Any],
        *,
        deps_at_call: Any,
        recorded_deps: Any,
        shared: Classes,
        messages: list[Watched] | None,
        usage: RunUsage,
    ) -> None:
        self._shared = shared
        self._messages = [message.twin() for message in messages or ()]
        found: dict[int, Any] = {}

        def dump(value: Any) -> Any:
            return describe(value, "deps", shared, found, for_journal=True)

        is_current = dump(live.deps) == recorded_deps
        is_recorded = is_current or dump(deps_at_call) == recorded_deps
        describe(live.metadata, "metadata", shared, found)
        self.shared_objects = list(found.values())
        deps = copy.deepcopy(live.deps if is_current else deps_at_call, found)
        restorer = Restorer(dump, shared)
        if not is_recorded:
            deps = restorer.restore(deps, recorded_deps, "ctx.deps")
        self.missed = restorer.missed
        """The parts of `deps` that differ from the record."""
        self.mixed = restorer.mixed
        """The restored parts of `deps` that may not belong to the unrecorded ones beside them."""
        self._empty_caches = [
            (owner, name)
            for original, owner in found.items()
            if id(owner) != original  # `deepcopy` has added its copies to the shared objects.
            for name in _cached_properties(owner.__class__)
            if name not in getattr(owner, "__dict__", [name])
        ]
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

    def clear_caches(self) -> str | None:
        """Empty the cached properties that the attempt has filled.

        Returns the name of one whose value the next step would not get again, if any.
        """
        filled = [
            (o, name, o.__dict__.pop(name)) for o, name in self._empty_caches if name in vars(o)
        ]
        lost = next((one[1] for one in filled if not self._is_computed(*one)), None)
        for owner, name in self._empty_caches:
            owner.__dict__.pop(name, None)
        return lost

    def _is_computed(self, owner: object, name: str, value: object) -> bool:
        if isinstance(value, self._shared):
            return True
        try:
            cached = describe(value, name, self._shared, {})
            return bool(cached == describe(getattr(owner, name), name, self._shared, {}))
        except Exception:
            return False

    def check(self, step: str) -> None:
        """Raise `Unrecordable` if the attempt has changed its copy."""
        for path, after in self._describe().items():
            check_unchanged(step, path, self._before[path], after)
        intact = [one.message for one in self._messages if one.is_unchanged()]
        check_unchanged(step, "messages", intact, self._given_messages)
