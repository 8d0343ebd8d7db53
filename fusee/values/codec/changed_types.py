"""Adapt stored JSON to an annotation that a deploy has changed since the JSON was written.

The JSON has no schema, so this module compares its keys and lengths with today's classes. It edits
what has only one explanation, and describes what may be read wrongly. It is slow, and runs only in
a replay or after a stored value has failed to decode.
"""

from collections.abc import Callable, Container, Iterable, Mapping
from contextlib import suppress
from functools import lru_cache
from operator import eq
from types import UnionType
from typing import (
    Any,
    Literal,
    NamedTuple,
    NoExtraItems,
    Union,
    get_args,
    get_origin,
)

import msgspec

from fusee.values.codec import hints
from fusee.values.codec.converters import converter_for
from fusee.values.codec.exact import KEY, split_details
from fusee.values.codec.layouts import has_moved, stored_names
from fusee.values.codec.plan import PlanError, class_of
from fusee.values.codec.scalars import write
from fusee.values.codec.schema import plan_of
from fusee.values.codec.tags import ANY

_UNFIT = sentinel("_UNFIT")
_Members = dict[str, Any]


class StoredField(NamedTuple):
    """A field of a class, as its JSON has it."""

    name: str
    keys: tuple[str, ...]
    """The keys from which the class reads the field."""
    spellings: frozenset[str]
    """The name and all aliases, as `_spelling` returns them."""
    annotation: Any
    required: bool
    default: Any


class _Place(NamedTuple):
    """How the reader treats a part of the JSON."""

    in_model: bool = False
    by_name: bool = False
    is_patched: bool = False
    names: tuple[str, ...] = ()
    """Those of the fields of this array, if they were stored."""


class Adaptation:
    """The result of comparing one payload with an annotation."""

    def __init__(self, annotation: Any, data: bytes | memoryview) -> None:
        self.losses: list[str] = []
        """Describes the stored values that even the adapted payload may lose or misplace."""
        self.moves: list[str] = []
        """Describes the stored values that reach their field only in the adapted payload."""
        self.ambiguities: list[str] = []
        """Describes the stored objects that fit two members of a union."""
        raw = msgspec.json.decode(data or b"null")
        adapted = self._adapt(annotation, raw, _Place())
        self.payload = None if adapted == raw else write(adapted)
        """The adapted payload, or None if nothing needs an edit."""

    def _adapt(self, hint: Any, raw: Any, place: _Place) -> Any:
        if class_of(raw) not in (list, dict) or (hint := unwrapped(hint)) is Any:
            return raw
        plain, details = split_details(raw)
        if details is not None:
            place = _Place(
                place.in_model, "form" in details, "fields" in details, tuple(stored_names(raw))
            )
            return {KEY: ["exact", self._adapt(hint, plain, place), details]}
        if class_of(raw) is dict and KEY in raw:
            return raw if place.in_model else _without_tag(hint, raw)
        cls: Any = get_origin(hint) or hint
        if cls in (Union, UnionType):
            return self._adapt(self._member(get_args(hint), raw), raw, place)
        if not isinstance(get_origin(hint) or hint, type) or converter_for(cls):
            return raw
        if fields := stored_fields(hint):
            return self._instance(cls, fields, raw, place)
        return self._container(cls, get_args(hint), raw, place._replace(names=()))

    def _container(self, cls: Any, args: tuple[Any, ...], raw: Any, place: _Place) -> Any:
        if not args or not issubclass(cls, Mapping if class_of(raw) is dict else Iterable):
            return raw
        if class_of(raw) is dict:
            return {key: self._adapt(args[-1], item, place) for key, item in raw.items()}
        if cls is not tuple or args[-1] is ...:
            args = args[:1] * len(raw)
        return self._items(args, raw, place)

    def _items(self, annotations: Iterable[Any], items: list[Any], place: _Place) -> list[Any]:
        rest = iter(annotations)
        return [self._adapt(next(rest, Any), item, place) for item in items]

    def _member(self, union: tuple[Any, ...], raw: Any) -> Any:
        """Return the only member of a union that may have written some JSON, or else Any."""
        members = [one for one in map(unwrapped, union) if _may_have_written(one, raw)]
        if len(members) > 1 and class_of(raw) is dict:
            members = [one for one in members if _has_required(stored_fields(one), raw)]
            if len(members) > 1 and _shadows(members[0], members[1], raw):
                self.ambiguities.append(
                    f"a stored {hints.label(members[1])} also fits {hints.label(members[0])}, and"
                    " may be read as that class; give each class a Literal field"
                )
        return members[0] if len(members) == 1 else Any

    def _instance(self, cls: Any, fields: tuple[StoredField, ...], raw: Any, place: _Place) -> Any:
        if hints.is_pydantic(cls):
            place = place._replace(in_model=True)
            if cls.__pydantic_root_model__:
                return self._adapt(fields[0].annotation, raw, place)
        if _is_positional(cls) != (class_of(raw) is list):
            return raw
        if class_of(raw) is dict:
            return self._by_key(cls, fields, raw, place)
        start = int(_struct_option(cls, "tag") is not None)
        return raw[:start] + self._by_position(cls, fields, raw[start:], place)

    def _by_key(
        self, cls: Any, fields: tuple[StoredField, ...], raw: _Members, place: _Place
    ) -> Any:
        # A model's config may give aliases to the fields of the other classes inside it.
        knows_keys = hints.is_pydantic(cls) or not place.in_model
        members, unknown = dict(raw), dict(raw)
        unknown.pop(_struct_option(cls, "tag_field"), None)
        missing: dict[str, StoredField] = {}
        for field in fields:
            keys = (field.name,) if place.by_name else field.keys
            if (key := next((key for key in keys if key in raw), None)) is None:
                missing[keys[0]] = field
            else:
                members[key] = self._adapt(field.annotation, raw[key], place)
                unknown.pop(key, None)
        if hints.is_typed_dict(cls) and hints.extra_items_of(cls) is not NoExtraItems:
            return members  # Its other keys are data.
        for key, field in list(missing.items()):
            if len(old := [one for one in unknown if _spelling(one) in field.spellings]) == 1:
                del missing[key], unknown[old[0]]
                if knows_keys:
                    members[key] = self._adapt(field.annotation, members.pop(old[0]), place)
                    self.moves.append(_dropped(cls, old[0], field))
        extra = cls.model_config.get("extra") if hints.is_pydantic(cls) else None
        if extra != "allow":
            self.losses += [
                _dropped(cls, key, field)
                for field in missing.values()
                for key, item in unknown.items()
                if key not in dropped_fields(cls)
                and _lifted(field.annotation, item) not in (_UNFIT, field.default)
            ]
        if extra == "forbid" or _struct_option(cls, "forbid_unknown_fields"):
            return {key: item for key, item in members.items() if key not in unknown}
        return members

    def _by_position(
        self, cls: Any, fields: tuple[StoredField, ...], items: list[Any], place: _Place
    ) -> list[Any]:
        stored, place = place.names, place._replace(names=())
        today = {field.name: field.annotation for field in fields}
        is_same_start = all(map(eq, stored, today))
        if stored and (is_same_start or has_moved(stored, [*today])):  # The reader needs no help.
            return self._items((today.get(name, Any) for name in stored), items, place)
        if len(items) != len(fields):
            text = (
                f"{cls.__qualname__} has {len(fields)} fields, but {len(items)} were stored by"
                " position; the values are in the wrong fields unless the class has changed only"
                " at its end"
            )
            aligned = _aligned(fields, items)
            is_moved = aligned is not None and aligned != items[: len(fields)]
            if aligned is None or (is_moved and place.is_patched):  # A patch names positions.
                self.losses.append(text)
                return items
            if is_moved:
                self.moves.append(text)
            items = aligned
        return self._items((field.annotation for field in fields), items, place)


def dropped_fields(cls: type) -> Container[str]:
    """Return the names that a class declares as removed, so that none is taken for a rename."""
    names: str | Container[str] = getattr(cls, "__fusee_dropped__", ())
    return (names,) if isinstance(names, str) else names


def _dropped(cls: type, key: str, field: StoredField) -> str:
    return (
        f"the stored field {key!r:.80} is dropped, and {cls.__qualname__}.{field.name} gets its"
        " default; if a deploy has renamed the field, keep the old name until such runs have ended."
        f" If it has removed the field, give the class `__fusee_dropped__ = ({key!r:.80},)`"
    )


def _lifted(hint: Any, raw: Any) -> Any:
    try:
        return plan_of(hint).lift(raw)
    except Exception:  # Reading may run the application's hooks.
        return _UNFIT


def _without_tag(hint: Any, raw: Any) -> Any:
    """Return a value that was written without annotation as its new annotation writes it."""
    if _lifted(hint, raw) is _UNFIT:
        with suppress(PlanError):
            return plan_of(hint).lower(ANY.lift(raw))
    return raw


# ---------------------------------------------------------------- positions


def _aligned(fields: tuple[StoredField, ...], items: list[Any]) -> list[Any] | None:
    """Return the items in today's positions, or None unless their types allow only one answer."""

    def fits(field: int, item: int) -> bool:
        return _lifted(fields[field].annotation, items[item]) is not _UNFIT

    def may_move(item: int, field: int) -> bool:
        return item == field if fields[item].required else fits(field, item)

    if len(items) > len(fields):
        kept = _only_match(len(fields), len(items), fits)
        return None if kept is None else [items[index] for index in kept]
    if (places := _only_match(len(items), len(fields), may_move)) is None:
        return None
    stored = dict(zip(places, items, strict=True))
    with suppress(PlanError):  # The default comes from a factory.
        return [
            stored[index] if index in stored else plan_of(field.annotation).lower(field.default)
            for index, field in enumerate(fields[: max(places, default=-1) + 1])
        ]
    return None


def _only_match(few: int, many: int, fits: Callable[[int, int], bool]) -> list[int] | None:
    """Match a short sequence in order with a long one. Return None unless there is just one way."""

    def greedy(step: int) -> list[int]:
        rest = iter(range(many)[::step])
        return [next((j for j in rest if fits(i, j)), -1) for i in range(few)[::step]][::step]

    earliest = greedy(1)
    return earliest if -1 not in earliest and earliest == greedy(-1) else None


# ---------------------------------------------------------------- unions


def _may_have_written(hint: Any, raw: Any) -> bool:
    cls = get_origin(hint) or hint
    with suppress(PlanError):
        if ("array" if class_of(raw) is list else "object") not in plan_of(hint).kinds:
            return False
    tag = _struct_option(cls, "tag")
    if class_of(raw) is list:
        return tag is None or raw[:1] == [tag]
    return raw.get(_struct_option(cls, "tag_field")) == tag and not any(
        _lifted(field.annotation, raw[field.keys[0]]) is _UNFIT
        for field in stored_fields(hint)
        if field.keys[0] in raw and get_origin(field.annotation) is Literal
    )


def _has_required(fields: tuple[StoredField, ...], raw: _Members) -> bool:
    stored = set(map(_spelling, raw))
    return all(field.spellings & stored for field in fields if field.required)


def _shadows(first: Any, second: Any, raw: _Members) -> bool:
    """Return whether JSON has just the fields of one class, and an earlier class has them too."""
    ours, theirs = ({f.keys[0]: f.annotation for f in stored_fields(c)} for c in (first, second))
    return bool(raw) and theirs.keys() == raw.keys() and theirs.items() <= ours.items()


# ---------------------------------------------------------------- classes


def _spelling(key: str) -> str:
    """Return what remains of a name under the usual alias generators, such as camel case."""
    return key.replace("_", "").replace("-", "").lower()


def _struct_option(cls: Any, name: str) -> Any:
    return getattr(getattr(cls, "__struct_config__", None), name, None)


def _is_positional(cls: Any) -> bool:
    return hints.is_named_tuple(cls) or bool(_struct_option(cls, "array_like"))


def unwrapped(hint: Any) -> Any:
    """Return the type inside aliases and qualifiers, or Any if it does not describe the JSON."""
    while (inner := hints.unwrap(hint)) is not hint:
        hint = Any if _has_function(hints.metadata_of(hint)) else inner
    return hint


def _has_function(metadata: Iterable[Any]) -> bool:
    """Return whether a validator or serializer of pydantic may give the JSON another shape."""
    return any(hasattr(one, "func") for one in metadata)


def stored_fields(hint: Any) -> tuple[StoredField, ...]:
    """Return the fields of a class, or none if they do not describe its JSON."""
    try:
        return _cached_fields(hint)
    except TypeError:  # The hint is not hashable, or only pydantic can resolve it.
        return ()


@lru_cache(maxsize=256)
def _cached_fields(hint: Any) -> tuple[StoredField, ...]:
    cls = get_origin(hint) or hint
    if hints.is_pydantic(cls):
        return _model_fields(cls)
    kinds = (hints.is_dataclass, hints.is_attrs, hints.is_named_tuple, hints.is_typed_dict)
    if not (hasattr(cls, "__struct_config__") or any(is_kind(cls) for is_kind in kinds)):
        return ()
    return tuple(
        StoredField(
            f.name, (f.key,), _spellings(f.name, f.key), f.annotation, f.required, f.default
        )
        for f in hints.fields_of(hint)
    )


def _spellings(*names: str | None) -> frozenset[str]:
    return frozenset(_spelling(name) for name in names if name)


def _model_fields(cls: Any) -> tuple[StoredField, ...]:
    config, decorators = cls.model_config, cls.__pydantic_decorators__
    validators = (*decorators.model_validators.values(), *decorators.root_validators.values())
    if decorators.model_serializers or any(one.info.mode != "after" for one in validators):
        return ()  # The model may convert old data itself.
    functions = (*decorators.field_validators.values(), *decorators.field_serializers.values())
    converted = {name for one in functions if one.info.mode != "after" for name in one.info.fields}
    fields: list[StoredField] = []
    for name, field in cls.model_fields.items():
        alias = field.validation_alias or name
        aliases: list[Any] = getattr(alias, "choices", [alias])
        if not all(isinstance(one, str) for one in aliases):
            return ()  # An `AliasPath` reads from inside another key.
        keys = tuple(aliases) if config.get("validate_by_alias", True) else (name,)
        if config.get("populate_by_name") or config.get("validate_by_name"):
            keys += (name,)
        is_converted = converted & {name, "*"} or _has_function(field.metadata)
        hint = Any if is_converted else field.annotation
        spellings = _spellings(name, *aliases, field.serialization_alias)
        fields.append(StoredField(name, keys, spellings, hint, field.is_required(), field.default))
    return tuple(fields)
