"""Read the dates and times in a query."""

from __future__ import annotations

import re
from datetime import datetime

from fusee.base.durations import instant_us
from fusee.search.expressions import Instant

_DATE = r"[0-9]{4}-?[0-9]{2}-?[0-9]{2}"
_TIME = r"[0-9]{2}(?::?[0-9]{2}(?::?[0-9]{2}(?:[.,][0-9]+)?)?)?"
_OFFSET = r"[+-][0-9]{2}(?::?[0-9]{2})?"
_DATETIME = re.compile(
    rf"(?P<date>{_DATE})(?:(?:T|\s+)(?P<time>{_TIME}))?\s*(?:(?P<offset>{_OFFSET})|Z|UTC|GMT)?",
    re.IGNORECASE,
)


def parse_instant(text: str) -> Instant | None:
    """Return the instant that an ISO 8601 text names, or None if it names none.

    A date alone is its midnight, and a text without an offset is in UTC.
    """
    match = _DATETIME.fullmatch(text.strip())
    if match is not None:
        # `fromisoformat` takes any character between date and time, so it would read the offset
        # in "2026-06-02+02:00" as two o'clock. It is given all three parts.
        text = f"{match['date']}T{match['time'] or '00'}{match['offset'] or 'Z'}"
    try:
        at = datetime.fromisoformat(text)
    except ValueError:
        return None
    return None if at.utcoffset() is None else Instant(instant_us(at))
