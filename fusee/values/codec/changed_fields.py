"""Tell whether two inputs of a call differ only in fields with defaults that a deploy has changed.

Where an annotation describes a part of the JSON, its class decides. A key that only today's input
has must be a field that holds its default, and a key that only the recorded input has must no
longer be a field. The keys of a mapping are data, so they may not differ.

Elsewhere, and so in all inputs of other languages, such a key must have an empty value. That is the
usual default of a new field in every language.
"""

from collections.abc import Iterable, Mapping
from inspect import Parameter
from itertools import chain, repeat
from types import UnionType
from typing import Any, Union, get_args, get_origin

import msgspec

from fusee.values.codec.changed_types import StoredField, stored_fields, unwrapped
from fusee.values.codec.difference import is_empty
from fusee.values.codec.exact import plain_tree
from fusee.values.codec.plan import class_of
from fusee.values.codec.scalars import write
from fusee.values.codec.schema import plan_of
lazy from fusee.values.codec.signature import CallSignature


def differ_only_in_defaults(
    recorded: bytes, passed: bytes, signature: CallSignature | None
) -> bool:
    """Return whether only fields or parameters with defaults were added or removed."""
    fields = [
        StoredField(key, (key,), frozenset(), codec.annotation, default is Parameter.empty, default)
        for key, codec, default in (() if signature is None else signature.parameters)
    ]
    try:
        old, new = (plain_tree(msgspec.json.decode(one or b"{}")) for one in (recorded, passed))
        return _objects_match(fields, old, new) if fields else _match(Any, old, new)
    except ValueError, RecursionError:
        return False


def _match(hint: Any, old: Any, new: Any) -> bool:
    kind = class_of(old)
    if kind is not class_of(new) or kind not in (dict, list):
        return kind is class_of(new) and bool(old == new)
    hint = unwrapped(hint)
    cls, args = get_origin(hint) or hint, get_args(hint)
    if cls in (Union, UnionType):
        members = map(unwrapped, args)
        return any(_match(one, old, new) for one in members if _may_be(one, kind))
    if isinstance(cls, type) and (fields := stored_fields(hint)):
        if getattr(cls, "__pydantic_root_model__", False):
            return _match(fields[0].annotation, old, new)
        return (_objects_match if kind is dict else _rows_match)(fields, old, new)
    if kind is list:
        is_fixed = cls is tuple and args[-1:] != (...,)
        hints = chain(args if is_fixed else (), repeat(args[0] if args else Any))
        return len(old) == len(new) and all(map(_match, hints, old, new))
    if isinstance(cls, type) and issubclass(cls, Mapping) and args and args[-1] is not Any:
        return old.keys() == new.keys() and all(_match(args[-1], old[k], new[k]) for k in old)
    return all(
        _match(Any, old[key], new[key]) if key in old and key in new else is_empty(value)
        for key, value in {**old, **new}.items()
    )


def _may_be(hint: Any, kind: type) -> bool:
    """Return whether a member of a union may be written as this kind of JSON."""
    cls = get_origin(hint) or hint
    if not isinstance(cls, type) or cls is Any or stored_fields(hint):
        return cls is not None
    return cls not in (str, bytes) and issubclass(cls, Mapping if kind is dict else Iterable)


def _objects_match(fields: Iterable[StoredField], old: Any, new: Any) -> bool:
    by_key = {key: field for field in fields for key in (field.name, *field.keys)}
    for key, value in new.items():
        field = by_key.get(key)
        if key in old:
            is_harmless = _match(Any if field is None else field.annotation, old[key], value)
        else:
            is_harmless = is_empty(value) if field is None else _is_default(field, value)
        if not is_harmless:
            return False
    # Some classes leave out a field that holds its default.
    return all(_is_default(by_key[key], old[key]) for key in (old.keys() - new) & by_key.keys())


def _rows_match(fields: tuple[StoredField, ...], old: Any, new: Any) -> bool:
    """Compare the values of a class that is stored by position, and so may change at its end."""
    tag_count = max(0, len(new) - len(fields))
    if old[:tag_count] != new[:tag_count]:
        return False
    old, new = (
        {field.name: value for field, value in zip(fields, row[tag_count:], strict=False)}
        for row in (old, new)
    )
    return _objects_match(fields, old, new)


def _is_default(field: StoredField, value: Any) -> bool:
    if field.required:
        return False
    try:
        lowered = write(plan_of(field.annotation).lower(field.default))
    except Exception:  # The default comes from a factory, which need not be free of effects.
        return is_empty(value) or _match(field.annotation, {}, value)
    return bool(plain_tree(msgspec.json.decode(lowered)) == value)
