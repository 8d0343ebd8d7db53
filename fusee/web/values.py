"""Read the JSON that web clients send."""

from __future__ import annotations

import codecs
import re
from typing import Any, cast

import msgspec

from fusee.base.format_levels import call_at_level
from fusee.base.limits import WEB_NESTING_MAX
from fusee.record.codec.payload import codec_for

_ESCAPE = re.compile(rb"\\(?:ud[89ab]..\\ud[c-f]..|(ud[89a-f]..)|.)", re.IGNORECASE)
"""An escape in a string. The group is a surrogate without its other half."""


def parse_json(data: bytes) -> Any:
    """Return the value of a JSON text. Raises `ValueError` if it is invalid or too deep."""
    too_deep = f"the JSON is nested more than {WEB_NESTING_MAX} levels deep; flatten it"
    try:
        value = msgspec.json.decode(data.removeprefix(codecs.BOM_UTF8))
    except RecursionError:
        raise ValueError(too_deep) from None
    except (msgspec.DecodeError, UnicodeError) as error:
        advice = 'write keys and strings in double quotes, as in {"a": [true, null, "text"]}'
        if any(escape[1] for escape in _ESCAPE.finditer(data)):
            advice = "a string has half of a surrogate pair; in JavaScript, use toWellFormed()"
        raise ValueError(f"this is not JSON in UTF-8 ({error}); {advice}") from None
    if data.count(b"[") + data.count(b"{") <= WEB_NESTING_MAX:
        return value
    level: list[Any] = [value]
    for _ in range(WEB_NESTING_MAX + 1):
        level = [child for one in level for child in _children(one)]
        if not level:
            return value
    raise ValueError(too_deep)


def _children(value: object) -> list[Any]:
    if isinstance(value, dict):
        return list(cast("dict[str, Any]", value).values())
    return cast("list[Any]", value) if isinstance(value, list) else []


def payload_of(value: Any, format_level: int) -> bytes:
    """Return the payload of a parsed JSON value: the same bytes as that value sent from Python."""
    return call_at_level(format_level, codec_for(Any, where="the value").encode, value)
