"""The plans of pydantic v2 models and of pydantic's other types.

Pydantic writes and reads the value, but its JSON loses data: NaN becomes null, sets are written in
hash order, and much of a model's state is left out. So the writer reads every value back once. From
format level 3 on, it stores the differences as a patch, and records which variant of the validator
read the value. Below that level it refuses the differences that `==` finds. For a simple schema,
`model_snapshots` finds the same patch without reading the value back.
"""

import math
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from datetime import datetime
from enum import Enum
from functools import cached_property
from importlib import import_module
from itertools import product
from typing import Any, Literal, cast, get_args, get_origin

import msgspec

from fusee.base.run_rules import WRITER
from fusee.values.codec import hints
from fusee.values.codec.containers import OBJECT
from fusee.values.codec.exact import (
    EXACT_MARK,
    KEY,
    may_have_tag,
    plain_tree,
    require_ordinary_values,
    split_details,
    with_details,
)
from fusee.values.codec.model_patches import Patch, Patcher, field_value
from fusee.values.codec.model_sets import with_sorted_sets
from fusee.values.codec.plan import (
    JsonSource,
    Plan,
    PlanError,
    TypeMismatch,
    class_of,
    describe,
    json_source,
)
from fusee.values.codec.scalars import NAIVE, NULL, non_finite_text, write
from fusee.values.codec.source import NotSimple
from fusee.values.codec.tags import ALL_KINDS, ANY
from fusee.values.codec.validators import (
    NO_CONSTRAINTS,
    NO_UNKNOWN_FIELDS,
    NO_VALIDATORS,
    build_variant,
    nodes_of,
)
lazy from fusee.values.codec.model_snapshots import SimpleSchema, analyse

_FORMS = ("json", "names", "python")
"""The forms that a writer tries, in order. Only the first exists below format level 3.

"json" is pydantic's usual JSON. "names" uses field names, for models that do not read the aliases
they write. "python" is the dump in Python mode with tags, for what JSON cannot hold, such as bytes.
"""
_split_tag = msgspec.json.Decoder(dict[str, tuple[str, msgspec.Raw, dict[str, Any]]]).decode
REASONS_MAX = 5
"""How many of a value's invalid fields an error names."""
_SCHEMA_KINDS = {"string": "str", "integer": "int", "boolean": "bool", "array": "array"}


class PydanticPlan(Plan):
    """A type that pydantic serializes and validates."""

    __slots__ = ("__dict__", "by_alias", "patcher", "variants")

    def __init__(
        self, label: str, kinds: frozenset[str], patcher: Patcher, *, native: bool = True
    ) -> None:
        super().__init__(label, kinds, native=native)
        self.by_alias = True
        self.patcher = patcher
        self.variants: dict[str, Any] = {}
        """The variants of the validator that have been built; None if one changes nothing."""

    def _core(self) -> tuple[Any, Any, Any]:
        """Return the serializer, the validator and the core schema."""
        raise NotImplementedError

    def _variant(self, name: str) -> Any:
        if name not in self.variants:
            is_simple = name == NO_VALIDATORS and self.simple is not None
            try:
                self.variants[name] = build_variant(self._core()[2], name, is_simple=is_simple)
            except Exception:  # The schema has a shape that the editor does not know.
                self.variants[name] = None
        return self.variants[name]

    @cached_property
    def _readers(self) -> list[str]:
        """The variants that a writer tries, in order. "" is the type's own validator."""
        if self._variant(NO_VALIDATORS) is None:
            return [""]
        return [NO_VALIDATORS, NO_CONSTRAINTS if self._variant(NO_CONSTRAINTS) else ""]

    @cached_property
    def simple(self) -> SimpleSchema | None:
        """What is known about the schema if it is simple. It is analysed on first use."""
        return analyse(self._core()[2], by_alias=self.by_alias)

    def schema_nodes(self) -> list[dict[str, Any]]:
        """Return the nodes of the core schema, or none while the class is not complete."""
        return nodes_of(self._core()[2])

    @cached_property
    def _may_hide_sets(self) -> bool:
        """Whether the type has sets that a serializer may write as something else."""
        return not self.simple and any(
            node["type"] in ("set", "frozenset") for node in self.schema_nodes()
        )

    def snapshot(self, copies: bool) -> Callable[[Any], tuple[Any, Any]]:
        """Return the function that lowers and copies a simple value. Raises `NotSimple`."""
        simple, reader = self.simple, self._readers[0]
        if simple is None or (simple.has_validators and reader != NO_VALIDATORS):
            raise NotSimple
        walk = simple.function(copies)

        def take(value: Any) -> tuple[Any, Any]:
            copy, plain, patch = walk(value)
            if may_have_tag(data := write(plain)):  # The user's data may look like one.
                raise NotSimple
            return _stored(data, patch or {}, "json", reader), copy

        return take

    def lower(self, value: Any) -> Any:
        if self.simple:
            with suppress(Exception):  # The general path stores the value, or names the fault.
                return self.snapshot(copies=True)(value)[0]
        return self._lower_by_reading(value)

    def _lower_by_reading(self, value: Any) -> Any:
        failures: list[Exception] = []
        for reader, form in product(self._readers, _FORMS):
            try:
                data = self._write(value, form)
                patch = self.patcher.diff(value, self._read(data, form, reader))
            except Exception as exc:
                if isinstance(exc, RecursionError) or getattr(exc, "is_final", False):
                    raise
                failures.append(exc)
                continue
            return _stored(data, patch, form, reader)
        named = [failure for failure in failures if isinstance(failure, PlanError)]
        refusal = named[0] if named else self._unreadable(failures[0])
        refusal.is_final = isinstance(self, ModelPlan)
        raise refusal from (None if named else failures[0])

    def lift(self, raw: Any) -> Any:
        plain, patch = split_details(raw)
        data = write(plain)
        if patch is None and may_have_tag(data) and EXACT_MARK in data:
            data = write(plain_tree(plain))  # It was written with another annotation.
        source = json_source.get()
        if source is JsonSource.OPERATOR:
            self._check_keys(plain)
        form = patch.get("form", "json") if patch else "json"
        reader = NO_CONSTRAINTS if source is JsonSource.DELIVERED_SIGNAL else ""
        readers = [patch.get("reader", reader) if patch else reader]
        if readers == [NO_VALIDATORS]:
            readers.append(NO_CONSTRAINTS)  # A newer class may convert old data in a validator.
        failures: list[Exception] = []
        for reader in readers:
            try:
                value = self._read(data, form, reader)
            except Exception as exc:
                failures.append(exc)
            else:
                return self.patcher.apply(value, patch) if patch else value
        raise PlanError(f"expected {self.label}: {_reason_of(failures[0])}") from failures[0]

    def read_exact(self, payload: bytes) -> Any:
        """Do what `lift` does for a payload in an `exact` tag, but parse its plain form only once.

        After any exception, call `lift`.
        """
        ((key, (_, plain, patch)),) = _split_tag(payload).items()
        data = bytes(plain)
        if key != KEY or may_have_tag(data) or json_source.get() is not JsonSource.PAYLOAD:
            raise NotSimple
        value = self._read(data, patch.get("form", "json"), patch.get("reader", ""))
        return self.patcher.apply(value, patch) if patch else value

    def _check_keys(self, plain: Any) -> None:
        """Raise `PlanError` if pydantic would ignore a key of the JSON."""
        try:
            if validator := self._variant(NO_UNKNOWN_FIELDS):
                # Not `validate_json`, which overlooks a field's name where its alias is expected.
                validator.validate_python(plain, strict=False)
        except Exception as exc:
            errors: list[dict[str, Any]] = getattr(exc, "errors", list)()
            for error in errors:
                if error["type"] in ("extra_forbidden", "unexpected_keyword_argument"):
                    path = ".".join(map(str, error["loc"]))
                    raise PlanError(
                        f"{self.label} has no field {path!r:.200}; check its spelling or its alias"
                    ) from None

    def _dump(self, value: Any, mode: str, *, by_alias: bool) -> Any:
        dump = self._core()[0].to_python
        return dump(value, mode=mode, by_alias=by_alias, round_trip=True, warnings=False)

    def _write(self, value: Any, form: str) -> bytes:
        by_alias = self.by_alias and form == "json"
        if WRITER.rules.stores_exact_values and self._may_hide_sets:
            value = with_sorted_sets(value)
        try:
            python = self._dump(value, "python", by_alias=by_alias)
        except TypeError:  # A set of models has no such dump, because dicts are not hashable.
            if form == "python" or not WRITER.rules.stores_exact_values:
                raise
            python = None
        if form == "python":
            return write(ANY.lower(_simplify(python)))
        nested: list[Any] = []
        written = _settle(python, self._dump(value, "json", by_alias=by_alias), nested)
        if (python is None or nested) and WRITER.rules.stores_exact_values:
            written = self._dump(with_sorted_sets(value), "json", by_alias=by_alias)
        return write(self._ordered(written))

    def _ordered(self, written: Any) -> Any:
        return written

    def _read(self, data: bytes, form: str, reader: str = "") -> Any:
        validator = (reader and self._variant(reader)) or self._core()[1]
        if form == "json":
            return validator.validate_json(data)
        if form == "names":
            return validator.validate_json(data, by_alias=False, by_name=True)
        python = ANY.lift(msgspec.json.decode(data))
        return validator.validate_python(python, strict=False, by_alias=False, by_name=True)

    def _unreadable(self, exc: Exception) -> PlanError:
        fix = "; give the field a value and a type that agree, or use fusee.register_type"
        text = f"{self.label} does not survive its own JSON: {_reason_of(exc)}"
        return PlanError(text + fix if WRITER.rules.stores_exact_values else text)


class AdapterPlan(PydanticPlan):
    """An annotation that only pydantic understands, such as `HttpUrl`. Raises `PlanError`."""

    __slots__ = ("adapter",)

    def __init__(self, label: str, annotation: Any, patcher: Patcher) -> None:
        try:
            self.adapter = import_module("pydantic").TypeAdapter(annotation)
        except Exception as exc:
            raise PlanError(f"{label} cannot be stored: {exc}") from exc
        try:
            kinds = frozenset(
                (_SCHEMA_KINDS[self.adapter.json_schema(mode="serialization")["type"]],)
            )
        except Exception:  # It has several kinds, or no JSON schema.
            kinds = ALL_KINDS - NULL
        super().__init__(label, kinds, patcher, native=False)

    def _core(self) -> tuple[Any, Any, Any]:
        return self.adapter.serializer, self.adapter.validator, self.adapter.core_schema

    def accepts(self, value: Any) -> bool:
        try:
            (self._variant(NO_CONSTRAINTS) or self.adapter).validate_python(value, strict=True)
        except Exception:
            return False
        return True


class ModelPlan(PydanticPlan):
    """A pydantic model, which may be a row of SQLModel."""

    __slots__ = ("cls", "is_row", "origin")

    def __init__(
        self, label: str, cls: Any, root_kinds: frozenset[str] | None, patcher: Patcher
    ) -> None:
        super().__init__(label, root_kinds or OBJECT, patcher)
        config: Mapping[str, Any] = cls.model_config
        self.cls = cls
        self.origin = hints.generic_model(cls)
        self.by_alias = not (config.get("populate_by_name") or config.get("validate_by_name"))
        self.is_row = bool(config.get("table"))

    def _core(self) -> tuple[Any, Any, Any]:
        # Looked up each time: pydantic replaces them when it resolves forward references.
        cls = self.cls
        return cls.__pydantic_serializer__, cls.__pydantic_validator__, cls.__pydantic_core_schema__

    def _fields(self) -> dict[str, Any]:
        fields = self.cls.model_fields.items()
        return {(f.alias or name) if self.by_alias else name: f for name, f in fields}

    @property
    def keys(self) -> frozenset[str]:
        """All JSON keys of the model. A union uses them to tell classes apart."""
        return frozenset(self._fields())

    @property
    def required(self) -> frozenset[str]:
        """The JSON keys that must be present."""
        return frozenset(key for key, field in self._fields().items() if field.is_required())

    @property
    def literals(self) -> dict[str, frozenset[bytes]]:
        """The JSON values that each `Literal` field allows."""
        return {
            key: frozenset(map(write, get_args(field.annotation)))
            for key, field in self._fields().items()
            if get_origin(field.annotation) is Literal and not field.exclude
        }

    def cannot_lift(self, plain: Any) -> bool:
        # A class that is not complete must not build its validators yet.
        if isinstance(plain, dict) and self.cls.__pydantic_complete__ and (simple := self.simple):
            members = cast("dict[str, Any]", plain)
            for key, tags in simple.tags.items():
                if type(tag := members.get(key)) is str and tag not in tags:
                    return True
        return False

    def accepts(self, value: Any) -> bool:
        cls: type[Any] = type(value)  # pyright: ignore[reportUnknownVariableType]
        if cls is self.cls:
            return True
        # `Page(items=[...])` and `Page[Item](items=[...])` are equal for pydantic.
        return (
            self.origin is cls or hints.generic_model(cls) is self.cls
        ) and WRITER.rules.stores_exact_values

    def lower(self, value: Any) -> Any:
        if type(value) is not self.cls and not self.accepts(value):
            if isinstance(value, self.cls):
                raise TypeMismatch(
                    f"expected exactly {self.label}, got its subclass {describe(value)}"
                )
            raise self.mismatch(value)
        if not WRITER.rules.stores_exact_values:
            return self._lower_without_patch(value)
        if self.is_row:
            for name in self.cls.model_fields:
                field_value(value, name)  # A commit expires the fields, and the dump omits those.
        return super().lower(value)

    def _ordered(self, written: Any) -> Any:
        # SQLAlchemy loads a row's fields in an order that differs between processes.
        if self.is_row and WRITER.rules.stores_exact_values:
            return {key: written[key] for key in (*self._fields(), *written) if key in written}
        return written

    def _lower_without_patch(self, value: Any) -> Any:
        """Write and refuse what format levels 1 and 2 do, so that their runs replay unchanged."""
        try:
            data = self._write(value, "json")
            again = self._read(data, "json")
        except PlanError:
            raise
        except Exception as exc:
            raise self._unreadable(exc) from exc
        if value.__dict__ != again.__dict__:
            self._compare_fields(value, again)
        if getattr(value, "__pydantic_extra__", None) != getattr(again, "__pydantic_extra__", None):
            raise PlanError(f"the extra fields of {self.label} would come back changed")
        return with_details(data, {}) if EXACT_MARK in data else msgspec.Raw(data)

    def _compare_fields(self, value: Any, again: Any) -> None:
        for name, field in self.cls.model_fields.items():
            old, new = getattr(value, name), getattr(again, name)
            if field.exclude or old == new:
                continue
            # In the repeated hour of a zone, equal instants of two zones compare unequal.
            if isinstance(old, datetime) and old.timestamp() == new.timestamp():
                continue
            raise PlanError(f"it would come back with another value from {self.label}'s JSON").at(
                f".{name}"
            )


def _stored(data: bytes, patch: Patch, form: str, reader: str) -> Any:
    """Return the lowered value for a dump, with the details that its reader needs."""
    if form != "json":
        patch["form"] = form
    if reader:
        patch["reader"] = reader
    if patch or (may_have_tag(data) and EXACT_MARK in data):  # A user's data may look like a tag.
        return with_details(msgspec.Raw(data), patch)
    return msgspec.Raw(data)


def read_model(cls: Any, raw: Any) -> Any:
    """Return the model that JSON without `exact` tags stands for. Raises `PlanError`."""
    try:
        return cls.__pydantic_validator__.validate_json(write(raw))
    except Exception as exc:
        raise PlanError(f"expected {cls.__qualname__}: {_reason_of(exc)}") from exc


def _reason_of(error: Exception) -> str:
    """Return why pydantic has refused a value, on one line: each field, and what is wrong."""
    if not isinstance(error, import_module("pydantic_core").ValidationError):
        return str(error)
    found = cast("Any", error).errors()
    reasons = [
        f"{'.'.join(map(str, one['loc']))}: {one['msg']}" if one["loc"] else one["msg"]
        for one in found[:REASONS_MAX]
    ]
    if len(found) > REASONS_MAX:
        reasons.append(f"and {len(found) - REASONS_MAX:,} more")
    return "; ".join(reasons)


def _simplify(value: Any) -> Any:
    """Return a dump in Python mode as JSON values, except for what JSON cannot hold."""
    cls = class_of(value)
    to_json = import_module("pydantic_core").to_jsonable_python
    if issubclass(cls, (dict, frozendict)):
        keys = to_json(dict.fromkeys(value))
        return dict(zip(keys, map(_simplify, value.values()), strict=True))
    if issubclass(cls, (list, tuple, deque)):
        return [_simplify(item) for item in value]
    if issubclass(cls, (set, frozenset)):
        return sorted(map(_simplify, value), key=write)
    if issubclass(cls, Enum):
        return _simplify(value.value)
    if cls in (bytes, bytearray, float, datetime):
        return value
    return value if hasattr(cls, "__next__") else _jsonable(to_json, value)


def _jsonable(to_json: Any, value: Any) -> Any:
    try:
        return to_json(value)
    except ValueError:  # It may be a numpy scalar, or have a converter.
        return value


def _settle(value: Any, written: Any, nested: list[Any]) -> Any:
    """Return `written`, the JSON form of `value`, with sets in the order of their encodings.

    The two forms of a set may differ in order, so this cannot sort the sets inside its members.
    Such members are added to `nested`.
    """
    cls = class_of(value)
    if issubclass(cls, float):
        if not math.isfinite(value) and not isinstance(written, str):
            return non_finite_text(value)
    elif issubclass(cls, datetime):
        if value.utcoffset() is None:
            require_ordinary_values(NAIVE)
    elif isinstance(written, list) and issubclass(cls, (list, tuple, set, frozenset)):
        items = _settle_items(range(len(value)), value, cast("list[Any]", written), nested)
        if issubclass(cls, (set, frozenset)):
            items.sort(key=write)
            nested += filter(_has_set, value)
        return items
    elif isinstance(written, dict) and issubclass(cls, (dict, frozendict)):
        members = cast("dict[str, Any]", written)
        items = _settle_items(members, value.values(), members.values(), nested)
        return dict(zip(members, items, strict=False))
    return cast("Any", written)


def _has_set(member: Any) -> bool:
    cls = class_of(member)
    return issubclass(cls, frozenset) or (issubclass(cls, tuple) and any(map(_has_set, member)))


def _settle_items(
    keys: Iterable[Any], values: Iterable[Any], written: Iterable[Any], nested: list[Any]
) -> list[Any]:
    items: list[Any] = []
    for key, value, item in zip(keys, values, written, strict=False):
        try:
            items.append(_settle(value, item, nested))
        except PlanError as error:
            raise error.at(f"[{key}]" if type(key) is int else f".{key:.80}") from None
    return items
