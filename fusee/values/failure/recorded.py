"""The stored form of an exception, the form that users see, and helpers for both.

There are two versions of the stored form, which docs/internals/failures.md describes. In both, the
exceptions of one failure are numbered, and a reference to one is its number. So
`RetriesExhausted.last` and `__cause__` are one object again, and cycles end.
"""

from collections.abc import Iterator
from contextlib import suppress
from itertools import groupby
from types import GetSetDescriptorType, MemberDescriptorType
from typing import Any, Literal, cast

import msgspec

from fusee.base.errors import StepFailed
from fusee.base.limits import NAME_BYTES_MAX
from fusee.base.patterns import lazy_pattern
from fusee.values.codec.plan import class_name, class_of
from fusee.values.main_module import find_exactly, find_recorded

TRACEBACK_MARK = "Recorded traceback (most recent call last):\n"
"""The start of the note that replaces the original `__traceback__`."""
STACK_MARK = "Stack: "
"""The start of the note that holds the stack of an error from the program of a host."""
RAISED_AGAIN = "Raised again (most recent call last):\n"
"""In a recorded traceback, this precedes the frames of the code that received the exception."""
TEXT_MARK = "Recorded message: "
"""The start of the note that holds the original message, if the rebuilt one differs."""
FAILURE_TAG = "failure"
EXACT_VERSION = 2
"""The version of the form that runs of format level 3 and later write."""
BASES_ATTRIBUTE = "_fusee_bases"
"""The attribute in which a `StepFailed` keeps the bases of the missing class, for `is_error`."""

_FRAME = lazy_pattern(r'(?m)^  File "(.*)", line (\d{1,9}|None), in (.*)(?:\n    (.*))?')
# The paths are those of the machine and the release that recorded the failure.
_OF_FUSEE = lazy_pattern(
    r"/fusee/(base|client|embed|engine|executor|host|io|journal|loop|record|runtime|sdk|telemetry"
    r"|step_worker|testing|worker)/"
    r"|/([Ll]ib|python3\.\d+t?)/(asyncio/|concurrent/futures/|threading\.py$)"
)
_OF_LIBRARY = lazy_pattern(r"/(site|dist)-packages/|/lib(64)?/python3\.\d+t?/|^<frozen ")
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
    mixed_bases: bool = False
    """Whether `layout_base` creates the instance. It is set from format level 6 on, if that is not
    the first built-in base. Without it, such a class may arrive as `StepFailed`."""
    is_step_failed: bool = False
    """Whether the instance is also a `StepFailed`. From level 7 on, `mixed_bases` implies it."""


FrameOrigin = Literal["application", "library", "fusee"]


class FrameInfo(msgspec.Struct, frozen=True):
    """One frame of a recorded traceback. `code` is its source line, or "" if that was unknown."""

    file: str
    line: int
    function: str
    code: str
    origin: FrameOrigin
    """Whose code it is, judging by its path. "fusee" includes asyncio and thread pools."""


class FailureInfo(msgspec.Struct, frozen=True):
    """A recorded exception. Its `str` is a traceback like Python's, without Fusee's own frames."""

    type: str
    """The name of its class, such as "ConnectionError"."""
    message: str
    module: str = ""
    """The module of its class."""
    frames: list[FrameInfo] = []
    """The most recent call is last. For a step's error, the workflow's frames precede the step's.
    """
    notes: list[str] = []
    cause: FailureInfo | None = None
    """The exception that `raise ... from` named."""
    context: FailureInfo | None = None
    """Without a cause, the exception that was being handled."""
    members: list[FailureInfo] = []
    """The exceptions of a group."""
    is_shortened: bool = False
    """Whether a part is left out, because the answer would be too large."""

    @property
    def full_type(self) -> str:
        """The class as Python's tracebacks name it, but Fusee's own without their module."""
        is_plain = self.module.partition(".")[0] in ("", "builtins", "__main__", "fusee")
        return self.type if is_plain else f"{self.module}.{self.type}"

    def __str__(self) -> str:
        return "\n".join(line for _, line in traceback_lines(self))


def frames_in(traceback: str) -> list[FrameInfo]:
    """Return one stack: the frames of a workflow that let an error pass, then those of its step."""
    return [
        FrameInfo(file, int(line) if line.isdecimal() else 0, function, code, _origin_of(file))
        for part in reversed(traceback.split(f"\n{RAISED_AGAIN}"))
        for file, line, function, code in _FRAME.findall(part)
    ]


def _origin_of(file: str) -> FrameOrigin:
    path = file.replace("\\", "/")
    if _OF_FUSEE.search(path):
        return "fusee"
    return "library" if _OF_LIBRARY.search(path) else "application"


def traceback_lines(failure: FailureInfo) -> Iterator[tuple[str | None, str]]:
    """Yield the lines of a traceback, each with the origin of its frame if it belongs to one."""
    if earlier := failure.cause or failure.context:
        yield from traceback_lines(earlier)
        yield None, "That exception caused:" if failure.cause else "While that was handled:"
    # An error from the program of a host has its own stack, and only the host's frames here.
    has_stack = any(note.startswith(STACK_MARK) for note in failure.notes)
    is_foreign = has_stack and all(frame.origin == "fusee" for frame in failure.frames)
    shown = [] if is_foreign else failure.frames
    if shown:
        yield None, "Traceback (most recent call last):"
    for origin, frames in groupby(shown, lambda frame: frame.origin):
        if origin == "fusee":
            count = len(list(frames))
            yield origin, f"  ... {count} frame{'s' * (count > 1)} of Fusee"
            continue
        for frame in frames:
            yield origin, f'  File "{frame.file}", line {frame.line}, in {frame.function}'
            if frame.code:
                yield origin, f"    {frame.code}"
    summary = f"{failure.full_type}: {failure.message}" if failure.message else failure.full_type
    shortened = ["(shortened)"] if failure.is_shortened else []
    first, *rest = "\n".join([summary, *failure.notes, *shortened]).split("\n")
    yield None, first
    # The bar keeps a line of a message from passing for a frame or for another exception.
    yield from ((None, f"| {line}") for line in rest)
    for number, member in enumerate(failure.members, 1):
        yield None, f"Member {number} of {len(failure.members)}:"
        yield from ((of, f"    {line}") for of, line in traceback_lines(member))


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


def first_builtin(cls: type) -> type:
    """Return the first class in the MRO that is written in C."""
    return next(base for base in cls.__mro__ if is_builtin(base))


def layout_base(cls: type) -> type:
    """Return the class written in C whose memory layout the instances have."""
    return cls if is_builtin(cls) else layout_base(cls.__base__ or object)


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


def summary_of(exc: BaseException) -> str:
    """Return an error's class and message. For a group, add those of the first error in it."""
    # The original class of a `StepFailed` could not be rebuilt.
    name = exc.type if isinstance(exc, StepFailed) and exc.type else type(exc).__name__
    first = exc
    while isinstance(first, BaseExceptionGroup):
        first = cast("BaseExceptionGroup[BaseException]", first).exceptions[0]
    return f"{name}: {text_of(exc)}" + ("" if first is exc else f"; first: {summary_of(first)}")


def repr_of(value: Any) -> str:
    """Return `repr(value)`, or a placeholder if that raises.

    An error of another language gets the name of its own class, as a Python exception does.
    """
    try:
        if type(value) is StepFailed and value.type and ":" not in value.type:
            return clean(f"{value.type}({value.message!r})")
        return clean(repr(value))
    except BaseException as bad:
        return f"<{type(value).__name__}, whose __repr__ raised {type(bad).__name__}>"
