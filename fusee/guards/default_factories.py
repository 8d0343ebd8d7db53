"""Find the default factories that compiled code calls, so that no call site shows them.

pydantic and msgspec call `datetime.now` from Rust and C. The guard therefore looks at the call of
the class. For a struct or a pydantic dataclass, the bytecode shows which fields that call leaves
out. A model also takes dicts and nested values, so the guard looks at the finished instance.
"""

import sys
from _thread import get_ident
from collections.abc import Iterable, Iterator
from contextlib import suppress
from inspect import CO_VARKEYWORDS
from types import CodeType, FrameType, FunctionType, MethodType
from typing import Any, get_args
from weakref import WeakKeyDictionary

import msgspec

from fusee.guards.arguments import arguments_at
from fusee.guards.callers import running_activation
from fusee.guards.findings import check_read
from fusee.guards.reads import Read, read_of
from fusee.values.codec.plan import class_of
lazy from fusee.sdk.activation import Activation

_MODEL_FIELDS = "__pydantic_fields__"
_VALIDATORS = ("model_validate", "model_validate_json", "model_validate_strings")
_MODEL_METHODS = ("model_construct", *_VALIDATORS)
_CONTAINERS = (list, tuple, set, frozenset)
_is_varying: WeakKeyDictionary[type, bool] = WeakKeyDictionary()


def class_with_varying_default(function: Any, first: Any) -> type | None:
    """Return the class that a call instantiates, if a default of it or of its parts varies."""
    if class_of(function) is MethodType:
        function, first = function.__func__, function.__self__
    is_method = class_of(function) is FunctionType and function.__name__ in _MODEL_METHODS
    cls: Any = first if is_method else function
    if not issubclass(class_of(cls), type):
        return None
    if _MODEL_FIELDS not in vars(cls) and not issubclass(cls, msgspec.Struct):
        return None
    if cls not in _is_varying:
        _is_varying[cls] = _has_varying_default(cls)
    return cls if _is_varying[cls] else None


def _has_varying_default(cls: type) -> bool:
    annotations: list[Any] = [cls]
    seen: set[int] = set()
    for one in annotations:  # The list grows meanwhile.
        if id(one) not in seen:
            seen.add(id(one))
            annotations += get_args(one)
            if issubclass(type(one), type):
                if any(_varying_defaults(one).values()):
                    return True
                annotations += (field.annotation for field in _model_fields(one).values())
    return False


def _model_fields(cls: type) -> dict[str, Any]:
    return vars(cls).get(_MODEL_FIELDS) or {}


def _varying_defaults(cls: Any) -> dict[str, Read | None]:
    """Return what the default of each field reads, in the order of the fields."""
    factories: dict[str, Any]
    if issubclass(cls, msgspec.Struct):
        names, defaults = cls.__struct_fields__, cls.__struct_defaults__
        factories = dict.fromkeys(names)
        for name, default in zip(reversed(names), reversed(defaults), strict=False):
            factories[name] = default.factory if type(default).__name__ == "Factory" else None
    else:
        factories = {name: field.default_factory for name, field in _model_fields(cls).items()}
    reads = {name: read_of(factory) for name, factory in factories.items()}
    return {name: one if one and one.kind != "timer" else None for name, one in reads.items()}


def _is_model(cls: type) -> bool:
    main = sys.modules.get("pydantic.main")
    return main is not None and issubclass(cls, main.BaseModel)


class DefaultFactories:
    """Checks the instances that workflow code creates of classes with varying defaults."""

    def __init__(self, tool: int) -> None:
        self._tool = tool
        self._awaited: dict[int, type] = {}
        """The model that workflow code is creating, by thread. Otherwise no return is watched."""
        sys.monitoring.register_callback(tool, sys.monitoring.events.PY_RETURN, self._on_return)

    def check_call(self, run: Activation, frame: FrameType, offset: int, cls: type) -> None:
        """Handle a call of workflow code for which `class_with_varying_default` has a class."""
        if _is_model(cls):
            self._awaited[get_ident()] = cls
            self._watch_returns()
        elif (given := arguments_at(frame.f_code, offset)) is not None:
            aliases = {name: field.alias for name, field in _model_fields(cls).items()}
            for name, read in list(_varying_defaults(cls).items())[given.positional :]:
                if read is not None and {name, aliases.get(name)}.isdisjoint(given.keywords):
                    check_read(run, frame, read, f"{cls.__name__}.{name}")

    def _watch_returns(self) -> None:
        base = sys.modules["pydantic.main"].BaseModel
        events = sys.monitoring.events.PY_RETURN if self._awaited else 0
        for name in ("__init__", *_MODEL_METHODS):
            with suppress(AttributeError):  # A library may have wrapped it.
                sys.monitoring.set_local_events(self._tool, getattr(base, name).__code__, events)

    def _on_return(self, code: CodeType, _offset: int, result: object) -> None:
        if (awaited := self._awaited.get(get_ident())) is None:
            return
        frame, run = sys._getframe(1), running_activation()  # pyright: ignore[reportPrivateUsage]
        variables = [frame.f_locals.get(name) for name in code.co_varnames[: _parameters(code)]]
        model = variables[0] if code.co_name == "__init__" else result
        if run is None or isinstance(model, awaited):
            del self._awaited[get_ident()]
            self._watch_returns()
        if run is not None:
            given = set(map(id, _models_in(variables[1:], set())))
            for new in _models_in([model], given):
                for name, read in _varying_defaults(type(new)).items():
                    if read is not None and name not in new.model_fields_set:
                        check_read(run, frame, read, f"{type(new).__name__}.{name}")


def _parameters(code: CodeType) -> int:
    """Return how many variables hold the class or the instance, and the input for it."""
    return code.co_argcount + code.co_kwonlyargcount + bool(code.co_flags & CO_VARKEYWORDS)


def _models_in(values: Iterable[object], skipped: set[int]) -> Iterator[Any]:
    """Yield the models inside some values, without the objects whose IDs are `skipped`."""
    left, seen = list(values), set(skipped)
    while left:
        value = left.pop()
        if id(value) not in seen:
            seen.add(id(value))
            left += _parts_of(value)
            if _is_model(type(value)):
                yield value


def _parts_of(value: Any) -> Iterable[object]:
    kind = class_of(value)
    if kind is dict or kind in _CONTAINERS:
        return list(value.values() if kind is dict else value)
    return value.__dict__.values() if _is_model(kind) else ()
