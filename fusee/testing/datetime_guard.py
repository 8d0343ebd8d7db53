"""`datetime.now()` and `datetime.utcnow()`, seen by whoever watches a world.

They belong to a type that cannot be changed from Python, and another type in its place would be
seen by all who ask for the class of a value. So they are exchanged in the type's own dictionary,
which the collector can name. Where that is not to be had, nobody sees who reads the date.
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
def watched(on_read: Callable[[str, str], None]) -> Generator[None, None, None]:
    """Tell who reads the date meanwhile: the clock's name, and the file of the code."""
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
        return read(cls, UTC).replace(tzinfo=None)  # The real one would warn of this line.

    _exchange(names, {"now": classmethod(now), "utcnow": classmethod(utcnow)})
    try:
        yield
    finally:
        _exchange(names, real)


def _caller() -> str:
    return sys._getframe(2).f_code.co_filename  # pyright: ignore[reportPrivateUsage]


def _names() -> dict[str, Any] | None:
    """Return the dictionary of `datetime` itself, None where it cannot be had or changed."""
    if sys.implementation.name != "cpython" or _modified() is None:
        return None
    for thing in gc.get_referents(datetime.__dict__):
        if type(thing) is dict:
            return cast("dict[str, Any]", thing)
    return None


def _modified() -> Any:
    """Return what tells the interpreter that a type has changed, which remembers its functions."""
    try:
        import ctypes

        return ctypes.pythonapi.PyType_Modified
    except (ImportError, AttributeError):
        return None


def _exchange(names: dict[str, Any], functions: dict[str, Any]) -> None:
    import ctypes

    names.update(functions)
    _modified()(ctypes.py_object(datetime))
