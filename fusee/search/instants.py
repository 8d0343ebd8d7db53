"""Read the dates and times in a query."""

from datetime import UTC

from fusee.base.durations import instant_us
from fusee.base.iso_times import parse_iso_time
from fusee.search.expressions import Instant


def parse_instant(text: str) -> Instant | None:
    """Return the instant that an ISO 8601 text names, or None if it names none.

    A date alone is its midnight, and a text without an offset is in UTC.
    """
    written = parse_iso_time(text)
    if written is None:
        return None
    return Instant(instant_us(written.moment.replace(tzinfo=written.moment.tzinfo or UTC)))
