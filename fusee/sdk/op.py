"""`Op`: the handle of one operation, numbered when it was called, awaited when you like."""

from __future__ import annotations

from asyncio import Future
from collections.abc import Callable, Generator
from contextlib import suppress
from contextvars import Context as VarContext
from contextvars import copy_context
from typing import Any, Protocol, Self, TypeVar, cast

from fusee.base.errors import DecodeError, StepCancelled
from fusee.base.format_levels import NEWEST_LEVEL, call_at_level
from fusee.engine.program import UNDECODED, OpResult
from fusee.journal.texts import operation_text
from fusee.loop.tasks import WorkflowFuture, set_exception, set_result
from fusee.loop.workflow_loop import WorkflowLoop
from fusee.record.codec.payload import Codec
from fusee.record.codec.plan import Source
from fusee.record.failure.encode import decode_failure
from fusee.record.kinds import OpKind, Outcome
from fusee.sdk.ops.continue_as_new import Unseen
from fusee.sdk.retry import Retry
from fusee.sdk.step import StepSpec

T = TypeVar("T")

_future_init = cast("Any", Future).__init__
STEP = OpKind.STEP

NO_DEFAULT: Any = object()
"""A wait without default: its timeout raises."""


class OpOwner(Protocol):
    """The loaded run an operation belongs to."""

    loop: WorkflowLoop
    format_level: int

    def op_cancelled(self, op: Op[Any]) -> None:
        """The code has cancelled an operation."""
        ...


class Op(WorkflowFuture[T]):
    """One operation of a run. A Future: `await`, `gather`, `wait` and `shield` take it."""

    __slots__ = (
        "_late",
        "_waiters",
        "cancel_requested",
        "codec",
        "default",
        "due_us",
        "kind",
        "name",
        "owner",
        "position",
        "read_only",
    )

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
        self._waiters: tuple[WorkflowFuture[None], ...] = ()
        self._late: tuple[bool, Any] | None = None

    def __bool__(self) -> None:  # Not NoReturn: mypy would look at no code behind an `if op:`.
        """Refuse: a forgotten `await` would take every answer for yes."""
        raise TypeError(
            f"{operation_text(self.kind, self.name)} is neither true nor false before it is"
            " awaited: write `if await ctx...`; or `if op is not None`, to ask whether there is one"
        )

    def cancel(self, msg: Any | None = None) -> bool:
        """Ask for cancellation: awaiters get CancelledError now.

        An effectful step that runs is asked to stop; how it really ended is `outcome()`.
        """
        if not super().cancel(msg):
            return False
        self.cancel_requested = True
        self.owner.op_cancelled(self)
        return True

    def set_result(self, result: object, /) -> None:
        """Refuse, as a task does: the real outcome is still to come."""
        raise RuntimeError(
            f"{operation_text(self.kind, self.name)} cannot be completed by hand: cancel it, or"
            " wait for a future of your own, from `asyncio.get_running_loop().create_future()`"
        )

    def set_exception(self, exception: object, /) -> None:
        """Refuse, as `set_result` does."""
        self.set_result(exception)

    def read_signal(self, payload: bytes) -> Any:
        """Return what a signal brings. Raises `DecodeError`."""
        assert self.codec is not None, "a wait knows the type of its signal"
        level = self.owner.format_level
        if level < NEWEST_LEVEL:  # The engine calls this between turns, but a replay within one.
            return call_at_level(level, self.codec.decode, payload)
        return self.codec.decode(payload)

    def yielded(self) -> None:
        """A sleep of no time is over, unless the code has cancelled it."""
        if not self.done():
            set_result(self, None)

    async def outcome(self) -> T:
        """Return what a cancelled effectful step really did: its value, or its exception.

        Raises the step's own exception, or `StepCancelled` when its function did not finish. That
        is said of a read-only step, a sleep and a wait at once: nothing is heard of them again.
        """
        if not self.cancelled():
            return await self
        if self.kind is not STEP or self.read_only:
            raise StepCancelled(f"{operation_text(self.kind, self.name)} was cancelled")
        if self._late is None:
            # A future for each who waits: one that gives up takes nothing from the others.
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
        """The operation has its outcome. Raises `DecodeError` when a recorded one does not fit."""
        failed, value = self._read(arrival)
        if not self.cancelled():
            if failed:
                set_exception(self, value)
            else:
                set_result(self, value)
            return
        self._late = (failed, value)
        for waiter in self._waiters:
            if not waiter.done():
                waiter.set_result(None)

    def _read(self, arrival: OpResult) -> tuple[bool, Any]:
        """Return whether the outcome is an exception, and the exception or value."""
        if arrival.outcome is Outcome.TIMED_OUT:
            if self.default is NO_DEFAULT:
                return True, TimeoutError(f"no signal '{self.name}' came in time")
            return False, self.default
        failed = arrival.outcome is Outcome.FAILURE
        if arrival.value is not UNDECODED:
            return failed, arrival.value
        if failed:
            return True, decode_failure(arrival.payload)
        if self.codec is None:
            return False, None
        try:
            return False, self.codec.decode(arrival.payload)
        except DecodeError:
            if arrival.outcome is not Outcome.SIGNAL:
                raise
            # Plain JSON from an operator may have met a constraint that depends on the clock.
            return False, self.codec.decode_from(Source.DELIVERED_SIGNAL, arrival.payload)


class WaitOp(Op[T]):
    """A wait for a signal. `unseen` has its signal while nobody has looked at it (CN-8)."""

    __slots__ = ("_signal", "unseen")

    unseen: Unseen
    _signal: int

    def arrive(self, arrival: OpResult) -> None:
        """The wait is over."""
        is_awaited = bool(cast("Any", self)._callbacks)
        super().arrive(arrival)
        if arrival.outcome is Outcome.SIGNAL and not is_awaited:
            self._signal = arrival.number
            self.unseen.numbers.add(arrival.number)

    def _look(self, *, takes: bool) -> None:
        # Only in a turn: what a query handler looks at no replay knows of (J-7).
        if self.unseen.numbers and self.owner.loop.turning_in:
            self.unseen.look(getattr(self, "_signal", 0), self.name, takes=takes)

    def done(self) -> bool:
        """Whether the wait is over: of a signal without a value there is no more to see."""
        self._look(takes=False)
        return super().done()

    def add_done_callback(
        self, fn: Callable[[Self], object], /, *, context: VarContext | None = None
    ) -> None:
        """Have something called when the wait is over: a look, whenever the signal has come."""
        self._look(takes=False)
        super().add_done_callback(fn, context=context)

    def result(self) -> T:
        """Return what the signal has brought."""
        self._look(takes=True)
        return super().result()

    def __await__(self) -> Generator[Any, None, T]:
        self._look(takes=True)
        return super().__await__()


class StepOp(Op[T]):
    """An operation that runs a step function."""

    __slots__ = ("args", "kwargs", "retry", "spec", "timeout_s", "variables")

    given: bytes | None = None
    """What the code of today gives, where that is not what was recorded."""

    def __init__(
        self,
        owner: OpOwner,
        position: int,
        name: str,
        spec: StepSpec,
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
    ) -> None:
        # As the constructors above do it: their calls would cost as much as all the rest.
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
        self.retry: Retry | None = spec.retry
        self.timeout_s: float | None = spec.timeout_s
        self.read_only = spec.read_only
        self.due_us = 0
        self.cancel_requested = False
        self._waiters = ()
        self._late = None
        self.variables: VarContext = copy_context()

    def take_recorded(self, recorded: bytes | None, given: bytes) -> None:
        """Take the arguments that the journal holds: a key stands for one input (ST-2).

        The code may give others now: it was changed, or takes them from where no journal reaches.
        """
        if recorded is None or recorded == given:
            return
        with suppress(DecodeError):  # The function itself may take others now.
            signature = self.spec.signature
            layout = signature.layout(self.args, self.kwargs)
            self.args, self.kwargs = signature.decode_step_call(recorded, layout)
            self.given = given


class TimerOp:
    """A durable timer that asyncio asked for: `asyncio.sleep`, `timeout`, `call_later`."""

    __slots__ = ("cancel_requested", "due_us", "fire", "name", "position")

    kind = OpKind.SLEEP
    read_only = False

    def __init__(self, position: int, due_us: int, name: str, fire: Callable[[], None]) -> None:
        self.position = position
        self.due_us = due_us
        self.name = name
        self.fire = fire
        self.cancel_requested = False

    def arrive(self, arrival: OpResult) -> None:
        """The time has come."""
        assert arrival.outcome is Outcome.VALUE, "a timer brings nothing but its time"
        self.fire()
