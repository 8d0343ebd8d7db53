"""Deliver the messages that the code of an open run has recorded: starts, signals, cancellations.

The receiver's record and the sender's receipt share one ticket, so a message takes effect exactly
once (OB-2). A refusal is a receipt too: it becomes the outcome of the operation.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.checksum import hash128
from fusee.base.errors import (
    AlreadyFinished,
    AlreadyRunning,
    Backlogged,
    ChildLimitExceeded,
    DecodeError,
    FuseeError,
    KeyMissing,
    RunNotFound,
    StepCancelled,
    UnknownWorkflow,
    WorkflowFinished,
)
from fusee.base.limits import CHILD_ID_BYTES_MAX, MIB, WAITERS_MAX
from fusee.base.version import __version__
from fusee.engine.commands.cancel import begin_cancel, finish_cancel
from fusee.engine.commands.start import StartPolicy, start
from fusee.engine.commands.terminate import begin_termination, finish_termination
from fusee.engine.core import WARNING
from fusee.engine.encryption import check_readable
from fusee.engine.lookup import CommandRefusal, find_open, not_found
from fusee.engine.ops.wait import next_signal, offer, signals_of
from fusee.engine.outbox.closing import current_run, is_parent, settle
from fusee.engine.outbox.links import links_of
from fusee.engine.outbox.results import note_recorded, receipt, record_in, refusal, result_of
from fusee.engine.run_state import RunState
from fusee.journal.links import Links
from fusee.record.kinds import (
    ChildScheduled,
    ChildStarted,
    ClosePolicy,
    Completed,
    Configured,
    OpKind,
    OpRef,
    Outcome,
    Started,
    WaiterAdded,
)

if TYPE_CHECKING:
    from fusee.engine.core import Core
    from fusee.engine.run_state import FinishedRun
    from fusee.engine.turn_split import Part
    from fusee.record.kinds import AnyRecord, MessageScheduled


def send_request(core: Core, run: RunState, message: ChildScheduled | MessageScheduled) -> None:
    """Deliver one message of an open run, and record its receipt."""
    try:
        if isinstance(message, ChildScheduled):
            _start_child(core, run, message)
        else:
            _send_message(core, run, message)
    except CommandRefusal as refused:
        _refuse(core, run, message, refused.error)
    except (KeyMissing, DecodeError):
        raise  # A result that cannot be decrypted here must not become the operation's outcome.
    except FuseeError as error:
        _refuse(core, run, message, error)


def _refuse(
    core: Core, run: RunState, message: ChildScheduled | MessageScheduled, error: FuseeError
) -> None:
    if isinstance(error, AlreadyRunning | AlreadyFinished):
        # Workflow code gets no handle of the other run, and has its options in `ctx`.
        error = type(error)(str(error).replace("engine.options", "ctx.options"))
    record_in(core, run, refusal(core, message.position, error))
    if message.op == OpKind.CHILD and run.program is not None and run.program.ending is not None:
        text = f"{run.key} has ended, and its child '{message.name}' was not started: {error}"
        core.gate.when(run.last_ticket, core.say, [(WARNING, text)])


def _record_with(core: Core, run: RunState, record: AnyRecord, other: Part) -> None:
    """Append a sender's receipt and its receiver's group under one ticket."""
    # The receiver's group comes last, as `finish_cancel` expects, also if a run cancels itself.
    core.append_together([(run, [record], 0), other])
    note_recorded(core, run, record)


# ---------------------------------------------------------------- children


def _start_child(core: Core, run: RunState, call: ChildScheduled) -> None:
    """Start a child, or attach the call to the existing run that its options select."""
    _check_open_children(core, run, call)
    if call.is_lookup:
        _attach(core, run, call, _earlier_child(core, run, call.target))
        return
    started = _start_record(core, run, call)
    ordinal = core.table.last_ordinal(call.target) + 1
    record = ChildStarted(call.position, ordinal, core.log.recent_us)
    policy = StartPolicy(call.on_conflict, call.reuse)
    admitted = start(core, call.target, started, policy, _options(core, call), [(run, [record], 0)])
    child = admitted.run
    if child.ordinal != ordinal:
        _attach(core, run, call, child)
        return
    assert isinstance(child, RunState), "a new run is in memory"
    child.links = Links(ordinal)
    note_recorded(core, run, record)
    if admitted.warning:
        core.gate.when(run.last_ticket, core.say, [(WARNING, admitted.warning)])


def _check_open_children(core: Core, run: RunState, call: ChildScheduled) -> None:
    """Raise unless the run may have one more open child (CH-6)."""
    links, limits = links_of(run), core.child_limits
    if call.target == run.workflow_id:
        raise AlreadyRunning(f"run {run.key} cannot be its own child; give the child another ID")
    if len(links.children) >= limits.open_children:
        raise ChildLimitExceeded(
            f"run {run.key} has {limits.open_children:,} open children, which is the limit; start"
            " fewer at a time, for example with ctx.map(..., max_parallel=...)"
        )
    if links.id_bytes + len(call.target.encode()) > CHILD_ID_BYTES_MAX:
        raise ChildLimitExceeded(
            f"the IDs of the open children of run {run.key} exceed {CHILD_ID_BYTES_MAX // MIB} MiB"
            " together; use shorter IDs, or start fewer children at a time"
        )


def _start_record(core: Core, run: RunState, call: ChildScheduled) -> Started:
    """Return the first record of a child. Raises if the child cannot be started."""
    if not call.is_registered:
        version = f"@{call.version}" if call.version else ""
        raise UnknownWorkflow(
            f"no workflow '{call.workflow}{version}' is registered: pass it to"
            " Engine.open(workflows=[...])"
        )
    facts = run.facts()
    depth = 1 if facts.parent is None else facts.parent.depth + 1
    if depth > core.child_limits.depth:
        raise ChildLimitExceeded(
            f"a child of run {run.key} would be nested {depth} deep, and the limit is"
            f" {core.child_limits.depth}; use ctx.continue_as_new(...) to repeat a workflow"
        )
    # A reset may repeat a call whose receipt it has cut off. The request ID finds the child (ID-2).
    request_id = hash128(f"child\0{run.workflow_id}/{call.origin}/{call.position}".encode())
    return Started(
        call.workflow,
        call.version,
        call.input,
        request_id,
        core.log.recent_us,
        call.python,
        __version__,
        call.retention_s,
        call.attributes,
        facts.trace_context,
        core.log.format_level,
        parent=OpRef(run.workflow_id, call.origin, call.position, depth),
    )


def _options(core: Core, call: ChildScheduled) -> list[AnyRecord]:
    """Return the record of a child's delay, time limit and memo, if it has any of them."""
    if not (call.start_us or call.deadline_us or call.memo):
        return []
    now_us = core.log.recent_us
    return [Configured(now_us, call.start_us, call.deadline_us, call.grace_us, call.memo)]


def _earlier_child(core: Core, run: RunState, workflow_id: str) -> RunState | FinishedRun:
    """Return the newest run of an ID, which a run of this run's ID must have started."""
    child = core.table.latest(workflow_id)
    if child is None:
        raise not_found(core.table, workflow_id, None)
    parent = child.facts().parent
    if parent is None or parent.workflow_id != run.workflow_id:
        raise RunNotFound(f"run {workflow_id}/{child.ordinal} is no child of {run.workflow_id!r}")
    return child


def _attach(core: Core, run: RunState, call: ChildScheduled, found: RunState | FinishedRun) -> None:
    """Make a call wait for a run that exists already (CH-1)."""
    facts = found.facts()
    if facts.workflow != call.workflow:
        raise RunNotFound(
            f"run {call.target}/{found.ordinal} runs {facts.workflow!r}, not {call.workflow!r}"
        )
    waiter = OpRef(run.workflow_id, call.origin, call.position)
    is_own = is_parent(waiter, found)
    record = ChildStarted(call.position, found.ordinal, core.log.recent_us, is_own)
    child = current_run(core, call.target, found.ordinal)
    if child is None:
        raise not_found(core.table, call.target, found.ordinal)
    if not isinstance(child, RunState) or not child.is_open:
        outcome = result_of(core, call.position, child)
        core.append(run, [record, outcome])
        note_recorded(core, run, record)
        note_recorded(core, run, outcome)
    elif is_own:
        record_in(core, run, record)
    elif len(links_of(child).waiters) >= WAITERS_MAX:
        raise Backlogged(f"{WAITERS_MAX:,} operations already wait for the end of run {child.key}")
    else:
        added = WaiterAdded(waiter, core.log.recent_us)
        _record_with(core, run, record, (child, [added], 0))
        note_recorded(core, child, added)


def check_reattached(core: Core, run: RunState, key: tuple[int, int]) -> None:
    """Record the result of a child that had ended before a reset re-attached it (CH-5)."""
    link = links_of(run).children.get(key)
    if link is not None:
        child = current_run(core, link.workflow_id, link.ordinal)
        settle(core, run, OpRef(run.workflow_id, *key), child)


# ---------------------------------------------------------------- signals and cancellations


def _send_message(core: Core, run: RunState, message: MessageScheduled) -> None:
    links, done = links_of(run), receipt(core, message.position)
    is_cancel = message.op == OpKind.CANCEL
    if not message.child:
        receiver = find_open(core, message.target, None)
    elif message.child in links.refusals:
        if not is_cancel:
            failure = links.refusals[message.child]
            done = Completed(message.position, Outcome.FAILURE, done.at_us, failure, False)
            check_readable(run, [done])
        record_in(core, run, done)
        return
    elif not is_cancel and not message.signal:
        record_in(core, run, done)  # `Child.started` asks only whether the start was refused.
        return
    else:
        child = _open_child(core, run, message.child)
        if child is None and not is_cancel:
            text = f"the child {message.target!r} has finished; it takes no messages"
            raise WorkflowFinished(text)
        if child is None:
            record_in(core, run, done)
            return
        if is_cancel and not _is_owned(links, run, child):
            _stop_waiting(core, run, message, done)
            return
        receiver = child
    if is_cancel:
        _cancel(core, run, message, receiver, done)
    else:
        _signal(core, run, message, receiver, done)


def _open_child(core: Core, run: RunState, position: int) -> RunState | None:
    """Return the open run that the call of `ctx.child` at a position waits for, or None."""
    links = links_of(run)
    key = links.awaited.get(position)
    if key is None:
        return None
    link = links.children[key]
    child = current_run(core, link.workflow_id, link.ordinal)
    return child if isinstance(child, RunState) and child.is_open else None


def _is_owned(links: Links, run: RunState, child: RunState) -> bool:
    """Return whether this run, or an earlier run of its chain, has started a run."""
    parent = child.facts().parent
    if parent is None or parent.workflow_id != run.workflow_id:
        return False
    link = links.children.get((parent.ordinal, parent.position))
    return link is not None and link.close_policy != ClosePolicy.UNOWNED


def _stop_waiting(core: Core, run: RunState, message: MessageScheduled, done: Completed) -> None:
    """End the wait for a run that someone else has started, and leave that run alone (CH-1)."""
    error = StepCancelled(
        f"the wait for {message.target!r} was cancelled; that run continues, because {run.key} did"
        " not start it"
    )
    outcome = refusal(core, message.child, error)
    core.append(run, [outcome, done])
    note_recorded(core, run, outcome)
    note_recorded(core, run, done)


def _cancel(
    core: Core, run: RunState, message: MessageScheduled, receiver: RunState, done: Completed
) -> None:
    if message.terminates:
        _record_with(core, run, done, begin_termination(core, receiver, message.reason))
        finish_termination(core, receiver)
        return
    part = begin_cancel(core, receiver, message.reason or f"requested by run {run.key}")
    if part is None:
        record_in(core, run, done)
    else:
        _record_with(core, run, done, part)
        finish_cancel(core, receiver)


def _signal(
    core: Core, run: RunState, message: MessageScheduled, receiver: RunState, done: Completed
) -> None:
    sender = f"{run.workflow_id}/{message.origin}"
    signals, signal_id = signals_of(core, receiver), f"{sender}/{message.position}"
    if signal_id in signals.ids:  # A reset has cut off the receipt.
        record_in(core, run, done)
        return
    record = next_signal(core, receiver, signals, message.signal, signal_id, message.input, sender)
    signals.add(record)
    _record_with(core, run, done, (receiver, [record], 0))
    offer(core, receiver, message.signal)
