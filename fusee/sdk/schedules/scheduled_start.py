"""`ctx.schedule`: what a run knows about the schedule that started it.

The schedule passes these facts in the run's memo, which is encrypted like other user data and
survives continue-as-new.
"""

from datetime import datetime, timedelta, timezone
from typing import Any, overload

import msgspec

from fusee.base.errors import PayloadTooLarge
from fusee.record.schedules import SCHEDULE
from fusee.values.codec.payload import codec_for
lazy from fusee.engine.runs.run_state import RunState

LAST_RESULT_BYTES_MAX = 16 * 1024
"""The largest result that is passed to the next run. Replays depend on this value (SC-3)."""


class ScheduleMemo(msgspec.Struct, frozen=True, omit_defaults=True):
    """The memo of a run that a schedule has started. It is stored, as JSON."""

    schedule: str
    scheduled_at: datetime
    is_manual: bool = False
    last_result: bytes | None = None
    last_result_bytes: int = 0
    last_failure: str | None = None
    is_backfill: bool = False
    tz: str = "UTC"
    offset_s: int = 0
    """The offset of the zone from UTC. It is stored, so that a replay needs no zone rules."""


class ScheduledStart:
    """The facts about a run that a schedule has started, as `ctx.schedule` gives them.

    The last result and failure of a backfilled run are those of the backfills of earlier times.
    Other runs never see those of a backfill.

    Attributes:
        name: The schedule's name.
        scheduled_at: The time that the run is for, in UTC and without jitter. For a late run or a
            backfill it is earlier than `ctx.now()`.
        local_time: The same time as the calendar's clock shows it, with a fixed offset from UTC.
            Take the day of the run from this.
        tz: The IANA name of the calendar's time zone, or "UTC" if the schedule has no `Cron`.
        is_manual: Whether `trigger` started the run. `scheduled_at` is then the time of that call.
        last_failure: The error of the schedule's last run that failed or timed out. It is None if
            there is no such run, or if another run has completed since.
    """

    __slots__ = ("_memo", "is_manual", "last_failure", "local_time", "name", "scheduled_at", "tz")

    def __init__(self, memo: ScheduleMemo) -> None:
        self._memo = memo
        self.name = memo.schedule
        self.scheduled_at = memo.scheduled_at
        self.local_time = memo.scheduled_at.astimezone(timezone(timedelta(seconds=memo.offset_s)))
        self.tz = memo.tz
        self.is_manual = memo.is_manual
        self.last_failure = memo.last_failure

    @overload
    def last_result[T](self, result_type: type[T], /) -> T | None: ...
    @overload
    def last_result(self, result_type: Any = ..., /) -> Any: ...
    def last_result(self, result_type: Any = Any, /) -> Any:
        """Return the result of the schedule's last completed run, or None if there is none.

        Args:
            result_type: The type of the result, as an annotation. The default is plain JSON values.

        Raises:
            DecodeError: The result does not have this type.
            PayloadTooLarge: The result had more than 16 KiB, so the schedule did not keep it.
        """
        memo, where = self._memo, f"the last result of schedule {self.name!r}"
        if size := memo.last_result_bytes:
            text = (
                f"{where} had {size:,} bytes, and a schedule keeps at most"
                f" {LAST_RESULT_BYTES_MAX:,}; store the data elsewhere, and return a reference"
            )
            raise PayloadTooLarge(text, size, LAST_RESULT_BYTES_MAX)
        if not memo.last_result:
            return None
        return codec_for(result_type, where=where).decode_stored(memo.last_result)


def scheduled_start_of(run: RunState) -> ScheduledStart | None:
    """Return the facts about a loaded run, or None if no schedule has started it."""
    if SCHEDULE not in run.facts().attributes or run.control is None:
        return None
    return ScheduledStart(msgspec.json.decode(run.control.state.options.memo, type=ScheduleMemo))
