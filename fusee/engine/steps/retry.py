"""Decide whether a failed attempt of a step is retried, and after what delay.

The decision becomes an `AttemptFailed` record with the due time of the next attempt, or the step's
outcome. Live code receives the exception decoded from its record, so it sees what a replay sees.
"""

import msgspec

from fusee.base.durations import LATEST_US
from fusee.base.errors import (
    CodeError,
    DecodeError,
    EncodeError,
    NonRetryable,
    PayloadTooLarge,
    RetriesExhausted,
    RetryAfter,
    StreamLimitExceeded,
)
from fusee.base.exceptions import add_note
from fusee.base.exits import pass_on_exit
from fusee.base.run_rules import call_at_level
from fusee.engine.program import OpResult, RandomSource
from fusee.engine.runs.run_state import AttemptState, Forwarded
from fusee.record.kinds import AttemptFailed, Outcome
from fusee.values.failure.encode import decode_failure, encode_failure
from fusee.values.failure.recorded import repr_of
lazy from fusee.engine.core import Core
lazy from fusee.engine.steps.step_options import RetryPolicy
lazy from fusee.engine.steps.step_task import StepTask

_NEVER: tuple[type[BaseException], ...] = (
    NonRetryable,
    CodeError,
    EncodeError,
    PayloadTooLarge,
    DecodeError,
    StreamLimitExceeded,
)


class Verdict(msgspec.Struct, frozen=True):
    """The decision after a failed attempt: the delay in seconds, or None for no retry."""

    delay_s: float | None
    exhausted: bool = False
    """The class of error may be retried, but attempts or `within` ran out."""


def may_retry(retry: RetryPolicy, error: BaseException) -> bool:
    """Return whether the policy allows a retry after this kind of error."""
    if isinstance(error, RetryAfter):
        return True
    if isinstance(error, (*_NEVER, *retry.never_on)):
        return False
    if not isinstance(error, Exception) or not isinstance(error, retry.on):
        return False
    return retry.when is None or bool(retry.when(error))


def after_failure(
    retry: RetryPolicy | None,
    attempt: int,
    error: BaseException,
    elapsed_s: float,
    random: RandomSource,
) -> Verdict:
    """Decide what follows the failed attempt number `attempt`."""
    if retry is None or not may_retry(retry, error):
        return Verdict(None)
    if retry.attempts is not None and attempt >= retry.attempts:
        return Verdict(None, exhausted=True)
    if isinstance(error, RetryAfter):
        delay_s = max(0.0, error.delay)
    else:
        delay_s = min(retry.max_s, _raw_delay(retry, attempt))
        delay_s *= 1 + retry.jitter * (2 * random.random() - 1)
    if retry.within_s is not None:
        left_s = retry.within_s - elapsed_s
        if left_s <= 0 or (delay_s > left_s and not isinstance(error, RetryAfter)):
            return Verdict(None, exhausted=True)
        delay_s = min(delay_s, left_s)
    return Verdict(delay_s)


def _raw_delay(retry: RetryPolicy, attempt: int) -> float:
    try:
        return retry.initial_s * retry.factor ** (attempt - 1)
    except OverflowError:
        return retry.max_s


def retry_or_fail(
    core: Core, attempt: AttemptState, error: BaseException, started_us: int, *, is_final: bool
) -> AttemptFailed | OpResult:
    """Return what a failed attempt becomes: the record of a retry, or the step's outcome."""
    level = attempt.started.format_level
    # A forwarded result ignores the cancellation, whose record the next primary may not have.
    is_cancelled = attempt.cancel_requested and type(attempt.transfer) is not Forwarded
    if is_cancelled or is_final:
        return call_at_level(level, _failure, attempt, error)
    first_us = attempt.first_started_us or started_us
    now_us = core.log.now_us()
    return call_at_level(level, _apply_policy, attempt, error, first_us, now_us, core.random)


def _apply_policy(
    task: StepTask, error: BaseException, first_us: int, now_us: int, random: RandomSource
) -> AttemptFailed | OpResult:
    elapsed_s = max(0, now_us - first_us) / 1e6
    try:
        verdict = after_failure(task.call.options.retry, task.attempt, error, elapsed_s, random)
    except BaseException as broken:  # `when=` is the user's code.
        pass_on_exit(broken)
        asked = f"asked about {repr_of(error)}"
        add_note(broken, f"raised by Retry(when=...) of step '{task.name}', {asked}")
        return _failure(task, broken)
    if verdict.delay_s is not None:
        due_us = min(now_us + int(verdict.delay_s * 1e6), LATEST_US)
        recorded = encode_failure(error)
        return AttemptFailed(task.position, task.attempt, now_us, recorded, due_us, first_us)
    if verdict.exhausted:
        last = decode_failure(encode_failure(error))
        text = f"step '{task.name}' failed {task.attempt} times; last: {repr_of(error)}"
        exhausted = RetriesExhausted(text, task.attempt, last)
        exhausted.__cause__ = last
        return _failure(task, exhausted)
    return _failure(task, error)


def _failure(task: StepTask, error: BaseException) -> OpResult:
    payload = encode_failure(error)
    return OpResult(task.position, Outcome.FAILURE, payload, decode_failure(payload), task.attempt)
