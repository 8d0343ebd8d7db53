"""Detect calls of `datetime.now()` and `datetime.utcnow()` during a simulation.

Python code cannot assign to the `datetime` type, and a replacement type would be visible to all
code that checks a value's class. The two methods are therefore swapped in the type's own
dictionary, which is found through the garbage collector. On an interpreter where that is not
possible, the calls go undetected.
"""

from __future__ import annotations

import gc
import sys
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, cast

if TYPE_CHECKING:
    from collections.abc import Callable, Generator
    from datetime import tzinfo


@contextmanager
def watched(on_read: Callable[[str, str], None]) -> Generator[None]:
    """Call `on_read` with the clock's name and the caller's file whenever the date is read."""
    names = _names()
    if names is None:
        yield
        return
    real = {name: names[name] for name in ("now", "utcnow")}

    def read(cls: type[datetime], tz: tzinfo | None) -> Any:
        return real["now"].__get__(None, cls)(tz)

    def now(cls: type[datetime], tz: tzinfo | None = None) -> Any:
        on_read("datetime.now", _caller())
        return read(cls, tz)

    def utcnow(cls: type[datetime]) -> Any:
        on_read("datetime.utcnow", _caller())
        return read(cls, UTC).replace(tzinfo=None)  # The real utcnow would warn about this line.

    _exchange(names, {"now": classmethod(now), "utcnow": classmethod(utcnow)})
    try:
        yield
    finally:
        _exchange(names, real)


def _caller() -> str:
    return sys._getframe(2).f_code.co_filename  # pyright: ignore[reportPrivateUsage]


def _names() -> dict[str, Any] | None:
    """Return the writable dictionary of the `datetime` type, or None if it is unavailable."""
    if sys.implementation.name != "cpython" or _modified() is None:
        return None
    for thing in gc.get_referents(datetime.__dict__):
        if type(thing) is dict:
            return cast("dict[str, Any]", thing)
    return None


def _modified() -> Any:
    """Return the C function that invalidates the interpreter's method cache for a type."""
    try:
        import ctypes

        return ctypes.pythonapi.PyType_Modified
    except ImportError, AttributeError:
        return None


def _exchange(names: dict[str, Any], functions: dict[str, Any]) -> None:
    import ctypes

    names.update(functions)
    _modified()(ctypes.py_object(datetime))
