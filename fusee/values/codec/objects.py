"""The plans of classes with named fields: dataclasses, attrs classes, Structs and TypedDicts.

A value must be of exactly the annotated class. Otherwise msgspec would write the fields of a
subclass and silently read back the base class.

A `__post_init__` runs again when a value is read, because it may create more than fields, such as a
lock. The reader then restores the stored fields, because the hook may change them a second time,
for example from euros to cents. `extra_attributes` has the rules for attributes that are not
fields.

A hook may raise when it runs again, as for a file that a step has deleted. From format level 8 on,
the writer marks an instance whose record holds all of its state, and the reader then does without
the hook (PV-6).
"""

import copy
from collections.abc import Callable, Set
from contextvars import ContextVar
from operator import attrgetter
from typing import Any, cast

import msgspec

from fusee.base.run_rules import WRITER
from fusee.values.codec.containers import ARRAY, OBJECT, plain_dict
from fusee.values.codec.exact import WHOLE, split_details, with_details
from fusee.values.codec.extra_attributes import extra_attributes, is_recreated, read_attribute
from fusee.values.codec.layouts import by_stored_name, has_moved, names_of, stored_names, with_names
from fusee.values.codec.losses import report_attributes, slot_values, slots_of
from fusee.values.codec.plan import (
    JsonSource,
    Plan,
    PlanError,
    TypeMismatch,
    class_of,
    describe,
    json_source,
)
from fusee.values.codec.scalars import Choice, as_array, as_object, write
from fusee.values.codec.tags import ANY, EXACT_ANY
from fusee.values.codec.varying_defaults import diagnose
lazy from fusee.values.codec.hints import ClassField

_SEEN_MAX = 64
_UNSET: Any = msgspec.NODEFAULT
_HOOKS = ("__post_init__", "__attrs_post_init__")
_HASH_SLOT = "_attrs_cached_hash"
"""With `cache_hash`, only the constructor fills this slot, and `hash()` raises if it is empty."""
failed_hooks: ContextVar[list[str] | None] = ContextVar("fusee.failed_hooks", default=None)
"""If set, it collects the classes whose instances a reader has restored although a hook raised."""


class ObjectPlan(Plan):
    """A class with fields. The builder calls `complete` once it has the plans of the fields."""

    __slots__ = (
        "attributes",
        "cls",
        "fields",
        "get",
        "is_restorable",
        "is_rewritten",
        "names",
        "plains",
        "plans",
        "seen",
        "slots",
    )

    def __init__(self, label: str, cls: Any) -> None:
        super().__init__(label, OBJECT)
        self.cls = cls
        self.hooked = any(hasattr(cls, hook) for hook in (*_HOOKS, _HASH_SLOT))
        has_hook = any(hasattr(cls, hook) for hook in _HOOKS)
        self.is_restorable = has_hook and not issubclass(cls, (msgspec.Struct, dict))
        """Whether there is a hook, and an instance can be created without it, unlike a Struct."""
        self.fields: tuple[ClassField, ...] = ()
        self.plans: tuple[Plan, ...] = ()
        self.names: tuple[str, ...] = ()
        self.plains: tuple[frozenset[type], ...] = ()
        self.seen: set[tuple[type, ...]] = set()
        """The combinations of field types that are known to be plain. It saves a test per field."""
        self.attributes: frozenset[str] | None = None
        """The names that an instance's `__dict__` usually holds; None if it has no `__dict__`."""
        self.slots: tuple[str, ...] = ()
        """The slots that are not fields, and so are not stored."""
        self.is_rewritten = False
        """Whether msgspec would omit a field: it skips attrs fields that start with "_"."""
        self.get: Callable[[Any], tuple[Any, ...]] = lambda value: ()

    def complete(self, fields: tuple[ClassField, ...], plans: tuple[Plan, ...]) -> None:
        """Set the fields. This is not in the constructor, because a class may refer to itself."""
        self.fields = fields
        self.plans = plans
        self.names = tuple(f.name for f in fields)
        self.get = _getter(self.names)
        self.plains = tuple(plan.plain for plan in plans)
        self.slots = slots_of(self.cls, self.names)
        if self.cls.__dictoffset__:
            self.attributes = frozenset(self.names)
        if hasattr(self.cls, "__attrs_attrs__"):
            self.is_rewritten = any(name.startswith("_") for name in self.names)

    def children(self) -> tuple[Plan, ...]:
        return self.plans

    @property
    def has_validators(self) -> bool:
        """Whether this is an attrs class with validators. msgspec runs them; `lift` does not."""
        return any(field.validator for field in getattr(self.cls, "__attrs_attrs__", ()))

    @property
    def required(self) -> frozenset[str]:
        """The JSON keys that must be present. A union uses them to tell classes apart."""
        return frozenset(f.key for f in self.fields if f.required)

    @property
    def keys(self) -> frozenset[str]:
        """All JSON keys of the class."""
        return frozenset(f.key for f in self.fields)

    @property
    def literals(self) -> dict[str, frozenset[bytes]]:
        """The JSON values that each `Literal` field allows, which also tell classes apart."""
        return {
            field.key: frozenset(map(write, plan.written))
            for field, plan in zip(self.fields, self.plans, strict=True)
            if isinstance(plan, Choice) and (field.required or not issubclass(self.cls, dict))
        }

    def accepts(self, value: Any) -> bool:
        return type(value) is self.cls

    def lower(self, value: Any) -> Any:
        if type(value) is not self.cls:
            raise self._wrong_class(value)
        try:
            values = self.get(value)
        except AttributeError as exc:
            raise PlanError(f"a {self.label} lacks a field: {exc}") from None
        types = tuple(map(type, values))
        lowered = value if types in self.seen else self._lower_new(value, values, types)
        if self.is_rewritten and lowered is value and WRITER.rules.stores_exact_values:
            lowered = self._rewritten(value, values, {})
        is_whole = self.is_restorable and WRITER.rules.marks_whole_instances
        if self.slots and (filled := slot_values(value, self.slots)):
            self._report_slots(lowered, filled)
            is_whole = False
        if self.attributes is None or self.attributes.issuperset(value.__dict__):
            return with_details(lowered, {WHOLE: True}) if is_whole else lowered
        return (
            self._with_attributes(value, lowered, is_whole)
            if WRITER.rules.stores_exact_values
            else lowered
        )

    def _report_slots(self, lowered: Any, filled: dict[str, Any]) -> None:
        """Report the slots that the class does not fill again when the value is read."""
        try:
            restored = self.lift(msgspec.json.decode(write(lowered)))
        except Exception:  # The reader names the fault of such a value.
            return
        report_attributes(restored, filled)

    def _with_attributes(self, value: Any, lowered: Any, is_whole: bool) -> Any:
        """Add the attributes that are not fields, and the mark `WHOLE` if none is left out."""
        stored: dict[str, Any] = {}
        recreated: dict[str, Any] | None = None
        for name, item in extra_attributes(value, self.names).items():
            try:
                stored[name] = EXACT_ANY.lower(item)
            except PlanError as error:
                if recreated is None:
                    recreated = dict(self.lift(msgspec.json.decode(write(lowered))).__dict__)
                if not is_recreated(item, recreated.get(name, _UNSET), self.get(value)):
                    raise PlanError(
                        f"the attribute {name!r} of {self.label} is not a field and would not come "
                        f"back as it is; make it a field or a cached_property ({error})"
                    ) from None
        details: dict[str, Any] = {"attributes": stored} if stored else {}
        if is_whole and recreated is None:
            details[WHOLE] = True
        return with_details(lowered, details) if details else lowered

    def _lower_new(self, value: Any, values: tuple[Any, ...], types: tuple[type, ...]) -> Any:
        for cls, plain in zip(types, self.plains, strict=True):
            if cls not in plain:
                return self._lower_each(value, values)
        if len(self.seen) < _SEEN_MAX:
            self.seen.add(types)
        return value

    def _lower_each(self, value: Any, values: tuple[Any, ...]) -> Any:
        changed: dict[str, Any] = {}
        for name, plan, item in zip(self.names, self.plans, values, strict=True):
            if type(item) in plan.plain:
                continue
            try:
                lowered = plan.lower(item)
            except PlanError as error:
                raise error.at(f".{name}") from None
            if lowered is not item:
                changed[name] = lowered
        return self._rewritten(value, values, changed) if changed else value

    def _rewritten(self, value: Any, values: tuple[Any, ...], changed: dict[str, Any]) -> Any:
        return dict(zip(self.names, values, strict=True)) | changed

    def _wrong_class(self, value: Any) -> TypeMismatch:
        if isinstance(value, self.cls):
            return TypeMismatch(
                f"expected exactly {self.label}, got its subclass {describe(value)}; "
                "annotate the subclass, a union of subclasses, or a TypeVar bound to the base"
            )
        return self.mismatch(value)

    def lift(self, raw: Any) -> Any:
        values, (plain, details) = self._lift_fields(raw), split_details(raw)
        try:
            instance = self._instantiate(values)
        except Exception as error:
            is_own = details and WHOLE in details and json_source.get() is not JsonSource.OPERATOR
            if not (is_own and self.is_restorable and plain.keys() == self.keys):
                raise
            instance = self._allocate(self._lift_fields(raw))  # The hook may have changed `values`.
            self._report_hook(error)
        if details and self.attributes is not None:
            for name, item in details.get("attributes", {}).items():
                recreated = instance.__dict__.get(name, _UNSET)
                instance.__dict__[name] = read_attribute(ANY, item, recreated)
        return instance

    def _report_hook(self, error: Exception) -> None:
        if (failed := failed_hooks.get()) is not None:
            failed.append(self.label)
        diagnose(
            "hook-fails-on-read",
            f"the post-init hook of {self.label} raised {type(error).__name__} for a stored value,"
            " so the code gets that value as it was stored; a hook runs at every read, so move"
            " what depends on files, the clock or the network into a step or a class method",
        )

    def _instantiate(self, values: dict[str, Any]) -> Any:
        """Return an instance whose fields have these values, whatever its hook does."""
        if not self.hooked:
            return self._build(values)
        plains = dict(zip(self.names, self.plains, strict=True))
        copies = {
            name: _copy_of(item) for name, item in values.items() if type(item) not in plains[name]
        }
        instance = self._build(values)
        for name, item in values.items():
            # Keep the same object if it is unchanged, because an index may refer to it.
            is_changed = name in copies and copies[name] != item
            self._put(instance, name, copies[name] if is_changed else item)
        return instance

    def _put(self, instance: Any, name: str, item: Any) -> None:
        object.__setattr__(instance, name, item)

    def _lift_fields(self, raw: Any) -> dict[str, Any]:
        members = as_object(raw, self.label)
        if json_source.get() is JsonSource.OPERATOR:
            self._check_keys(members.keys())
        out: dict[str, Any] = {}
        for field, plan in zip(self.fields, self.plans, strict=True):
            item = members.get(field.key, _UNSET)
            if item is not _UNSET:
                try:
                    out[field.name] = plan.lift(item)
                except PlanError as error:
                    raise error.at(f".{field.name}") from None
            elif field.required:
                raise PlanError(f"{self.label} lacks the required field {field.key!r}")
        return out

    def _check_keys(self, keys: Set[str]) -> None:
        if unknown := sorted(keys - self.keys):
            known = ", ".join(field.key for field in self.fields)
            raise PlanError(f"{self.label} has no field {unknown[0]!r:.80} (its fields: {known})")

    def _build(self, values: dict[str, Any]) -> Any:
        instance = self._allocate(values)
        for hook in _HOOKS:
            if hasattr(instance, hook):
                getattr(instance, hook)()
        return instance

    def _allocate(self, values: dict[str, Any]) -> Any:
        # Like msgspec, skip the constructor: it is user code and may take other arguments.
        instance = object.__new__(self.cls)
        for field in self.fields:
            if field.name in values:
                item = values[field.name]
            elif field.factory is not _UNSET:
                item = field.factory()
            else:
                item = copy.copy(field.default)
            object.__setattr__(instance, field.name, item)
        if hasattr(self.cls, _HASH_SLOT):
            object.__setattr__(instance, _HASH_SLOT, None)
        return instance


class StructPlan(ObjectPlan):
    """A msgspec Struct, which is written according to its own config."""

    __slots__ = ("config", "omits", "stored_names")

    def __init__(self, label: str, cls: Any) -> None:
        super().__init__(label, cls)
        self.config = cls.__struct_config__
        if self.config.array_like:
            self.kinds = ARRAY
        self.omits = self.config.omit_defaults and not self.config.array_like
        self.stored_names = names_of(cls, cls.__struct_fields__) if self.config.array_like else ""
        """The detail that names the fields, if the class needs it (PV-10)."""

    def lower(self, value: Any) -> Any:
        lowered = super().lower(value)
        if not self.omits:
            return with_names(lowered, self.stored_names)
        # Write the defaults too, because the code that reads the value may have other ones.
        config = self.config
        tag = {} if config.tag is None else {config.tag_field: config.tag}
        struct, details = split_details(lowered)
        members = tag | {f.key: getattr(struct, f.name) for f in self.fields}
        return members if details is None else with_details(members, details)

    def _rewritten(self, value: Any, values: tuple[Any, ...], changed: dict[str, Any]) -> Any:
        # Change a copy, so that msgspec still applies renames, tags and the array form.
        clone = copy.copy(value)
        for name, item in changed.items():
            msgspec.structs.force_setattr(clone, name, item)
        return clone

    def _lift_fields(self, raw: Any) -> dict[str, Any]:
        tag, tag_field = self.config.tag, self.config.tag_field
        if self.config.array_like:
            items = as_array(raw, self.label)
            if tag is not None:
                if items[:1] != [tag]:
                    raise TypeMismatch(f"expected {self.label} with tag {tag!r}")
                items = items[1:]
            members = dict(zip(self.names, items, strict=False))
            if has_moved(stored := stored_names(raw), self.names):
                members = by_stored_name(self.label, stored, self.names, items)
            raw = {f.key: members[f.name] for f in self.fields if f.name in members}
        elif tag is not None and as_object(raw, self.label).get(tag_field, tag) != tag:
            raise TypeMismatch(f"expected {self.label} with tag {tag!r}")
        return super()._lift_fields(raw)

    def _check_keys(self, keys: Set[str]) -> None:
        super()._check_keys(keys - {self.config.tag_field})

    def _put(self, instance: Any, name: str, item: Any) -> None:
        msgspec.structs.force_setattr(instance, name, item)

    def _build(self, values: dict[str, Any]) -> Any:
        return self.cls(**values)


class TypedDictPlan(ObjectPlan):
    """A TypedDict: a dict with exactly the declared keys."""

    __slots__ = ()

    def accepts(self, value: Any) -> bool:
        if not isinstance(value, dict):
            return False
        members = cast("dict[Any, Any]", value)
        return all(
            not isinstance(plan, Choice) or plan.accepts(members[field.name])
            if field.name in members
            else not field.required
            for field, plan in zip(self.fields, self.plans, strict=True)
        )

    def lower(self, value: Any) -> Any:
        members: dict[Any, Any] = value
        if type(value) is not dict:
            members = plain_dict(self, value)
        out: dict[str, Any] = {}
        for name, plan, field in zip(self.names, self.plans, self.fields, strict=True):
            if name in members:
                try:
                    out[name] = plan.lower(members[name])
                except PlanError as error:
                    raise error.at(f"[{name!r}]") from None
            # Below level 3, `NotRequired` in a quoted annotation has no effect.
            elif field.required or (
                name in self.cls.__required_keys__ and not WRITER.rules.stores_exact_values
            ):
                raise TypeMismatch(f"{self.label} lacks the required key {name!r}")
        for key in members:
            if key not in out:
                raise TypeMismatch(
                    f"{self.label} does not declare the key {key!r:.80}; it would be lost"
                )
        if list(out) != list(members) and WRITER.rules.stores_exact_values:
            return {key: out[key] for key in members}
        return out

    def lift(self, raw: Any) -> Any:
        values = self._lift_fields(raw)
        return {key: values[key] for key in as_object(raw, self.label) if key in values}


class ExtraItemsPlan(TypedDictPlan):
    """A TypedDict with `extra_items`, whose other keys have values of one annotation."""

    __slots__ = ("extra", "extra_hint")

    def __init__(self, label: str, cls: Any, extra_hint: Any) -> None:
        super().__init__(label, cls)
        self.native = False  # msgspec would drop them.
        self.extra_hint = extra_hint
        self.extra: Plan = ANY
        """The builder sets the plan of `extra_hint`, which may refer to this class."""

    def children(self) -> tuple[Plan, ...]:
        return (*self.plans, self.extra)

    def lower(self, value: Any) -> Any:
        if not WRITER.rules.stores_newer_values:
            return super().lower(value)
        members: dict[Any, Any] = value if class_of(value) is dict else plain_dict(self, value)
        declared = super().lower({key: members[key] for key in self.names if key in members})
        out: dict[str, Any] = {}
        for key, item in members.items():
            if type(key) is not str:
                raise TypeMismatch(f"the key {key!r:.80} of {self.label} is not a str")
            try:
                out[key] = declared[key] if key in declared else self.extra.lower(item)
            except PlanError as error:
                raise error.at(f"[{key!r:.80}]") from None
        # A user's dict that looks like a tag is wrapped in one, which the reader takes off.
        return out if split_details(out)[1] is None else with_details(out, {})

    def lift(self, raw: Any) -> Any:
        values = self._lift_fields(raw)
        out: dict[str, Any] = {}
        for key, item in as_object(raw, self.label).items():
            try:
                out[key] = values[key] if key in values else self.extra.lift(item)
            except PlanError as error:
                raise error.at(f"[{key!r:.80}]") from None
        return out

    def _check_keys(self, keys: Set[str]) -> None:
        """Accept every key."""


def _copy_of(item: Any) -> Any:
    try:
        return copy.deepcopy(item)
    except Exception:  # It holds something that its own hook has made, such as a lock.
        return item


def _getter(names: tuple[str, ...]) -> Callable[[Any], tuple[Any, ...]]:
    if not names:
        return lambda value: ()
    if len(names) == 1:
        one = attrgetter(names[0])
        return lambda value: (one(value),)
    return attrgetter(*names)
