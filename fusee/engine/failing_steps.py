"""Warn of steps that keep failing, at a rate that falls while they do (ST-13).

All runs of a workflow share one count for each step, so an outage that affects 10,000 runs writes a
few more lines than one that affects a single run.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.exits import NO_TEXT, on_error
from fusee.record.failure.brief import describe_failure
from fusee.record.failure.encode import raise_site

if TYPE_CHECKING:
    from fusee.engine.step_task import StepTask
    from fusee.record.kinds import AttemptFailed

WARNED_ATTEMPT_MIN = 3
"""A step that is retried after this attempt keeps failing."""
REMINDER_US = 3_600_000_000
"""A step that still fails is logged again after this time. One that has not is forgotten."""
COUNTED_STEPS_MAX = 100
"""Further steps share one count, because a workflow may give each of its steps another name."""
_MESSAGE_CHARS_MAX = 300


class _Count:
    failures: int = 0
    logged_failures: int = 0
    failed_us: int = 0
    logged_us: int = 0


class FailingSteps:
    """Counts the failed attempts that are reported to it, by workflow and step."""

    def __init__(self) -> None:
        self._counts: dict[tuple[str, str] | None, _Count] = {}
        self._swept_us = 0

    def warning(self, task: StepTask, failed: AttemptFailed, *, hides_error: bool) -> str:
        """Count a failed attempt. Return a line if the count has more than doubled, else ""."""
        now_us = failed.at_us
        count = self._count_of((task.started.workflow, task.name), now_us)
        count.failures, count.failed_us = count.failures + 1, now_us
        unlogged = count.failures - count.logged_failures - 1
        if unlogged < count.logged_failures and now_us < count.logged_us + REMINDER_US:
            return ""
        count.logged_failures, count.logged_us = count.failures, now_us
        error = "an error, which is encrypted" if hides_error else _error_text(failed.failure)
        text = (
            f"step '{task.name}' of run {task.run_key} keeps failing, and is retried in"
            f" {(failed.due_us - now_us) / 1e6:,.1f} s: attempt {failed.attempt:,} raised {error}"
        )
        return f"{text} ({unlogged:,} similar failures were not logged)" if unlogged > 1 else text

    def _count_of(self, step: tuple[str, str], now_us: int) -> _Count:
        counts = self._counts
        if self._swept_us + REMINDER_US < now_us:
            self._swept_us = now_us
            for old in [one for one in counts if counts[one].failed_us + REMINDER_US < now_us]:
                del counts[old]
        key = step if step in counts or len(counts) < COUNTED_STEPS_MAX else None
        return counts.setdefault(key, _Count())


@on_error(NO_TEXT)
def _error_text(payload: bytes) -> str:
    (kind, message), site = describe_failure(payload), raise_site(payload)
    message = message[:_MESSAGE_CHARS_MAX]
    return f"{kind.rpartition(':')[2]}{message and ': '}{message}{site and ' at '}{site}"
