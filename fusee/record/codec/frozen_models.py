"""Decide whether the instances of a pydantic model stay as they were built (PV-2).

`frozen=True` alone does not promise that. A `cached_property` writes to the instance, and pydantic
lets any method assign a name that starts with an underscore, or call `object.__setattr__`.
"""

from __future__ import annotations

from types import CodeType, FunctionType
from typing import Any

_LIBRARY_CLASSES = ("builtins.object", "typing.Generic", "pydantic.main.BaseModel")
_WRITING_NAMES = frozenset(("setattr", "delattr", "vars", "model_fields_set"))


def never_changes(cls: Any) -> bool:
    """Return whether a model is frozen, and has no member that may write to an instance."""
    # A model's validators run again whenever an instance becomes a field of another model.
    if not cls.model_config.get("frozen") or cls.__pydantic_decorators__.model_validators:
        return False
    own: list[type] = [base for base in cls.__mro__ if not _is_library_class(base)]
    members = [item for base in own for item in base.__dict__.items()]
    return not any(_may_write(name, member) for name, member in members)


def _is_library_class(cls: type) -> bool:
    return f"{cls.__module__}.{cls.__name__}" in _LIBRARY_CLASSES


def _may_write(name: str, member: Any) -> bool:
    if name in ("__setattr__", "__delattr__"):
        return True
    if name in ("__dict__", "__weakref__", "__signature__", "__annotate_func__"):
        return False
    if isinstance(member, property):
        return member.fset is not None or _may_write(name, member.fget)
    if isinstance(member, FunctionType):
        if member.__module__ == "pydantic._internal._model_construction":  # Its `__hash__`.
            return False
        # A decorator keeps the function that it wraps in its closure.
        is_decorated = member.__code__.co_freevars not in ((), ("__class__",))
        return is_decorated or _mentions_state(member.__code__)
    return hasattr(member, "__get__") and not isinstance(member, (classmethod, staticmethod))


def _mentions_state(code: CodeType) -> bool:
    if any(name.startswith("_") or name in _WRITING_NAMES for name in code.co_names):
        return True
    return any(_mentions_state(inner) for inner in code.co_consts if isinstance(inner, CodeType))
