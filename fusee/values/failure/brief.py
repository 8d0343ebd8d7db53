"""Read the type and the text of a recorded failure. No exception is rebuilt."""

from collections.abc import Iterator
from typing import Any, NamedTuple

import msgspec

from fusee.base.errors import DecodeError, RetriesExhausted, StepFailed
from fusee.values.failure.recorded import ExceptionRecord, name_of_class

TEXT_CHARS_MAX = 300
_RETRIES_EXHAUSTED = name_of_class(RetriesExhausted)
_STEP_FAILED = name_of_class(StepFailed)


class BriefError(NamedTuple):
    """The name of an exception's class without its module, and the start of its message."""

    type: str = ""
    text: str = ""


class _Summary(msgspec.Struct):
    type: str = ""
    text: str = ""
    state: dict[str, Any] = {}


_read_summary = msgspec.json.Decoder(_Summary).decode


def describe_failure(data: bytes | memoryview) -> tuple[str, str]:
    """Return the class as "module:qualname" and the message, without rebuilding the exception."""
    try:
        summary = _read_summary(data)
    except Exception as exc:
        raise DecodeError(f"not a recorded failure: {exc}") from exc
    kind = summary.state.get("type")
    if summary.type == _STEP_FAILED and isinstance(kind, str) and kind:
        return kind, summary.text
    return summary.type, summary.text


def brief_errors(failure: bytes) -> list[BriefError]:
    """Return the error that stands for a failure, followed by its causes and group members.

    `RetriesExhausted` and exception groups say nothing about what went wrong, so the errors in them
    take their place. The result is empty if the failure is encrypted.
    """
    try:
        first = msgspec.json.decode(failure, type=ExceptionRecord)
    except msgspec.MsgspecError, UnicodeDecodeError, RecursionError:
        return []
    found = list(_walk(first))
    telling = [one for one in found if not one.group and one.type != _RETRIES_EXHAUSTED]
    return [_brief(one) for one in telling or found]


def _walk(first: ExceptionRecord) -> Iterator[ExceptionRecord]:
    """Yield each exception of a failure once, depth first."""
    related = {one.number: one for one in first.related}
    left = [first]
    while left:
        one = left.pop()
        found = related.pop(one.same_as, None) if one.same_as else one
        if found is not None:
            yield found
            inner = (*(found.group or ()), found.cause, found.context)
            left += filter(None, reversed(inner))


def _brief(error: ExceptionRecord) -> BriefError:
    original = error.state.get("type") if error.type == _STEP_FAILED else None
    name = original if isinstance(original, str) and original else error.type
    text = error.text
    if len(text) > TEXT_CHARS_MAX:
        text = f"{text[: TEXT_CHARS_MAX - 3]}..."
    # SQLite's text functions stop at a NUL.
    return BriefError(name.rpartition(":")[2].rpartition(".")[2], text.replace("\0", "\ufffd"))
