"""Records what a tool changes in the run context.

A replay does not call the tool, so a change must come from the journal. The tool's step gets the
context's *fields* as an argument, works on a copy, and returns the fields that it changed, with
their *notes*. Workflow code then applies them. What JSON cannot hold, such as a client, is shared
with the step and only *watched*: a change of it is reported.
"""

# The values are the application's, and have any type.
# pyright: reportUnknownVariableType=false, reportUnknownArgumentType=false
# pyright: reportUnknownMemberType=false

from __future__ import annotations

import copy
from collections import Counter
from contextlib import suppress
from functools import lru_cache
from typing import Any

from pydantic import BaseModel, TypeAdapter

from fusee.integrations.fingerprints import is_record
from fusee.integrations.openai_agents.identities import Identities
from fusee.integrations.openai_agents.merge import MergeByIdentity, MergeByValue, assign
from fusee.integrations.openai_agents.notes import Notes
from fusee.integrations.openai_agents.objects import (
    CLASSES_MAX,
    MISSING,
    Copies,
    annotations_of,
    fields_of,
    has_fields,
    identical,
    is_object,
    other_attributes,
    reachable,
    set_field,
)
from fusee.integrations.openai_agents.private_fields import PrivateFields, positional_references
from fusee.integrations.openai_agents.scope import DurabilityError, warn_or_refuse
from fusee.integrations.openai_agents.values import ANY, adapter_for, dump, load


class ContextState:
    """The context of a run, from the moment at which workflow code calls a tool.

    Attributes:
        tool: The name of the tool.
        recorded: The fields that JSON can hold, which are the argument of the step.
    """

    def __init__(self, context: Any, tool: str, *, is_legacy: bool) -> None:
        self._context, self.tool, self._is_legacy = context, tool, is_legacy
        self._private = PrivateFields()
        self._at_call = copy.copy(context) if has_fields(context) else context
        self._adapters: dict[str, TypeAdapter[Any]] = {}
        self.recorded: dict[str, Any] = {}
        cls: Any = type(context)
        declared = _declared_adapters(cls)
        for name, value in fields_of(context).items():
            # Without an annotation, a value must keep the class that it has.
            is_typed = name not in declared and is_record(value)
            adapter = adapter_for(type(value)) if is_typed else declared.get(name, ANY)
            if adapter is not None:
                with suppress(ValueError):
                    self.recorded[name] = self._dump(name, adapter, value, is_new=False)
                    self._adapters[name] = adapter
        self._snapshot, fields = Copies(), fields_of(context)
        self._before = {name: self._snapshot.make(fields[name]) for name in self.recorded}

    def reconcile(self, recorded: dict[str, Any]) -> dict[str, Any]:
        """Return the fields for an attempt whose input an earlier process may have recorded.

        A field keeps its recorded value, unless JSON alone cannot rebuild its objects.
        """
        if self._is_legacy or recorded == self.recorded:
            return recorded
        fields = recorded | self.recorded
        mutable = (x for x in reachable(self._before) if is_object(x) and not isinstance(x, tuple))
        uses = Counter(map(id, mutable))
        for name, value in self._before.items():
            if name not in recorded or recorded[name] == fields[name]:
                continue
            with suppress(ValueError):  # A deploy may only have added or removed a field.
                if is_object(value) and self._load(name, recorded[name]) == value:
                    continue
            is_shared = any(uses[id(one)] > 1 for one in reachable(value))
            if is_shared or positional_references(recorded[name]):
                self._report_difference(name, "the tool gets the present value")
            else:
                fields[name] = recorded[name]
        return fields

    def _report_difference(self, name: str, consequence: str) -> None:
        warn_or_refuse(
            f"the context's field '{name}' differs from when tool '{self.tool}' was first called, "
            f"so {consequence}; build the context as before, and guard a change of it with "
            "ctx.patched()"
        )

    def copy(self, recorded: dict[str, Any], copies: Copies) -> Any:
        """Return the context for one attempt of the step, and add its objects to `copies`."""
        if not has_fields(self._context):
            return self._context
        context = copy.copy(self._at_call)
        for name, data in recorded.items():
            if self._is_copied(name, recorded):
                set_field(context, name, copies.make(self._before[name]))
            else:
                assign(context, name, self._load(name, data))
        return context

    def _is_copied(self, name: str, recorded: dict[str, Any]) -> bool:
        """Return whether the step's input has a field as this replay has built it."""
        is_known = name in recorded and name in self.recorded
        return not self._is_legacy and is_known and recorded[name] == self.recorded[name]

    def watched(self, context: Any) -> dict[str, Any]:
        """Return the parts of an attempt's context that are not recorded, by their names."""
        if not has_fields(context):
            return {"the context": context}
        fields = fields_of(context)
        rest = {
            n: fields.get(n, MISSING) for n in fields_of(self._at_call) if n not in self.recorded
        }
        rest.update(getattr(context, "__pydantic_private__", None) or {})
        return {f"the context's field '{name}'": value for name, value in rest.items()}

    def changes(
        self, context: Any, recorded: dict[str, Any], copies: Copies
    ) -> tuple[dict[str, Any], str | None]:
        """Return the record of an attempt's changes, and the words for one that it lacks."""
        record: dict[str, Any] = {}
        if changed := self._changed_fields(context, recorded, copies):
            record["context"] = changed
        if self._is_legacy:
            return record, None
        if isinstance(context, BaseModel) and (
            marked := context.model_fields_set - self._at_call.model_fields_set
        ):
            record["fields_set"] = sorted(marked)
        if isinstance(context, dict) and has_fields(context):
            names = list(context)
            if names != [name for name in {**self._at_call, **context} if name in context]:
                record["order"] = names
        if not changed:
            return record, None
        fields, notes = fields_of(context), Notes(self._before, copies)
        record["notes"] = {
            name: notes.write(repr(name), fields[name], *self._loaded_and_held(name, change))
            for name, change in changed.items()
            if change
        }
        record["shape"] = sorted(notes.identities.shape)
        owners = self._private_owners(notes.identities)
        if used := {p: owners[p] for p in positional_references(changed) if p in owners}:
            record["private"] = used
        after, origins = self._read(record)
        for name, value in after.items():
            if not identical(value, fields.get(name, MISSING)):
                return record, f"the class or another detail of a value in the field '{name}'"
            if is_object(self._before.get(name)) and not self._is_copied(name, recorded):
                return record, f"a copy of the value that the field '{name}' had before a restart"
        for one in copies:
            if origins.copy_of(copies.original(one)) is MISSING and copies.is_changed(one):
                return record, f"a {type(one).__name__} that it also removed from the context"
        return record, None

    def _changed_fields(
        self, context: Any, recorded: dict[str, Any], copies: Copies
    ) -> dict[str, list[Any]]:
        """Return `[data]` for each changed field, and `[]` for a removed one."""
        fields = fields_of(context)
        changed: dict[str, list[Any]] = {name: [] for name in recorded if name not in fields}
        for name, value in fields.items():
            if name in recorded or name not in fields_of(self._at_call):
                try:
                    data = self._dump(name, self._adapters.get(name, ANY), value, is_new=True)
                except ValueError as error:
                    raise DurabilityError(
                        f"tool '{self.tool}' put a value into the context's field '{name}' that "
                        f"cannot be recorded ({error}); annotate the field with the value's type, "
                        "in a dataclass or a pydantic model"
                    ) from error
                if data != recorded.get(name, MISSING) or (
                    self._is_copied(name, recorded) and not copies.match(value, self._before[name])
                ):
                    changed[name] = [data]
        return changed

    def apply(self, record: dict[str, Any]) -> None:
        """Apply a step's changes, in workflow code. Another tool may have been faster."""
        if "notes" in record:
            before, (after, origins) = self._before, self._read(record)
            merge = MergeByIdentity(self.tool, self._snapshot, origins).merge
        else:
            changes = record.get("context", {})
            before = {n: self._load(n, self.recorded[n]) for n in changes if n in self.recorded}
            after = {n: self._loaded_and_held(n, change)[0] for n, change in changes.items()}
            merge = MergeByValue(self.tool).merge
        for name, value in after.items():
            current = fields_of(self._context).get(name, MISSING)
            assign(self._context, name, merge(name, current, before.get(name, MISSING), value))
        if isinstance(self._context, BaseModel):
            self._context.model_fields_set.update(record.get("fields_set", ()))
        elif isinstance(self._context, dict):
            for name in filter(self._context.__contains__, record.get("order", ())):
                self._context[name] = self._context.pop(name)

    def _read(self, record: dict[str, Any]) -> tuple[dict[str, Any], Copies]:
        """Return the changed fields of a record, and the origins of their objects."""
        notes, after = Notes(self._before, Copies(), record.get("shape")), {}
        paths = {owner: path for path, owner in self._private_owners(notes.identities).items()}
        try:
            moved = {path: paths[owner] for path, owner in record.get("private", {}).items()}
        except KeyError:
            raise DurabilityError(
                f"the recorded change of tool '{self.tool}' needs a private field of a list item "
                "that the context no longer has; build the context as before"
            ) from None
        for name, change in record["context"].items():
            note, revealed = record["notes"].get(name, {}), self._private.reveal(change, moved)
            after[name] = notes.read(repr(name), note, *self._loaded_and_held(name, revealed))
            if notes.has_unknown:
                notes.has_unknown = False
                self._report_difference(name, "a copy of the recorded value replaces it")
        return after, notes.origins

    def _private_owners(self, identities: Identities) -> dict[str, str]:
        """Return for the path of each private field a name that does not depend on positions."""
        return {
            path: f"{identity}.{name}"
            for path, (owner, name) in self._private.owners.items()
            if (identity := identities.of(self._snapshot.copy_of(owner)))
        }

    def _loaded_and_held(self, name: str, change: list[Any]) -> tuple[Any, Any]:
        return self._load(name, change[0]) if change else MISSING, self._before.get(name, MISSING)

    def _dump(self, name: str, adapter: TypeAdapter[Any], value: Any, *, is_new: bool) -> Any:
        data = dump(adapter, value)
        if self._is_legacy:
            return data
        return self._private.hide(self._context, name, value, data, is_new=is_new)

    def _load(self, name: str, data: Any) -> Any:
        return load(self._adapters.get(name, ANY), self._private.reveal(data, {}))


def undeclared(copies: Copies) -> dict[str, Any]:
    """Return the attributes of an attempt's records that JSON leaves out, under their name."""
    found = [other_attributes(one) for one in copies if is_record(one)]
    return {"an undeclared attribute of an object in the context": found}


@lru_cache(maxsize=CLASSES_MAX)
def _declared_adapters(cls: Any) -> dict[str, TypeAdapter[Any] | None]:
    """Return the adapter of each annotated field, or None for one that must not be stored."""
    if issubclass(cls, BaseModel):
        fields = cls.model_fields.items()
        return {name: None if one.exclude else adapter_for(one.annotation) for name, one in fields}
    return {name: adapter_for(one) for name, one in annotations_of(cls, with_extras=False).items()}
