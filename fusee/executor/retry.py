"""What a failed attempt becomes: a record of it and of when the next is due, or the outcome.

Live code gets what replay will rebuild from the record, so both see the same exception.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, cast

from fusee.base.durations import LATEST_US
from fusee.base.errors import EngineStopped, RetriesExhausted
from fusee.base.exceptions import add_note
from fusee.base.exits import pass_on_exit
from fusee.base.limits import ERROR_CHAIN_MAX
from fusee.engine.program import OpResult
from fusee.record.failure.encode import decode_failure, encode_failure
from fusee.record.failure.recorded import repr_of
from fusee.record.kinds import AttemptFailed, Outcome
from fusee.sdk.retry import after_failure

if TYPE_CHECKING:
    from random import Random

    from fusee.sdk.op import StepOp


def failed_attempt(
    op: StepOp[Any], attempt: int, first_us: int, error: BaseException, now_us: int, random: Random
) -> AttemptFailed | OpResult:
    """Decide what follows the failed attempt number `attempt`."""
    elapsed_s = max(0, now_us - first_us) / 1e6
    try:
        verdict = after_failure(op.retry, attempt, error, elapsed_s, random)
    except BaseException as broken:  # `when=` is the user's code.
        pass_on_exit(broken)
        asked = f"asked about {repr_of(error)}"
        add_note(broken, f"raised by Retry(when=...) of step '{op.name}', {asked}")
        return failure(op.position, attempt, broken)
    if verdict.delay_s is not None:
        due_us = min(now_us + int(verdict.delay_s * 1e6), LATEST_US)
        recorded = encode_failure(error)
        return AttemptFailed(op.position, attempt, now_us, recorded, due_us, first_us)
    if verdict.exhausted:
        last = decode_failure(encode_failure(error))
        text = f"step '{op.name}' failed {attempt} times; last: {repr_of(error)}"
        exhausted = RetriesExhausted(text, attempt, last)
        exhausted.__cause__ = last
        return failure(op.position, attempt, exhausted)
    return failure(op.position, attempt, error)


def comes_of_the_end(error: BaseException | None) -> bool:
    """Whether a function failed since its coroutine was thrown away, or the engine takes no calls.

    Where the engine closes, that is no outcome of the step (DR-3).
    """
    for _ in range(ERROR_CHAIN_MAX):
        if isinstance(error, GeneratorExit | EngineStopped):
            return True
        if isinstance(error, BaseExceptionGroup):
            members: tuple[BaseException, ...] = cast("Any", error).exceptions
            return any(map(comes_of_the_end, members))
        if error is None:
            break
        error = error.__cause__ or error.__context__
    return False


def failure(position: int, attempt: int, error: BaseException) -> OpResult:
    """Return an error as the outcome of a step."""
    payload = encode_failure(error)
    return OpResult(position, Outcome.FAILURE, payload, decode_failure(payload), attempt)
