"""What a schedule remembers: its definition and its progress.

These types are stored in journals, as JSON with field names. A field is never renamed or removed,
and a new field needs a default. An earlier release ignores a new field, so no operation may depend
on it until the schedule has the rules of a later format level (SC-3). Times that end in `_s` are
whole seconds since 1970.
"""

from typing import Literal

import msgspec

from fusee.record.attributes import Attribute
from fusee.record.kinds import QueueOptions

Overlap = Literal[
    "skip", "buffer_one", "buffer_all", "cancel_other", "terminate_other", "allow_all"
]
Span = tuple[int, int, int]
"""Evenly spaced times: the first, the last and the step. The step of a single time is 0."""


class CronRule(msgspec.Struct, frozen=True, tag="cron"):
    """The stored form of `Cron`."""

    expression: str
    tz: str
    gap: str
    fold: str
    explicit: tuple[str, ...] = ()
    """An expression for every hour reads gap "shift" and fold "first" as "not given", unless the
    option is named here."""


class EveryRule(msgspec.Struct, frozen=True, tag="every"):
    """The stored form of `Every`."""

    period_s: int
    offset_s: int


class AtRule(msgspec.Struct, frozen=True, tag="at"):
    """The stored form of `At`. The times are in ascending order."""

    times_s: tuple[int, ...]


Rule = CronRule | EveryRule | AtRule


class Timing(msgspec.Struct, frozen=True):
    """When a schedule fires. Both `starts_s` and `ends_s` are inclusive."""

    rules: tuple[Rule, ...] = ()
    skip: tuple[Rule, ...] = ()
    starts_s: int | None = None
    ends_s: int | None = None
    jitter_us: int = 0
    catchup_us: int = 365 * 86_400 * 1_000_000


class Definition(msgspec.Struct, frozen=True):
    """Everything that `put` sets. Without a `version`, each run gets the newest registered one."""

    timing: Timing = Timing()
    workflow: str = ""
    version: str | None = None
    input: bytes = b""
    overlap: Overlap = "skip"
    pause_on_failure: bool = False
    timeout_us: int = 0
    attributes: dict[str, Attribute] = {}
    passed_version: str | None = None
    """The version of the function given to `put`. It decides among versions that have no order."""
    queue: QueueOptions | None = None
    headers: bytes = b""
    """The encoded headers of each run (SC-15)."""


class Waiting(msgspec.Struct):
    """A run that the schedule has decided to start, and has not started yet."""

    id: str
    at_s: int
    overlap: Overlap
    is_manual: bool = False
    is_paused: bool = False
    """It was waiting when the schedule was paused, and goes on waiting until it is resumed."""
    is_backfill: bool = False
    is_repeat: bool = False
    """Its time may have had a run already (SC-16)."""


class OpenRun(msgspec.Struct):
    """A run that the schedule has started, and whose end it has not seen yet."""

    workflow: str
    stop: str = ""
    """The overlap policy for which the run has been cancelled or terminated, if any."""
    at_s: int = 0
    """The time that the run is for, or 0 if format level 4 has not stored it."""
    is_backfill: bool = False
    is_reopened: bool = False
    """The run had ended, and was retried or reset (SC-13)."""
    is_end_outdated: bool = False
    """The run was reopened before the schedule saw its end, so the next end may be an old one."""


class Results(msgspec.Struct):
    """What the ended runs of one lane pass to its next run (SC-12)."""

    last_result: bytes | None = None
    last_result_bytes: int = 0
    """The size of the last result if it was too large to keep, and otherwise 0."""
    last_failure: str | None = None
    result_at_s: int = 0
    failure_at_s: int = 0
    """The times of the runs that had the last result and the last failure."""


class State(Results):
    """The whole state of a schedule, which each of its runs passes to the next.

    The fields of `Results` are those of the live lane.
    """

    definition: Definition | None = None
    """None before the first `put` and after `delete`."""
    generation: int = 1
    """The ordinal of the schedule's first run. It is above 1 if the name was used before."""
    is_paused: bool = False
    note: str = ""
    cursor_s: int = 0
    """The schedule has dealt with all of its times up to and including this one."""
    next_s: int | None = None
    """The next time. If it is not after the cursor, an edit has left it waiting for its jitter."""
    wake_us: int | None = None
    started: list[Span] = []
    """The times for which a run was started (SC-1)."""
    waiting: list[Waiting] = []
    open: dict[str, OpenRun] = {}
    triggers: int = 0
    counts: dict[str, int] = {}
    recent: list[str] = []
    failed_starts: int = 0
    """How many attempts to start a run have failed in a row."""
    retry_us: int | None = None
    start_error: str = ""
    last_status: str = ""
    backfills: Results = msgspec.field(default_factory=Results)
    is_backfill_last: bool = False
    """Whether the last run that completed or failed was in the lane of backfills."""
    repeats: int = 0
    """How many backfills have repeated a period (SC-16)."""

    @property
    def carried_s(self) -> int | None:
        """The time of an earlier calendar that still waits for its jitter, if any (SC-11)."""
        return self.next_s if self.next_s is not None and self.next_s <= self.cursor_s else None
