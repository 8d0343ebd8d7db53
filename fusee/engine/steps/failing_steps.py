"""Describe a step that keeps failing (ST-13)."""

from fusee.base.exits import NO_TEXT, on_error
from fusee.values.failure.brief import describe_failure
from fusee.values.failure.encode import raise_site
lazy from fusee.engine.steps.step_task import StepTask
lazy from fusee.record.kinds import AttemptFailed

WARNED_ATTEMPT_MIN = 3
"""A step that is retried after this attempt keeps failing."""
_MESSAGE_CHARS_MAX = 300


def failing_step_text(task: StepTask, failed: AttemptFailed, *, hides_error: bool) -> str:
    """Return the warning about a failed attempt."""
    error = "an error, which is encrypted" if hides_error else _error_text(failed.failure)
    return (
        f"step '{task.name}' of run {task.run_key} keeps failing, and is retried in"
        f" {(failed.due_us - failed.at_us) / 1e6:,.1f} s: attempt {failed.attempt:,} raised {error}"
    )


@on_error(NO_TEXT)
def _error_text(payload: bytes) -> str:
    (kind, message), site = describe_failure(payload), raise_site(payload)
    message = message[:_MESSAGE_CHARS_MAX]
    return f"{kind.rpartition(':')[2]}{message and ': '}{message}{site and ' at '}{site}"
