"""The workflow's side of children, and of the other messages that go through a run's outbox.

Each call records everything that its delivery needs, so the engine delivers it without the code.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any, Literal, cast, get_args, overload

import msgspec

from fusee.api.run_options import RunOptions
from fusee.base.checksum import hash128
from fusee.base.errors import PayloadMismatch, WorkflowFailed
from fusee.base.limits import ID_BYTES_MAX
from fusee.base.names import check_id, check_name
from fusee.base.run_rules import FIRST_LEVELS, call_at_level
from fusee.engine.turns.accepted_inputs import mark_unchecked
from fusee.record.attributes import Attributes, changed
from fusee.record.kinds import (
    RETENTION_S,
    SCHEDULED_REUSE_GIVEN,
    ChildScheduled,
    ClosePolicy,
    MessageScheduled,
    OpKind,
    Outcome,
    Scheduled,
)
from fusee.sdk.messages import SignalSender, signal_of
from fusee.sdk.op import Op
from fusee.sdk.ops.later_calls import check_later_call
from fusee.sdk.ops.search import SearchChange, check_count, collect
from fusee.values.failure.recorded import summary_of
lazy from fusee.engine.program import OpResult
lazy from fusee.engine.steps.step_options import OnCancel
lazy from fusee.journal.machine import Machine
lazy from fusee.sdk.activation import Activation
lazy from fusee.sdk.queues import Queue, with_queue
lazy from fusee.sdk.retry import Duration
lazy from fusee.sdk.workflow import Workflow

ClosePolicyName = Literal["terminate", "cancel", "abandon"]
OnConflict = Literal["fail", "use_existing", "terminate_existing"]
Reuse = Literal["allow_failed_only", "allow", "reject"]
_REASON_CHARACTERS_MAX = 256
_KEPT_ID_BYTES = 64
"""How much of its parent's ID a shortened default ID begins with. Replays depend on it."""
_POLICIES = {name: ClosePolicy[name.upper()] for name in get_args(ClosePolicyName)}


class ChildOptions(msgspec.Struct, frozen=True):
    """The options of `ctx.options` as children use them."""

    close_policy: ClosePolicyName | None = None
    on_conflict: OnConflict = "fail"
    reuse: Reuse | None = None
    version: str | None = None
    attributes: Attributes = {}
    on_cancel: OnCancel = "wait"
    run: RunOptions = RunOptions()
    passed_version: str | None = None
    """For a workflow that is given by name, the version of the function that stood for it."""

    def updated(
        self,
        close_policy: ClosePolicyName | None,
        on_conflict: OnConflict | None,
        reuse: Reuse | None,
        version: str | None,
        search: Iterable[SearchChange] | None,
        on_cancel: OnCancel | None,
        timeout: Duration | None,
        delay: Duration | None,
        memo: Mapping[str, Any] | None,
    ) -> ChildOptions:
        """Return a copy with the given options replaced. Raises `ValueError` for a bad one."""
        given = close_policy, on_conflict, reuse, version, search, on_cancel, timeout, delay, memo
        if given.count(None) == len(given):
            return self
        for name, value, allowed in (
            ("close_policy", close_policy, get_args(ClosePolicyName)),
            ("on_conflict", on_conflict, get_args(OnConflict)),
            ("reuse", reuse, get_args(Reuse)),
        ):
            if value is not None and value not in allowed:
                raise ValueError(f"{name}={value!r}: one of {', '.join(map(repr, allowed))}")
        return ChildOptions(
            close_policy or self.close_policy,
            on_conflict or self.on_conflict,
            reuse or self.reuse,
            self.version if version is None else check_name(version, what="version"),
            check_count(changed(self.attributes, collect(search or ()))),
            on_cancel or self.on_cancel,
            self.run.updated(delay=delay, timeout=timeout, memo=memo),
        )

    def queued(
        self, queue: Queue | str | None, priority: int | None, queue_timeout: Duration | None
    ) -> ChildOptions:
        """Like `updated`, for the options of a queue."""
        run = with_queue(self.run, queue, priority, queue_timeout)
        return msgspec.structs.replace(self, run=run)

    def debounced(
        self,
        debounce: Duration | None,
        debounce_max: Duration | None,
        close_policy: ClosePolicyName | None,
    ) -> ChildOptions:
        """Like `updated`, for a debounce. Call it last, with the `close_policy` that was given."""
        run = self.run.debounced(debounce, debounce_max)
        run.check_policy(self.on_conflict, self.reuse)
        if close_policy == "terminate" or self.close_policy == "cancel":
            raise ValueError(
                "a debounced run is shared by all who start its ID, so no close_policy applies to"
                " it; leave that out, and stop the run with ctx.external(id).cancel()"
            )
        return msgspec.structs.replace(self, run=run, close_policy="abandon")


NO_CHILD_OPTIONS = ChildOptions()


class Child[R](Op[R]):
    """The handle of a child workflow, as `ctx.child` returns it. Await it for the child's result.

    Awaiting it raises `WorkflowFailed`, `WorkflowCancelled`, `WorkflowTerminated` or
    `WorkflowTimedOut` if the child did not complete, or the error for which its start was refused.

    Attributes:
        id: The child's workflow ID.
    """

    __slots__ = ("_names_policy", "id", "on_cancel")

    id: str
    on_cancel: OnCancel
    _names_policy: bool

    @property
    def _activation(self) -> Activation:
        return cast("Activation", self.owner)

    def started(self) -> Op[None]:
        """Wait until the child has been started, without waiting for its result.

        Returns:
            A handle. Awaiting it raises the error for which the start was refused, if it was.
        """
        name = f"start of {self.id}"
        activation = self._activation
        position = activation.schedule_call(OpKind.SEND, name, b"", target=self.id)
        _record_message(activation, OpKind.SEND, name, self.id, position, "", self.position, "")
        start = _Start(activation, OpKind.SEND, position, name)
        start.child = self
        activation.pending[position] = start
        return start

    @overload
    def signal(self, signal: SignalSender[None], /) -> Op[None]: ...
    @overload
    def signal[T](self, signal: SignalSender[T], value: T, /) -> Op[None]: ...
    @overload
    def signal(self, signal: str, value: Any = None, /) -> Op[None]: ...
    def signal(self, signal: SignalSender[Any] | str, value: Any = None, /) -> Op[None]:
        """Send a signal to the child. You may call this right after `ctx.child`.

        Args:
            signal: A `Signal`, or its name.
            value: The signal's value.

        Returns:
            A handle. Awaiting it raises `WorkflowFinished` or `Backlogged` if the child could not
            take the signal, or the error for which its start was refused.
        """
        typed = signal_of(signal)
        return send_signal(
            self._activation, self.id, typed.name, typed.encode(value), self.position
        )

    def cancel(self, msg: Any | None = None) -> bool:
        """Ask the child to cancel. Code that awaits this handle gets `CancelledError` at once.

        The parent does not end before the child has, unless `ctx.options(on_cancel=...)` says
        otherwise. Await `outcome()` to learn how the child ended. Cancelling a task that awaits the
        child has the same effect as this call.

        Args:
            msg: The reason, which the child gets as the message of its `CancelledError`.

        Returns:
            False if the child's result was already there or it was cancelled before, else True.
        """
        if not super().cancel(msg):
            return False
        activation = self._activation
        activation.cancelled_children += self.on_cancel == "wait"
        if self.on_cancel == "abandon":
            return True
        machine = activation.machine
        if activation.loop.evicting or machine.mismatch is not None or activation.is_in_query:
            return True
        # The engine also cancels tasks between turns, so this bypasses the check for a turn.
        position = machine.schedule(OpKind.CANCEL, self.id, b"", target=self.id)
        if position is not None:
            reason = msg if isinstance(msg, str) else ""
            _add_message(
                activation, OpKind.CANCEL, self.id, self.id, position, "", self.position, reason
            )
        return True

    def arrive(self, arrival: OpResult) -> None:
        """Complete the handle with the child's end."""
        self._activation.cancelled_children -= self.cancel_requested and self.on_cancel == "wait"
        super().arrive(arrival)

    def _read(self, arrival: OpResult) -> tuple[bool, Any]:
        """Return the outcome. A child's own exception is the cause of a `WorkflowFailed`."""
        failed, error = super()._read(arrival)
        if not arrival.number:
            return failed, error
        failure = WorkflowFailed(f"run {self.id}/{arrival.number} failed: {summary_of(error)}")
        failure.__cause__ = error
        return True, failure


class _Start(Op[None]):
    """The handle of `Child.started`."""

    __slots__ = ("child",)

    child: Child[Any]

    def arrive(self, arrival: OpResult) -> None:
        """Take over a refusal, so that asyncio does not log it as the child's unseen error."""
        super().arrive(arrival)
        child = self.child
        del self.child
        if arrival.outcome is not Outcome.FAILURE or self.cancelled():
            return
        if child.done() and not child.cancelled():
            child.exception()


def is_workflow(value: object) -> bool:
    """Return whether a value is a `Workflow`. That class imports this module, through `Context`."""
    return hasattr(type(value), "_is_fusee_workflow")


def _new_record(machine: Machine, position: int) -> Scheduled | None:
    """Remove and return the record of the call just made; None if the journal already had it."""
    machine.uses_outbox = True
    record = machine.out[-1] if machine.out else None
    if type(record) is not Scheduled or record.position != position:
        return None
    machine.out.pop()
    return record


def _recorded_call(machine: Machine) -> ChildScheduled | None:
    """Return the journal's record at the next position if it is the call of a child."""
    history = machine.history
    record = None if history is None else history.scheduled.get(machine.next_call)
    return record if isinstance(record, ChildScheduled) else None


def default_child_id(activation: Activation) -> str:
    """Return an ID for the next child that no other call of any run produces."""
    machine = activation.machine
    recorded = _recorded_call(machine)
    origin = machine.facts.ordinal if recorded is None else recorded.origin
    parent, call = machine.facts.workflow_id, f":{origin}:{machine.next_call}"
    data = parent.encode()
    is_too_long = len(data) + len(call) > ID_BYTES_MAX
    # An older run may have caught the refusal of such an ID (CH-10).
    if is_too_long and activation.rules.shortens_child_ids:
        parent = f"{data[:_KEPT_ID_BYTES].decode(errors='ignore')}~{hash128(data).hex()}"
    return parent + call


def call_child[R](
    activation: Activation,
    workflow: Workflow[Any, R],
    workflow_id: str,
    call: tuple[tuple[Any, ...], dict[str, Any]] | None,
    options: ChildOptions,
) -> Child[R]:
    """Record the start of a child. Without `call`, the arguments, look up an earlier child."""
    if not is_workflow(workflow):
        raise TypeError(f"a child is a function decorated with @fusee.workflow, not {workflow!r}")
    check_id(workflow_id)
    encode: Callable[[Workflow[Any, Any] | None], bytes] | None = None
    if call is not None:
        encode = partial(_child_input, activation.machine, workflow, call)
    handle_type: type[Child[R]] = Child
    return record_child(activation, handle_type, workflow, workflow_id, encode, options)


def _child_input(
    machine: Machine,
    passed: Workflow[Any, Any],
    call: tuple[tuple[Any, ...], dict[str, Any]],
    registered: Workflow[Any, Any] | None,
) -> bytes:
    """Return the checked input of a child. A validator does not refuse a recorded start."""
    signature = (registered or passed).signature
    try:
        return signature.check(*call)
    except PayloadMismatch:
        recorded = _recorded_call(machine)
        if recorded is None or recorded.input != signature.unvalidated_call(*call):
            raise
        return recorded.input


def record_child[C: "Child[Any]"](
    activation: Activation,
    handle_type: type[C],
    workflow: Workflow[Any, Any] | str,
    workflow_id: str,
    encode: Callable[[Workflow[Any, Any] | None], bytes] | None,
    options: ChildOptions,
) -> C:
    """Record the start of a child, or without `encode` a look-up, and return its handle.

    `encode` gets the registered workflow, if there is one, and returns the child's input.
    """
    machine, services = activation.machine, activation.services
    recorded = _recorded_call(machine)
    version = options.version if recorded is None else recorded.version
    workflow_name = workflow if isinstance(workflow, str) else workflow.name
    passed = options.passed_version if isinstance(workflow, str) else workflow.version
    registered = services.find_workflow(workflow_name, version, passed)
    if recorded is None and services.is_worker():
        # The child starts even if this worker lacks its code, and waits for one with it (SV-19).
        own = None if registered is None else registered.version
        if remote := services.remote_versions.choose(workflow_name, version, passed, own):
            version, registered = remote, None
        elif registered is None:
            version = version or passed
    code = registered or (None if isinstance(workflow, str) else workflow)
    # The input belongs to a new run, so it keeps the details that this run's level may lose.
    level = max(activation.rules.level, FIRST_LEVELS["stores_exact_values"])
    data = b"" if encode is None else call_at_level(level, encode, registered)
    check_later_call(activation, "a child workflow")
    name = f"{workflow_name} as {workflow_id}"
    position = activation.schedule_call(OpKind.CHILD, name, data, target=workflow_id)
    if (plain := _new_record(machine, position)) is not None:
        run = (
            options.run
            if code is None or code.queue is None
            else code.queue._as_default(options.run)  # pyright: ignore[reportPrivateUsage]
        )
        times = run.record(plain.at_us)
        retention_s = RETENTION_S if code is None else code.retention_s
        if registered is None and version:
            remote_s = services.remote_versions.retention_s(workflow_name, version)
            retention_s = retention_s if remote_s is None else remote_s
        is_new_run = activation.rules.restarts_children
        is_reuse_given = is_new_run and options.reuse == "allow_failed_only"
        machine.out.append(
            ChildScheduled(
                position,
                OpKind.CHILD,
                name,
                plain.at_us,
                data,
                flags=SCHEDULED_REUSE_GIVEN if is_reuse_given else 0,
                target=workflow_id,
                origin=machine.facts.ordinal,
                workflow=workflow_name,
                version=(version or "") if registered is None else registered.version,
                is_registered=registered is not None or (bool(version) and services.is_worker()),
                is_lookup=encode is None,
                python=services.python,
                retention_s=retention_s,
                close_policy=_POLICIES[options.close_policy or "terminate"],
                on_conflict=options.on_conflict,
                reuse=options.reuse or "allow_failed_only",
                attributes=options.attributes,
                start_us=times.start_us,
                deadline_us=times.deadline_us,
                grace_us=times.grace_us,
                memo=times.memo,
                queue=run.queue,
                debounce_us=run.debounce_us,
                debounce_max_us=run.debounce_max_us,
            )
        )
        if registered is None and code is not None and encode is not None and services.is_worker():
            mark_unchecked(machine, position)
    codec = None if code is None else code.signature.result_codec
    child = handle_type(activation, OpKind.CHILD, position, name, codec)
    child.id = workflow_id if recorded is None else recorded.target  # A fork has another ID.
    child.on_cancel = options.on_cancel
    child._names_policy = options.close_policy is not None  # pyright: ignore[reportPrivateUsage]
    activation.pending[position] = child
    return child


def send_signal(
    activation: Activation, target_id: str, signal: str, payload: bytes, child: int = 0
) -> Op[None]:
    """Record a signal that goes through the outbox, after the run's earlier messages."""
    name = f"{signal} to {target_id}"
    return send_message(
        activation, OpKind.SEND, name, target_id, payload=payload, signal=signal, child=child
    )


def send_cancel(activation: Activation, target_id: str, reason: str) -> Op[None]:
    """Record a request to cancel the open run of an ID."""
    if not isinstance(reason, str):  # pyright: ignore[reportUnnecessaryIsInstance]
        raise TypeError(f"reason={reason!r}: pass a str")
    check_later_call(activation, "cancelling another run")
    return send_message(activation, OpKind.CANCEL, target_id, target_id, reason=reason)


def send_message(
    activation: Activation,
    kind: OpKind,
    name: str,
    target_id: str,
    *,
    payload: bytes = b"",
    signal: str = "",
    child: int = 0,
    reason: str = "",
    terminates: bool = False,
) -> Op[None]:
    """Record a message for the outbox, and return the handle of its receipt."""
    position = activation.schedule_call(kind, name, payload, target=target_id)
    return _add_message(
        activation, kind, name, target_id, position, signal, child, reason, terminates
    )


def _add_message(
    activation: Activation,
    kind: OpKind,
    name: str,
    target_id: str,
    position: int,
    signal: str,
    child: int,
    reason: str,
    terminates: bool = False,
) -> Op[None]:
    _record_message(activation, kind, name, target_id, position, signal, child, reason, terminates)
    op: Op[None] = Op(activation, kind, position, name)
    activation.pending[position] = op
    return op


def _record_message(
    activation: Activation,
    kind: OpKind,
    name: str,
    target_id: str,
    position: int,
    signal: str,
    child: int,
    reason: str,
    terminates: bool = False,
) -> None:
    machine = activation.machine
    if (plain := _new_record(machine, position)) is not None:
        machine.out.append(
            MessageScheduled(
                position,
                kind,
                name,
                plain.at_us,
                plain.input,
                target=target_id,
                origin=machine.facts.ordinal,
                signal=signal,
                child=child,
                reason=reason[:_REASON_CHARACTERS_MAX].encode(errors="replace").decode(),
                terminates=terminates,
            )
        )
