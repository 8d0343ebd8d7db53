"""The results of the requests whose cost does not grow with a journal or with the store."""

from datetime import datetime
from typing import Literal, NamedTuple

import msgspec

from fusee.base.diagnostics.tracker import Tally
from fusee.engine.reports.describe import FailedAttempt, JournalEntry, RunInfo
from fusee.record.attributes import Attributes
from fusee.values.failure.recorded import FailureInfo


class PageOperation(msgspec.Struct, frozen=True):
    """One operation of a page. `failures` has its newest failed attempts, and replaces `errors`."""

    entry: JournalEntry
    failures: list[FailedAttempt] = []
    target: str = ""
    """The workflow ID of the child that it starts, or of the run that it sends a message to."""
    target_ordinal: int | None = None
    failure: FailureInfo | None = None
    """The outcome, if that is a failure."""


class JournalPage(msgspec.Struct, frozen=True):
    """A run and some of its operations, read at the moment `at`.

    Long texts are shortened. `info.pending` has the pending operations of this page, and a bounded
    number of others. `info.failed_attempts` is empty, because each operation has its own.
    """

    info: RunInfo
    at: datetime
    first: int
    """The position at which the page begins."""
    operations: list[PageOperation]
    input: str
    result: str | None = None
    """The result as JSON, if the run has completed."""
    attributes: Attributes = {}
    has_more_pending: bool = False
    """Whether `info.pending` may lack some operations."""
    focus: int = 0
    """The position of the operation that failed the run or holds it up, or 0 if there is none."""


class ItemEntry(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """An item of a stream, as JSON, or a restart marker. `position` is 0 for workflow code."""

    offset: int
    ordinal: int
    stream: str
    position: int
    attempt: int
    value: bytes | None
    """None for a restart marker, and empty for the value None."""
    void_after: int = 0
    code_void_after: int | None = None
    """For a marker, as in `StreamRestart`."""


class ItemPage(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The next entries of a chain's streams. It may have none although more follow."""

    ordinal: int
    after: int
    """The run and the offset with which the reader goes on. Both are 0 while a server has stored
    calls that decide which run is the newest."""
    status: int = 0
    """The `Status` with which the chain has ended, if no entry follows this page; otherwise 0."""
    has_more: bool = False
    """Whether the next request would not have to wait."""
    streams: list[str] = []
    """The names of the run's streams, if the request is for all of them."""
    entries: list[ItemEntry] = []
    begin: int = 0
    groups: list[tuple[int, bytes]] = []
    """In a stored page, the records with the entries from `begin + 1` to `after`. Each group comes
    with the offset that precedes it."""
    unreadable: str = ""
    """The ID of a key, if values could not be decrypted and are placeholders for display (EN-5)."""
    is_damaged: bool = False
    """Whether they fail authentication although that key is there."""


class StatusCounts(msgspec.Struct, frozen=True):
    """The number of runs with each status, and of held runs with each reason."""

    statuses: dict[str, int]
    held: dict[str, int]
    partial: list[str] = []
    """The statuses whose counts are lower bounds, because counting stopped at the limit."""
    states: dict[str, int] | None = None
    """The open runs by state. None if the engine is of a release that knows no states."""
    workflows: list[str] = []
    """The names of all workflows that have runs, whatever the query."""


class Period(NamedTuple):
    """A time that the overview shows: its latest intervals, of which the last has not ended."""

    interval_s: int
    intervals: int


PeriodName = Literal["1h", "24h", "7d", "30d"]
PERIODS: dict[PeriodName, Period] = {
    "1h": Period(60, 60),
    "24h": Period(1800, 48),
    "7d": Period(3 * 3600, 56),
    "30d": Period(12 * 3600, 60),
}
DURATION_BOUNDS_US = (
    *(ms * 1000 for ms in (1, 2, 5, 10, 20, 50, 100, 200, 500)),
    *(seconds * 1_000_000 for seconds in (1, 2, 5, 10, 30)),
    *(minutes * 60_000_000 for minutes in (1, 2, 5, 10, 30)),
    *(hours * 3_600_000_000 for hours in (1, 2, 6, 12, 24, 48, 7 * 24, 30 * 24)),
)
"""Each bin of durations ends before its bound. One more bin has all longer durations."""


class WorkflowActivity(msgspec.Struct, frozen=True):
    """The runs of one workflow that started, completed or failed in each interval of a period."""

    workflow: str
    started: list[int]
    completed: list[int]
    failed: list[int]
    """It includes the runs that timed out."""
    ended_otherwise: int
    """The runs that were cancelled, terminated or continued in the period."""
    durations: list[int]
    """The runs that completed in the period, in the bins of `DURATION_BOUNDS_US`."""
    open: int


class ProblemGroup(msgspec.Struct, frozen=True):
    """Runs that need attention for the same reason. A part that they lack is empty."""

    kind: Literal["held", "retrying", "failed"]
    workflow: str
    count: int
    reason: str = ""
    """Why the runs are held."""
    step: str = ""
    error_type: str = ""
    error_text: str = ""
    """The message of one of the runs."""
    has_one_text: bool = False
    """Whether the group is defined by that message."""
    other_texts: list[str] = []
    """The messages that are left out, because they have groups of their own."""
    error_pattern: str | None = None
    """The pattern of all the group's messages, if the group is defined by it."""
    other_patterns: list[str] = []
    """The patterns that are left out, because they have groups of their own."""

    @property
    def may_mix_patterns(self) -> bool:
        """Whether the group has the remaining patterns of its type of error, or all of them."""
        return bool(self.error_type) and self.error_pattern is None and not self.has_one_text


class Overview(msgspec.Struct, frozen=True):
    """The open problems, and the activity of some workflows in a period that begins at `since`."""

    since: datetime
    workflows: list[WorkflowActivity]
    next_workflow: str | None
    """The first workflow of the next page, if there is one."""
    problem_counts: dict[str, int]
    """The number of runs by `ProblemGroup.kind`."""
    problems: list[ProblemGroup]
    """The largest groups of each kind."""
    is_encrypted: bool
    """If so, no group has an error."""
    knows_holds: bool = True
    """False for a closed directory, because only an engine knows which runs are held."""
    paused: int = 0
    """The number of paused runs. They are in no group, even if a step of theirs is failing."""
    dismissed: int = 0
    """The number of failed runs that are in no group only because they are dismissed."""
    timed_out: int = 0
    """The number of runs that have timed out, with or without a later run. They are in no group."""
    diagnostics: list[Tally] = []
    """The recent ones that the answering process has in memory, the newest first."""
