"""Patches, which correct what pydantic reads back from a model's JSON.

Pydantic's JSON does not say which fields were set. It also omits private attributes and time
zones, flattens the values of `Any` fields, and passes through validators that may change a value
again. So the writer reads the JSON back, compares the copy with the original, and stores the
differences as a patch. The reader applies the patch to its own copy.

A patch is a JSON object. Each key is optional:

    value    a replacement, written like a value without annotation
    typed    a replacement, written by the annotation of its field
    items    patches of the items of a list, tuple or dict, by position
    tuple    true if the list with those items is a tuple
    keys     the keys of the dict with those items, written like a value without annotation
    fields   patches of the fields of a model or a dataclass, by name
    private  replacements of the attributes that are not fields, by name
    extra    a patch of a model's extra fields
    set      the names in `model_fields_set`, if they differ

`model_layouts` lists the further keys for enums and named tuples.
"""

import dataclasses
from collections import deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from datetime import datetime, time
from decimal import Decimal
from enum import Enum
from functools import lru_cache, partial
from typing import Any

import msgspec

from fusee.base.run_rules import WRITER
from fusee.values.codec import hints, model_layouts
from fusee.values.codec.exact import (
    MEMBER,
    MEMBERS,
    NAMES,
    SMALL_PATCH_BYTES,
    other_details,
    without_ordinary_values,
)
from fusee.values.codec.extra_attributes import (
    extra_attributes,
    is_equal,
    is_recreated,
    read_attribute,
)
from fusee.values.codec.losses import report_attributes, report_undeclared, slot_values, slots_of
from fusee.values.codec.plan import SCALARS, Plan, PlanError, class_of, describe, frozen
from fusee.values.codec.scalars import SCALAR_PLANS, write
from fusee.values.codec.tags import ANY, EXACT_ANY, KEY
from fusee.values.codec.zones import zone_details

Patch = dict[str, Any]
_MISSING = sentinel("_MISSING")
_SEQUENCES = (list, tuple, deque)


class Patcher:
    """Finds and applies patches. `plan_of` returns the plan of a field's annotation."""

    def __init__(self, plan_of: Callable[[Any], Plan]) -> None:
        self._plan_of = plan_of

    # ------------------------------------------------------------ writing

    def diff(self, original: Any, copy: Any) -> Patch:
        """Return the patch that turns `copy` into `original`. Raises `PlanError`."""
        cls = class_of(original)
        if cls in SCALARS:
            return {} if type(copy) is cls and original == copy else {"value": original}
        if hints.is_pydantic(cls) and hints.generic_model(cls) is hints.generic_model(type(copy)):
            return self._diff_model(original, copy)
        if type(copy) is not cls:
            is_tuple = cls is tuple and class_of(copy) is list and len(original) == len(copy)
            if is_tuple and _is_large(copy):
                return self._diff_items(range(len(copy)), original, copy) | {"tuple": True}
            return replacement(original)
        if hints.is_dataclass(cls):
            return self._diff_dataclass(original, copy)
        return self._diff_container(original, copy)

    def _diff_container(self, original: Any, copy: Any) -> Patch:
        cls = class_of(original)
        if cls is deque and original.maxlen != copy.maxlen:
            return replacement(original)
        if issubclass(cls, _SEQUENCES) and len(original) == len(copy):
            items = self._diff_items(range(len(copy)), original, copy)
            return items | model_layouts.names_patch(original)
        is_mapping = issubclass(cls, dict) or (
            cls is frozendict and WRITER.rules.stores_newer_values
        )
        if is_mapping and len(original) == len(copy):
            if not any(map(self._differ, original, copy)):
                items = self._diff_items(original, original.values(), copy.values())
                return items | model_layouts.members_patch(original)
            if cls is dict and _is_large(copy):
                items = self._diff_items(original, original.values(), copy.values())
                return items | {"keys": EXACT_ANY.lower(list(original))}
        elif issubclass(cls, (set, frozenset)) and original == copy:
            equals = {item: item for item in copy}
            if not any(self._differ(item, equals[item]) for item in original):
                return model_layouts.members_patch(original)
        elif _is_same_leaf(original, copy):
            return model_layouts.member_patch(original)
        return replacement(original)

    def _differ(self, original: Any, copy: Any) -> bool:
        patch = self.diff(original, copy)
        return bool(patch and other_details(patch))

    def _diff_items(self, keys: Iterable[Any], originals: Any, copies: Any) -> Patch:
        items: Patch = {}
        for index, (key, original, copy) in enumerate(zip(keys, originals, copies, strict=True)):
            try:
                if patch := self.diff(original, copy):
                    items[str(index)] = patch
            except PlanError as error:
                raise error.at(f"[{key!r:.80}]") from None
        return _without_empty(items=items)

    def _diff_model(self, original: Any, copy: Any) -> Patch:
        stored = _stored_fields(original, copy)
        patch = _without_empty(
            fields=self._diff_fields(original, copy, stored),
            extra=self._diff_extra(_extra(original), _extra(copy)),
        )
        if original.__pydantic_fields_set__ != copy.__pydantic_fields_set__:
            patch["set"] = sorted(original.__pydantic_fields_set__)
        if original.__dict__.keys() - stored:
            report_undeclared(original, copy, class_of(original).model_fields)
        private = getattr(original, "__pydantic_private__", None)
        return self._with_private(patch, original, copy, stored, private) if private else patch

    def _diff_extra(self, extra: Any, copy: Any) -> Patch:
        try:
            return self.diff(extra, copy)
        except PlanError:
            if not WRITER.rules.stores_plain_objects:
                raise
        return self.diff(_as_plain_data(extra, copy), copy)

    def _diff_dataclass(self, original: Any, copy: Any) -> Patch:
        names = [field.name for field in dataclasses.fields(original)]
        patch = _without_empty(fields=self._diff_fields(original, copy, names))
        cls: type = class_of(original)
        if slots := slots_of(cls, tuple(names)):
            report_attributes(copy, slot_values(original, slots))
        private = extra_attributes(original, names)
        return self._with_private(patch, original, copy, names, private) if private else patch

    def _diff_fields(self, original: Any, copy: Any, names: Iterable[str]) -> Patch:
        patches: Patch = {}
        keeps_numbers = _uses_enum_values(class_of(original))
        for name in names:
            value = field_value(original, name)
            try:
                patch = self.diff(value, _get(copy, name))
            except PlanError as error:
                patch = self._diff_refused(copy, name, value, error)
            if keeps_numbers:
                hint = hints.attribute_hint(class_of(original), name)
                patch = model_layouts.numbers_patch(hint, value) | patch
            if patch:
                patches[name] = patch
        return patches

    def _diff_refused(self, owner: Any, name: str, value: Any, error: PlanError) -> Patch:
        """Return the patch of a field whose value cannot be written without annotation."""
        copy = _get(owner, name)
        try:
            typed = self._typed(class_of(owner), name, value, error)
        except PlanError:
            if WRITER.rules.stores_plain_objects and not error.is_final:
                with suppress(PlanError):
                    return self.diff(_as_plain_data(value, copy), copy)
            raise
        if _is_large(typed):
            # The annotation may have made the value storable, as by turning a `StrEnum` into text.
            with suppress(PlanError):
                read = self._apply_named(class_of(owner), name, copy, _as_read(typed))
                return min(self.diff(read, copy), typed, key=lambda patch: len(write(patch)))
        return typed

    def _with_private(
        self, patch: Patch, original: Any, copy: Any, fields: list[str], private: Patch
    ) -> Patch:
        """Return `patch` with the attributes of `original` that are not fields."""
        patches: Patch = {}
        refusals: dict[str, PlanError] = {}
        for name, value in private.items():
            try:
                try:
                    patches[name] = replacement(value)
                except PlanError as error:
                    patches[name] = without_ordinary_values(
                        self._typed, class_of(original), name, value, error
                    )
            except PlanError as error:
                refusals[name] = error
        if refusals:
            self.apply(copy, _as_read(patch))  # The attributes may refer to the fields.
        for name, refusal in refusals.items():
            values = (_get(original, field) for field in fields)
            if not is_recreated(private[name], _private(copy).get(name, _MISSING), values):
                raise refusal
        return patch | _without_empty(private=patches)

    def _typed(self, cls: type, name: str, value: Any, error: PlanError) -> Patch:
        """Return a replacement by the field's annotation, or raise `error` for that field."""
        if not error.is_final:
            try:
                return {"typed": self._plan_of(hints.attribute_hint(cls, name)).lower(value)}
            except PlanError as refusal:
                error = refusal if refusal.is_final else error
        raise error.at(f".{name}") from None

    # ------------------------------------------------------------ reading

    def apply(self, copy: Any, patch: Patch) -> Any:
        """Return `copy` with the patch applied, in place where possible.

        A patch of a field that the class no longer has is ignored.
        """
        if "value" in patch:
            return ANY.lift(patch["value"])
        if "tuple" in patch or "keys" in patch:
            return _reshaped(self._apply_items(copy, patch.get("items", {})), patch)
        if MEMBER in patch:
            return model_layouts.apply_member(copy, patch[MEMBER])
        if "items" in patch or NAMES in patch or MEMBERS in patch:
            return self._apply_container(copy, patch)
        cls: Any = type(copy)  # pyright: ignore[reportUnknownVariableType]
        is_model, names = field_names(cls)
        if "fields" in patch:
            for name, inner in patch["fields"].items():
                if name not in names:
                    continue
                value = self._apply_named(cls, name, _get(copy, name), inner)
                if is_model:
                    copy.__dict__[name] = value
                else:
                    object.__setattr__(copy, name, value)
        if is_model and "extra" in patch:
            extra = self.apply(_extra(copy), patch["extra"])
            object.__setattr__(copy, "__pydantic_extra__", extra)
        if is_model and "set" in patch:
            known = names.union(extra) if (extra := _extra(copy)) else names
            object.__setattr__(copy, "__pydantic_fields_set__", known.intersection(patch["set"]))
        if "private" in patch:
            self._apply_private(cls, _private(copy), patch["private"])
        return copy

    def _apply_container(self, copy: Any, patch: Patch) -> Any:
        # The patches of the items have the stored positions, so the fields move last.
        copy = self._apply_items(copy, patch["items"]) if "items" in patch else copy
        if NAMES in patch:
            return model_layouts.apply_names(copy, patch[NAMES])
        return model_layouts.apply_members(copy, patch[MEMBERS]) if MEMBERS in patch else copy

    def _apply_named(self, cls: type, name: str, copy: Any, patch: Patch) -> Any:
        try:
            if "typed" in patch:
                value = self._plan_of(hints.attribute_hint(cls, name)).lift(patch["typed"])
            else:
                value = self.apply(copy, patch)
            if MEMBER in patch and value is not copy:
                model_layouts.check_literal(hints.attribute_hint(cls, name), value)
            if MEMBERS in patch and _uses_enum_values(cls):
                hint = hints.attribute_hint(cls, name)
                return model_layouts.apply_numbers(hint, value, patch[MEMBERS])
            return value
        except PlanError as error:
            raise error.at(f".{name}") from None

    def _apply_private(self, cls: type, private: Patch, patches: Patch) -> None:
        for name, patch in patches.items():
            try:
                plan = self._plan_of(hints.attribute_hint(cls, name)) if "typed" in patch else ANY
                (raw,) = patch.values()
                private[name] = read_attribute(plan, raw, private.get(name, _MISSING))
            except PlanError as error:
                raise error.at(f".{name}") from None

    def _apply_items(self, copy: Any, patches: Patch) -> Any:
        cls = class_of(copy)
        if cls is frozendict:
            return frozen(self._apply_items(dict(copy), patches))
        if not issubclass(cls, (dict, *_SEQUENCES)):
            return copy
        items: Any = list(copy) if issubclass(cls, tuple) else copy
        for index, key in enumerate(list(copy) if issubclass(cls, dict) else range(len(copy))):
            if patch := patches.get(str(index)):
                items[key] = self.apply(items[key], patch)
        return items if items is copy else _tuple_like(copy, items)


@lru_cache(maxsize=4096)
def field_names(cls: Any) -> tuple[bool, set[str]]:
    """Return whether a class is a model, and the names of its fields, which must not be changed."""
    if hints.is_pydantic(cls):
        return True, set(cls.model_fields)
    return False, set(getattr(cls, "__dataclass_fields__", ()))


def field_value(instance: Any, name: str) -> Any:
    """Return a field. An expired field of a database row is loaded. Raises `PlanError`."""
    value = _get(instance, name)
    try:
        return getattr(instance, name) if value is _MISSING else value
    except Exception as exc:
        raise PlanError(
            f"the field has no value ({type(exc).__name__}); set it, or refresh the row before "
            "its session closes"
        ).at(f".{name}") from exc


def _uses_enum_values(cls: Any) -> bool:
    config = getattr(cls, "model_config", None) or getattr(cls, "__pydantic_config__", None)
    return bool(config and config.get("use_enum_values"))


def _is_large(data: Any) -> bool:
    """Return whether a patch should not repeat this data. Below level 8 it always does."""
    if not WRITER.rules.stores_small_patches:
        return False
    try:
        return len(write(data)) > SMALL_PATCH_BYTES
    except TypeError, ValueError:  # It holds objects, so pydantic has read it by an annotation.
        return False


def _reshaped(copy: Any, patch: Patch) -> Any:
    """Apply `tuple` or `keys`, unless a newer annotation has read the value in another shape."""
    if "tuple" in patch:
        return tuple(copy) if class_of(copy) is list else copy
    keys = ANY.lift(patch["keys"])
    fits = class_of(copy) is dict and len(copy) == len(keys)
    return dict(zip(keys, copy.values(), strict=True)) if fits else copy


def _tuple_like(example: Any, items: list[Any]) -> Any:
    return example._make(items) if hasattr(example, "_make") else class_of(example)(items)


def _get(instance: Any, name: str) -> Any:
    if hasattr(instance, "__pydantic_fields_set__"):
        return instance.__dict__.get(name, _MISSING)  # `getattr` warns about deprecated fields.
    return getattr(instance, name, _MISSING)


def _extra(model: Any) -> Any:
    return getattr(model, "__pydantic_extra__", None)


def _private(instance: Any) -> Patch:
    """Return the dict that holds the attributes that are not fields."""
    name = "__pydantic_private__" if hints.is_pydantic(type(instance)) else "__dict__"
    found: Patch | None = getattr(instance, name, None)
    return {} if found is None else found


def _stored_fields(original: Any, copy: Any) -> list[str]:
    """Return the fields that a patch may hold. Raises `PlanError` if any other would be lost."""
    cls = class_of(original)
    for name in getattr(cls, "__sqlmodel_relationships__", ()):
        if original.__dict__.get(name):
            raise PlanError(
                "a row's loaded relationship is not stored; pass a model that has it as a field, "
                f"or drop it with session.expire(row, [{name!r}])"
            ).at(f".{name}")
    names: list[str] = []
    for name, field in cls.model_fields.items():
        value = field_value(original, name)
        if not field.exclude:
            names.append(name)
        elif not (
            is_recreated(value, _get(copy, name), ())
            # A default factory may return another value when the model is read.
            or (field.default_factory is None and is_equal(value, _get(copy, name)))
        ):
            raise PlanError(
                "the field has exclude=True, so it is not stored and its value would be lost; "
                "remove exclude, or pass the value separately"
            ).at(f".{name}")
    return names


def replacement(value: Any) -> Patch:
    """Return the patch that replaces a copy with `value`. Raises `PlanError`."""
    try:
        if isinstance(value, datetime):  # also a subclass, which `EXACT_ANY` refuses
            return {"value": {KEY: ("datetime", SCALAR_PLANS[datetime].lower(value))}}
        return {"value": EXACT_ANY.lower(value)}
    except PlanError as error:
        if hasattr(value, "get_secret_value"):
            raise PlanError(
                "a secret is not stored; pass its name, and look it up inside the step"
            ) from None
        if error.path or error.is_final or isinstance(value, datetime):
            raise
        raise PlanError(
            f"this {describe(value)} would come back from pydantic's JSON as another value; "
            "annotate the field with its exact class, use fusee.register_type, or compute it in a "
            "cached_property"
        ) from None


def _as_plain_data(value: Any, copy: Any, *, is_field: bool = False) -> Any:
    """Return a value without the objects of unknown classes that pydantic has read as plain data.

    That happens under `Any`. A dataclass or a model becomes a dict, and an enum in it its value.
    """
    cls = class_of(value)
    if cls in SCALARS or class_of(copy) not in (dict, list, float, *SCALARS):
        return value
    with suppress(PlanError):
        EXACT_ANY.lower(value)
        return value
    if isinstance(value, Enum):
        return value.value if is_field else value
    convert = partial(
        _as_plain_data, is_field=is_field or hints.is_pydantic(cls) or hints.is_dataclass(cls)
    )
    if hints.is_pydantic(cls):
        value = dict(value)
        value = value["root"] if cls.__pydantic_root_model__ else value
    elif hints.is_dataclass(cls):
        value = {field.name: field_value(value, field.name) for field in dataclasses.fields(cls)}
    cls = class_of(value)
    if issubclass(cls, dict) and class_of(copy) is dict and len(value) == len(copy):
        return dict(zip(value, map(convert, value.values(), copy.values()), strict=True))
    if cls in (list, tuple) and class_of(copy) is list and len(value) == len(copy):
        items: list[Any] = list(map(convert, value, copy))
        return items if cls is list else tuple(items)
    return value


def _is_same_leaf(original: Any, copy: Any) -> bool:
    """Compare two values of one class, including what `==` overlooks."""
    if isinstance(original, datetime):
        is_same_text = original.isoformat() == copy.isoformat()
        return is_same_text and zone_details(original) == zone_details(copy)
    if isinstance(original, time):
        return bool(original.isoformat() == copy.isoformat() and original.fold == copy.fold)
    if isinstance(original, (float, Decimal)):
        return repr(original) == repr(copy)
    return is_equal(original, copy)


def _without_empty(**parts: Patch) -> Patch:
    return {name: part for name, part in parts.items() if part}


def _as_read(patch: Patch) -> Patch:
    read: Patch = msgspec.json.decode(write(patch))
    return read
