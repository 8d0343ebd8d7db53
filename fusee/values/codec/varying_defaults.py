"""Warn when a stored value lacks a field whose default differs each time, as `uuid4()` does.

Each replay then gives the code another value. The value is still read, because the code may never
use that field.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import date
from functools import lru_cache
from typing import Any, get_origin

import msgspec

from fusee.values.codec import hints
from fusee.values.codec.exact import KEY, split_details
from fusee.values.codec.plan import SCALARS, class_name, class_of

_CONSTANT = (None, msgspec.NODEFAULT, list, dict, set, frozenset, tuple, str, bytes, int, float)
listeners: list[Callable[[str, str], None]] = []
"""Each gets the code and the text of a diagnostic about a stored value. This layer cannot log."""
_varies: dict[tuple[str, str], bool] = {}
"""By class and field, what its factory has shown. A factory may be slow, or have effects."""


class _Field(msgspec.Struct, frozen=True):
    name: str
    keys: tuple[object, ...]
    factory: Any


def diagnose(code: str, text: str) -> None:
    """Report a diagnostic about a stored value."""
    for listener in listeners:
        listener(code, text)


def check_defaults(value: object, data: bytes, where: str) -> None:
    """Warn of each field that a replayed value has got from a varying default factory."""
    with suppress(Exception):  # The check calls factories, and must not fail the reader.
        for cls, field in _missing(value, msgspec.json.decode(data)):
            _examine(cls, field, where)


def _may_vary(factory: Any) -> bool:
    return (get_origin(factory) or factory) not in _CONSTANT


def _missing(value: Any, raw: Any) -> Iterator[tuple[type, _Field]]:
    """Yield the fields in a value that its JSON lacks, and that a factory has filled."""
    cls, plain = class_of(value), split_details(raw)[0]
    kind = class_of(plain)
    if cls in SCALARS or kind not in (list, dict) or (kind is dict and KEY in plain):
        return
    if getattr(cls, "__pydantic_root_model__", False):
        yield from _missing(value.root, plain)
    elif issubclass(cls, dict) and kind is dict:
        for key in value.keys() & plain.keys():
            yield from _missing(value[key], plain[key])
        if value.keys().isdisjoint(plain):  # The keys are not strings.
            yield from _missing([*value.values()], [*plain.values()])
    elif issubclass(cls, (list, tuple, set, frozenset)) and kind is list:
        # One version of a class has written all its instances, so one of them is enough.
        samples = dict(zip(map(type, value), zip(value, plain, strict=False), strict=False))
        if len(samples) == 1 or issubclass(cls, (list, tuple)):  # A set has lost the order.
            for item, written in samples.values():
                yield from _missing(item, written)
    elif kind is dict:
        for field in fields_of(value.__class__):
            if keys := [key for key in field.keys if key in plain]:
                yield from _missing(_attribute(value, field.name), plain[keys[0]])
            elif _may_vary(field.factory):
                yield cls, field


def _attribute(value: Any, name: str) -> Any:
    members = getattr(value, "__dict__", {})  # `getattr` warns about deprecated fields.
    return members[name] if name in members else getattr(value, name)


@lru_cache(maxsize=4096)
def fields_of(cls: Any) -> list[_Field]:
    """Return the stored fields of a class, or none if it is not stored by fields."""
    if hints.is_pydantic(cls):
        return [
            _Field(name, (name, field.alias, field.serialization_alias), field.default_factory)
            for name, field in cls.model_fields.items()
            if not field.exclude
        ]
    try:
        return [_Field(field.name, (field.key,), field.factory) for field in hints.fields_of(cls)]
    except TypeError:
        return []


def _examine(cls: type, field: _Field, where: str) -> None:
    if (key := (class_name(cls), field.name)) not in _varies:
        _varies[key] = False  # The factory may raise.
        default = field.factory()
        _varies[key] = isinstance(default, date) or default != field.factory()
    if _varies[key]:
        diagnose(
            "varying-default",
            f"{where}: the stored value lacks {cls.__qualname__}.{field.name}, whose default"
            " factory gives each replay another value; use a constant default such as None,"
            " and fill the field from ctx.uuid4(), ctx.now() or a step",
        )
