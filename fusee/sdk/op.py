"""`Op`, the future of one operation. It gets its position when it is called, not when awaited."""

from __future__ import annotations

from asyncio import Future
from collections.abc import Callable, Generator
from contextlib import suppress
from contextvars import Context as VarContext
from contextvars import copy_context
from typing import Any, Protocol, Self, cast

from fusee.base.errors import DecodeError, StepCancelled
from fusee.base.run_rules import NEWEST_RULES, RunRules, call_at_level
from fusee.engine.program import UNDECODED, OpResult
from fusee.engine.steps.step_options import OnCancel, StepOptions
from fusee.journal.texts import operation_text
from fusee.loop.tasks import OperationFuture, WorkflowFuture, set_exception, set_result
from fusee.loop.workflow_loop import WorkflowLoop
from fusee.record.kinds import OP_TRAITS, OpKind, Outcome
from fusee.sdk.ops.continue_as_new import UnseenSignals
from fusee.sdk.ops.error_classes import PythonReceiver, read_error
from fusee.sdk.ops.read_values import payload_to_read, record_value
from fusee.sdk.step import StepSpec
from fusee.values.codec.payload import Codec
from fusee.values.codec.plan import JsonSource
lazy from fusee.engine.runs.run_state import RunState

_future_init = cast("Any", Future).__init__
STEP = OpKind.STEP
_FAILURE, _TIMED_OUT = Outcome.FAILURE, Outcome.TIMED_OUT

REVIEWS_MAX = 64
"""A replay stops looking for a changed class after this many results of one step in a row."""

NO_DEFAULT = sentinel("NO_DEFAULT")
"""Marks a wait without a default, whose timeout raises `TimeoutError`."""


class OpOwner(PythonReceiver, Protocol):
    """The activation that an operation belongs to."""

    loop: WorkflowLoop
    rules: RunRules
    run_state: RunState

    def op_cancelled(self, op: Op[Any]) -> None:
        """Note that the code has cancelled an operation."""
        ...

    def op_failed(self, op: Op[Any], *, is_awaited: bool) -> None:
        """Note that an operation has failed, and whether some code is waiting for it."""
        ...


class Op[T](OperationFuture[T]):
    """The handle of a step, a sleep, a wait or a message.

    It is an `asyncio.Future`, so `await`, `gather`, `wait` and `shield` accept it. So do
    `asyncio.create_task` and `TaskGroup.create_task`. The operation starts whether or not you await
    it.
    """

    __slots__ = (
        "cancel_requested",
        "codec",
        "default",
        "due_us",
        "kind",
        "owner",
        "position",
        "read_only",
    )

    _late: tuple[bool, Any] | None = None
    """The outcome of a cancelled operation: whether it failed, and its exception or value."""
    _waiters: tuple[WorkflowFuture[None], ...] = ()
    """The calls of `outcome` that wait for `_late`."""
    signals_before = 0
    """For a finished sleep, wait or child: how many signals had arrived before its outcome."""
    yields_to = 0
    """See `PendingSleep.yields_to`."""
    _had_waiter = False
    """Whether some code has waited for it and has stopped, as for the loser of a race."""

    def __init__(
        self,
        owner: OpOwner,
        kind: OpKind,
        position: int,
        name: str,
        codec: Codec | None = None,
        due_us: int = 0,
        default: Any = NO_DEFAULT,
    ) -> None:
        super().__init__(owner.loop)
        self.owner = owner
        self.kind = kind
        self.position = position
        self.name = name
        self.codec = codec
        self.due_us = due_us
        self.default = default
        self.read_only = False
        self.cancel_requested = False

    def __bool__(self) -> None:  # With NoReturn, mypy would skip the code after an `if op:`.
        """Raise `TypeError`, because a forgotten `await` would make every condition true."""
        raise TypeError(
            f"{operation_text(self.kind, self.name)} is neither true nor false before it is"
            " awaited: write `if await ctx...`; or `if op is not None`, to ask whether there is one"
        )

    def cancel(self, msg: Any | None = None) -> bool:
        """Cancel the operation. Code that awaits it gets `CancelledError` at once.

        A running step that is not read-only is asked to stop, but may still finish. Await
        `outcome()` to learn how it ended.

        Args:
            msg: The message of the `CancelledError`.

        Returns:
            False if the operation was already done or cancelled, and True otherwise.
        """
        if not super().cancel(msg):
            return False
        self.cancel_requested = True
        self.owner.op_cancelled(self)
        return True

    def remove_done_callback(self, fn: Callable[[Self], object], /) -> int:
        """Remove a callback, as `asyncio.wait` and `asyncio.shield` do when they stop waiting."""
        self._had_waiter = True
        return super().remove_done_callback(fn)

    def set_result(self, result: object, /) -> None:
        """Raise `RuntimeError`, as a task does: only the engine completes an operation."""
        raise RuntimeError(
            f"{operation_text(self.kind, self.name)} cannot be completed by hand: cancel it, or"
            " wait for a future of your own, from `asyncio.get_running_loop().create_future()`"
        )

    def set_exception(self, exception: object, /) -> None:
        """Raise `RuntimeError`, as `set_result` does."""
        self.set_result(exception)

    def read_signal(self, payload: bytes) -> Any:
        """Decode the payload of a signal for this wait. Raises `DecodeError`."""
        assert self.codec is not None, "a wait must have a codec"
        if (rules := self.owner.rules) is not NEWEST_RULES:
            # The engine calls this between turns, but a replay within one.
            return call_at_level(rules.level, self.codec.decode, payload)
        return self.codec.decode(payload)

    def finish_yield(self) -> None:
        """Complete a sleep of zero length, unless the code has cancelled it."""
        if not self.done():
            set_result(self, None)

    async def outcome(self) -> T:
        """Wait for the real result of a step, even if the step was cancelled.

        For an operation that was not cancelled, this is the same as awaiting it.

        Returns:
            The value that the step's function returned.

        Raises:
            StepCancelled: If the function did not finish. A cancelled read-only step, sleep or wait
                raises this at once, because it records no outcome.
            Exception: Whatever the function raised.
        """
        if not self.cancelled():
            return await self
        if not OP_TRAITS[self.kind].has_effects or self.read_only:
            raise StepCancelled(f"{operation_text(self.kind, self.name)} was cancelled")
        if self._late is None:
            # Each caller gets its own future, so that cancelling one does not affect the others.
            waiter: WorkflowFuture[None] = WorkflowFuture(self.owner.loop)
            self._waiters = (*self._waiters, waiter)
            await waiter
        assert self._late is not None, "waiters are woken by the outcome"
        failed, value = self._late
        if failed:
            raise value
        result: T = value
        return result

    def arrive(self, arrival: OpResult) -> None:
        """Complete the operation. Raises `DecodeError` if a recorded outcome no longer fits."""
        codec, machine = self.codec, self.owner.machine
        if codec is None or not codec.has_classes:
            failed, value = self._read(arrival)
        elif machine.history is not None:
            arrival.payload = payload_to_read(machine, self.position, arrival.payload)
            failed, value = self._read(arrival)
        else:
            failed, value = self._read(arrival)
            if not failed and arrival.outcome is not _TIMED_OUT:
                record_value(machine, self.position, codec, arrival.payload, value)
        if not self.cancelled():
            if not failed:
                set_result(self, value)
            elif arrival.outcome is _TIMED_OUT:
                set_exception(self, value)
                self.exception()  # This is no failure, so asyncio must not report it as unread.
            else:
                self.owner.op_failed(self, is_awaited=bool(cast("Any", self)._callbacks))
                set_exception(self, value)
            return
        self._late = (failed, value)
        for waiter in self._waiters:
            if not waiter.done():
                waiter.set_result(None)

    def _read(self, arrival: OpResult) -> tuple[bool, Any]:
        """Return whether the outcome is an exception, and the exception or value."""
        if arrival.outcome is _TIMED_OUT:
            if self.default is NO_DEFAULT:
                return True, TimeoutError(f"no signal '{self.name}' came in time")
            return False, self.default
        if arrival.outcome is _FAILURE:
            return True, read_error(self.owner, arrival)
        if arrival.value is not UNDECODED:
            return False, arrival.value
        if self.codec is None:
            return False, None
        try:
            value = self.codec.decode(arrival.payload)
        except DecodeError:
            is_none = self.kind is STEP and (not arrival.payload or self.codec.is_none)
            if is_none and self.owner.rules.accepts_added_results:
                return False, None  # A deploy has given the step a result, or taken it (J-24).
            if arrival.outcome is not Outcome.SIGNAL:
                return False, self.codec.decode_stored(arrival.payload)
            # Plain JSON from an operator may have met a constraint that depends on the clock.
            return False, self.codec.decode_from(JsonSource.DELIVERED_SIGNAL, arrival.payload)
        codec, history = self.codec, self.owner.machine.history
        if history is None or not codec.has_classes or value is None:
            return False, value
        count = history.reviews.get(codec, 0)
        if count >= REVIEWS_MAX and self.owner.run_state.skips_inputs:
            return False, value
        is_own = isinstance(self, StepOp) and self.kind is STEP and not self.options.pool
        reviewed = codec.review(value, arrival.payload, is_own=is_own)
        history.reviews[codec] = count + 1 if reviewed is value else 0
        return False, reviewed


class WaitOp[T](Op[T]):
    """A wait for a signal. The signal is listed in `unseen` until the code reads it (CN-8)."""

    __slots__ = ("signal_number", "unseen")

    unseen: UnseenSignals
    signal_number: int

    def arrive(self, arrival: OpResult) -> None:
        """Complete the wait with its signal or its timeout."""
        is_awaited = bool(cast("Any", self)._callbacks)
        super().arrive(arrival)
        if arrival.outcome is Outcome.SIGNAL:
            self.signal_number = arrival.number
            if not is_awaited:
                self.unseen.numbers.add(arrival.number)
                if self._had_waiter and self.owner.rules.ranks_races:
                    self._report_if_forgotten()

    def _report_if_forgotten(self) -> None:
        """Report the loser of a race that has taken the signal for which the code waits anew."""
        owner: Any = self.owner
        later: list[WaitOp[Any]] = [op for op in owner.pending.values() if type(op) is WaitOp]
        if any(op.name == self.name and op._callbacks for op in later):
            owner.run_log.diagnose(
                "forgotten-wait",
                "has a wait for signal %r that has lost a race, and has taken the signal for which"
                " a later wait is waiting; cancel the loser, or keep awaiting it",
                self.name,
            )

    def _note_read(self, *, takes: bool) -> None:
        # Only within a turn, because a replay does not repeat what a query handler read (J-7).
        if self.unseen.numbers and self.owner.loop.turn_thread_id:
            self.unseen.note_read(getattr(self, "signal_number", 0), self.name, takes=takes)

    def done(self) -> bool:
        """Return whether the wait is over. This counts as a read: a signal may have no value."""
        self._note_read(takes=False)
        return super().done()

    def add_done_callback(
        self, fn: Callable[[Self], object], /, *, context: VarContext | None = None
    ) -> None:
        """Add a callback. This counts as a read, even if the signal came earlier."""
        self._note_read(takes=False)
        super().add_done_callback(fn, context=context)

    def result(self) -> T:
        """Return the signal's value, which counts as a read."""
        self._note_read(takes=True)
        return super().result()

    def __await__(self) -> Generator[Any, None, T]:
        self._note_read(takes=True)
        return super().__await__()


class StepOp[T](Op[T]):
    """An operation that runs a step function."""

    __slots__ = ("args", "kwargs", "on_cancel", "options", "spec", "variables")

    given: bytes | None = None
    """The input that the current code passes, if it differs from the recorded input."""
    input: bytes | None = None
    """The recorded input. Only a transactional step keeps it, for its digest (DB-3)."""
    is_replayed = False
    """See `StepCall.is_replayed`."""
    may_have_committed = False
    """See `StepCall.may_have_committed`."""
    has_hung = False
    """See `StepCall.has_hung`."""
    finish: Callable[..., None] | None = None
    """See `StepCall.finish`."""

    def __init__(
        self,
        owner: OpOwner,
        position: int,
        name: str,
        spec: StepSpec,
        options: StepOptions,
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
    ) -> None:
        # This inlines the base constructors, because calling them would double the cost.
        loop = owner.loop
        self.number = loop.created = loop.created + 1
        _future_init(self, loop=loop)
        self.owner = owner
        self.kind = STEP
        self.position = position
        self.name = name
        self.spec = spec
        self.codec = spec.result
        self.args = args
        self.kwargs = kwargs
        self.options = options
        self.read_only = options.read_only or False
        self.on_cancel: OnCancel = options.on_cancel or "wait"
        self.due_us = 0
        self.cancel_requested = False
        self.variables: VarContext = copy_context()

    def take_recorded(self, recorded: bytes | None, given: bytes) -> None:
        """Use the recorded arguments, so that one idempotency key always has one input (ST-2).

        The code may now pass other arguments, because it was changed or reads unrecorded state.
        """
        if recorded is None or recorded == given:
            return
        with suppress(DecodeError):  # The function's parameters may have changed.
            signature = self.spec.signature
            layout = signature.layout(self.args, self.kwargs)
            if (adapted := signature.adapt_call(recorded, given)) != given:
                self.args, self.kwargs = signature.decode_step_call(adapted, layout)
                self.given = given


class DateSleep(Op[None]):
    """A `ctx.sleep_until`. A correction of group time moves its timer (TM-6)."""

    date_us = 0
    """The real time at which it ends, once `due_us` has been moved."""


class TimerOp:
    """A durable timer for `asyncio.sleep`, `asyncio.timeout` or `loop.call_later`."""

    __slots__ = ("cancel_requested", "due_us", "fire", "name", "position")

    kind = OpKind.SLEEP
    read_only = False
    yields_to = 0

    def __init__(self, position: int, due_us: int, name: str, fire: Callable[[], None]) -> None:
        self.position = position
        self.due_us = due_us
        self.name = name
        self.fire = fire
        self.cancel_requested = False

    def arrive(self, arrival: OpResult) -> None:
        """Fire the timer."""
        assert arrival.outcome is Outcome.VALUE, "a timer cannot fail or time out"
        self.fire()
