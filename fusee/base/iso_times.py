"""Read the ISO 8601 dates and times that people type.

`datetime.fromisoformat` alone misreads some. It takes any character between date and time, so the
offset in "2026-06-02+02:00" becomes two o'clock, and it reads "T14.5" as half a second after two.
"""

import re
from datetime import datetime
from typing import NamedTuple

from fusee.base.patterns import lazy_pattern

_DATE = r"[0-9]{4}-?(?:[0-9]{2}-?[0-9]{2}|W[0-9]{2}-?[0-9])"
_TIME = r"[0-9]{2}(?::?[0-9]{2}(?::?[0-9]{2}(?:[.,][0-9]+)?)?)?"
_ZONE = r"(?P<offset>[+-][0-9]{2}(?::?[0-5][0-9]){0,2})|(?P<utc>Z|UTC|GMT)"
# A hyphen introduces a time only if a zone follows that time. Otherwise it is the offset's sign.
_SEPARATOR = r"[T_/@]|,?\s+|-(?=[0-9:.,]+[-+Z])"
_DATETIME = lazy_pattern(
    rf"(?P<date>{_DATE})(?:(?:{_SEPARATOR})(?P<time>{_TIME}))?\s*(?:{_ZONE})?", re.IGNORECASE
)


class IsoTime(NamedTuple):
    """A date, with or without a time of day."""

    moment: datetime
    """Naive if the text names no zone. A date alone is its midnight."""
    is_date_only: bool


def parse_iso_time(text: str) -> IsoTime | None:
    """Return what an ISO 8601 text says, or None if it is not a date with an optional time."""
    match = _DATETIME.fullmatch(text.strip())
    if match is None:
        return None
    zone = match["offset"] or ("Z" if match["utc"] else "")
    try:
        moment = datetime.fromisoformat(f"{match['date'].upper()}T{match['time'] or '00'}{zone}")
    except ValueError:
        return None
    return IsoTime(moment, match["time"] is None)
