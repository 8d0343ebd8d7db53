"""One attempt of a step, as the executor and the step's function see it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from functools import partial
from typing import Any, Protocol, cast

from msgspec.structs import replace

from fusee.api.run_options import read_only_headers
from fusee.base.diagnostics.entry import Finding
from fusee.base.diagnostics.tracker import Tracker
from fusee.base.errors import (
    EngineStopped,
    NonRetryable,
    PayloadError,
    RetryAfter,
    StepCancelled,
    StepFailed,
)
from fusee.base.exits import on_error
from fusee.base.limits import ERROR_CHAIN_MAX
from fusee.base.logging import emit, logger
from fusee.engine.ops.step import has_moved, is_lost, is_superseded
from fusee.sdk.current import CancelReason, FullBuffer, RunningStep, decode_details, encode_details
lazy from fusee.api.requests import Caller
lazy from fusee.engine.steps.step_task import StepTask
lazy from fusee.executor.eager_task import CallbackTask
lazy from fusee.record.encryption.cipher import Cipher
lazy from fusee.sdk.step import StepSpec
lazy from fusee.values.codec.changed_fields import differ_only_in_defaults

LOGGER = logger("fusee")


class MayNotAct(BaseException):
    """This replica's proof of a quorum expired just before a step function was to be called."""


class StillInDoubt(StepCancelled):
    """A transactional step was cut off before it knew whether it has committed."""


class ObservedStep(RunningStep):
    """A step context that remembers whether its function has seen a request to stop.

    A function that has seen one, or that its engine is closing, may have returned early, so its
    value may be partial (LD-6, DR-10).
    """

    is_stop_requested = False
    stop_reason: CancelReason = "cancelled"
    """The reason of the first request to stop."""
    is_closing = False
    saw_stop = False
    on_closing: Callable[[], None] | None = None
    """Called by `announce_closing`. It must not block."""

    @property
    def cancelled(self) -> bool:  # type: ignore[override]
        """Whether this attempt was asked to stop."""
        if not self.is_stop_requested:
            return False
        self.saw_stop = True
        return True

    @property
    def closing(self) -> bool:  # type: ignore[override]
        """See `StepContext.closing`."""
        if not self.is_closing:
            return False
        self.saw_stop = True
        return True

    @property
    def cancel_reason(self) -> CancelReason | None:
        """See `StepContext.cancel_reason`."""
        return self.stop_reason if self.cancelled else None

    def _note_stop(self, reason: CancelReason) -> None:
        if not self.is_stop_requested:
            self.stop_reason = reason  # First, because another thread may read both.
            self.is_stop_requested = True

    @property
    def draining(self) -> bool:
        """See `StepContext.draining`."""
        return self.is_closing

    async def wait_closing(self) -> None:
        """See `StepContext.wait_closing`."""
        await self.wait_draining()
        self.saw_stop = True

    async def wait_draining(self) -> None:
        """See `StepContext.wait_draining`. A synchronous step may await it on a loop of its own."""
        announced = asyncio.Event()
        wake = partial(asyncio.get_running_loop().call_soon_threadsafe, announced.set)
        waiters = self._closing_waiters()
        waiters.append(wake)
        try:
            while not self.is_closing:
                await announced.wait()
        finally:
            waiters.remove(wake)

    def announce_closing(self) -> None:
        """Let the function see `closing`. Any thread may call this."""
        self.is_closing = True
        for wake in filter(None, (self.on_closing, *self._closing_waiters())):
            with suppress(RuntimeError):  # The waiter's loop has been closed.
                wake()

    def _closing_waiters(self) -> list[Callable[[], object]]:
        # Made on first use, to keep it off the path of a plain step. `setdefault` is atomic.
        waiters: list[Callable[[], object]] = vars(self).setdefault("_waiters", [])
        return waiters


def refused_write(step: ObservedStep, stream: str = "") -> StepCancelled:
    """Return the error for a write of an attempt that has ended. Its result then never counts."""
    step.saw_stop = True
    what = f"stream '{stream}'" if stream else "a stream"
    return StepCancelled(
        f"attempt {step.attempt} of step {step.key} has ended, so it cannot write to {what}: it has"
        " returned, failed or timed out, or its run no longer waits for it"
    )


class Items(Protocol):
    """What an attempt has written to streams: `executor.items.AttemptItems`."""

    def add(self, name: str, payload: bytes) -> FullBuffer | None:
        """See `RunningStep.write_item`."""
        ...

    async def commit(self, *, is_async: bool) -> None:
        """Wait, or else block, until all items are committed. Raises `StepCancelled`."""
        ...

    def close(self) -> None:
        """Append the remaining items and refuse all further ones, because the attempt ends."""
        ...


class AttemptHost(Protocol):
    """What an attempt uses of the `StepRunner`, on any thread."""

    diagnostics: Tracker
    caller: Caller

    def watch_soon(self, attempt: Attempt) -> None:
        """Begin to watch the heartbeats of an attempt."""
        ...

    def has_interceptors(self) -> bool:
        """Return whether interceptors run around each function."""
        ...

    def may_act(self) -> bool:
        """Return whether no other process can have taken this one's runs yet."""
        ...

    def review_wait_soon(self, attempt: Attempt) -> None:
        """Note that an attempt has begun or ceased to wait for its database."""
        ...

    def restart_timeouts_soon(self, attempt: Attempt) -> None:
        """Start the timeouts of an attempt again, because its doubt has ended."""
        ...

    def withdraw_begin(self, attempt: Attempt) -> None:
        """Record that the function of an attempt has not been called. Only on the loop."""
        ...

    def open_items(self, attempt: Attempt) -> Items:
        """Return the items of an attempt, and create them at its first write."""
        ...


class Attempt(ObservedStep):
    """The executor's state of one `StepTask`, and what `current_step()` returns to its function."""

    asyncio_task: asyncio.Task[None] | CallbackTask | None = None
    """Set once an async function has suspended."""
    has_beaten = False
    """Whether a heartbeat has come since the monitor last looked."""
    sent_details: bytes | None = None
    """The payload of the newest details that the function has sent."""
    recorded_details: bytes | None = None
    namespace: str | None = None
    """The engine's namespace. Only the attempt of a transactional step gets it."""
    group_id = ""
    """With a namespace: the group's ID, which differs from it after a restore."""
    cipher: Cipher | None = None
    """With a namespace: the engine's key ring, if it encrypts."""
    is_in_doubt = False
    """Set by a transactional step while its writes may have committed, and once they have."""
    committed: tuple[Any] | None = None
    """Holds the result of a transactional step once it is known to have committed."""
    may_change_result = False
    """Whether a decorator may return another value than `committed`."""
    has_grace = False
    """Whether such a decorator has outlasted a timeout, and has got more time."""
    overdue: Exception | None = None
    """The error of a timeout that has passed. A transactional step raises it after the doubt."""
    on_stop: Callable[[], None] | None = None
    """Called at each request to stop. It must not block."""

    def __init__(self, task: StepTask, host: AttemptHost) -> None:
        self.task = task
        self._host = host
        self.spec: StepSpec = task.call.spec
        # The runner uses these for every attempt, and a default in the class would slow that down.
        self.started_us = 0
        """The group time at which the function started."""
        self.timed_since_ns: int | None = None
        """When the function was called, if this attempt is a sample of the step duration (MX-5)."""
        self.timer: asyncio.TimerHandle | None = None
        """Fires at the attempt's timeout."""
        self.is_watched = False
        """Whether the `TimeoutMonitor` has been told to watch its heartbeats."""
        self.has_permits = False
        """Whether the attempt has permits of limits, which must be returned."""
        self.items: Items | None = None
        """Set at its first write to a stream."""

    @property
    def attempt(self) -> int:  # type: ignore[override]
        """The number of this attempt, from 1."""
        return self.task.attempt

    @property
    def key(self) -> str:
        """The idempotency key, "id/ordinal/position"."""
        return self.task.key

    @property
    def name(self) -> str:
        """See `StepContext.name`."""
        return self.task.name

    @property
    def workflow(self) -> str:
        """See `StepContext.workflow`."""
        return self.task.started.workflow

    @property
    def headers(self) -> Mapping[str, str]:
        """See `StepContext.headers`."""
        return read_only_headers(self.task.started.headers)

    @property
    def details(self) -> Any:
        """See `StepContext.details`."""
        return decode_details(self.task.details)

    def heartbeat(self, details: object = None) -> None:
        """See `StepContext.heartbeat`."""
        self.take_heartbeat(encode_details(details))

    def take_heartbeat(self, payload: bytes) -> None:
        """Note a heartbeat with its encoded details, which may be empty. Thread-safe."""
        self.has_beaten = True
        if payload:
            self.sent_details = payload
            if not self.is_watched:
                self._host.watch_soon(self)

    def write_item(self, name: str, payload: bytes) -> FullBuffer | None:
        """See `RunningStep.write_item`."""
        return (self.items or self._host.open_items(self)).add(name, payload)

    async def commit_items(self, *, is_async: bool) -> None:
        """See `Items.commit`. It returns at once if the attempt has written nothing."""
        if self.items is not None:
            await self.items.commit(is_async=is_async)

    @property
    def caller(self) -> Caller:
        """Takes the requests of an async function to the primary or the server."""
        return self._host.caller

    @property
    def is_lost(self) -> bool:
        """Whether the engine no longer wants the result of this attempt."""
        return is_lost(self.task)

    @property
    def is_over(self) -> bool:
        """See `ProcessStep.is_over`."""
        return self.is_lost or self.task.is_partial

    def apply(self, function: Callable[..., Any]) -> Any:
        """See `ProcessStep.apply`."""
        return self.call(function)

    def process_fields(self) -> tuple[bytes, float | None, str, bytes]:
        """See `ProcessStep.process_fields`."""
        task = self.task
        return task.details, task.call.options.heartbeat_s, task.name, task.started.headers

    @property
    def may_act(self) -> bool:
        """Whether its function may be called now. That of an abandoned step may outlive its run."""
        is_wanted = not self.is_lost or self.task.call.on_cancel == "abandon"
        return is_wanted and self._host.may_act() and not self.has_moved

    @property
    def has_moved(self) -> bool:
        """Whether its run has left this process, so that another may report the step (DB-19)."""
        return has_moved(self.task)

    def reason_for_cancel(self) -> CancelReason:
        """Return the reason of a request to stop that comes from the engine."""
        return "shutdown" if is_superseded(self.task) else "cancelled"

    def note_not_called(self) -> None:
        """Note that the function has refused its input, so that the attempt may begin again."""
        self._host.withdraw_begin(self)

    def request_stop(self, reason: CancelReason) -> None:
        """Ask the function to stop: cancel its task, or set the flag that a thread reads."""
        self._note_stop(reason)
        self.task.was_interrupted = True
        if self.asyncio_task is not None:
            self.saw_stop = True
            self.asyncio_task.cancel()
        if (on_stop := self.on_stop) is not None:
            on_stop()

    def wait_for_database(self, reason: str) -> None:
        """Show why a transactional step waits, or with "" that it no longer does. Thread-safe."""
        former, self.task.waits_for = self.task.waits_for, reason
        if bool(former) != bool(reason):
            self._host.review_wait_soon(self)

    def belongs_to(self, host: AttemptHost | None) -> bool:
        """Return whether a runner has made this attempt."""
        return self._host is host

    def take_finding(self, finding: Finding) -> None:
        """Log a diagnostic, or keep an error for the attempt's end (DG-3). Thread-safe."""
        task = self.task
        finding = replace(finding, run_key=task.run_key, workflow=task.started.workflow)
        if self.is_error(finding.code) and not self.is_lost:
            task.finding = task.finding or finding
        else:
            emit(self._host.diagnostics.note(finding))

    def is_error(self, code: str) -> bool:
        """Return whether the settings let a diagnostic hold the run."""
        return self._host.diagnostics.policy.stops(code) and code not in self.task.accepted_codes

    def has_code_around(self, function: Callable[..., Any]) -> bool:
        """Return whether a decorator or interceptor surrounds the `@db.step` of this function."""
        called: Any = self.spec.fn
        called = getattr(called, "func", called)  # A `partial` adds no code.
        return self._host.has_interceptors() or getattr(called, "__wrapped__", None) is not function

    def note_commit(self, function: Callable[..., Any], value: Any) -> None:
        """Keep the result of a transactional step's function for a timeout (DB-13). Thread-safe."""
        called: Any = getattr(self.spec.fn, "func", self.spec.fn)
        # A context manager that serves as a decorator, such as `atomic`, passes the result on.
        while getattr(called, "__globals__", {}).get("__name__") == "contextlib":
            called = called.__wrapped__
        self.may_change_result = getattr(called, "__wrapped__", None) is not function
        self.committed = (value,)
        if self.overdue is not None:
            self._host.restart_timeouts_soon(self)

    def renewed(self) -> Attempt:
        """Return the state for another call of the function, because this one had no outcome."""
        self.task.details = self.sent_details or self.task.details
        return Attempt(self.task, self._host)

    def call(self, function: Callable[..., Any]) -> Any:
        """Call the step's function.

        Each attempt of a step that may be retried has its own arguments. All then see the same
        input, even if an earlier one changed it or still runs after its timeout (ST-2).
        """
        call = self.task.call
        args, kwargs = call.args, call.kwargs
        if call.given is not None and not self._gets_given(call.given):
            LOGGER.diagnose(
                "recorded-input-used",
                "step '%s' of run %s gets the arguments that were recorded, not those that its "
                "code passes now, because one idempotency key must always have the same input",
                self.task.name,
                self.task.run_key,
                run_key=self.task.run_key,
            )
        if call.options.retry is not None:
            args, kwargs = self.spec.signature.copy_call(args, kwargs)
        return function(*args, **kwargs)

    def _gets_given(self, given: bytes) -> bool:
        """Return whether today's arguments differ from the recorded ones only in defaults."""
        call, signature = self.task.call, self.spec.signature
        try:
            recorded = signature.encode_call(call.args, call.kwargs)
        except PayloadError, TypeError:
            return False
        return differ_only_in_defaults(recorded, given, signature)


@on_error(default=False)
def is_caused_by_shutdown(error: BaseException | None) -> bool:
    """Return whether a function failed because its coroutine was closed or the engine has stopped.

    While the engine closes, such an error is not the step's outcome (DR-3).
    """
    for _ in range(ERROR_CHAIN_MAX):
        if isinstance(error, GeneratorExit | EngineStopped):
            return True
        if isinstance(error, StepFailed) and error.type == EngineStopped.__name__:
            return True  # A host's program has passed it on.
        if isinstance(error, BaseExceptionGroup):
            members: tuple[BaseException, ...] = cast("Any", error).exceptions
            return any(map(is_caused_by_shutdown, members))
        if error is None:
            break
        error = error.__cause__ or error.__context__
    return False


@on_error(default=False)
def may_be_incidental(error: BaseException) -> bool:
    """Return whether a shutdown may have caused an error, by ending what the function uses.

    While an engine or a step worker closes, such an error is not the step's outcome (DR-11). An
    error that says whether or when to retry is the function's own verdict.
    """
    is_verdict = isinstance(error, NonRetryable | RetryAfter)
    return not (is_verdict or getattr(error, "non_retryable", False))


def log_cut_off(attempts: Iterable[Attempt], how: str) -> list[Attempt]:
    """Log the attempts that are about to be cut off and whose result is wanted; return them."""
    wanted = [attempt for attempt in attempts if not attempt.is_lost]
    for attempt in wanted:
        LOGGER.diagnose(
            "step-cut-off",
            "step '%s' of run %s was cut off by %s",
            attempt.task.name,
            attempt.task.run_key,
            how,
            run_key=attempt.task.run_key,
        )
    return wanted
