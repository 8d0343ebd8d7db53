"""Inspect annotations: resolve names, remove wrappers, and fill in type variables.

`typing.get_type_hints` leaves the type variables of `Page[Item]` unresolved, but a plan needs the
real types. So this module finds the class that declares each field, and substitutes the arguments
that the subclass or the alias gives to that class.

Pydantic and attrs are never imported here. Their classes are recognised by their attributes.
"""

import dataclasses
import inspect
import sys
import types
import typing
from typing import Annotated, Any, Final, ForwardRef, NamedTuple, TypeVar, get_args, get_origin

import msgspec

_WRAPPERS = (Annotated, Final, typing.ClassVar, typing.Required, typing.NotRequired)
_PARAMETERS = ("ParamSpec", "ParamSpecArgs", "ParamSpecKwargs", "TypeVarTuple")
_NO_DEFAULT: Any = msgspec.NODEFAULT


class ClassField(NamedTuple):
    """One field of a class. `name` is its name in Python, and `key` its name in JSON."""

    name: str
    key: str
    annotation: Any
    required: bool
    default: Any = _NO_DEFAULT
    factory: Any = _NO_DEFAULT


def unwrap(annotation: Any) -> Any:
    """Remove one layer of Annotated, NewType, a qualifier or an alias; else return the argument."""
    origin = get_origin(annotation)
    if origin in _WRAPPERS or getattr(origin, "_name", "") == "ReadOnly":
        return get_args(annotation)[0]
    if getattr(origin, "_name", "") == "Unpack" or type(annotation).__name__ in _PARAMETERS:
        return Any
    if is_alias(annotation):
        if origin is None:
            is_json = (annotation.__module__, annotation.__name__) == (
                "pydantic.types",
                "JsonValue",
            )
            return Any if is_json else _resolved(annotation.__value__, annotation)
        variables = dict(zip(origin.__type_params__, get_args(annotation), strict=False))
        return substitute(_resolved(origin.__value__, origin), variables)
    return getattr(annotation, "__supertype__", annotation)


def is_alias(annotation: Any) -> bool:
    """Return whether a `type` statement or `TypeAliasType` made the annotation."""
    return type(get_origin(annotation) or annotation).__name__ == "TypeAliasType"


def bound_of(variable: Any) -> Any:
    """Return the bound of a type variable, Any if it has none."""
    return _resolved(variable.__bound__ or Any, variable)


def _resolved(hint: Any, owner: Any) -> Any:
    """Resolve the quoted names in a hint, in the module that defines `owner`."""
    holder = types.SimpleNamespace(__annotations__={"it": hint})
    module = getattr(sys.modules.get(owner.__module__), "__dict__", {})
    try:
        return typing.get_type_hints(holder, module, {owner.__name__: owner}, include_extras=True)[
            "it"
        ]
    except NameError:
        return hint  # Its plan is refused, with the name.


def metadata_of(annotation: Any) -> tuple[Any, ...]:
    """Return the extra arguments of `Annotated`."""
    return get_args(annotation)[1:] if get_origin(annotation) is Annotated else ()


def is_for_pydantic(thing: Any) -> bool:
    """Return whether a class, or an argument of `Annotated`, is one that pydantic interprets."""
    is_its_own = type(thing).__module__.startswith("pydantic.") and not isinstance(thing, type)
    return is_its_own or hasattr(thing, "__get_pydantic_core_schema__")


def generic_model(cls: Any) -> Any:
    """Return `Page` for the pydantic model `Page[Item]`, and any other class as it is."""
    return getattr(cls, "__pydantic_generic_metadata__", {}).get("origin") or cls


def attribute_hint(cls: Any, name: str) -> Any:
    """Return the annotation of a field or a private attribute, Any if there is none."""
    if is_pydantic(cls) and name in cls.model_fields:
        return cls.model_fields[name].annotation
    try:
        return typing.get_type_hints(cls).get(name, Any)
    except NameError:
        return Any


def is_typed_dict(cls: Any) -> bool:
    """Return whether `cls` is a TypedDict of `typing` or of `typing_extensions`."""
    return hasattr(cls, "__required_keys__") and isinstance(cls, type) and issubclass(cls, dict)


def extra_items_of(annotation: Any) -> Any:
    """Return the annotation of a TypedDict's `extra_items`, or `NoExtraItems` if it takes none."""
    cls = get_origin(annotation) or annotation
    given = dict(zip(getattr(cls, "__parameters__", ()), get_args(annotation), strict=False))
    hint = getattr(cls, "__extra_items__", typing.NoExtraItems)
    if hint is not typing.NoExtraItems:
        is_closed = hint in (typing.Never, typing.NoReturn)
        return typing.NoExtraItems if is_closed else substitute(_resolved(hint, cls), given)
    # The attribute is not inherited, although its meaning is.
    for base in () if getattr(cls, "__closed__", None) else getattr(cls, "__orig_bases__", ()):
        if is_typed_dict(get_origin(base) or base):
            hint = extra_items_of(substitute(base, given))
        if hint is not typing.NoExtraItems:
            break
    return hint


def is_dataclass(cls: Any) -> bool:
    """Return whether `cls` is a standard dataclass."""
    return isinstance(cls, type) and dataclasses.is_dataclass(cls)


def is_attrs(cls: Any) -> bool:
    """Return whether `cls` is an attrs class."""
    return isinstance(cls, type) and "__attrs_attrs__" in cls.__dict__


def is_pydantic(cls: Any) -> bool:
    """Return whether `cls` is a pydantic v2 model (pydantic dataclasses are dataclasses)."""
    return (
        isinstance(cls, type)
        and hasattr(cls, "__pydantic_validator__")
        and hasattr(cls, "model_fields")
    )


def is_named_tuple(cls: Any) -> bool:
    """Return whether `cls` was made by NamedTuple or namedtuple."""
    return hasattr(cls, "_fields") and isinstance(cls, type) and issubclass(cls, tuple)


def fields_of(annotation: Any) -> tuple[ClassField, ...]:
    """Return the fields of a class or of a generic class with its arguments.

    Raises `TypeError` if an annotation cannot be resolved or a field cannot be stored.
    """
    cls = get_origin(annotation) or annotation
    hints = _class_hints(annotation)
    if issubclass(cls, msgspec.Struct):
        return tuple(
            ClassField(
                f.name, f.encode_name, hints[f.name], f.required, f.default, f.default_factory
            )
            for f in msgspec.structs.fields(cls)
        )
    if is_attrs(cls):
        return tuple(_attrs_field(a, hints) for a in cls.__attrs_attrs__)
    if is_dataclass(cls):
        if any(isinstance(h, dataclasses.InitVar) for h in hints.values()):
            raise TypeError(f"{cls.__qualname__} has InitVar fields, which are not kept")
        return tuple(_dataclass_field(f, hints) for f in dataclasses.fields(cls))
    if is_named_tuple(cls):
        defaults = cls._field_defaults
        return tuple(
            ClassField(n, n, hints.get(n, Any), n not in defaults, defaults.get(n, _NO_DEFAULT))
            for n in cls._fields
        )
    return tuple(ClassField(n, n, hint, _is_required(cls, n, hint)) for n, hint in hints.items())


def _is_required(cls: Any, key: str, hint: Any) -> bool:
    # `__required_keys__` overlooks the qualifiers of annotations that were strings.
    while get_origin(hint) not in (typing.Required, typing.NotRequired):
        if is_alias(hint) or (inner := unwrap(hint)) is hint:
            return key in cls.__required_keys__
        hint = inner
    return get_origin(hint) is typing.Required


def _dataclass_field(f: dataclasses.Field[Any], hints: dict[str, Any]) -> ClassField:
    default = _NO_DEFAULT if f.default is dataclasses.MISSING else f.default
    factory = _NO_DEFAULT if f.default_factory is dataclasses.MISSING else f.default_factory
    required = default is _NO_DEFAULT and factory is _NO_DEFAULT
    return ClassField(f.name, f.name, hints.get(f.name, Any), required, default, factory)


def _attrs_field(attribute: Any, hints: dict[str, Any]) -> ClassField:
    attr = sys.modules["attr"]
    name, default = attribute.name, attribute.default
    annotation = hints.get(name, Any)
    if default is attr.NOTHING:
        return ClassField(name, name, annotation, required=True)
    if isinstance(default, attr.Factory):
        if default.takes_self:
            raise TypeError(f"the default of {name!r} needs the instance (takes_self)")
        return ClassField(name, name, annotation, required=False, factory=default.factory)
    return ClassField(name, name, annotation, required=False, default=default)


def _class_hints(annotation: Any) -> dict[str, Any]:
    cls = get_origin(annotation) or annotation
    try:
        hints = typing.get_type_hints(cls, include_extras=True)
    except Exception as exc:
        raise TypeError(f"the annotations of {cls.__qualname__} cannot be resolved: {exc}") from exc
    filled = _variables(annotation)
    if not filled:
        return hints
    owners = {
        name: klass for klass in reversed(cls.__mro__) for name in inspect.get_annotations(klass)
    }
    if not hasattr(cls, "__orig_bases__") or not owners:
        return hints
    # A TypedDict's MRO has only dict, so its own parameters apply to all of its fields.
    typed_dict = is_typed_dict(cls)
    return {
        name: substitute(hint, filled.get(cls if typed_dict else owners.get(name, cls), {}))
        for name, hint in hints.items()
    }


def _variables(annotation: Any) -> dict[type, dict[Any, Any]]:
    """Return the arguments of each generic base class, by class and type variable."""
    found: dict[type, dict[Any, Any]] = {}
    todo = [annotation]
    while todo:
        alias = todo.pop()
        cls = get_origin(alias) or alias
        parameters = getattr(cls, "__parameters__", ())
        mapping = dict(zip(parameters, get_args(alias), strict=False))
        if mapping:
            found[cls] = mapping
        for base in getattr(cls, "__orig_bases__", ()):
            if get_origin(base) not in (None, typing.Generic, typing.Protocol):
                todo.append(substitute(base, mapping))
            elif get_origin(base) is None and isinstance(base, type):
                todo.append(base)
    return found


def substitute(hint: Any, mapping: dict[Any, Any]) -> Any:
    """Return the hint with the type variables in `mapping` replaced. The others stay."""
    if isinstance(hint, TypeVar):
        return mapping.get(hint, hint)
    parameters = getattr(hint, "__parameters__", ())
    if not parameters or isinstance(hint, type):
        return hint
    return hint[tuple(mapping.get(p, p) for p in parameters)]


def label(annotation: Any) -> str:
    """Return the annotation as error messages show it."""
    if annotation is None or annotation is type(None):
        return "None"
    if isinstance(annotation, type) and not get_args(annotation):
        return annotation.__qualname__
    if isinstance(annotation, ForwardRef):
        return annotation.__forward_arg__
    return str(annotation).replace("typing.", "")
