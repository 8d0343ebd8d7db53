"""The results of the requests whose cost does not grow with a journal or with the store."""

from __future__ import annotations

from datetime import datetime

import msgspec

from fusee.engine.reports.describe import JournalEntry, RunInfo
from fusee.record.attributes import Attributes


class FailedAttempt(msgspec.Struct, frozen=True):
    """An attempt that failed at `at`. The next one was due at `retry_at`."""

    number: int
    at: datetime
    retry_at: datetime
    error: str


class PageOperation(msgspec.Struct, frozen=True):
    """One operation of a page. `failures` has its newest failed attempts, and replaces `errors`."""

    entry: JournalEntry
    failures: list[FailedAttempt] = []
    target: str = ""
    """The workflow ID of the child that it starts, or of the run that it sends a message to."""
    target_ordinal: int | None = None


class JournalPage(msgspec.Struct, frozen=True):
    """A run and some of its operations, read at the moment `at`.

    Long texts are shortened. `info.pending` has the pending operations of this page, and a bounded
    number of others.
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


class StatusCounts(msgspec.Struct, frozen=True):
    """The number of runs with each status, and of held runs with each reason."""

    statuses: dict[str, int]
    held: dict[str, int]
    partial: list[str] = []
    """The statuses whose counts are lower bounds, because counting stopped at the limit."""
