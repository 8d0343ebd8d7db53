"""Set attributes on a user's exception, even if its class forbids it, as a frozen dataclass does.

Python itself bypasses the class in the same way to set the cause, context and traceback.
"""

from contextlib import suppress
from typing import Any


def link_of(error: BaseException, name: str) -> Any:
    """Read the traceback, cause or context, bypassing a property that may raise (UC-1)."""
    return vars(BaseException)[name].__get__(error)


def assign(error: BaseException, name: str, value: object) -> None:
    """Set an attribute, bypassing the class's `__setattr__`. Skip a read-only one (UC-2)."""
    with suppress(AttributeError):
        object.__setattr__(error, name, value)


def add_note(error: BaseException, note: str) -> None:
    """Like `error.add_note`, but bypass the class's `__setattr__` (UC-2)."""
    with suppress(Exception):  # `__notes__` may be anything, and a note is not worth an error.
        if not hasattr(error, "__notes__"):
            assign(error, "__notes__", [])
        BaseException.add_note(error, note)
