"""Exceptions among the arguments of a step, from format level 8 on.

    {"$fusee": ["error", {"type": "builtins:ValueError", "text": "no route", ...}]}

The body is a recorded failure. Only a step's arguments may have this tag: a step that returns an
exception should raise it, and other senders must not choose a class to instantiate.
"""

from collections.abc import Callable
from typing import Any, get_args

import msgspec

from fusee.values.codec.containers import OBJECT
from fusee.values.codec.plan import Plan
from fusee.values.codec.scalars import write
from fusee.values.codec.tags import error_plan
from fusee.values.failure.decode import decode_failure
from fusee.values.failure.encode import encode_caught

ERROR_MARK = b'{"$fusee":["error",'
"""Every payload that holds an exception contains these bytes."""


class _ErrorPlan(Plan):
    """An exception. Its own attributes follow the rules of failures, so they have no such tag."""

    __slots__ = ()

    def lower(self, value: Any) -> Any:
        return msgspec.Raw(_call_with(None, encode_caught, value))

    def lift(self, raw: Any) -> Any:
        return _call_with(None, decode_failure, write(raw))


_ERRORS = _ErrorPlan("Exception", OBJECT)


def with_errors[T](function: Callable[[Any], T], value: Any) -> T:
    """Call a writer or a reader, for which a value without annotation may be an exception."""
    return _call_with(_ERRORS, function, value)


def _call_with[T](plan: Plan | None, function: Callable[[Any], T], value: Any) -> T:
    token = error_plan.set(plan)
    try:
        return function(value)
    finally:
        error_plan.reset(token)


def names_error(annotation: Any) -> bool:
    """Return whether an annotation is a class of exceptions, or has one among its arguments."""
    if isinstance(annotation, type) and issubclass(annotation, BaseException):
        return True
    return any(map(names_error, get_args(annotation)))
