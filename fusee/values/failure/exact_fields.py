"""The fields of an application's own error in another language, such as a registered one in Node.

Such fields are JSON in a note, where reports find them and where credentials are masked. Workflow
code needs them as they were, like the attributes of an application's exception in Python. If the
mask changes them, an attribute therefore has a second copy, which no report shows. That copy
loses only the credentials that are masked in the error's message.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any, cast

import msgspec

from fusee.values.failure.credentials import Redactor
from fusee.values.failure.recorded import STACK_MARK, TRACEBACK_MARK

FIELDS_ATTRIBUTE = "_fusee_fields"
DATA_MARK = "Data: "
"""The start of the note, or of the last line of a step worker's traceback, that has the fields."""
_EXACT_LINE = "\nExact data"
"""In a step worker's traceback, this precedes the fields of an application's own error."""


def keep_fields(error: BaseException, fields: str, *, is_exact: bool) -> None:
    """Add the second copy to an error, if it needs one. `fields` is JSON.

    Without `is_exact`, the fields may still list the members of a group, which each have that flag.
    """
    redactor = Redactor()
    if not (is_exact or '"exact":true' in fields) or redactor.mask(fields) == fields:
        return
    with suppress(msgspec.DecodeError, RecursionError):
        if not is_exact:
            fields = msgspec.json.encode(_masked(msgspec.json.decode(fields), redactor)).decode()
        vars(error)[FIELDS_ATTRIBUTE] = fields


def keep_fields_of_traceback(error: BaseException, traceback: str) -> None:
    """Like `keep_fields`, for the traceback that a step worker has sent."""
    stack, found, fields = traceback.rpartition(f"\n{DATA_MARK}")
    if found:
        keep_fields(error, fields, is_exact=stack.endswith(_EXACT_LINE))


def stack_and_data(notes: Iterable[str]) -> tuple[str | None, msgspec.Raw | None]:
    """Return the stack and the fields that a host's program or a step worker has given an error."""
    stack, data = None, None
    for note in notes:
        if note.startswith(STACK_MARK):
            stack = note.removeprefix(STACK_MARK)
        elif note.startswith(DATA_MARK):
            data = _json_in(note.removeprefix(DATA_MARK))
        elif note.startswith(TRACEBACK_MARK) and not stack and "/fusee/host/" not in note:
            stack = note.removeprefix(TRACEBACK_MARK)
            before, found, fields = stack.rpartition(f"\n{DATA_MARK}")
            if found and fields.startswith("{") and (given := _json_in(fields)):
                stack, data = before.removesuffix(_EXACT_LINE), given
    return stack, data


def _json_in(text: str) -> msgspec.Raw | None:
    try:
        return msgspec.json.decode(text, type=msgspec.Raw)
    except ValueError, RecursionError:
        return None  # The record has cut it, or Python code has added the note.


def _masked(value: Any, redactor: Redactor) -> Any:
    if isinstance(value, str):
        return redactor.mask(value)
    if isinstance(value, list):
        return [_masked(item, redactor) for item in cast("list[Any]", value)]
    if not isinstance(value, dict):
        return value
    fields = cast("dict[str, Any]", value)
    kept = "data" if fields.get("exact") is True else None
    return {key: item if key == kept else _masked(item, redactor) for key, item in fields.items()}


def with_exact_fields(notes: Iterable[str], attributes: Mapping[str, Any]) -> list[str]:
    """Return an error's notes, in which the second copy of its fields replaces the masked one."""
    notes, fields = list(notes), attributes.get(FIELDS_ATTRIBUTE)
    if not isinstance(fields, str):
        return notes
    # The note of a stack comes first, and its message may have a line that looks the same.
    for index, note in reversed(list(enumerate(notes))):
        before, found, _ = f"\n{note}".rpartition(f"\n{DATA_MARK}")
        if found:
            notes[index] = f"{before}{found}{fields}"[1:]
            break
    return notes
