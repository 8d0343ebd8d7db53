"""The defaults of the fields that a class has gained since a failure was recorded."""

import dataclasses
import sys
from collections.abc import Callable, Container, Iterator
from contextlib import suppress
from functools import partial
from typing import Any

from fusee.values.codec import hints, varying_defaults
from fusee.values.codec.plan import class_of
from fusee.values.failure.recorded import slots_of
lazy from fusee.values.codec.changed_types import dropped_fields


def new_defaults(cls: type, recorded: Container[str]) -> dict[str, Any]:
    """Return the default of each field that has one and is not recorded."""
    defaults: dict[str, Any] = {}
    for name, create in _factories(cls):
        if name not in recorded and _sets_fields(cls):
            with suppress(Exception):  # The factory fails, or needs the other fields.
                defaults[name] = create()
    return defaults


def warn_of_rename(cls: Any, recorded: tuple[str, ...]) -> None:
    """Warn if a class has both gained a field and lost one."""
    names = _field_names(cls)
    new = [name for name in names if name not in recorded]
    old = [name for name in recorded if name not in names and not name.startswith("_")]
    if new and old:
        old = [name for name in old if name not in dropped_fields(cls)]
    if new and old and _sets_fields(cls):
        varying_defaults.diagnose(
            "likely-rename",
            f"a recorded error has {old[0]!r:.80}, but lacks {cls.__qualname__}.{new[0]}; if a"
            " deploy has renamed the field, keep the old name until such runs have ended",
        )


def _sets_fields(cls: Any) -> bool:
    """Return whether each instance has had all fields. A hand-written `__init__` may skip some."""
    code = getattr(cls.__init__, "__code__", None)
    return code is None or code.co_filename.startswith("<") or hints.is_pydantic(cls)


def _field_names(cls: Any) -> list[str]:
    if hints.is_pydantic(cls):
        return list(cls.model_fields)
    if hints.is_named_tuple(cls):
        return list(cls._fields)
    if hints.is_dataclass(cls):
        return [field.name for field in dataclasses.fields(cls) if field.init]
    attributes = [one.name for one in getattr(cls, "__attrs_attrs__", ()) if one.init]
    return attributes or list(getattr(cls, "__struct_fields__", ()))


def _factories(cls: Any) -> Iterator[tuple[str, Callable[[], Any]]]:
    if hints.is_pydantic(cls):
        for name, info in cls.model_fields.items():
            if not info.is_required():
                yield name, partial(info.get_default, call_default_factory=True)
    elif hints.is_dataclass(cls):
        for field in dataclasses.fields(cls):
            if field.default_factory is not dataclasses.MISSING:
                yield field.name, field.default_factory
            # Without slots, the class provides the default, and a subclass may override it.
            elif field.default is not dataclasses.MISSING and field.name in slots_of(cls):
                yield field.name, partial(getattr, field, "default")
    else:
        for one in getattr(cls, "__attrs_attrs__", ()):
            if class_of(one.default) is sys.modules["attr"].Factory:
                yield one.name, one.default.factory
            elif one.default is not sys.modules["attr"].NOTHING:
                yield one.name, partial(getattr, one, "default")
