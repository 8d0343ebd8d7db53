"""The stored names that identify schedules and the runs that they start. They never change."""

from __future__ import annotations

from typing import Literal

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
