"""The options of a step. They travel as one object, from the step's definition to its executor."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Literal, Protocol

import msgspec
from msgspec.structs import astuple

lazy from fusee.engine.steps.permits import LimitUse


class RetryPolicy(Protocol):
    """The settings of a `fusee.Retry`, with durations in seconds."""

    attempts: int | None
    initial_s: float
    factor: float
    max_s: float
    jitter: float
    within_s: float | None
    on: tuple[type[Exception], ...]
    never_on: tuple[type[Exception], ...]
    when: Callable[[Exception], bool] | None


OnCancel = Literal["wait", "try", "abandon"]
"""What the cancellation of a step does to its running attempt; see `fusee.step`."""


class StepOptions(msgspec.Struct, frozen=True):
    """The options of a step, from its definition or from `ctx.options`. None means unset."""

    name: str | None = None
    retry: RetryPolicy | None = None
    timeout_s: float | None = None
    read_only: bool | None = None
    on_cancel: OnCancel | None = None
    heartbeat_s: float | None = None
    """The longest allowed time between two heartbeats of an attempt."""
    limits: tuple[LimitUse, ...] | None = None
    """The limits whose permits each attempt needs."""
    pool: str | None = None
    """The pool whose step workers call the function. Without one, this engine does."""
    pool_timeout_s: float | None = None
    """How long an attempt may wait for a step worker."""
    at_most_once: bool | None = None
    """Whether each attempt records its begin, so that it is never called twice (AO-1)."""

    def over(self, below: StepOptions) -> StepOptions:
        """Return these options, with the unset ones taken from `below`."""
        if below is NO_OPTIONS:
            return self
        pairs = zip(astuple(self), astuple(below), strict=True)
        values: list[Any] = [other if own is None else own for own, other in pairs]
        return StepOptions(*values)


NO_OPTIONS = StepOptions()
