"""The copy of a `RunContext` that one attempt of a step gets.

A replay does not call the step, so nothing that the step does to its context may reach the run
unrecorded. Pydantic AI records events, enqueued messages and capability state in the step's result.
`ContextCopy` adds the usage to those, and refuses every other change.
"""

from __future__ import annotations

import copy
import dataclasses
import enum
import ipaddress
import re
import types
from collections import deque
from collections.abc import Mapping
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
from pydantic_ai.models import Model

import fusee
from fusee.integrations.pydantic_ai.values import CODEC

if TYPE_CHECKING:
    from fusee.integrations.pydantic_ai.history import Watched

Classes = tuple[type, ...]

ALWAYS_SHARED: Classes = (
    pydantic.Secret, pydantic.SecretStr, pydantic.SecretBytes, AbstractAgent, Model, fusee.Stream,
    type, types.FunctionType, types.BuiltinFunctionType, types.ModuleType,
)  # fmt: skip
_TEXT_LIKE: Classes = (
    str, bytes, bytearray, Number, date, time, timedelta, tzinfo, UUID, PurePath, range, re.Pattern,
    pydantic.AnyUrl, ipaddress.IPv4Address, ipaddress.IPv6Address,
)  # fmt: skip
_PLAIN = frozenset({type(None), bool, int, str})


class StateChanged(UserError, fusee.NonRetryable):
    """A step has changed something that a replay would not change."""


def _members(value: object, *, is_root: bool = False) -> Mapping[Any, Any] | None:
    """Return the items of a mapping or the fields of a data class, and None for other values."""
    if isinstance(value, Mapping):
        return cast("Mapping[Any, Any]", value)
    if isinstance(value, pydantic.BaseModel):
        return {**dict(value), **(value.__pydantic_private__ or {})}
    if isinstance(value, msgspec.Struct):
        return msgspec.structs.asdict(value)
    if dataclasses.is_dataclass(value) or hasattr(type(value), "__attrs_attrs__"):
        slots = [n for cls in type(value).__mro__ for n in getattr(cls, "__slots__", ())]
        fields = {name: getattr(value, name, None) for name in slots if not name.startswith("__")}
        return fields | getattr(value, "__dict__", {})
    if is_root or isinstance(value, types.SimpleNamespace):
        return cast("dict[str, Any] | None", getattr(value, "__dict__", None))
    return None


def describe(value: Any, path: str, shared: Classes, found: dict[int, Any]) -> Any:
    """Return a value as JSON data, and note in `found` the shared objects that it holds."""
    if type(value) in _PLAIN:
        return value
    if isinstance(value, shared):
        found[id(value)] = value
        return {"shared": type(value).__name__}
    if isinstance(value, enum.Enum):
        return describe(value.value, path, shared, found)
    if isinstance(value, _TEXT_LIKE):
        return value if type(value) is float and value - value == 0 else str(value)
    if isinstance(value, (list, tuple, deque, set, frozenset)):
        items = [describe(item, f"{path}[]", shared, found) for item in cast("Any", value)]
        return sorted(items, key=repr) if isinstance(value, (set, frozenset)) else items
    if (members := _members(value, is_root=path == "deps")) is not None:
        return {str(k): describe(v, f"{path}.{k}", shared, found) for k, v in members.items()}
    name = type(value).__name__
    raise UserError(
        f"Fusee cannot copy ctx.{path} for a step, because {name} is not a data class. If it is a "
        f"client or a connection, pass FuseeDurability(shared=[{name}]). If it holds data, make it "
        "a dataclass or a model."
    )


def check_unchanged(step: str, path: str, before: Any, after: Any) -> None:
    """Raise `StateChanged`, with the path of the first difference, if two descriptions differ."""
    if before == after:
        return
    if isinstance(before, dict) and isinstance(after, dict):
        old, new = cast("dict[str, Any]", before), cast("dict[str, Any]", after)
        for key in old | new:
            check_unchanged(step, f"{path}.{key}", old.get(key, ...), new.get(key, ...))
    raise StateChanged(
        f"The step {step!r} changed ctx.{path}. A replay does not call the step again, so the "
        "change would be lost after a restart. Return the value instead, or make the change in "
        "workflow code: in an async tool with durable=False, or in a capability's hook."
    )


class ContextCopy:
    """A copy of the run's context for one attempt, with the `deps` that the journal has."""

    def __init__(
        self, live: RunContext[Any], recorded_deps: Any, shared: Classes, messages: list[Watched]
    ) -> None:
        self._shared = shared
        self._usage = copy.copy(live.usage)
        self._messages = [message.twin() for message in messages]
        found: dict[int, Any] = {}
        described = describe(live.deps, "deps", shared, found)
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
        if (manager := live.tool_manager) is not None and manager.ctx is not None:
            manager = dataclasses.replace(manager, ctx=dataclasses.replace(manager.ctx, **copies))
        self.context = dataclasses.replace(live, tool_manager=manager, **copies)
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
        if (members := _members(deps, is_root=True)) is None or not isinstance(recorded, dict):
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
        """Return the usage that the attempt has added, if any. Raises `StateChanged`."""
        for path, after in self._describe().items():
            check_unchanged(step, path, self._before[path], after)
        intact = [one.message for one in self._messages if one.is_unchanged()]
        check_unchanged(step, "messages", intact, self._given_messages)
        usage = self.context.usage
        return None if vars(usage) == vars(self._usage) else usage - self._usage
