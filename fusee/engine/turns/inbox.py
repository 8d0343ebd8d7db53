"""A run's inbox: the outcomes that have arrived and wait for a turn.

The code receives each outcome in a turn. If the code cannot run (the run is held, unloaded or
replaying, or the engine is draining), the outcome is recorded as undelivered and delivered later.
"""

from fusee.engine.program import OpResult
from fusee.engine.runs.indexed_inbox import IndexedInbox
from fusee.engine.runs.run_state import RunState, newest_records
from fusee.record.kinds import CANCEL_POSITION, AnyRecord, Completed, OpKind, Outcome, Scheduled
lazy from fusee.engine.core import Core

SCANNED_MAX = 32
"""A longer inbox gets an index before an outcome is looked up in it."""


def _find(run: RunState, position: int) -> OpResult | None:
    """Return the operation's outcome from the inbox. This may replace `run.inbox`."""
    if not isinstance(run.inbox, IndexedInbox):
        if len(run.inbox) <= SCANNED_MAX:
            for item in run.inbox:
                if type(item) is OpResult and item.position == position:
                    return item
            return None
        run.inbox = IndexedInbox(run.inbox)
    return run.inbox.find(position)


def has_arrived(run: RunState, position: int) -> bool:
    """Return whether the operation's outcome is in the inbox. It then gets no other."""
    return _find(run, position) is not None


def drop_from_inbox(core: Core, run: RunState, position: int) -> None:
    """Drop the outcome of an operation that was cancelled, or that has another outcome.

    Otherwise unloading the run would record it, and an operation has only one outcome (J-10).
    """
    if run.inbox and (item := _find(run, position)) is not None:
        if item.weight:
            release_weight(core, item)
        run.inbox.remove(item)


def record_undelivered(core: Core, run: RunState, arrival: OpResult) -> None:
    """Record an outcome that the code cannot receive yet, so that its step never runs again."""
    now_us = core.log.now_us()
    record = Completed(
        arrival.position, arrival.outcome, now_us, arrival.payload, False, 0, arrival.attempt
    )
    core.append(run, [record])
    core.wake()
    if run.program is not None and not core.draining:
        arrival.recorded = True
        run.inbox.append(arrival)


def record_now(core: Core, run: RunState, position: int) -> None:
    """Record an operation's outcome before its turn, if it is in the inbox: its sender waits."""
    if (item := _find(run, position)) is not None and not item.recorded:
        drop_from_inbox(core, run, position)
        record_undelivered(core, run, item)


def record_inbox(core: Core, run: RunState) -> None:
    """Record the outcomes in the inbox of a run that is about to lose its next turn.

    Without this, a step would run again although the process did not crash.
    """
    now_us = core.log.now_us()
    _drop_late_timers(core, run)
    arrived = [
        item for item in run.inbox if type(item) is OpResult and item.outcome is not Outcome.SIGNAL
    ]
    assert len({item.position for item in arrived}) == len(arrived), "one operation, one outcome"
    records: list[AnyRecord] = [
        Completed(item.position, item.outcome, now_us, item.payload, False, 0, item.attempt)
        for item in arrived
        if not item.recorded
    ]
    clear_inbox(core, run)
    if records:
        core.append(run, records)
        core.wake()


def _drop_late_timers(core: Core, run: RunState) -> None:
    """Drop the timeouts of waits, and the timers behind those, a message or a cancellation.

    They fire again later. A loaded run receives its recorded outcomes first, so if these timers
    were recorded, they would overtake a signal (SG-4), or the run's deadline, which a draining
    engine does not notice.
    """
    deadline_us = 0 if run.control is None else run.control.state.options.deadline_us
    is_behind = False
    for item in list(run.inbox):
        if isinstance(item, str) or item.position == CANCEL_POSITION:
            is_behind = True
        elif not item.recorded and run.program is not None:
            # A turn that held the run has left no record, but may have cancelled the operation.
            op = run.program.pending.get(item.position)
            kind, due_us = (
                _recorded_call(run, item.position) if op is None else (op.kind, op.due_us)
            )
            if kind not in (OpKind.SLEEP, OpKind.WAIT):
                continue
            is_behind |= kind == OpKind.WAIT  # A signal may still come before its turn (SG-4).
            if is_behind or 0 < deadline_us < due_us:
                drop_from_inbox(core, run, item.position)


def _recorded_call(run: RunState, position: int) -> tuple[int, int]:
    """Return the kind and the due time of an operation from the journal, or zeros."""
    for record in newest_records(run):
        if type(record) is Scheduled and record.position == position:
            return record.op, record.due_us
    return 0, 0


def release_weight(core: Core, arrival: OpResult) -> None:
    """Stop counting a large outcome as pressure on the log: it has left the inbox."""
    weight, arrival.weight = arrival.weight, 0
    core.log.weigh(-weight)


def clear_inbox(core: Core, run: RunState) -> None:
    """Empty the run's inbox without recording anything."""
    for item in run.inbox:
        if type(item) is OpResult and item.weight:
            release_weight(core, item)
    run.inbox.clear()
