"""One attempt of a step: the token by which its result is known, and what its function sees."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from fusee.base.logging import logger
from fusee.sdk.current import StepContext

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Callable, Iterable

    from fusee.engine.program import OpResult
    from fusee.engine.run_state import RunState
    from fusee.record.kinds import AttemptFailed
    from fusee.sdk.op import StepOp


LOGGER = logger("fusee")


class MayNotAct(BaseException):
    """This node lost the proof of its quorum between choosing a step and calling it."""


class ObservedStep(StepContext):
    """A step context that remembers whether its function has seen a request to stop.

    A function that has seen one may have returned early, so its value may be partial (LD-6).
    """

    is_stop_requested = False
    saw_stop = False

    @property
    def cancelled(self) -> bool:  # type: ignore[override]
        """Whether this attempt was asked to stop."""
        if not self.is_stop_requested:
            return False
        self.saw_stop = True
        return True


class Attempt(ObservedStep):
    """One call of a step function; the token by which its result is known."""

    cancel_requested = False
    timed_since_ns: int | None = None
    """When the function was called, if this attempt is a sample of the step duration (MX-5)."""
    forward: Callable[[OpResult | AttemptFailed], None] | None = None
    """Set when the primary is deposed while the function runs: takes its result instead (LD-6)."""
    timer: asyncio.TimerHandle | None = None
    task: asyncio.Task[None] | None = None

    def __init__(self, run: RunState, op: StepOp[Any], number: int, first_us: int) -> None:
        self.run = run
        self.op = op
        self.attempt = number
        self.first_us = first_us

    @property
    def key(self) -> str:
        """Idempotency key "id/ordinal/position"."""
        run = self.run
        return f"{run.workflow_id}/{run.ordinal}/{self.op.position}"

    @property
    def is_lost(self) -> bool:
        """Whether nobody wants its outcome: it timed out, or its run or the lead is gone."""
        return self.run.in_flight.get(self.op.position) is not self

    def request_stop(self) -> None:
        """Ask the function to stop: cancel its task, or set the flag that a thread reads."""
        self.is_stop_requested = True
        if not self.is_lost:
            if self.run.interrupted is None:
                self.run.interrupted = set()
            self.run.interrupted.add((self.op.position, self.attempt))
        if self.task is not None:
            self.saw_stop = True
            self.task.cancel()

    def call(self, function: Callable[..., Any]) -> Any:
        """Call the step's function.

        What it does to its arguments no other attempt sees, nor one that goes on although it has
        timed out: a key stands for one input (ST-2).
        """
        op = self.op
        args, kwargs = op.args, op.kwargs
        if op.given is not None:
            LOGGER.warning(
                "step '%s' of run %s gets the arguments that were recorded, not those that its "
                "code gives now: a key stands for one input",
                op.name,
                self.run.key,
            )
        if op.retry is not None:
            args, kwargs = op.spec.signature.copy_call(args, kwargs)
        return function(*args, **kwargs)


def tell_cut_off(attempts: Iterable[Attempt], how: str) -> list[Attempt]:
    """Say of functions that they are about to be cut off; return those whose outcome is wanted."""
    wanted = [attempt for attempt in attempts if not attempt.is_lost]
    for attempt in wanted:
        LOGGER.warning(
            "step '%s' of run %s was cut off by %s", attempt.op.name, attempt.run.key, how
        )
    return wanted
