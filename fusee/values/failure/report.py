"""Read a recorded failure for display: its frames, its causes and the members of a group.

Unlike `decode`, this looks up no class, so it gives the same result in every process.
"""

import re
from typing import Any, cast

import msgspec

from fusee.base.errors import StepFailed
from fusee.record.encryption.turns import Unreadable
from fusee.values.codec.tags import KEY
from fusee.values.failure.exact_fields import with_exact_fields
from fusee.values.failure.recorded import (
    FAILURE_TAG,
    ExceptionRecord,
    FailureInfo,
    FrameInfo,
    frames_in,
    name_of_class,
)

FAILURE_CHARS_MAX = 100_000
"""How much text one failure may have, with its causes and members."""
_MESSAGE_CHARS_MAX = 10_000
MESSAGE_CHARS_MIN = 200
"""The length of a message once the reader has no room left."""
_OVERHEAD_CHARS = 80
"""What each exception and each frame counts, besides its texts."""
_DEPTH_MAX = 32

_STEP_FAILED = name_of_class(StepFailed)
_QUALIFIED = re.compile(r"[\w.]+:(?=\w[\w.<>]*: )")
_read = msgspec.json.Decoder(ExceptionRecord).decode


class FailureReader:
    """Reads failures until they have `chars_max` characters together.

    What does not fit is left out, and marked with `is_shortened`. Each failure keeps at least its
    type and the beginning of its message. With `is_for_code`, the notes have the exact fields of
    errors from other languages, for an SDK that gives a caller the error as it was thrown.
    """

    def __init__(self, chars_max: int = FAILURE_CHARS_MAX, *, is_for_code: bool = False) -> None:
        self._is_for_code = is_for_code
        self._total_left = chars_max
        self._left = 0
        self._records: dict[int, ExceptionRecord] = {}

    def read(self, payload: bytes) -> FailureInfo | None:
        """Return a failure, or None if it is encrypted or is no failure."""
        if type(payload) is Unreadable:
            return None
        try:
            record = _read(payload)
            self._records = _by_number(record)
        except msgspec.MsgspecError, UnicodeError, RecursionError:
            return None
        self._left = room = min(self._total_left, FAILURE_CHARS_MAX)
        failure = self._failure(record, (record.number,))
        self._total_left -= room - self._left
        return failure

    def _failure(self, record: ExceptionRecord, path: tuple[int, ...]) -> FailureInfo:
        """Return one exception. `path` has its number and those of the ones that lead to it."""
        missing = record.state.get("type") if record.type == _STEP_FAILED else None
        kind = missing if isinstance(missing, str) and missing else record.type
        module, _, name = kind.rpartition(":")
        message = record.text[: max(MESSAGE_CHARS_MIN, min(self._left // 4, _MESSAGE_CHARS_MAX))]
        self._left -= len(message) + _OVERHEAD_CHARS
        recorded = frames_in(record.traceback)
        frames = self._fitting(recorded)
        cause, context = self._linked(record.cause, path), self._linked(record.context, path)
        notes = with_exact_fields(record.notes, record.state) if self._is_for_code else record.notes
        notes = [note for note in notes if self._has_room(note)]
        members = [one for link in record.group or () if (one := self._linked(link, path))]
        is_shortened = (
            message != record.text
            or len(frames) + len(notes) < len(recorded) + len(record.notes)
            or len(members) < len(record.group or ())
            or (self._left < 0 and not (cause or context) and bool(record.cause or record.context))
        )
        return FailureInfo(
            name, message, module, frames, notes, cause, context, members, is_shortened
        )

    def _fitting(self, frames: list[FrameInfo]) -> list[FrameInfo]:
        """Return the frames that have room: first the application's, and then the innermost."""
        ranked = sorted(
            enumerate(frames), key=lambda one: (one[1].origin != "application", -one[0])
        )
        kept = {at for at, one in ranked if self._has_room(one.file, one.function, one.code)}
        return [frame for at, frame in enumerate(frames) if at in kept]

    def _linked(self, link: ExceptionRecord | None, path: tuple[int, ...]) -> FailureInfo | None:
        """Follow a link, unless there is no room or it closes a cycle."""
        record = self._records.get(link.same_as) if link and link.same_as else link
        if record is None or record.number in path or self._left < 0 or len(path) > _DEPTH_MAX:
            return None
        return self._failure(record, (*path, record.number))

    def _has_room(self, *texts: str) -> bool:
        if self._left >= 0:
            self._left -= sum(map(len, texts)) + _OVERHEAD_CHARS
        return self._left >= 0


def _by_number(outermost: ExceptionRecord) -> dict[int, ExceptionRecord]:
    """Return the exceptions of a failure. Version 1 nests each one where it is first met."""
    found = [outermost, *outermost.related]
    for record in found if outermost.version == 1 else ():  # The list grows during the loop.
        found += filter(None, (record.cause, record.context, *(record.group or ())))
        for value in (*record.args, *record.state.values()):
            match cast("dict[str, Any]", value).get(KEY) if isinstance(value, dict) else None:
                case [tag, nested] if tag == FAILURE_TAG:
                    found.append(msgspec.convert(nested, ExceptionRecord))
                case _:
                    pass
    return {record.number: record for record in found}


def plain_error(text: str) -> str:
    """Return "KeyError: 'a'" for the text "builtins:KeyError: 'a'" of a recorded failure."""
    module = _QUALIFIED.match(text)
    return text[module.end() :] if module else text
