"""The workflow's side of updates: register handlers, validate inputs, and run the handlers.

An accepted update is an operation that the engine begins instead of the code. It takes the run's
next position and a turn of its own, in which its handler starts as a task (UP-1). The turn in which
the handler ends records the result. Registering a handler records nothing.
"""

import inspect
import weakref
from collections.abc import Awaitable, Callable
from contextvars import Context as VarContext
from functools import partial
from typing import Any, Generic, TypeVar, overload

from fusee.base.diagnostics.entry import Finding
from fusee.base.errors import (
    DecodeError,
    ReadOnlyViolation,
    Reject,
    UpdateRejected,
    WorkflowCancelled,
)
from fusee.base.exits import pass_on_exit
from fusee.base.run_rules import call_at_level
from fusee.journal.texts import undone_update, without_handler
from fusee.record.kinds import Completed, OpKind, Outcome, Scheduled
from fusee.sdk.ops.continue_as_new import IN_HANDLER
from fusee.sdk.ops.read_values import payload_to_read, record_value
from fusee.sdk.ops.repeated_updates import Repetitions
from fusee.sdk.ops.untyped_inputs import refuse_mismatch, warn_of_mismatch
from fusee.values.codec.plan import JsonSource
from fusee.values.failure.encode import encode_failure
from fusee.values.failure.recorded import repr_of, text_of
from fusee.values.main_module import replayed_module
lazy from fusee.loop.tasks import WorkflowTask
lazy from fusee.sdk.activation import Activation
lazy from fusee.sdk.messages import Update
lazy from fusee.values.codec.payload import Codec

I = TypeVar("I")  # noqa: E741 - input, as in the documentation
O = TypeVar("O")  # noqa: E741 - output
R = TypeVar("R")

_IN_VALIDATOR = "the validator of an update: a validator reads, it changes nothing"


class UpdateHandler(Generic[I, R]):
    """A registered handler of an update, as `@ctx.on_update(...)` returns it.

    Calling it calls the decorated function directly, without the validator.
    """

    def __init__(self, update: Update[Any, Any], function: Callable[..., R]) -> None:
        self._update = update
        self._function = function
        self._validator: Callable[..., object] | None = None

    @overload
    def __call__(self: UpdateHandler[None, R], /) -> R: ...
    @overload
    def __call__(self, value: I, /) -> R: ...
    def __call__(self, *args: Any) -> R:
        """Call the decorated function."""
        return self._function(*args)

    @overload
    def validator(
        self: UpdateHandler[None, R], check: Callable[[], None], /
    ) -> Callable[[], None]: ...
    @overload
    def validator(self, check: Callable[[I], None], /) -> Callable[[I], None]: ...
    def validator(self, check: Callable[..., None], /) -> Callable[..., None]:
        """Register a function that may refuse the update before anything is recorded.

        Use it as a decorator: `@add.validator`. The function is a plain `def` that takes the
        update's input and changes nothing. It refuses the update by raising `Reject` or any other
        exception. It is not called on replay.

        Args:
            check: The validator.

        Raises:
            TypeError: If the function is async.
        """
        if inspect.iscoroutinefunction(check):
            raise TypeError(
                f"the validator of {self._update!r} is async; a validator decides at once: use def"
            )
        self._validator = check
        return check


class UpdateDecorator(Generic[I, O]):
    """The decorator that `ctx.on_update` returns."""

    def __init__(self, updates: Updates, update: Update[Any, Any]) -> None:
        self._updates = updates
        self._update = update

    @overload
    def __call__(
        self: UpdateDecorator[None, O], handler: Callable[[], Awaitable[O]], /
    ) -> UpdateHandler[None, Awaitable[O]]: ...
    @overload
    def __call__(
        self: UpdateDecorator[None, O], handler: Callable[[], O], /
    ) -> UpdateHandler[None, O]: ...
    @overload
    def __call__(
        self, handler: Callable[[I], Awaitable[O]], /
    ) -> UpdateHandler[I, Awaitable[O]]: ...
    @overload
    def __call__(self, handler: Callable[[I], O], /) -> UpdateHandler[I, O]: ...
    def __call__(self, handler: Callable[..., Any], /) -> UpdateHandler[Any, Any]:
        """Register the handler, in place of any earlier one for the same update."""
        registered = UpdateHandler[Any, Any](self._update, handler)
        self._updates.handlers[self._update.name] = registered
        return registered


class Updates:
    """The update handlers of one loaded run. Implements `engine.program.UpdateHandlers`."""

    def __init__(self, activation: Activation, variables: VarContext, module: str) -> None:
        self._activation: Activation = weakref.proxy(activation)  # It refers to this object.
        self._variables = variables
        self._module = module
        self._repetitions = Repetitions()
        self.handlers: dict[str, UpdateHandler[Any, Any]] = {}
        self.running: dict[int, WorkflowTask[bytes]] = {}
        """The tasks of the handlers that have not ended, by the position of their update."""
        self.is_finishing = False
        """Whether the main task has ended. The run then accepts no more updates."""
        self.is_deferring = False
        """Whether the code has called `ctx.defer_updates` (UP-10)."""
        self._cancel_causes: dict[int, BaseException] = {}
        """Why Fusee has cancelled a running handler, by position."""

    def close(self) -> None:
        """Drop all handlers, because the run's code has left memory."""
        self.handlers.clear()
        self.running.clear()

    # ------------------------------------------------------------ driven by the engine

    def names(self) -> list[str]:
        """Return the names of the updates that have a handler."""
        return sorted(self.handlers)

    def input_codec(self, name: str) -> Codec | None:
        """Return the codec of an update's input, if the update has a handler."""
        handler = self.handlers.get(name)
        return None if handler is None else handler._update.codecs[0]  # pyright: ignore[reportPrivateUsage]

    def validate(self, name: str, payload: bytes) -> Exception | None:
        """Return the error that refuses an update, or None if the run may accept it (UP-2)."""
        return call_at_level(self._activation.rules.level, self._validate, name, payload)

    def accept(self, name: str, update_id: str, payload: bytes) -> None:
        """Record a validated update, and run its handler until the code waits again."""
        call_at_level(self._activation.rules.level, self._accept, name, update_id, payload)

    def _validate(self, name: str, payload: bytes) -> Exception | None:
        handler, queries = self.handlers[name], self._activation.queries
        codec, function = handler._update.codecs[0], handler._function  # pyright: ignore[reportPrivateUsage]
        try:
            value = codec.decode(payload)
            if codec.annotation is Any:
                refuse_mismatch(self._activation.machine.policy, "update", name, function, value)
        except DecodeError as error:
            return error
        check = handler._validator  # pyright: ignore[reportPrivateUsage]
        if check is None:
            return None
        try:
            queries.call_read_only(check, _arguments(check, value), _IN_VALIDATOR)
        except ReadOnlyViolation as violation:
            return violation
        except BaseException as error:
            pass_on_exit(error)
            text = text_of(error) if isinstance(error, Reject) else repr_of(error)
            rejected = UpdateRejected(text, type(error).__name__)
            rejected.__cause__ = error
            return rejected
        if queries.spoiled:
            return ReadOnlyViolation(
                f"the validator of update {name!r} woke code of its run, or cancelled something;"
                " the update was refused, and the run was taken back to its recorded state"
            )
        return None

    def _accept(self, name: str, update_id: str, payload: bytes) -> None:
        if self.start(name, update_id, payload):
            self._activation.run_turn()

    # ------------------------------------------------------------ driven by the activation

    def start(self, name: str, update_id: str, payload: bytes) -> bool:
        """Give an update its position and create its handler's task, live or on replay.

        Returns False, and sets `Machine.mismatch`, if that is impossible.
        """
        machine, handler = self._activation.machine, self.handlers[name]
        codec = handler._update.codecs[0]  # pyright: ignore[reportPrivateUsage]
        try:
            value = self._decode_accepted(
                codec, payload_to_read(machine, machine.next_position, payload)
            )
        except DecodeError as error:
            machine.mismatch = DecodeError(
                f"the journal recorded an input of update '{name}' that no longer fits: {error}"
            )
            return False
        position = machine.schedule(OpKind.UPDATE, name, payload, 0, 0, update_id)
        if position is None:
            return False
        record_value(machine, position, codec, payload, value)
        if codec.annotation is Any and not self._activation.is_replaying():
            warn_of_mismatch(self._activation.run_log, "update", name, handler._function, value)  # pyright: ignore[reportPrivateUsage]
        variables = self._variables.copy()
        variables.run(IN_HANDLER.set, "update")
        if not update_id:
            self._repetitions.note(self._activation, name, payload, variables)
        task = self.running[position] = self._activation.loop.create_task(
            self._call(handler, value), name=f"update {name}", context=variables
        )
        recorded = machine.recorded_immediate(position)
        task.add_done_callback(partial(self._record_end, position, recorded), context=variables)
        return True

    async def _call(self, handler: UpdateHandler[Any, Any], value: Any) -> bytes:
        """Call a handler, and encode its result before other code can change it."""
        result = handler._function(*_arguments(handler._function, value))  # pyright: ignore[reportPrivateUsage]
        if inspect.isawaitable(result):
            result = await result
        self._activation.withdraw_continuation(result)
        return handler._update.codecs[1].encode(result)  # pyright: ignore[reportPrivateUsage]

    def _decode_accepted(self, codec: Codec, payload: bytes) -> Any:
        token = replayed_module.set(self._module)
        try:
            value = codec.decode(payload)
            return codec.review(value, payload) if self._activation.machine.replaying else value
        except DecodeError:
            # Plain JSON from an operator may have met a constraint that depends on the clock.
            return codec.decode_from(JsonSource.DELIVERED_SIGNAL, payload)
        finally:
            replayed_module.reset(token)

    def _record_end(
        self, position: int, recorded: Completed | None, task: WorkflowTask[bytes]
    ) -> None:
        """Record the outcome of a handler, unless the journal already has one (J-10)."""
        error = None if task.cancelled() else task.exception()
        if self.running.pop(position, None) is None:
            return  # The run has left memory.
        activation = self._activation
        machine, cause = activation.machine, self._cancel_causes.pop(position, None)
        if activation.loop.evicting or machine.mismatch is not None:
            return
        if task.cancelled():
            error = cause or WorkflowCancelled("the workflow's own code cancelled the handler")
        if recorded is None:
            if error is None:
                recorded = Completed(position, Outcome.VALUE, machine.now_us, task.result())
            else:
                failure = call_at_level(self._activation.rules.level, encode_failure, error)
                recorded = Completed(position, Outcome.FAILURE, machine.now_us, failure)
            machine.out.append(recorded)
        elif (error is None) != (recorded.outcome == Outcome.VALUE):
            self._report_other_end(position, error)
        machine.size_bytes += len(recorded.payload)

    def _report_other_end(self, position: int, error: BaseException | None) -> None:
        """Hold the run if an update no longer succeeds. Warn if it no longer fails."""
        activation = self._activation
        machine, history = activation.machine, activation.machine.history
        holds = machine.rules.holds_undone_updates
        if error is not None and history is not None and holds:
            machine.mismatch = undone_update(machine.facts, history.scheduled[position], error)
            return
        now, before = ("succeeds", "failed") if error is None else ("fails", "succeeded")
        text = (
            f"run {activation.run_state.key}: on replay, the update at position {position} {now},"
            f" but its caller was told that it {before}; check the state of this run"
        )
        activation.take_finding(Finding("update-differs-on-replay", text, position))

    def cancel_handlers(self, cause: BaseException) -> None:
        """Cancel each running handler once. Its caller gets `cause` unless it still returns."""
        for position, task in self.running.items():
            if position not in self._cancel_causes:
                self._cancel_causes[position] = cause
                task.cancel(text_of(cause))

    def drain(self, cause: BaseException | None) -> None:
        """Note that the main task has ended. The run then waits until no handler is running.

        If the task did not return, `cause` says why, and the handlers are cancelled first.
        """
        self.is_finishing = True
        if cause is not None and self.running:
            self.cancel_handlers(cause)
            self._activation.loop.turn()


def replay_update(activation: Activation, position: int) -> bool:
    """Replay the update that the journal has at a position. Return False if it has none there."""
    machine, updates = activation.machine, activation.updates
    history = machine.history
    record = None if history is None else history.scheduled[position]
    if history is None or not isinstance(record, Scheduled) or record.op != OpKind.UPDATE:
        return False
    if updates is None or record.name not in updates.handlers:
        machine.mismatch = without_handler(machine.facts, record)
    elif updates.start(record.name, record.target, record.input):
        activation.run_turn()
    return True


def _arguments(function: Callable[..., Any], value: Any) -> tuple[Any, ...]:
    """Return the arguments for a handler or validator. It may omit the parameter for None."""
    if value is None and not inspect.signature(function).parameters:
        return ()
    return (value,)
