"""Read the JSON that web clients send."""

import codecs
import re
from typing import Any

import msgspec

from fusee.base.limits import HEARTBEAT_DETAILS_BYTES_MAX, PAYLOAD_BYTES_MAX, WEB_NESTING_MAX
from fusee.sdk.current import encode_details
from fusee.values.codec.exact import escaped, may_have_tag, parse_with_digits
from fusee.values.codec.parsed_json import WIDE_BYTES_MIN, is_too_deep, parse
from fusee.values.codec.payload import too_large

_VALUE = "the value"
_ESCAPE = re.compile(rb"\\(?:ud[89ab]..\\ud[c-f]..|(ud[89a-f]..)|.)", re.IGNORECASE)
"""An escape in a string. The group is a surrogate without its other half."""
_FRACTION = re.compile(rb"[.eE][-+]?\d+\s*(?:[,\]}]|\Z)")
"""The end of a number that is no integer, or of a text that looks like one."""


def parse_json(data: bytes) -> Any:
    """Return the value of a JSON text. Raises `ValueError` if it is invalid or too deep.

    Its arrays may be tuples, so encode it with the functions below, and not with a codec.
    """
    too_deep = f"the JSON is nested more than {WEB_NESTING_MAX} levels deep; flatten it"
    try:
        value = parse(data.removeprefix(codecs.BOM_UTF8))
    except RecursionError:
        raise ValueError(too_deep) from None
    except (msgspec.DecodeError, UnicodeError) as error:
        advice = 'write keys and strings in double quotes, as in {"a": [true, null, "text"]}'
        if has_half_pair(data):
            advice = "a string has half of a surrogate pair; in JavaScript, use toWellFormed()"
        raise ValueError(f"this is not JSON in UTF-8 ({error}); {advice}") from None
    if is_too_deep(value):
        raise ValueError(too_deep)
    return value


def has_half_pair(data: bytes) -> bool:
    """Return whether JSON has half of a surrogate pair, which msgspec reports as a cut text."""
    return any(escape[1] for escape in _ESCAPE.finditer(data))


def with_digits(value: Any, data: bytes) -> Any:
    """Return what `parse_json` has made of a text, but with each float as the `Raw` of its digits.

    A workflow in another language may read such a number as a decimal.
    """
    if value is None or (len(data) >= WIDE_BYTES_MIN and not _FRACTION.search(data)):
        return value
    return parse_with_digits(data.removeprefix(codecs.BOM_UTF8))


def payload_of(value: Any) -> bytes:
    """Return the payload of a parsed JSON value: the same bytes as that value sent from Python."""
    data = b"" if value is None else msgspec.json.encode(value)
    if may_have_tag(data):
        data = msgspec.json.encode(escaped(value))
    return _within(PAYLOAD_BYTES_MAX, data, _VALUE)


def completion_payload_of(value: Any) -> bytes:
    """Return the same bytes for a parsed JSON value as `completion_values.encode_value`."""
    data = b"" if value is None else msgspec.json.encode(value, order="sorted")
    return _within(PAYLOAD_BYTES_MAX, data, "the value of a completion")


def details_of(value: Any) -> bytes:
    """Return the payload of a heartbeat's parsed details. Large ones are refused at once."""
    data = msgspec.json.encode(value)
    _within(HEARTBEAT_DETAILS_BYTES_MAX, data, "the details of a heartbeat")
    return encode_details(msgspec.json.decode(data))


def _within(limit: int, data: bytes, where: str) -> bytes:
    if len(data) > limit:
        raise too_large(len(data), limit, where)
    return data
