"""Warn of a value that contradicts the annotation of a signal's or an update's handler.

The type of a value comes from its `Signal` or `Update`, so a handler under a plain name gets any
value. Such a handler is correct while its callers are, so only a wrong value causes the warning.
"""

from __future__ import annotations

import inspect
from types import CodeType, UnionType
from typing import TYPE_CHECKING, Any, Union, get_args, get_origin, get_type_hints
from weakref import WeakKeyDictionary

from fusee.base.exits import on_error

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.sdk.run_log import RunLog

_ANNOTATIONS: WeakKeyDictionary[CodeType, Any] = WeakKeyDictionary()
"""The annotation of each handler's input."""


def check_input(
    log: RunLog, kind: str, name: str, handler: Callable[..., object], value: object
) -> None:
    """Warn of a wrong value. `kind` is "signal" or "update". A replay must not call this."""
    code = getattr(handler, "__code__", None)
    # The handlers under one decorator share the code of its wrapper.
    if type(code) is not CodeType or hasattr(handler, "__wrapped__"):
        return
    if code not in _ANNOTATIONS:
        _ANNOTATIONS[code] = _annotation_of(handler) or Any
    if _ANNOTATIONS[code] is Any or fits(value, _ANNOTATIONS[code]):
        return
    if not fits(value, _annotation_of(handler)):  # Handlers with equal code may differ in it.
        log.diagnose(
            "untyped-input",
            "the handler of %s %r gets a value of the class %s, which its annotation does not"
            " allow; register it with a typed fusee.%s, so that Fusee checks and converts values",
            kind,
            name,
            type(value).__name__,
            kind.title(),
            subject=(kind, name),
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
