"""Refuse a value that contradicts the annotation of a signal's or an update's handler.

The type of a value comes from its `Signal` or `Update`, so a handler under a plain name gets any
value. Such a handler is correct while its callers are, so only a wrong value is refused.
"""

import inspect
from collections.abc import Callable
from types import CodeType, UnionType
from typing import Any, Union, get_args, get_origin, get_type_hints
from weakref import WeakKeyDictionary

from fusee.base.errors import DecodeError
from fusee.base.exits import on_error
lazy from fusee.base.diagnostics.policy import Policy
lazy from fusee.sdk.run_log import RunLog

_ANNOTATIONS: WeakKeyDictionary[CodeType, Any] = WeakKeyDictionary()
"""The annotation of each handler's input."""


def refuse_mismatch(
    policy: Policy, kind: str, name: str, handler: Callable[..., object], value: object
) -> None:
    """Raise `DecodeError` for a new, wrong value if that is an error."""
    if (text := _mismatch(kind, name, handler, value)) and policy.stops("untyped-input"):
        raise DecodeError(f"{text} [untyped-input]")


def warn_of_mismatch(
    log: RunLog, kind: str, name: str, handler: Callable[..., object], value: object
) -> None:
    """Warn of a wrong value that a handler gets. A replay must not call this."""
    if text := _mismatch(kind, name, handler, value):
        log.diagnose("untyped-input", text, subject=(kind, name))


def _mismatch(kind: str, name: str, handler: Callable[..., object], value: object) -> str:
    """Describe a wrong value, or return "". `kind` is "signal" or "update"."""
    code = getattr(handler, "__code__", None)
    # The handlers under one decorator share the code of its wrapper.
    if type(code) is not CodeType or hasattr(handler, "__wrapped__"):
        return ""
    if code not in _ANNOTATIONS:
        _ANNOTATIONS[code] = _annotation_of(handler) or Any
    if _ANNOTATIONS[code] is Any or fits(value, _ANNOTATIONS[code]):
        return ""
    if fits(value, _annotation_of(handler)):  # Handlers with equal code may differ in it.
        return ""
    return (
        f"the handler of {kind} {name!r} gets a value of the class {type(value).__name__}, which"
        f" its annotation does not allow; register it with a typed fusee.{kind.title()}, so that"
        " Fusee checks and converts values"
    )


@on_error(default=None)
def _annotation_of(handler: Callable[..., object]) -> Any:
    """Return what the parameter that gets the value allows, or None if that is unknown."""
    first = next(iter(inspect.signature(handler).parameters.values()), None)
    if first is None or first.kind in (first.KEYWORD_ONLY, first.VAR_KEYWORD):
        return None  # The handler takes no value.
    annotation = get_type_hints(handler).get(first.name)
    # A message without a value arrives as None, and such a parameter asks for no value.
    is_optional = first.kind is first.VAR_POSITIONAL or first.default is None
    return annotation | None if is_optional and annotation not in (None, Any) else annotation


@on_error(default=True)
def fits(value: object, annotation: Any) -> bool:
    """Return False if the class of a value certainly contradicts an annotation."""
    cls: Any = get_origin(annotation) or annotation
    if cls in (Union, UnionType):
        return any(fits(value, member) for member in get_args(annotation))
    return isinstance(value, int | float if cls is float else cls)
