"""The stored names that identify schedules and the runs that they start. They never change."""

from typing import Literal

import msgspec

SCHEDULE_WORKFLOW = "fusee.schedule"
"""The name of the built-in workflow. Each schedule is one chain of its runs."""
SCHEDULE_ID_PREFIX = "fusee:schedule:"
"""The workflow ID of a schedule is this prefix and the schedule's name."""
SCHEDULE = "schedule"
"""The search attribute of a run that a schedule has started: the schedule's name."""
SUMMARY = "fusee.summary"
"""The search attribute in which a schedule keeps its row of the list, as JSON (SC-6)."""

MissReason = Literal["overlap", "buffer_full", "catchup", "id_in_use"]
"""Why a schedule has not started a run for one of its times."""
STARTED, START_FAILED = "started", "start_failed"
"""The other events that a schedule counts."""

DESCRIBE_QUERY = "describe"
"""The query for a schedule's description, to which the engine adds who has changed it."""
REOPEN_UPDATE = "reopen"
"""The update through which the engine tells a schedule that one of its runs is open again."""


class ReopenedRun(msgspec.Struct, frozen=True):
    """The input of `REOPEN_UPDATE`: a run that had ended, and was retried or reset (SC-13)."""

    id: str
    workflow: str
    memo: bytes
    """The memo that the schedule gave the run. It has the run's time and its lane."""
