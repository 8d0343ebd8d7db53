"""Give the records of a report their real times, after a correction of group time (TM-4)."""

from typing import Any

from msgspec.structs import replace

from fusee.record.kinds import SCHEDULED_DATE, AnyRecord, Scheduled
lazy from fusee.base.clock_corrections import ClockCorrections

_TIME_FIELDS = frozenset({"at_us", "due_us", "start_us", "deadline_us"})


def in_real_time(
    turns: list[list[AnyRecord]], corrections: ClockCorrections
) -> list[list[AnyRecord]]:
    """Return turns for display. Without corrections, they are the given ones."""
    if not corrections.entries:
        return turns
    return [[_converted(record, corrections) for record in records] for records in turns]


def _converted(record: AnyRecord, corrections: ClockCorrections) -> AnyRecord:
    times: dict[str, Any] = {
        name: corrections.real_us(getattr(record, name))
        for name in _TIME_FIELDS.intersection(record.__struct_fields__)
    }
    if isinstance(record, Scheduled) and record.flags & SCHEDULED_DATE:
        del times["due_us"]
    return replace(record, **times)
