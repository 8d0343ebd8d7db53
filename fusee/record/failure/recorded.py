"""The stored form of an exception, and the helpers that its writers and readers share.

There are two versions of the form, which docs/internals/failures.md describes. In both, the
exceptions of one failure are numbered, and a reference to one is its number. So
`RetriesExhausted.last` and `__cause__` are one object again, and cycles end.
"""

from __future__ import annotations

from contextlib import suppress
from types import GetSetDescriptorType, MemberDescriptorType
from typing import Any

import msgspec

from fusee.base.limits import NAME_BYTES_MAX
from fusee.record.codec.plan import class_name, class_of
from fusee.record.main_module import find_exactly, find_recorded

TRACEBACK_MARK = "Recorded traceback (most recent call last):\n"
"""The start of the note that replaces the original `__traceback__`."""
TEXT_MARK = "Recorded message: "
"""The start of the note that holds the original message, if the rebuilt one differs."""
FAILURE_TAG = "failure"
EXACT_VERSION = 2
"""The version of the form that runs of format level 3 and later write."""
BASES_ATTRIBUTE = "_fusee_bases"
"""The attribute in which a `StepFailed` keeps the bases of the missing class, for `is_error`."""

_HEAP_TYPE = 1 << 9
# `AttributeError.obj` may be any object, however large. The other two are recorded separately.
_SKIPPED = frozenset(("obj", "exceptions", "args"))


class ExceptionRecord(msgspec.Struct, omit_defaults=True, rename={"number": "n"}):
    """One recorded exception. If `same_as` is set, it is only a reference to that number."""

    type: str = ""
    text: str = ""
    number: int = 0
    bases: list[str] = []
    args: list[Any] = []
    state: dict[str, Any] = {}
    notes: list[str] = []
    traceback: str = ""
    cause: ExceptionRecord | None = None
    context: ExceptionRecord | None = None
    suppress: bool = False
    group: list[ExceptionRecord] | None = None
    same_as: int = 0
    version: int = 1
    """Set on the outermost exception. The fields below exist from `EXACT_VERSION` on."""
    related: list[ExceptionRecord] = []
    """On the outermost exception: all the others, from number 2 on."""
    run_time_class: bool = False
    details: Any = None
    """The errors of pydantic's `ValidationError`."""
    converted: Any = None
    """What the converter returned, if the application has registered one for the class."""


def members_of(cls: type) -> dict[str, Any]:
    """Return the descriptors of slots and C fields, by name: state outside of `__dict__`."""
    found: dict[str, Any] = {}
    for klass in cls.__mro__:
        for name, member in vars(klass).items():
            if isinstance(member, (MemberDescriptorType, GetSetDescriptorType)):
                ours = bool(klass.__flags__ & _HEAP_TYPE)
                if not name.startswith("__") and (ours or name not in _SKIPPED):
                    found.setdefault(name, member)
    return found


def slots_of(cls: type) -> dict[str, Any]:
    """Return the descriptors of the slots of a class that is not an exception, by name."""
    return {
        name: member
        for base in reversed(cls.__mro__)
        if not is_builtin(base)
        for name, member in vars(base).items()
        if isinstance(member, MemberDescriptorType) and name not in ("__dict__", "__weakref__")
    }


def stored_attributes(value: Any) -> list[tuple[str, Any]]:
    """Return what an object holds in its `__dict__` and its slots, without running its code."""
    found: dict[Any, Any] = {}
    with suppress(AttributeError, TypeError):
        found.update(object.__getattribute__(value, "__dict__"))
    for name, slot in slots_of(class_of(value)).items():
        with suppress(AttributeError):  # an empty slot
            found[name] = slot.__get__(value)
    return [(name, item) for name, item in found.items() if is_attribute_name(name)]


def is_attribute_name(name: object) -> bool:
    """Return whether a key of a `__dict__` can be stored as the name of an attribute."""
    return type(name) is str and len(name) <= NAME_BYTES_MAX and name.isprintable()


def find_object(name: str) -> Any:
    """Like `find_exactly`, but also try the other names of a script's module."""
    return find_recorded(name, find_exactly)


def name_of_class(cls: type) -> str:
    """Return a class as "module:qualname". Never raises, even if its metaclass does."""
    try:
        return cut(class_name(cls), NAME_BYTES_MAX * 4)
    except BaseException:
        return "builtins:Exception"


def is_builtin(cls: type) -> bool:
    """Return whether the class is written in C."""
    return not cls.__flags__ & _HEAP_TYPE


def clean(text: str) -> str:
    """Return the text without lone surrogates."""
    return text.encode("utf-8", "backslashreplace").decode()


def cut(text: str, limit: int) -> str:
    """Return the text in at most `limit` bytes, with a note if it was longer."""
    text = clean(text)
    if len(text) * 4 <= limit:
        return text
    data = text.encode()
    if len(data) <= limit:
        return text
    note = f" ... (cut: it had {len(data)} bytes)"
    return data[: max(limit - len(note), 0)].decode("utf-8", "ignore") + note


def text_of(exc: BaseException) -> str:
    """Return `str(exc)`, or a placeholder if that raises."""
    try:
        return clean(str(exc))
    except BaseException as bad:
        return f"<no message: {type(exc).__name__}.__str__ raised {type(bad).__name__}>"


def repr_of(value: Any) -> str:
    """Return `repr(value)`, or a placeholder if that raises."""
    try:
        return clean(repr(value))
    except BaseException as bad:
        return f"<{type(value).__name__}, whose __repr__ raised {type(bad).__name__}>"
