"""Records what a tool changes in the run context.

A replay does not call the tool, so a change must come from the journal. The tool's step gets the
context's *fields* as an argument, works on a copy, and returns the fields that it changed, with
their *notes*. Workflow code then applies them. What JSON cannot hold, such as a client, is shared
with the step and only *watched*: a change of it is reported.

A client or a pool is recognized by methods such as `__enter__`, `aclose` and `dispose`, and its
private attributes are not watched.
"""

# The values are the application's, and have any type.
# pyright: reportUnknownVariableType=false, reportUnknownArgumentType=false
# pyright: reportUnknownMemberType=false

import copy
from collections import Counter
from contextlib import suppress
from functools import lru_cache
from typing import Any

from pydantic import BaseModel, TypeAdapter

from fusee.integrations.fingerprints import is_record
from fusee.integrations.openai_agents.derived import (
    Rebuilt,
    attributes,
    changed_attributes,
    clear_unseen_caches,
    detach_like,
)
from fusee.integrations.openai_agents.identities import Identities, paths_of
from fusee.integrations.openai_agents.merge import (
    MergeByIdentity,
    MergeByValue,
    assign,
    merged_names,
    touched_names,
)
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
    reachable,
    set_field,
)
from fusee.integrations.openai_agents.private_fields import PrivateFields, positional_references
from fusee.integrations.openai_agents.scope import DurabilityError, warn_or_refuse
from fusee.integrations.openai_agents.values import ANY, adapter_for, dump, load

_UNDECLARED = "an undeclared attribute of an object in the context"


class ContextState:
    """The context of a run, from the moment at which workflow code calls a tool.

    Attributes:
        tool: The name of the tool.
        recorded: The fields that JSON can hold, which are the argument of the step.
    """

    def __init__(self, context: Any, tool: str, *, predates_patch: bool) -> None:
        self._context, self.tool, self._predates_patch = context, tool, predates_patch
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
        if not predates_patch:
            self._rebuilt(context).detach(self._snapshot)

    def _rebuilt(self, context: Any) -> Rebuilt:
        return Rebuilt(self._recorded_fields(context), self._adapters)

    def _recorded_fields(self, context: Any) -> dict[str, Any]:
        return {name: one for name, one in fields_of(context).items() if name in self.recorded}

    def reconcile(self, recorded: dict[str, Any]) -> dict[str, Any]:
        """Return the fields for an attempt whose input an earlier process may have recorded.

        A field keeps its recorded value, unless JSON alone cannot rebuild its objects.
        """
        if self._predates_patch or recorded == self.recorded:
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
                assign(context, name, loaded := self._load(name, data))
                if not self._predates_patch:
                    copies.pair(loaded, self._before.get(name))
        detach_like(self._snapshot, copies)
        return context

    def _is_copied(self, name: str, recorded: dict[str, Any]) -> bool:
        """Return whether the step's input has a field as this replay has built it."""
        is_known = name in recorded and name in self.recorded
        return not self._predates_patch and is_known and recorded[name] == self.recorded[name]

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
        if self._predates_patch:
            return record, None
        if isinstance(context, BaseModel) and (
            marked := context.model_fields_set - self._at_call.model_fields_set
        ):
            record["fields_set"] = sorted(marked)
        if isinstance(context, dict) and has_fields(context):
            names = list(context)
            if names != [name for name in {**self._at_call, **context} if name in context]:
                record["order"] = names
        held = self._recorded_fields(context)
        derived = [
            (one, name)
            for one in reachable(held)
            if copies.original(one) is not MISSING
            for name in changed_attributes(one, copies)
        ]
        if not changed and not derived:
            return record, None
        record["context"] = changed
        record["touched"] = touched_names({n: fields_of(context).get(n) for n in changed}, copies)
        record["blind"] = merged_names(changed)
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
        lost = None
        rebuilt = self._rebuilt(context)
        for one, name in derived:
            if rebuilt.derives(one, name):
                identity = notes.identities.of(copies.original(one))
                record.setdefault("derived", []).append([identity, name])
            else:
                lost = _UNDECLARED
        return record, self._inexact(record, context, copies) or lost

    def _inexact(self, record: dict[str, Any], context: Any, copies: Copies) -> str | None:
        """Return the words for a field that a record does not give back as the tool has left it."""
        for name, value in self._read(record)[0].items():
            if not identical(value, fields_of(context).get(name, MISSING)):
                return f"the class or another detail of a value in the field '{name}'"
            objects = filter(is_object, reachable(self._before.get(name)))
            if any(copies.copy_of(one) is MISSING for one in objects):
                return f"a copy of a value that the field '{name}' had before a restart"
        return None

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
        notes = None
        if "notes" in record:
            before, (after, notes) = self._before, self._read(record)
            touched, merged = record.get("touched", []), record.get("blind", [])
            merge = MergeByIdentity(self.tool, self._snapshot, notes.origins, touched, merged).merge
        else:
            changes = record.get("context", {})
            before = {n: self._load(n, self.recorded[n]) for n in changes if n in self.recorded}
            after = {n: self._loaded_and_held(n, change)[0] for n, change in changes.items()}
            merge = MergeByValue(self.tool).merge
        for name, value in after.items():
            current = fields_of(self._context).get(name, MISSING)
            assign(self._context, name, merge(name, current, before.get(name, MISSING), value))
        if notes is not None:
            self._refresh(record, notes.identities)
        if isinstance(self._context, BaseModel):
            self._context.model_fields_set.update(record.get("fields_set", ()))
        elif isinstance(self._context, dict):
            for name in filter(self._context.__contains__, record.get("order", ())):
                self._context[name] = self._context.pop(name)

    def _refresh(self, record: dict[str, Any], identities: Identities) -> None:
        """Derive the attributes again that the tool has changed, and those of new records."""
        rebuilt = self._rebuilt(self._context)
        for identity, name in record.get("derived", ()):
            if is_record(one := self._snapshot.original(identities.find(identity))):
                rebuilt.refresh(one, name)
        for one in reachable(self._recorded_fields(self._context)):
            if self._snapshot.copy_of(one) is MISSING:
                for name, value in attributes(one).items():
                    if is_object(value) and rebuilt.derives(one, name):
                        rebuilt.refresh(one, name)
            else:
                clear_unseen_caches(one, self._snapshot)

    def _read(self, record: dict[str, Any]) -> tuple[dict[str, Any], Notes]:
        """Return the changed fields of a record, and the notes that know their origins."""
        notes, after = Notes(self._before, Copies(), record.get("shape")), {}
        moved = self._moved(record.get("private", {}), notes.identities)
        for name, change in record["context"].items():
            note, revealed = record["notes"].get(name, {}), self._private.reveal(change, moved)
            after[name] = notes.read(repr(name), note, *self._loaded_and_held(name, revealed))
            if notes.has_unknown:
                notes.has_unknown = False
                self._report_difference(name, "a copy of the recorded value replaces it")
        return after, notes

    def _moved(self, recorded: dict[str, str], identities: Identities) -> dict[str, str]:
        """Return the present path of each private field. An unknown item keeps its position."""
        present = self._private_owners(identities)
        paths, owners = {owner: path for path, owner in present.items()}, {}
        for path, owner in recorded.items():
            identity, _, name = owner.partition(".")
            owners[path] = f"{identities.of(identities.find(identity))}.{name}"
        moved = {path: paths[owner] for path, owner in owners.items() if owner in paths}
        taken = set(owners.values())
        for path in recorded.keys() - moved.keys():
            if paths_of(recorded[path]) or path not in present or present[path] in taken:
                raise DurabilityError(
                    f"the recorded change of tool '{self.tool}' needs a private field of a list "
                    "item that the context no longer has; build the context as before"
                )
        return moved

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
        if type(value) is int and not self._predates_patch:
            with suppress(Exception):  # `total: float = 0` loads as 0.0, which a note corrects.
                adapter = ANY if load(adapter, value) == value else adapter
        data = dump(adapter, value)
        if self._predates_patch:
            return data
        return self._private.hide(self._context, name, value, data, is_new=is_new)

    def _load(self, name: str, data: Any) -> Any:
        return load(self._adapters.get(name, ANY), self._private.reveal(data, {}))


def undeclared(copies: Copies) -> dict[str, Any]:
    """Return the attributes that an attempt's records may share with those of workflow code."""
    return {_UNDECLARED: [attributes(copies.original(one)) for one in copies if is_record(one)]}


@lru_cache(maxsize=CLASSES_MAX)
def _declared_adapters(cls: Any) -> dict[str, TypeAdapter[Any] | None]:
    """Return the adapter of each annotated field, or None for one that must not be stored."""
    if issubclass(cls, BaseModel):
        fields = cls.model_fields.items()
        return {name: None if one.exclude else adapter_for(one.annotation) for name, one in fields}
    return {name: adapter_for(one) for name, one in annotations_of(cls, with_extras=False).items()}
