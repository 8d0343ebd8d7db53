"""Close a run from outside, without running its code (CT-5).

This is the only way in which anything but its own code ends a run. It works on every open run:
loaded, parked, held, paused or delayed. To close a run under the same ticket as other records:

    part = begin_termination(core, run, reason)
    core.append_together([part, other_part])
    finish_termination(core, run)
"""

from contextlib import suppress

from fusee.base.language import is_host, worded
from fusee.engine.encryption.policy import check_readable
from fusee.engine.runs.control import state_of
from fusee.engine.runs.inherited_signals import end_sharing
from fusee.engine.runs.next_start import begin_next_run
from fusee.engine.runs.run_index import IndexMiss
from fusee.engine.turns.inbox import record_inbox
from fusee.engine.turns.runner import closed
from fusee.record.group import CLOSES
from fusee.record.kinds import Action, AnyRecord, Closed, Controlled, Status
lazy from fusee.base.ids import Ticket
lazy from fusee.engine.core import Core
lazy from fusee.engine.runs.run_state import RunState
lazy from fusee.engine.turns.turn_split import Part


def terminate(
    core: Core,
    run: RunState,
    reason: str,
    status: Status = Status.TERMINATED,
    request_id: bytes = b"",
    by: str = "",
) -> Ticket:
    """Close an open run with `status`. The end is durable when the returned ticket commits."""
    parts = begin_end_of_chain(core, run, reason, status, request_id, by)
    ticket = core.append(*parts[0]) if len(parts) == 1 else core.append_together(parts)
    finish_termination(core, run)
    return ticket


def end_unbegun(core: Core, run: RunState, cancel: Controlled) -> None:
    """Close a run that was cancelled, or has reached its time limit, before it began (CT-16)."""
    status = Status.TIMED_OUT if cancel.action == Action.TIME_OUT else Status.CANCELLED
    core.append_together(begin_end_of_chain(core, run, cancel.reason, status))
    closed(core, run, is_forced=True)
    core.wake()


def begin_end_of_chain(
    core: Core,
    run: RunState,
    reason: str,
    status: Status = Status.TERMINATED,
    request_id: bytes = b"",
    by: str = "",
) -> list[Part]:
    """Like `begin_termination`, and also start the run that a debounced start has asked for.

    Raises `KeyMissing` or `DecodeError`, and changes nothing, if its input cannot be decrypted.
    """
    asked = state_of(run).next_start
    check_readable(run, () if asked is None else (asked,))
    end = begin_termination(core, run, reason, status, request_id, by)
    return [end] if asked is None else [end, begin_next_run(core, run, asked)]


def begin_termination(
    core: Core,
    run: RunState,
    reason: str,
    status: Status = Status.TERMINATED,
    request_id: bytes = b"",
    by: str = "",
) -> Part:
    """Mark an open run as closed, and return its last group. Its ID is free for a new run.

    The caller must append the group and call `finish_termination` before any turn runs.
    `request_id` is recorded so that a client's retry is recognized.
    """
    with suppress(IndexMiss):  # A caller that can wait for the server has called this already.
        end_sharing(core, run)  # A reset gets the signals from this journal.
    record_inbox(core, run)  # The journal should show the steps that have finished.
    now_us = core.log.now_us()
    records: list[AnyRecord] = [Closed(status, now_us, reason=reason)]
    if request_id:
        records.insert(0, Controlled(Action.TERMINATE, now_us, reason, request_id, by))
    if core.queues is not None:
        records[:0] = state_of(run).leaving_records(now_us)
        core.queues.note(run, records)
    core.table.close(run, status)
    return run, records, CLOSES


def finish_termination(core: Core, run: RunState, *, reports_unread: bool = True) -> None:
    """Unload the run, stop its step functions, and notify its waiters once the end is durable."""
    if text := _cut_off_text(run):
        core.diagnose("step-cut-off", f"{run.key} {text}", run)
    closed(core, run, is_forced=True, reports_unread=reports_unread)
    core.wake()


def _cut_off_text(run: RunState) -> str:
    """Return the warning about the work that the end cuts off (CT-13), or "" if there is none.

    A termination is meant to stop the main task, so that alone needs no warning.
    """
    if state_of(run).needs_slot and not state_of(run).is_cancel_delivered:
        return ""
    if run.closed_status is Status.TIMED_OUT:
        text = "was still open at the end of its grace period" + worded(" (timeout_grace=)", "")
    elif state_of(run).is_cancel_delivered:
        text = "was terminated after its code had received a cancellation"
    else:
        text = ""
    # In a host, the tasks only stand in for the program's handlers.
    tasks = "" if run.program is None or is_host() else run.program.unfinished_tasks()
    if tasks:
        return f"{text or 'was terminated'}; its unfinished tasks are cut off: {tasks}"
    return text and f"{text}; any unfinished cleanup is cut off"
