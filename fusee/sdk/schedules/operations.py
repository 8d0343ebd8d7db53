"""The journaled operations of a schedule. It reaches other runs only through its outbox."""

from collections.abc import Callable
from typing import Any

import msgspec

from fusee.api.run_options import RunOptions
from fusee.base.errors import (
    Backlogged,
    FuseeError,
    PayloadError,
    PayloadMismatch,
    StepFailed,
    WorkflowCancelled,
    WorkflowTerminated,
    WorkflowTimedOut,
)
from fusee.base.language import open_option
from fusee.engine.turns.accepted_inputs import Refusal
from fusee.loop.evict import Evicted
from fusee.record.attributes import Attribute, AttributeKind, changed
from fusee.record.kinds import Drawn, OpKind, Outcome, with_child_headers
from fusee.record.schedules import SCHEDULE
from fusee.sdk.ops.children import Child, ChildOptions, record_child, send_message
from fusee.sdk.schedules.messages import BadInput, NoWorkflow, UncheckedInput
from fusee.sdk.workflow import name_bare_argument
from fusee.values.failure.encode import decode_failure
from fusee.values.failure.recorded import text_of
lazy from fusee.engine.program import OpResult
lazy from fusee.sdk.activation import Activation
lazy from fusee.sdk.op import Op
lazy from fusee.sdk.schedules.state import Definition, State

ERROR_CHARS_MAX = 1_000
STILL_OPEN = "open"
"""The status of a run that is open, but has too many waiters to take another."""
_STATUSES: dict[type, str] = {
    WorkflowCancelled: "cancelled",
    WorkflowTerminated: "terminated",
    WorkflowTimedOut: "timed_out",
    Backlogged: STILL_OPEN,
}
_LEVEL_5_PATCH = "level-5"


def enters_level_5(activation: Activation) -> bool:
    """Return whether a schedule has the rules of format level 5 from this turn on (SC-3).

    A run that began below that level records a patch in its first live turn after the upgrade.
    """
    machine = activation.machine
    if activation.rules.has_backfill_lane:
        return True
    history = machine.history
    is_due = history is None or history.has_patch(machine.next_position, _LEVEL_5_PATCH)
    return is_due and activation.patches.is_applied(_LEVEL_5_PATCH)


def is_replayed(activation: Activation) -> bool:
    """Return whether the journal has the next operation already."""
    machine = activation.machine
    return machine.history is not None and machine.next_position in machine.history.scheduled


def recorded[T](activation: Activation, result_type: type[T], compute: Callable[[], T]) -> T:
    """Call a function and record its result. A replay takes the record and makes no call (SC-2)."""
    machine = activation.machine
    position = machine.next_position
    value = b"" if is_replayed(activation) else msgspec.json.encode(compute())
    record = activation.immediate(Drawn(position, OpKind.SCHEDULE_PLAN, machine.now_us, value))
    if record is None:
        raise Evicted
    return msgspec.json.decode(record.value, type=result_type)


def record_event(activation: Activation, event: str, count: int) -> None:
    """Record that runs were started or missed. The metrics count these records (SC-7)."""
    machine, value = activation.machine, msgspec.json.encode({event: count})
    activation.immediate(Drawn(machine.next_position, OpKind.SCHEDULE_EVENT, machine.now_us, value))


def checked_input(activation: Activation, definition: Definition, *, is_plain_json: bool) -> bytes:
    """Return the input of a definition as a run records it. Raises `NoWorkflow` or `BadInput`."""
    name, version, data = definition.workflow, definition.version, definition.input
    services, passed = activation.services, definition.passed_version
    workflow = services.find_workflow(name, version, passed)
    own = None if workflow is None else workflow.version
    if services.remote_versions.choose(name, version, passed, own) is not None:
        if is_plain_json:
            raise UncheckedInput(f"only another worker has {name!r}; use a newer `fusee` command")
        return data  # Its sender has checked it against the workflow's function.
    if workflow is None:
        raise NoWorkflow(
            f"no workflow '{name}{f'@{version}' if version else ''}' is registered: pass it to"
            f" {open_option('workflows')}"
        )
    try:
        if not is_plain_json:
            workflow.signature.decode_call(data)
            return data
        return workflow.signature.check_json(name_bare_argument(workflow, data))
    except (PayloadError, PayloadMismatch) as error:
        raise BadInput(str(error)) from None


def refusal_of_input(activation: Activation, state: State) -> Refusal | None:
    """Return why the workflow of an active schedule cannot decode its input, if that is so."""
    definition = state.definition
    if definition is None or state.is_paused or (state.next_s is None and not state.waiting):
        return None
    find = activation.services.find_workflow
    workflow = find(definition.workflow, definition.version, definition.passed_version)
    if workflow is None:
        return None
    try:
        workflow.signature.check_stored(definition.input)
    except PayloadError as error:
        # `put` has checked the input. But the serving build may already fail to start its runs.
        has_failed = f"of {workflow.signature.where}" in state.start_error
        return Refusal(f"the schedule can start no run: {text_of(error)}", not has_failed)
    return None


class RunEnd(msgspec.Struct, frozen=True):
    """How a run has ended. The status is "" if it was never started or is gone."""

    status: str
    result: bytes = b""
    error: str = ""


class ScheduledRun(Child[RunEnd]):
    """The handle of a run of a schedule. Its result needs none of the user's types."""

    __slots__ = ()

    def _read(self, arrival: OpResult) -> tuple[bool, Any]:
        if arrival.outcome is not Outcome.FAILURE:
            return False, RunEnd("completed", arrival.payload)
        error = decode_failure(arrival.payload)
        name = error.type if isinstance(error, StepFailed) and error.type else type(error).__name__
        text = f"{name}: {text_of(error)}"[:ERROR_CHARS_MAX].encode(errors="replace").decode()
        # The status must not depend on which of the user's exception classes are imported.
        status = "failed" if arrival.number else _STATUSES.get(type(error), "")
        return False, RunEnd(status, error=text)


def start_run(
    activation: Activation, name: str, run_id: str, definition: Definition, memo: bytes
) -> ScheduledRun:
    """Start a run of the schedule `name`. The run outlives the schedule."""
    attributes = changed(definition.attributes, {SCHEDULE: Attribute(AttributeKind.TEXT, name)})
    memo = with_child_headers(memo, definition.headers)
    options = ChildOptions(
        close_policy="abandon",
        reuse="reject",
        version=definition.version,
        passed_version=definition.passed_version,
        attributes=attributes,
        run=RunOptions(timeout_us=definition.timeout_us, memo=memo, queue=definition.queue),
    )
    workflow, data = definition.workflow, definition.input
    return record_child(activation, ScheduledRun, workflow, run_id, lambda _: data, options)


def watch_run(activation: Activation, workflow: str, run_id: str) -> ScheduledRun:
    """Wait for the end of a run that an earlier run of the schedule has started."""
    options = ChildOptions(close_policy="abandon")
    return record_child(activation, ScheduledRun, workflow, run_id, None, options)


def stop_run(activation: Activation, run_id: str, reason: str, *, terminates: bool) -> None:
    """Cancel or terminate a run. It is no error if the run has ended meanwhile."""
    receipt = send_message(
        activation, OpKind.CANCEL, run_id, run_id, reason=reason, terminates=terminates
    )
    receipt.add_done_callback(lambda done: done.cancelled() or done.exception())


async def refusal_of(started: Op[None]) -> FuseeError | None:
    """Wait for the receipt of a start, and return the error for which it was refused, if any."""
    try:
        await started
    except FuseeError as error:
        return error
    return None
