"""Report `lossy-value` for what the stored copy of an accepted value lacks.

Only the application's classes count. A library's subclass, such as `defaultdict` or a driver's row,
stands for its base, and its other attributes are bookkeeping. No text has a part of the value.
"""

import sys
from collections.abc import Collection, Mapping
from functools import cached_property, lru_cache
from types import FunctionType, MemberDescriptorType
from typing import Any, NamedTuple

from fusee.values.codec.plan import class_of
from fusee.values.codec.varying_defaults import diagnose
lazy from fusee.values.failure.libraries import is_library_class

_CLASSES_MAX = 1024
_NO_BEHAVIOUR = frozenset(
    f"__{name}__"
    for name in (
        *("init", "repr", "hash", "setattr", "delattr", "copy", "deepcopy", "annotate_func"),
        *("reduce", "reduce_ex", "getstate", "setstate", "getnewargs", "replace", "annotate"),
    )
)
"""The methods that only create, print, copy or protect an instance."""
_PLAIN_MODULES = ("builtins", "collections", "datetime", "decimal")
_RESOURCE_PACKAGES = ("threading", "queue", "asyncio")
_RESOURCE_METHODS = ("__enter__", "__aenter__", "close", "get_secret_value")


def is_resource_class(cls: type) -> bool:
    """Return whether a class is that of a lock, a client, a secret or the like."""
    is_standard = cls.__module__.partition(".")[0] in _RESOURCE_PACKAGES
    return is_standard or any(hasattr(cls, name) for name in _RESOURCE_METHODS)


def is_of_application(cls: type) -> bool:
    """Return whether the application defines a class."""
    package = cls.__module__.partition(".")[0]
    return package not in ("builtins", "fusee") and not is_library_class(cls)


class _Subclass(NamedTuple):
    """What the application has added to a builtin. Each name is that of the first such member."""

    base: str = ""
    added: str = ""
    overridden: str = ""
    has_own_state: bool = False
    """No library's class is among its bases, so all its attributes are the application's."""


def report_subclass(value: Any) -> None:
    """Report what an instance of a builtin's subclass loses when it comes back as that builtin.

    Under an annotation, the receiver expects only the builtin's methods, so only overrides count.
    """
    cls: type = class_of(value)
    found = _subclass_of(cls)
    if found.overridden:
        _report_plain(cls, f"member {found.overridden!r}")
    if found.has_own_state:
        for name, item in (_undeclared(value) | slot_values(value, slots_of(cls, ()))).items():
            if has_data(item):
                _report_plain(cls, f"attribute {name!r}")


def report_untyped_subclass(value: Any) -> None:
    """Report what such an instance also loses without an annotation: the members that it adds."""
    cls: type = class_of(value)
    found = _subclass_of(cls)
    if found.added and not found.overridden:
        _report_plain(cls, f"member {found.added!r}", "lost-class")


def _report_plain(cls: type, part: str, code: str = "lossy-value") -> None:
    is_supported = hasattr(cls, "_fields") or hasattr(cls, "__members__")
    remedy = "annotate its class" if is_supported else "use fusee.register_type for its class"
    base = _subclass_of(cls).base
    _report(cls, f"is a plain {base}, without its {part}; {remedy}, or convert it first", code)


@lru_cache(maxsize=_CLASSES_MAX)
def _subclass_of(cls: type) -> _Subclass:
    own = [one for one in cls.__mro__ if is_of_application(one)]
    others = [one for one in cls.__mro__[:-1] if one not in own]
    standard = [one for one in others if one.__module__.split(".")[0] in sys.stdlib_module_names]
    bases = (one for one in standard if one.__module__ not in ("enum", "typing", "abc"))
    base = next((one for one in bases if one.__module__ != "collections.abc"), None)
    if base is None or not own:  # A result of another class is converted, as its annotation asks.
        return _Subclass()
    members = [name for one in own for name, item in vars(one).items() if _is_method(name, item)]
    added = [*(getattr(cls, "_fields", ()) if base is tuple else ()), *members]
    if hasattr(cls, "__members__"):  # An enum under its value's annotation stands for that value.
        return _Subclass(base.__name__, next(iter(added), ""))
    overridden = (name for name in members if hasattr(base, name) or name == "__missing__")
    return _Subclass(base.__name__, next(iter(added), ""), next(overridden, ""), standard == others)


def _is_method(name: str, member: object) -> bool:
    """Return whether the application has written a member, and other code may call it."""
    if not isinstance(member, (FunctionType, property, cached_property)) or name in _NO_BEHAVIOUR:
        return False
    is_inherited = isinstance(member, FunctionType) and member.__module__ in ("enum", "collections")
    return not is_inherited and (not name.startswith("_") or name.endswith("__"))


@lru_cache(maxsize=_CLASSES_MAX)
def slots_of(cls: type, fields: tuple[str, ...]) -> tuple[str, ...]:
    """Return the slots that the application has given a class besides its fields."""
    if hasattr(cls, "__getattr__"):  # attrs keeps each `cached_property` in a slot that this fills.
        return ()
    return tuple(
        name
        for one in cls.__mro__
        for name, member in vars(one).items()
        if isinstance(member, MemberDescriptorType)
        and not (name in fields or name.startswith(("__", "_attrs_")))
        and is_of_application(one)
    )


def slot_values(instance: Any, slots: Collection[str]) -> dict[str, Any]:
    """Return those of some slots that have data."""
    return {name: item for name in slots if has_data(item := getattr(instance, name, None))}


def report_undeclared(model: Any, copy: Any, fields: Collection[str]) -> None:
    """Report the attributes of a pydantic model that its class does not declare."""
    if is_of_application(class_of(model)):
        extra = {name: item for name, item in _undeclared(model).items() if name not in fields}
        report_attributes(copy, extra, "declare it as a field or with PrivateAttr")


def report_attributes(
    copy: Any, attributes: Mapping[str, Any], remedy: str = "make it a field"
) -> None:
    """Report each of an original's attributes that has data, and is empty or absent in its copy."""
    for name, item in attributes.items():
        if has_data(item) and not has_data(getattr(copy, name, None)):
            _report(class_of(copy), f"lacks its attribute {name!r}; {remedy}")


def _undeclared(instance: Any) -> dict[str, Any]:
    """Return the entries of `__dict__` that no descriptor, such as a cached property, has made."""
    cls = class_of(instance)
    return {
        name: item
        for name, item in getattr(instance, "__dict__", {}).items()
        if not name.startswith("__") and not hasattr(getattr(cls, name, None), "__get__")
    }


def has_data(item: Any) -> bool:
    """Return whether a value is neither zero, nor empty, nor a resource such as a lock."""
    cls = class_of(item)
    # The truth value of another class may raise, or run a query.
    return bool(item) if cls.__module__ in _PLAIN_MODULES else not is_resource_class(cls)


def _report(cls: type, text: str, code: str = "lossy-value") -> None:
    diagnose(code, f"the stored copy of a {cls.__module__}.{cls.__qualname__} {text}")


def clear_loss_caches() -> None:
    """Forget the classes that this module has examined."""
    _subclass_of.cache_clear()
    slots_of.cache_clear()
