"""`ctx.on_signal`: call a function for each signal of a name (SG-10).

Registering a handler records nothing. Each signal that it gets is recorded as a wait, which the
engine begins instead of the code, and which has its outcome in the same turn. The signals that are
buffered at the registration are handled within that call, and a flag tells a replay to do the same.
"""

import inspect
import weakref
from collections.abc import Awaitable, Callable
from contextvars import Context as VarContext
from functools import partial
from typing import Any, Generic, TypeVar, overload

from fusee.base.diagnostics.entry import Finding
from fusee.base.errors import DecodeError, StepFailed
from fusee.base.language import is_host
from fusee.base.run_rules import call_at_level
from fusee.engine.program import UNDECODED, OpResult
from fusee.journal.history import is_handled_signal
from fusee.journal.texts import without_handler
from fusee.loop.evict import Evicted
from fusee.record.kinds import (
    SCHEDULED_BUFFERED,
    SCHEDULED_HANDLED,
    Completed,
    OpKind,
    Outcome,
    Scheduled,
    SignalReceived,
)
from fusee.sdk.ops.continue_as_new import IN_HANDLER
from fusee.sdk.ops.patches import is_past_journal
from fusee.sdk.ops.read_values import payload_to_read, record_value
from fusee.sdk.ops.untyped_inputs import refuse_mismatch, warn_of_mismatch
from fusee.values.codec.plan import JsonSource
from fusee.values.main_module import replayed_module
lazy from fusee.base.diagnostics.policy import Policy
lazy from fusee.loop.tasks import WorkflowTask
lazy from fusee.sdk.activation import Activation
lazy from fusee.sdk.messages import Signal

T = TypeVar("T")
_BUGS = frozenset(
    (
        *("NameError", "UnboundLocalError", "ImportError", "ModuleNotFoundError"),
        *("ReferenceError", "NoSuchMethodError", "NoSuchFieldError", "NoClassDefFoundError"),
    )
)
"""The errors that only wrong code causes, in Python and in the other languages."""
_MISUSES = frozenset(("AttributeError", "TypeError", "NullPointerException", "ClassCastException"))
"""Those that a value of a wrong class causes too."""


class SignalDecorator(Generic[T]):
    """The decorator that `ctx.on_signal` returns."""

    def __init__(self, handlers: SignalHandlers, signal: Signal[Any]) -> None:
        self._handlers = handlers
        self._signal = signal

    @overload
    def __call__[R](
        self: SignalDecorator[None], handler: Callable[[], R], /
    ) -> Callable[[], R]: ...
    @overload
    def __call__[R](self, handler: Callable[[T], R], /) -> Callable[[T], R]: ...
    def __call__[R](self, handler: Callable[..., R], /) -> Callable[..., R]:
        """Register the handler, in place of any earlier one for the same signal."""
        self._handlers.register(self._signal, handler)
        return handler


class SignalHandler:
    """One registered handler. Implements `engine.program.SignalReader`."""

    def __init__(
        self, signal: Signal[Any], function: Callable[..., object], level: int, policy: Policy
    ) -> None:
        self.name = signal.name
        self.codec = signal.codec
        self.is_async = inspect.iscoroutinefunction(function)
        self.function = function
        self._level = level
        self._policy = policy
        self._takes_value = _accepts(function, None)
        if not (self._takes_value or _accepts(function)):
            raise TypeError(
                f"the handler of signal {signal.name!r} must be a function that takes the signal's"
                " value, or no argument"
            )

    def __call__(self, value: Any) -> object:
        """Call the user's function."""
        return self.function(value) if self._takes_value else self.function()

    def read_signal(self, payload: bytes) -> Any:
        """Decode the value of a signal. Raises `DecodeError`."""
        value = call_at_level(self._level, self.codec.decode, payload)
        if self.codec.annotation is Any:
            refuse_mismatch(self._policy, "signal", self.name, self.function, value)
        return value

    @property
    def gets_unchecked_values(self) -> bool:
        """Whether a sender can give the function a value of any class, or a part of one."""
        return self._takes_value and self.codec.is_unchecked

    def read_recorded(self, payload: bytes) -> Any:
        """Decode the value of a signal that this handler has got before."""
        try:
            return self.codec.review(self.codec.decode(payload), payload)
        except DecodeError:
            # Plain JSON from an operator may have met a constraint that depends on the clock.
            return self.codec.decode_from(JsonSource.DELIVERED_SIGNAL, payload)


class SignalHandlers:
    """The signal handlers of one loaded run. Implements `engine.program.SignalHandlers`."""

    def __init__(
        self,
        activation: Activation,
        variables: VarContext,
        module: str,
        hold_reason: Callable[[BaseException], str],
    ) -> None:
        self._activation: Activation = weakref.proxy(activation)  # It refers to this object.
        self._variables = variables
        self._module = module
        self._hold_reason = hold_reason
        self.by_name: dict[str, SignalHandler] = {}
        self.running: dict[WorkflowTask[object], bool] = {}
        """The tasks of the handlers that have not ended, and whether Fusee has cancelled each."""
        self._is_registering = False
        self.number = 0
        """The number of the signal that a handler has got last."""
        self.failed_calls = 0
        """How many steps and children have failed since the first handler was registered."""

    def close(self) -> None:
        """Drop all handlers, because the run's code has left memory."""
        self.by_name.clear()
        self.running.clear()

    # ------------------------------------------------------------ called by the code

    def register(self, signal: Signal[Any], function: Callable[..., object]) -> None:
        """Add a handler, and give it the buffered signals."""
        activation = self._activation
        if not activation.check_may_record("on_signal"):
            return
        is_new = signal.name not in self.by_name
        handler = self.by_name[signal.name] = SignalHandler(
            signal, function, activation.rules.level, activation.machine.policy
        )
        if not is_new or self._is_registering or activation.continued_at is not None:
            return
        assert activation.run_state.signals is not None, "a loaded run has its signals"
        activation.run_state.signals.reconsider(handler.name, handler.codec)
        self._is_registering = True  # A handler may register another one.
        try:
            while (taken := self._take_recorded() or self._take_buffered()) is not None:
                self._variables.copy().run(self._call, *taken)
        finally:
            self._is_registering = False

    def _take_buffered(self) -> tuple[SignalHandler, Any] | None:
        """Record that the oldest unread signal goes to its handler. Return None if it has none.

        Later signals wait behind it, because its handler may be the next one that is registered.
        """
        activation = self._activation
        machine, signals = activation.machine, activation.run_state.signals
        assert signals is not None
        oldest = min(
            (queue[0] for queue in signals.unread.values() if queue), default=None, key=_age
        )
        handler = None if oldest is None else self.by_name.get(oldest.name)
        if oldest is None or handler is None:
            return None
        if (history := machine.history) is not None:
            # A reset may have cut this turn short. It goes on with the signals that it has copied.
            is_copied = history.reset is not None and oldest.at_us <= history.reset.at_us
            if not (is_copied and is_past_journal(activation)):
                return None
        try:
            value = handler.read_signal(oldest.payload)
        except DecodeError:
            return None  # The engine sets it aside and logs that, after this turn (SG-7).
        position = self._schedule_buffered(oldest, oldest.at_us)
        signals.take(oldest.name)
        self.number = oldest.number
        machine.out.append(
            Completed(position, Outcome.SIGNAL, machine.now_us, number=oldest.number)
        )
        record_value(machine, position, handler.codec, oldest.payload, value)
        return handler, value

    def _take_recorded(self) -> tuple[SignalHandler, Any] | None:
        """Like `_take_buffered`, if the journal has that record next."""
        machine = self._activation.machine
        history = machine.history
        if history is None:
            return None
        call = history.scheduled.get(machine.next_call)
        if not isinstance(call, Scheduled) or not call.flags & SCHEDULED_BUFFERED:
            return None
        if call.name not in self.by_name or history.deliveries[0].position != call.position:
            return None  # A later registration has got it.
        delivery = history.deliveries.popleft()
        signal = history.signals[delivery.number]
        self._schedule_buffered(signal, delivery.at_us)
        self.number = delivery.number
        handler = self.by_name[call.name]
        value = self._decode_recorded(handler, signal.payload)
        if value is UNDECODED:
            raise Evicted
        return handler, value

    def _schedule_buffered(self, signal: SignalReceived, at_us: int) -> int:
        machine, flags = self._activation.machine, SCHEDULED_HANDLED | SCHEDULED_BUFFERED
        # A run that has recorded nothing repeats its first turn, perhaps days after its start.
        machine.now_us = max(machine.now_us, at_us)
        position = machine.schedule(OpKind.WAIT, signal.name, b"", 0, flags)
        if position is None:
            raise Evicted
        machine.size_bytes += len(signal.payload)
        return position

    # ------------------------------------------------------------ driven by the activation

    def start(self, arrival: OpResult) -> None:
        """Start the handler of a signal that has a turn of its own. The caller runs that turn."""
        activation = self._activation
        machine, signals = activation.machine, activation.run_state.signals
        assert signals is not None
        handler, value = self.by_name[signals.received[arrival.number].name], arrival.value
        if machine.replaying and machine.schedule(OpKind.WAIT, handler.name, b"") is not None:
            value = self._decode_recorded(handler, arrival.payload)
        if value is not UNDECODED:
            self.number = arrival.number
            record_value(machine, arrival.position, handler.codec, arrival.payload, value)
            machine.size_bytes += len(arrival.payload)
            activation.loop.call_soon(self._call, handler, value, context=self._variables.copy())

    def cancel_handlers(self, cause: BaseException) -> None:
        """Cancel each running handler once, and drop the async ones, so that no new work begins.

        A plain `def` keeps getting its signals, because the cleanup may wait for what it sets.
        """
        self.by_name = {name: one for name, one in self.by_name.items() if not one.is_async}
        for task, is_cancelled in self.running.items():
            if not is_cancelled:
                self.running[task] = True
                task.cancel(str(cause))

    def drain(self, cause: BaseException | None) -> None:
        """Note that the main task has ended. If it did not return, `cause` says why."""
        if cause is not None:
            self.cancel_handlers(cause)
            self._activation.loop.turn()

    # ------------------------------------------------------------ helpers

    def _decode_recorded(self, handler: SignalHandler, payload: bytes) -> Any:
        """Return the value, or set `Machine.mismatch` and return `UNDECODED`."""
        machine, token = self._activation.machine, replayed_module.set(self._module)
        try:
            return handler.read_recorded(payload_to_read(machine, machine.position, payload))
        except DecodeError as error:
            machine.mismatch = DecodeError(
                f"the journal recorded a signal '{handler.name}' that no longer fits: {error}"
            )
            return UNDECODED
        finally:
            replayed_module.reset(token)

    def _call(self, handler: SignalHandler, value: Any) -> None:
        """Call a handler in a context of its own. An async one becomes a task."""
        IN_HANDLER.set("signal")
        loop, name = self._activation.loop, f"signal {handler.name}"
        if handler.codec.annotation is Any and not self._activation.is_replaying():
            warn_of_mismatch(
                self._activation.run_log, "signal", handler.name, handler.function, value
            )
        try:
            result = handler(value)
        except Exception as error:
            self._log_failure(handler, error)
            return
        if inspect.isawaitable(result):
            work = result if inspect.iscoroutine(result) else _awaited(result)
            task: WorkflowTask[object] = loop.create_task(work, name=name)
            self.running[task] = False
            task.add_done_callback(partial(self._note_end, handler, self.failed_calls))

    def _note_end(self, handler: SignalHandler, failed: int, task: WorkflowTask[object]) -> None:
        self.running.pop(task, None)
        error = None if task.cancelled() else task.exception()
        if error is not None and not isinstance(error, Evicted):
            is_judged = self._activation.rules.holds_handler_failures
            self._log_failure(handler, error, loses_work=is_judged and self.failed_calls > failed)

    def _log_failure(
        self, handler: SignalHandler, error: BaseException, *, loses_work: bool = False
    ) -> None:
        activation, run = self._activation, self._activation.run_state
        name, is_bug = f"signal {handler.name}", loses_work or self._is_bug(handler, error)
        is_held = activation.machine.policy.stops("signal-handler-failed", is_strict=is_bug)
        # The journal has no outcome of a handler, so a replay cannot tell whether the error is new.
        if activation.machine.replaying and not run.viewing:
            text = (
                f"{run.key} replays with an error in the handler of {name}. If the log had no such"
                " error when that signal arrived, changed code has lost the signal's effect: fix"
                " the handler, and reset the run if it has gone on"
            )
            activation.take_finding(
                Finding("handler-fails-on-replay", text, name, is_strict=is_held)
            )
        elif not run.viewing:  # This process logs the error itself, so its replays need not.
            activation.services.report(run, Finding("handler-fails-on-replay", "", name, run.key))
        message = f"the handler of {name} failed{'' if is_held else ', and the run goes on'}"
        activation.loop.call_exception_handler(
            {
                "message": message,
                "exception": error,
                "code": "signal-handler-failed",
                "is_strict": is_bug,
            }
        )

    def _is_bug(self, handler: SignalHandler, error: BaseException) -> bool:
        """Return whether an error is a mistake of the code. No sender may cause a hold (SG-13)."""
        if self._hold_reason(error):
            return True
        name = error.type if is_host() and isinstance(error, StepFailed) else type(error).__name__
        name = name.rpartition(".")[2]
        return name in _BUGS or (name in _MISUSES and not handler.gets_unchecked_values)


def deliver_to_handler(activation: Activation, arrival: OpResult) -> bool:
    """Give a signal to its handler, live or on replay. Return False for any other outcome."""
    machine, handlers = activation.machine, activation.signal_handlers
    if machine.history is not None:
        call = machine.history.scheduled[arrival.position]
        if not isinstance(call, Scheduled) or not is_handled_signal(call):
            return False
        if handlers is None or call.name not in handlers.by_name:
            machine.mismatch = without_handler(machine.facts, call)
            return True
    assert handlers is not None, "the engine has found the handler"
    handlers.start(arrival)
    if machine.mismatch is None:
        activation.run_turn()
    return True


def _accepts(function: Callable[..., object], *arguments: object) -> bool:
    try:
        inspect.signature(function).bind(*arguments)
    except TypeError:
        return False
    except ValueError:
        return True  # A builtin without a signature.
    return True


def _age(signal: SignalReceived) -> int:
    return signal.number


async def _awaited(result: Awaitable[object]) -> object:
    return await result
