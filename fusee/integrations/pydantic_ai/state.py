"""The copy of a `RunContext` that one attempt of a step gets.

A replay does not call the step, so nothing that the step does to its context may reach the run
unrecorded. Pydantic AI records events, enqueued messages and capability state in the step's result.
`ContextCopy` adds the usage to those, and refuses every other change.
"""

from __future__ import annotations

import copy
import dataclasses
import enum
import functools
import ipaddress
import logging
import re
import types
from collections import deque
from contextlib import suppress
from datetime import date, time, timedelta, tzinfo
from numbers import Number
from pathlib import PurePath
from typing import TYPE_CHECKING, Any, cast, get_type_hints
from uuid import UUID

import msgspec
import pydantic
from pydantic_ai import RunContext, RunUsage, UserError
from pydantic_ai.agent import AbstractAgent
from pydantic_ai.durable_exec._toolset import guard_run_context
from pydantic_ai.models import Model

import fusee
from fusee.integrations.pydantic_ai.values import CODEC

if TYPE_CHECKING:
    from fusee.integrations.pydantic_ai.history import Watched

Classes = tuple[type, ...]

ALWAYS_SHARED: Classes = (
    pydantic.Secret, pydantic.SecretStr, pydantic.SecretBytes, AbstractAgent, Model, fusee.Stream,
    type, types.FunctionType, types.BuiltinFunctionType, types.MethodType, functools.partial,
    types.ModuleType, logging.Logger,
)  # fmt: skip
_TEXT_LIKE: Classes = (
    str, bytes, bytearray, Number, date, time, timedelta, tzinfo, UUID, PurePath, range, re.Pattern,
    pydantic.AnyUrl, ipaddress.IPv4Address, ipaddress.IPv6Address,
)  # fmt: skip
_GUARDED = {"_run_state", "_cancellation", "_compaction_requests"} & {
    field.name for field in dataclasses.fields(RunContext)
}
"""The fields through which a hook reaches the run, as far as the installed version has them."""
_PATH_CHARS_MAX = 400
_PLAIN = frozenset({type(None), bool, int, str})


class Unrecordable(UserError, fusee.NonRetryable):
    """Fusee cannot record what a step got, changed or returned. Another attempt would not help."""


def _members(value: object) -> dict[Any, Any] | None:
    """Return the items of a dict or the fields of a data class, and None for other values."""
    if isinstance(value, dict):
        return cast("dict[Any, Any]", value)
    if isinstance(value, pydantic.BaseModel):
        return {**dict(value), **(value.__pydantic_private__ or {})}
    if isinstance(value, msgspec.Struct):
        return msgspec.structs.asdict(value)
    if dataclasses.is_dataclass(value) or hasattr(type(value), "__attrs_attrs__"):
        slots = [n for cls in type(value).__mro__ for n in getattr(cls, "__slots__", ())]
        fields = {name: getattr(value, name, None) for name in slots if not name.startswith("__")}
        return fields | getattr(value, "__dict__", {})
    return vars(value) if isinstance(value, types.SimpleNamespace) else None


def describe(value: Any, path: str, shared: Classes, found: dict[int, Any]) -> Any:
    """Return a value as JSON data, and note in `found` the shared objects that it holds."""
    if type(value) in _PLAIN:
        return value
    if isinstance(value, shared):
        found[id(value)] = value
        return {"shared": type(value).__name__}
    if len(path) > _PATH_CHARS_MAX:
        raise Unrecordable(f"Fusee cannot record ctx.{path[:80]}..., because it contains itself.")
    if isinstance(value, enum.Enum):
        return describe(value.value, path, shared, found)
    if isinstance(value, _TEXT_LIKE):
        return value if type(value) is float and value - value == 0 else str(value)
    if isinstance(value, (list, tuple, deque, set, frozenset)):
        items = [describe(item, f"{path}[]", shared, found) for item in cast("Any", value)]
        return sorted(items, key=repr) if isinstance(value, (set, frozenset)) else items
    if (members := _members(value)) is not None:
        return {str(k): describe(v, f"{path}.{k!s:.40}", shared, found) for k, v in members.items()}
    name = type(value).__name__
    refusal = Unrecordable(
        f"Fusee cannot copy ctx.{path} for a step, because {name} is not a data class. If it is a "
        f"client or a connection, pass FuseeDurability(shared=[{name}]). If it holds data, make it "
        "a dataclass or a model."
    )
    if path != "deps" or not hasattr(value, "__dict__"):
        raise refusal
    try:  # `deps` itself may be any object whose attributes are data.
        return describe(vars(value), path, shared, found)
    except Unrecordable as inner:
        raise refusal from inner


def check_unchanged(step: str, path: str, before: Any, after: Any) -> None:
    """Raise `Unrecordable`, with the path of the first difference, if two descriptions differ."""
    if before == after:
        return
    if isinstance(before, dict) and isinstance(after, dict):
        old, new = cast("dict[str, Any]", before), cast("dict[str, Any]", after)
        for key in old | new:
            check_unchanged(step, f"{path}.{key}", old.get(key, ...), new.get(key, ...))
    raise Unrecordable(
        f"The step {step!r} changed ctx.{path}. A replay does not call the step again, so the "
        "change would be lost after a restart. Return the value instead, or make the change in "
        "workflow code: in an async tool with durable=False, or in a capability's hook."
    )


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
    ) -> None:
        self._shared = shared
        self._usage = copy.copy(live.usage)
        self._messages = [message.twin() for message in messages or ()]
        found: dict[int, Any] = {}
        described = describe(live.deps, "deps", shared, found)
        describe(live.metadata, "metadata", shared, found)
        deps = copy.deepcopy(live.deps, found)
        if described != recorded_deps:
            deps = self._as_recorded(deps, recorded_deps)
        copies: dict[str, Any] = {
            "deps": deps,
            "usage": copy.copy(live.usage),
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
            self.context = guard_run_context(
                self.context, unit_noun="step", container_noun="workflow"
            )
            copies |= {name: getattr(self.context, name) for name in _GUARDED}
            managed = _replace(manager.ctx, **copies)
            self.context.tool_manager = dataclasses.replace(manager, ctx=managed)
        self._given_messages = self.context.messages
        self._before = self._describe()

    def _describe(self) -> dict[str, Any]:
        return {
            "deps": describe(self.context.deps, "deps", self._shared, {}),
            "metadata": describe(self.context.metadata, "metadata", self._shared, {}),
        }

    def _as_recorded(self, deps: Any, recorded: Any) -> Any:
        """Give `deps` the values of the step's first call, as far as they fit its types."""
        cls = type(cast("object", deps))
        members = _members(deps) or getattr(deps, "__dict__", None)
        if isinstance(deps, self._shared):
            return deps
        if members is None or not isinstance(recorded, dict):
            with suppress(ValueError, TypeError):
                return CODEC.load(cls, recorded)
            return deps
        recorded = cast("dict[str, Any]", recorded)
        hints: dict[str, Any] = {}
        with suppress(NameError):
            hints = get_type_hints(cls)
        for name, value in list(members.items()):
            found: dict[int, Any] = {}
            now = describe(value, f"deps.{name}", self._shared, found)
            if found or recorded.get(name, now) == now:
                continue
            with suppress(ValueError, TypeError):
                earlier = CODEC.load(hints.get(name, type(value)), recorded[name])
                if isinstance(deps, dict):
                    deps[name] = earlier
                else:
                    object.__setattr__(deps, name, earlier)
        return cast("Any", deps)

    def finish(self, step: str) -> RunUsage | None:
        """Return the usage that the attempt has added, if any. Raises `Unrecordable`."""
        for path, after in self._describe().items():
            check_unchanged(step, path, self._before[path], after)
        intact = [one.message for one in self._messages if one.is_unchanged()]
        check_unchanged(step, "messages", intact, self._given_messages)
        usage = self.context.usage
        return None if vars(usage) == vars(self._usage) else usage - self._usage
