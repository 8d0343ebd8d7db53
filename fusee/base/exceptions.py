"""Writing to an exception of a user's class, which may refuse it: a frozen dataclass does.

Python itself sets the cause, the context and the traceback without asking the class. So do we.
"""

from __future__ import annotations

from contextlib import suppress


def assign(error: BaseException, name: str, value: object) -> None:
    """Set an attribute past the `__setattr__` of the class, unless it is read-only (UC-2)."""
    with suppress(AttributeError):
        object.__setattr__(error, name, value)


def add_note(error: BaseException, note: str) -> None:
    """Do as `error.add_note`, which assigns the list of notes through the class (UC-2)."""
    with suppress(Exception):  # `__notes__` may be anything, and a note is not worth an error.
        if not hasattr(error, "__notes__"):
            assign(error, "__notes__", [])
        BaseException.add_note(error, note)
