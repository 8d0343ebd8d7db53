"""The interface between the engine and an executor of step functions.

The executor runs one `StepTask` and reports how it ended. It changes no run and decides nothing
about the step: the engine keeps the attempt's state, applies the retry policy and records the
outcome.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextvars import Context
from typing import Any, Protocol

import msgspec

from fusee.base.diagnostics.entry import Finding
lazy from fusee.engine.steps.step_options import OnCancel, StepOptions
lazy from fusee.record.kinds import AttemptBegun, Started


class StepCall(Protocol):
    """A step's function, input and options, as the workflow code called it."""

    spec: Any
    """The SDK's `StepSpec`: the function and its codecs. The engine does not read it."""
    args: tuple[Any, ...]
    kwargs: dict[str, Any]
    given: bytes | None
    """The input that today's code passes, if it differs from the recorded one in `args` (ST-2)."""
    variables: Context
    """The context variables of the calling task."""
    read_only: bool
    on_cancel: OnCancel
    options: StepOptions
    is_replayed: bool
    """Whether the call was made during a replay, so that an earlier owner may have begun it."""
    may_have_committed: bool
    """Whether an earlier call of a transactional step may have committed. A replay sets it, and the
    step keeps it current."""
    has_hung: bool
    """Whether the executor has given up a call of it whose decorator hung after the commit."""
    finish: Callable[..., None] | None
    """Set if the function is only a part of its operation. It then records each attempt's end."""


class StepTask(msgspec.Struct, eq=False):
    """One attempt of a step, for an executor to run. Tasks compare by identity."""

    workflow_id: str
    ordinal: int
    position: int
    name: str
    call: StepCall
    attempt: int
    """The number of the attempt, from 1."""
    timeout_s: float | None
    """The attempt's time limit, counted from the start of its function."""
    started: Started
    """The run's first record: its workflow, format level and trace context."""
    cancel_requested: bool = False
    """Set by the engine just before it calls `StepExecutor.cancel`. If it is set from the start,
    the attempt only looks up the key of a transactional step."""
    awaits_permit: bool = False
    """Set by the executor while the attempt waits for the permits of its limits."""
    was_interrupted: bool = False
    """Set by the executor when it asks the attempt to stop, whether or not the function notices."""
    is_partial: bool = False
    """Set by the executor if the function may have done only part of its work. No other primary
    may then get its result (LD-6)."""
    details: bytes = b""
    """The payload of the last heartbeat details that earlier calls of this step recorded."""
    pool: str = ""
    """Set by the executor if a step worker of this pool is to run the function."""
    awaits_pool: bool = False
    """Set by the executor while no step worker runs that attempt."""
    is_transactional: bool = False
    """Set by the executor. The attempt's failure then counts only where it began (DB-31)."""
    has_called: bool = False
    """Set when a transactional step calls its function, because it has no stored result (SW-7)."""
    waits_for: str = ""
    """Set by the executor: why the step waits for its database, or for another step worker."""
    is_restart: bool = False
    """An earlier call of the step has written to a stream; see `streams.writes.restart_step`."""
    writer: str = ""
    """The token of the call that writes this attempt's items, once there is one."""
    written: int = 0
    """How many items that call has written."""
    on_overtaken: Callable[[], None] | None = None
    """Appends the items that the executor still has, before an outcome from outside (CP-3)."""
    finding: Finding | None = None
    """Set by the executor if a diagnostic of the attempt is an error. The engine then discards the
    attempt's outcome, and holds its run (DG-3)."""
    begun: AttemptBegun | None = None
    """The record which says that this attempt's function may have been called (AO-1)."""

    @property
    def accepted_codes(self) -> tuple[str, ...]:
        """The diagnostics that do not hold the attempt's run (DG-7)."""
        return ()

    @property
    def run_key(self) -> str:
        """The run's key, "id/ordinal"."""
        return f"{self.workflow_id}/{self.ordinal}"

    @property
    def key(self) -> str:
        """The idempotency key, "id/ordinal/position". All attempts of a step share it."""
        return f"{self.workflow_id}/{self.ordinal}/{self.position}"


class StepExecutor(Protocol):
    """Runs step functions, and reports their ends to `ops.step.finish_attempt` or `fail_attempt`.

    An attempt that times out may be reported a second time, when its function ends.
    """

    @property
    def has_overruns(self) -> bool:
        """Whether a function may still be running whose attempt has ended."""
        ...

    def start(self, task: StepTask) -> None:
        """Run an attempt as soon as there is room."""
        ...

    def cancel(self, task: StepTask) -> None:
        """Ask the function of an attempt to stop. Its result is still reported."""
        ...

    def withdraw(self, tasks: Collection[StepTask]) -> list[StepTask]:
        """Remove and return those of `tasks` that wait for room. Nothing is reported for them."""
        ...

    def keep_slot(self, run_key: str, queue: str, free: Callable[[], None]) -> None:
        """Call `free` once no function of an ended run is left, unless the engine closes first."""
        ...

    def cut_off(self) -> None:
        """Ask all functions to stop, and drop the tasks that have not begun. More may follow."""
        ...
