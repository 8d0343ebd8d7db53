"""Escape the characters with which a run ID or an error text could forge output.

These are line breaks, the control characters that terminals obey, and the marks that reverse the
direction of text.
"""

from fusee.base.patterns import lazy_pattern

_BEYOND_C0 = r"\x7f-\x9f\u2028\u2029\u202a-\u202e\u2066-\u2069"
_IN_TEXT = lazy_pattern(rf"[\x00-\x08\x0b-\x1f{_BEYOND_C0}\ud800-\udfff]|\n(?!  )")
_IN_JSON = lazy_pattern(rf"[{_BEYOND_C0}]")


def escape_message(text: str) -> str:
    """Return a message with its control characters written as Python escapes.

    A line break stays only if two spaces follow it. Fusee indents every further line of its own
    messages, and an indented line cannot pass for the start of another message.
    """
    return _IN_TEXT.sub(lambda found: repr(found[0])[1:-1], text)


def escape_json(document: str) -> str:
    """Return the same JSON value, with escapes for the control characters that JSON leaves raw."""
    return _IN_JSON.sub(lambda found: f"\\u{ord(found[0]):04x}", document)
