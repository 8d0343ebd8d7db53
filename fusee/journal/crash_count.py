"""Read from a journal whether its run has work to do, and how often that work was interrupted."""

from collections.abc import Collection, Sequence

from fusee.record.kinds import (
    AnyRecord,
    AttemptFailed,
    Completed,
    Delivered,
    LateCrashes,
    OpKind,
    Parked,
    Resumed,
    Scheduled,
)
lazy from fusee.journal.history import History

_PROGRESS = (Scheduled, Completed, Delivered, AttemptFailed, Parked)


def calls_function(history: History, record: Scheduled) -> bool:
    """Return whether an operation without an outcome waits for a function of the application."""
    if record.op == OpKind.COMPLETION:
        return record.position not in history.completions
    return record.op == OpKind.STEP


def has_undelivered(history: History) -> bool:
    """Return whether the code has not received a recorded outcome, cancellation or signal.

    Any unread signal counts, because the journal does not show which names have a handler.
    """
    is_cancel_pending = history.control is not None and history.control.is_cancel_pending
    return is_cancel_pending or bool(history.undelivered or history.uncopied or history.unread())


def due_operations(history: History, now_us: int) -> list[Scheduled]:
    """Return the operations without an outcome whose function or timer is due.

    The code may have cancelled some of them, because that leaves no record.
    """
    done = {record.position for record in history.deliveries}
    done.update(history.undelivered, history.immediate)
    due: list[Scheduled] = []
    for position, record in history.scheduled.items():
        if position in done or not isinstance(record, Scheduled):
            continue
        if calls_function(history, record):
            failed = history.attempts.get(position)
            is_due = failed is None or failed.due_us <= now_us
        else:
            is_due = 0 < record.due_us <= now_us
        if is_due:
            due.append(record)
    return due


def recorded_crashes(turns: Sequence[Sequence[AnyRecord]], steps: Collection[int]) -> int:
    """Return the count of the last `Resumed` record, or 0 if the work that it resumed is done.

    `steps` has the positions of the steps that are due now. If one of them was already due at that
    record, the count stands, whatever other tasks of the run have achieved.
    """
    record, _ = _last_resumption(turns, steps)
    return 0 if record is None else record.crashes


def recorded_late_crashes(
    turns: Sequence[Sequence[AnyRecord]], steps: Collection[int]
) -> LateCrashes | None:
    """Return the late crashes in the last `Resumed` record, if one of `steps` was due then."""
    record, has_step = _last_resumption(turns, steps)
    return record.late if record is not None and has_step else None


def _last_resumption(
    turns: Sequence[Sequence[AnyRecord]], steps: Collection[int]
) -> tuple[Resumed | None, bool]:
    """Return the last `Resumed` record unless its work is done, and whether a step of it is due."""
    unfinished, has_progress = set(steps), False
    for records in reversed(turns):
        for record in reversed(records):
            if isinstance(record, Resumed):
                return record, bool(unfinished)
            has_progress = has_progress or isinstance(record, _PROGRESS)
            if isinstance(record, Scheduled | AttemptFailed):
                unfinished.discard(record.position)
            if has_progress and not unfinished:
                return None, False
    return None, False
