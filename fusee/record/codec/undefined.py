"""JavaScript's `undefined` in values for Python.

The TypeScript SDK writes it as a tag, so that it comes back equal. Python code would see a dict,
which is true. A sender cannot know a run's language from its ID or a completion token, so the
process that has the code removes the tag before it records the value.
"""

from __future__ import annotations

from typing import Any, Final, cast

import msgspec

from fusee.base.language import is_host
from fusee.record.codec.exact import parse_with_digits

UNDEFINED: Final = b'{"$js":["undefined"]}'
"""Callers on a hot path look for this themselves, which saves a call."""
_DECODED: Final = {"$js": ["undefined"]}


def without_undefined(payload: bytes) -> bytes:
    """Leave out the fields that are `undefined`, and turn any other into None, as JSON does."""
    if is_host() or UNDEFINED not in payload:
        return payload
    try:
        value = _without(parse_with_digits(payload))
    except (msgspec.DecodeError, RecursionError):
        return payload  # Its reader reports that.
    return b"" if value is None else msgspec.json.encode(value)


def _without(value: Any) -> Any:
    if isinstance(value, list):
        return [_without(item) for item in cast("list[Any]", value)]
    if not isinstance(value, dict):
        return value
    fields = cast("dict[str, Any]", value)
    if fields == _DECODED:
        return None
    return {key: _without(item) for key, item in fields.items() if item != _DECODED}
