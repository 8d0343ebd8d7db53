"""Check that every open run has something that can wake it.

The check runs while the process is idle. Each run must then be waiting for a running step, an armed
timer, a signal for which it is registered, an open child, or an operator (it is held). Any other
run would wait forever.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.engine.outbox.remote import RemoteOutbox
from fusee.engine.residency.crash_loop import CrashLoopGuard
from fusee.engine.runs.run_index import Due
from fusee.engine.runs.run_state import RunState
from fusee.engine.timers import (
    CONTROL_POSITION,
    PARKED_POSITION,
    PREFETCH_POSITION,
    TimerKey,
)
from fusee.record.kinds import OpKind
from sim.checkers.parked_runs import stored_dues
from sim.checkers.stalled_queues import stalled_queues

STORED_MAX = 20
"""How many of the runs that are only in the run store are checked."""

if TYPE_CHECKING:
    from collections.abc import Iterator

    from fusee.engine.core import Core
    from fusee.engine.program import PendingOp


def lost_wakeups(core: Core) -> Iterator[str]:
    """Yield a message for each run or operation that nothing can wake."""
    if core.draining:
        return
    for (workflow_id, ordinal), closed in core.table.sending.items():
        if not _posted_by(core, closed):
            yield f"run {workflow_id}/{ordinal} has ended, and nothing will deliver its messages"
    yield from stalled_queues(core)
    in_memory = core.table.open_runs()
    for run in in_memory:
        if run.held is not None:
            continue
        program = run.program
        if program is None and run.is_parked:
            due_us = run.parked().due_us
            if due_us:
                yield from _overslept(core, Due(due_us, run.shard, run.workflow_id, run.ordinal))
            continue
        if program is None and run.control is not None:
            state = run.control.state
            if CONTROL_POSITION in run.timers or (state.is_paused and not state.limit_us):
                continue  # It is paused or delayed.
            if state.is_waiting and not state.limit_us:
                continue  # Its queue admits it; `stalled_queues` checks that.
        if program is None and _awaits_trial(core, run):
            continue
        if program is None and _posted_by(core, run):
            continue  # The receipt of its notice to its parent loads it.
        if program is None:
            yield f"run {run.key} is open, not held and not in memory, and nothing will load it"
            continue
        if run.inbox:
            yield f"run {run.key} has outcomes that will never be delivered"
        for op in program.pending.values():
            if not _can_wake(core, run, op):
                yield f"{run.key}/{op.position} ({op.kind.name.lower()} {op.name!r}) is forgotten"

    if core.table.open_count == len(in_memory):
        return  # All open runs are in memory.
    # The store may be out of date for these runs, and for an ID whose newest run was deleted.
    known = {(run.workflow_id, int(run.ordinal)) for run in core.table.in_memory()}
    for due in stored_dues(core.table.index)[:STORED_MAX]:
        key = due.workflow_id, due.ordinal
        if key not in known and not core.table.is_gone(*key):
            yield from _overslept(core, due)


def _overslept(core: Core, due: Due) -> Iterator[str]:
    """Yield a message if no timer will wake a parked run when it is due."""
    armed = core.timers.live
    if TimerKey(*due, PARKED_POSITION) in armed:
        return
    if not any(key.position == PREFETCH_POSITION and key.due_us <= due.due_us for key in armed):
        yield f"run {due.workflow_id}/{due.ordinal} is parked until {due.due_us}, and oversleeps"


def _can_wake(core: Core, run: RunState, op: PendingOp) -> bool:
    if op.kind is OpKind.STEP:
        return op.position in run.in_flight or op.position in run.timers
    if op.kind is OpKind.COMPLETION:
        if op.due_us:
            return op.position in run.timers
        return any(
            op.position in where for where in (run.in_flight, run.timers, run.completions or ())
        )
    if any(getattr(cause, "position", None) == op.position for cause in _posted_by(core, run)):
        return True
    if op.kind is OpKind.CHILD:
        key = None if run.links is None else run.links.awaited.get(op.position)
        if run.links is None or key is None:
            return False
        if core.remote is not None:
            return True  # The child's outbox has the result, and its worker checks that.
        return _has_open_run(core, run.links.children[key].workflow_id)
    if op.kind is OpKind.WAIT:
        assert run.signals is not None
        assert run.program is not None
        if run.program.continued_at is not None:
            # This wait gets no signal (CN-6). The run needs another operation, or is held (CN-7).
            if not op.due_us:
                others = run.program.pending.values()
                return any(other.kind is not OpKind.WAIT or other.due_us for other in others)
        elif run.signals.unread.get(op.name):
            return False  # The signal has arrived, but is not being delivered.
        if op not in run.signals.waiting.get(op.name, ()):
            return False  # A signal would not find it, though its timeout might.
        return not op.due_us or op.position in run.timers
    return bool(op.due_us) and op.position in run.timers


def _awaits_trial(core: Core, run: RunState) -> bool:
    """Whether a run waits for its trial, and the timer that begins trials is armed (CL-3)."""
    guard = core.crash_guard
    return isinstance(guard, CrashLoopGuard) and guard.will_try(run)


def _posted_by(core: Core, run: object) -> list[object]:
    """Return the causes of a run's messages that a worker is sending. Elsewhere there are none."""
    channels = core.remote.channels.values() if isinstance(core.remote, RemoteOutbox) else ()
    entries = (entry for one in channels for entry in (*one.in_call, *one.entries))
    return [entry.cause for entry in entries if entry.run is run]


def _has_open_run(core: Core, workflow_id: str) -> bool:
    """Return whether an ID has an open run, without bringing that run into memory."""
    run, index = core.table.remembered(workflow_id), core.table.index
    if run is not None:
        return run.closed_status is None
    row = index.row(workflow_id, index.last_ordinal(workflow_id))
    return row is not None and not row.status
