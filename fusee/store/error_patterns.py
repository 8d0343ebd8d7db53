"""Reduce an error's message to its pattern, which errors with the same cause have in common.

    card of order 7731 was declined  ->  card of order * was declined

The scrubber compares stored patterns with new ones, so no rule may depend on the Unicode tables of
a Python version. After a change of these rules, raise `derived.REVISION`.
"""

import re

from fusee.base.patterns import lazy_pattern
from fusee.values.failure.brief import TEXT_CHARS_MAX

PATTERN_CHARS_MAX = 200
_CUT_STEP_CHARS = 50
_CONTROLS = lazy_pattern(r"[\x00-\x20\x7f-\xa0\u2028\u2029]+")
_VALUES = lazy_pattern(
    r"""(?<![\w.+-]) [\w.+-]+ @ [\w-]+ (?: \. [\w-]+ )+  # An email address.
    | (?<![\w-]) [a-z_-]* \d [\w-]*                    # A word with a digit.
    | (?<![\w-]) [a-f]{8,} (?![\w-])                   # A hexadecimal ID that has no digit.
    """,
    re.ASCII | re.IGNORECASE | re.VERBOSE,
)
"""The look-behinds keep the time linear. Other scripts are no word characters here, because some
put no space between a word and a number."""
_SERIES = lazy_pattern(r"\*(?:[.,:+/= ]{1,2}\*)+")
"""The parts of a decimal, a time or an address, or the items of a list."""


def pattern_of(text: str) -> str:
    """Return the message of a `BriefError` on one line, with `*` for its IDs and numbers."""
    pattern = _SERIES.sub("*", _VALUES.sub("*", _CONTROLS.sub(" ", text))).strip(" ")
    size = PATTERN_CHARS_MAX
    if len(text) == TEXT_CHARS_MAX and text.endswith("..."):
        # The message was cut, at a word that depends on the lengths of its IDs.
        size = min(size, max(1, len(pattern) // _CUT_STEP_CHARS - 1) * _CUT_STEP_CHARS)
    return pattern if len(pattern) <= size else f"{pattern[:size]}..."
