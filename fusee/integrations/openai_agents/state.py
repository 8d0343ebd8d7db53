"""Records what a tool changes in the run context.

A replay does not call the tool, so a change must come from the journal. The tool's step gets the
context's *fields* as an argument, works on a copy, and returns the fields that it changed. Workflow
code then applies them. What JSON cannot hold, such as a client, is shared with the step and only
*watched*: a change of it is reported.
"""

# The values are the application's, and have any type.
# pyright: reportUnknownVariableType=false, reportUnknownArgumentType=false
# pyright: reportUnknownMemberType=false

from __future__ import annotations

import copy
import dataclasses
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import cached_property, lru_cache
from typing import Any, get_type_hints

from pydantic import BaseModel, TypeAdapter
from pydantic.fields import FieldInfo

from fusee.integrations.fingerprints import is_record, record_fields
from fusee.integrations.openai_agents.order import workflow_context
from fusee.integrations.openai_agents.private_fields import PrivateFields, members
from fusee.integrations.openai_agents.scope import DurabilityError
from fusee.integrations.openai_agents.values import ANY, adapter_for, dump, load

_CONFLICT_PATCH = "fusee.context-conflicts"
_CLASSES_MAX = 256
_MISSING: Any = object()


class ContextState:
    """The context of a run, from the moment at which workflow code calls a tool.

    Attributes:
        recorded: The fields that JSON can hold, which are the argument of the step.
    """

    def __init__(self, context: Any, tool: str, *, is_legacy: bool) -> None:
        self._context, self._tool, self._is_legacy = context, tool, is_legacy
        self._private = PrivateFields()
        self._copies: list[tuple[str, Any]] = []
        """The dataclasses within each field of the newest copy."""
        self._at_call = copy.copy(context) if _has_fields(context) else context
        self._adapters: dict[str, TypeAdapter[Any]] = {}
        self.recorded: dict[str, Any] = {}
        cls: Any = type(context)
        declared = _declared_adapters(cls)
        for name, value in _fields(context).items():
            # Without an annotation, a value must keep the class that it has.
            is_typed = name not in declared and is_record(value)
            adapter = adapter_for(type(value)) if is_typed else declared.get(name, ANY)
            if adapter is not None and (is_legacy or name not in _excluded(cls)):
                with suppress(ValueError):
                    self.recorded[name] = self._dump(name, adapter, value, is_new=False)
                    self._adapters[name] = adapter

    def copy(self, recorded: dict[str, Any]) -> Any:
        """Return the context for one attempt of the step."""
        if not _has_fields(self._context):
            return self._context
        context = copy.copy(self._at_call)
        self._copies = []
        for name, data in recorded.items():
            _set(context, name, value := self._load(name, data))
            original = _fields(self._at_call).get(name)
            for old, new in _dataclass_pairs(original, value, self._private.reveal(data)):
                getattr(new, "__dict__", {}).update(_undeclared(old))  # JSON has lost them.
                self._copies.append((name, new))
        return context

    def undeclared(self) -> dict[str, Any]:
        """Return the attributes within the newest copy that their dataclasses do not declare."""
        found: dict[str, Any] = {}
        for name, value in self._copies:
            words = f"an undeclared attribute within the context's field '{name}'"
            found.setdefault(words, []).append(_undeclared(value))
        return found

    def watched(self, context: Any) -> dict[str, Any]:
        """Return the parts of an attempt's context that are not recorded, by their names."""
        if not _has_fields(context):
            return {"the context": context}
        fields = _fields(context)
        rest = {
            n: fields.get(n, _MISSING) for n in _fields(self._at_call) if n not in self.recorded
        }
        rest.update(getattr(context, "__pydantic_private__", None) or {})
        return {f"the context's field '{name}'": value for name, value in rest.items()}

    def changes(self, context: Any, recorded: dict[str, Any]) -> dict[str, list[Any]]:
        """Return the changed fields of an attempt: `[data]` for a value, `[]` for a removal."""
        fields = _fields(context)
        changed: dict[str, list[Any]] = {name: [] for name in recorded if name not in fields}
        for name, value in fields.items():
            if name in recorded or name not in _fields(self._at_call):
                try:
                    data = self._dump(name, self._adapters.get(name, ANY), value, is_new=True)
                except ValueError as error:
                    raise DurabilityError(
                        f"tool '{self._tool}' put a value into the context's field '{name}' that "
                        f"cannot be recorded ({error}); annotate the field with the value's type, "
                        "in a dataclass or a pydantic model"
                    ) from error
                if name not in recorded or data != recorded[name]:
                    changed[name] = [data]
        return changed

    def has_changed(self, context: Any, recorded: dict[str, Any]) -> bool:
        """Return whether an attempt has changed a field of its copy."""
        try:
            return bool(self.changes(context, recorded))
        except DurabilityError:
            return True

    def apply(self, changes: dict[str, list[Any]]) -> None:
        """Apply a step's changes, in workflow code. Another tool may have been faster."""
        for name, change in changes.items():
            current = _fields(self._context).get(name, _MISSING)
            before = self._load(name, self.recorded[name]) if name in self.recorded else _MISSING
            after = self._load(name, change[0]) if change else _MISSING
            _set(self._context, name, self._merge(name, current, before, after))

    def _dump(self, name: str, adapter: TypeAdapter[Any], value: Any, *, is_new: bool) -> Any:
        data = dump(adapter, value)
        if self._is_legacy:
            return data
        return self._private.hide(self._context, name, value, data, is_new=is_new)

    def _load(self, name: str, data: Any) -> Any:
        return load(self._adapters.get(name, ANY), self._private.reveal(data))

    def _merge(self, path: str, current: Any, before: Any, after: Any) -> Any:
        """Return `current` with the change from `before` to `after`, made in place if possible."""
        if before == after:
            return current
        if type(current) is type(before) is type(after):
            if _has_fields(current):
                old, new, fields = _fields(before), _fields(after), _fields(current)
                for name in {**old, **new}:
                    values = (one.get(name, _MISSING) for one in (fields, old, new))
                    merged = self._merge(f"{path}.{name}", *values)
                    if merged is not fields.get(name, _MISSING):
                        if _is_frozen(current):  # Others may hold it, and rely on its value.
                            current = copy.copy(current)
                        _set(current, name, merged)
                return current
            if isinstance(current, set):
                if (before ^ after) & (before ^ current):
                    self._refuse_same_member(path)
                current -= before - after
                current |= after - before
                return current
            if isinstance(current, list) and after[: len(before)] == before:
                added = after[len(before) :]
                if current != before and any(current.count(x) > before.count(x) for x in added):
                    self._refuse_same_member(path)
                current.extend(added)
                return current
        if current != before:
            raise self._conflict(path)
        if isinstance(current, list) and isinstance(after, list):
            current[:] = after
            return current
        return after

    def _refuse_same_member(self, path: str) -> None:
        # A legacy run has merged such changes, and its replay must do so again.
        if not self._is_legacy or workflow_context().patched(_CONFLICT_PATCH):
            raise self._conflict(path)

    def _conflict(self, path: str) -> DurabilityError:
        return DurabilityError(
            f"tool '{self._tool}' changed the context's field '{path}', which other code changed "
            "while the tool ran, so it has acted on a stale value; let tools take turns, with "
            "durable(agent, sequential_tools=True)"
        )


def _dataclass_pairs(original: Any, copied: Any, data: Any) -> Iterator[tuple[Any, Any]]:
    """Yield each dataclass within a value, together with its copy."""
    if type(original) is not type(copied) or isinstance(copied, set | frozenset):
        return
    if dataclasses.is_dataclass(copied):
        yield original, copied
    originals = dict(members(original, data))
    for key, item in members(copied, data):
        if isinstance(data[key], dict | list):
            yield from _dataclass_pairs(originals.get(key), item, data[key])


def _undeclared(value: Any) -> dict[str, Any]:
    cls = type(value)
    return {
        name: item
        for name, item in getattr(value, "__dict__", {}).items()
        if name not in cls.__dataclass_fields__
        and not isinstance(getattr(cls, name, None), cached_property)
    }


def _has_fields(value: Any) -> bool:
    return is_record(value) or (isinstance(value, dict) and all(type(k) is str for k in value))


def _is_frozen(value: Any) -> bool:
    if isinstance(value, BaseModel):
        return bool(value.model_config.get("frozen"))
    return bool(getattr(getattr(value, "__dataclass_params__", None), "frozen", False))


def _fields(value: Any) -> Mapping[str, Any]:
    if not _has_fields(value):
        return {}
    return value if isinstance(value, dict) else record_fields(value)


def _set(owner: Any, name: str, value: Any) -> None:
    """Set or remove a field without the validation of its class, which the tool has passed."""
    if isinstance(owner, BaseModel):
        is_extra = name not in type(owner).model_fields and owner.model_extra is not None
        if value != _fields(owner).get(name, _MISSING):
            owner.model_fields_set.add(name)
        owner = owner.model_extra if is_extra else vars(owner)
    if not isinstance(owner, dict):
        if value is _MISSING:
            object.__delattr__(owner, name)
        else:
            object.__setattr__(owner, name, value)
    elif value is _MISSING:
        del owner[name]
    else:
        owner[name] = value


@lru_cache(maxsize=_CLASSES_MAX)
def _declared_adapters(cls: Any) -> dict[str, TypeAdapter[Any] | None]:
    """Return the adapter of each annotated field, or None for one that must not be stored."""
    if issubclass(cls, BaseModel):
        fields = cls.model_fields.items()
        return {name: None if one.exclude else adapter_for(one.annotation) for name, one in fields}
    return {name: adapter_for(one) for name, one in _annotations(cls, with_extras=False).items()}


@lru_cache(maxsize=_CLASSES_MAX)
def _excluded(cls: Any) -> frozenset[str]:
    """Return the fields of a dataclass that have pydantic's `Field(exclude=True)`."""
    annotations = _annotations(cls, with_extras=True)
    return frozenset(
        name
        for name, field in getattr(cls, "__dataclass_fields__", {}).items()
        for one in (
            field.default,
            *getattr(annotations.get(name), "__metadata__", ()),
            getattr(cls, "__pydantic_fields__", {}).get(name),
        )
        if isinstance(one, FieldInfo) and one.exclude
    )


def _annotations(cls: Any, *, with_extras: bool) -> dict[str, Any]:
    annotations: dict[str, Any] = {}
    if dataclasses.is_dataclass(cls):
        try:
            annotations = get_type_hints(cls, include_extras=with_extras)
        except NameError:  # A class is imported only for type checkers.
            for field in dataclasses.fields(cls):
                one = type("Field", (), {"__annotations__": {field.name: field.type}})
                one.__module__ = cls.__module__
                with suppress(NameError):
                    annotations.update(get_type_hints(one, include_extras=with_extras))
    return annotations
