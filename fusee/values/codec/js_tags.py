"""JavaScript's `undefined`, non-finite numbers and converted classes in values for Python.

The TypeScript SDK writes each as a tag, so that it comes back equal. Python code would see a dict
in its place. A sender cannot know a run's language from its ID or a completion token, so the
process that has the code removes the tag before it records the value.
"""

import re
from typing import Any, Final, cast

import msgspec

from fusee.base.language import is_host
from fusee.values.codec.exact import parse_with_digits

UNDEFINED: Final = b'{"$js":["undefined"]}'
JS_MARK: Final = b'{"$js":["'
"""Callers on a hot path look for this themselves, which saves a call."""
_TAG: Final = re.compile(re.escape(JS_MARK) + rb'(?:undefined"|class"|number","(?:NaN|-?Inf))')
_DECODED: Final = {"$js": ["undefined"]}


def for_python(payload: bytes) -> bytes:
    """Replace those tags by plain JSON, which leaves out the fields that are `undefined`."""
    if is_host() or not _TAG.search(payload):
        return payload
    try:
        value = _without(parse_with_digits(payload))
    except msgspec.DecodeError, RecursionError:
        return payload  # Its reader reports that.
    return b"" if value is None else msgspec.json.encode(value)


def _without(value: Any) -> Any:
    if isinstance(value, list):
        return [_without(item) for item in cast("list[Any]", value)]
    if not isinstance(value, dict):
        return value
    fields = cast("dict[str, Any]", value)
    tag: Any = fields.get("$js") if len(fields) == 1 else None
    match tag:
        case ["undefined"]:
            return None
        case ["class", str(), _] | ["number", "NaN" | "Infinity" | "-Infinity"]:
            return _without(tag[-1])
        case _:
            return {key: _without(item) for key, item in fields.items() if item != _DECODED}
