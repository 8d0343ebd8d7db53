"""The records of a run, arranged for replay.

Replay needs the call at each position, to compare it with the code; the outcomes in the order in
which the code received them; and the outcomes that were recorded but never delivered, which come
next (J-4).
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING

import msgspec

from fusee.record.kinds import (
    OP_TRAITS,
    AnyRecord,
    AttemptFailed,
    Closed,
    Completed,
    Continues,
    Delivered,
    Immediate,
    Outcome,
    Parked,
    Patched,
    Reset,
    Resumed,
    Scheduled,
    SignalReceived,
    Started,
)

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence


class DamagedJournal(Exception):
    """The records of a run contradict each other: a bug of an earlier build, never of user code."""


class History(msgspec.Struct):
    """The recorded past of one run."""

    started: Started
    scheduled: dict[int, Scheduled | Immediate] = {}
    deliveries: deque[Completed] = msgspec.field(default_factory=deque[Completed])
    immediate: dict[int, Completed] = {}
    undelivered: dict[int, Completed] = {}
    attempts: dict[int, AttemptFailed] = {}
    signals: dict[int, SignalReceived] = {}
    consumed: set[int] = set()
    closed: Closed | None = None
    position_last: int = 0
    patches: dict[tuple[int, str], int] = {}
    """By position and patch ID, how many outcomes the code had received at the marker."""
    delivery_count: int = 0
    """The length of `deliveries` before the replay."""
    reset: Reset | None = None

    def has_patch(self, position: int, patch_id: str) -> bool:
        """Return whether the turn that is being replayed, or an earlier one, recorded a marker."""
        turn = self.patches.get((position, patch_id))
        return turn is not None and turn <= self.delivery_count - len(self.deliveries)

    def ends_at(self, position: int) -> bool:
        """Return whether code that has called `position` has nothing left to replay."""
        return position >= self.position_last and not self.deliveries and self.closed is None

    def unread(self) -> list[SignalReceived]:
        """Return the signals that no wait has consumed, oldest first."""
        return [s for number, s in sorted(self.signals.items()) if number not in self.consumed]


def build_history(turns: Iterable[Sequence[AnyRecord]]) -> History:
    """Arrange the records of a run, turn by turn. Raises `DamagedJournal` on contradictions."""
    history: History | None = None
    for records in turns:
        for record in records:
            if history is None:
                if not isinstance(record, Started):
                    raise DamagedJournal(f"a journal begins with {record!r}")
                history = History(record)
            else:
                _add(history, record)
    if history is None:
        raise DamagedJournal("a journal without records")
    history.delivery_count = len(history.deliveries)
    return history


def _add(history: History, record: AnyRecord) -> None:
    if history.closed is not None:
        raise DamagedJournal(f"{record!r} after the end of the run")
    match record:
        case Completed():
            _add_completed(history, record)
        case Delivered():
            completed = history.undelivered.pop(record.position, None)
            if completed is None:
                raise DamagedJournal(f"{record!r} delivers an outcome that is not recorded")
            history.deliveries.append(msgspec.structs.replace(completed, at_us=record.at_us))
        case AttemptFailed():
            history.attempts[record.position] = record
        case SignalReceived():
            history.signals[record.number] = record
        case Closed():
            history.closed = record
        case Parked() | Continues():
            pass  # Only the store and the engine use these.
        case Patched():
            history.patches.setdefault((record.position, record.patch_id), len(history.deliveries))
        case Reset():
            history.reset = record
        case Resumed():
            pass  # Only the detection of crash loops uses it.
        case Started():
            raise DamagedJournal("a run starts twice")
        case _:  # An operation: `Scheduled` or `Immediate`.
            if record.position != history.position_last + 1:
                raise DamagedJournal(f"position {record.position} after {history.position_last}")
            history.position_last = record.position
            history.scheduled[record.position] = record


def _add_completed(history: History, record: Completed) -> None:
    scheduled = history.scheduled.get(record.position)
    if scheduled is None:
        raise DamagedJournal(f"{record!r} completes what was never scheduled")
    if record.outcome == Outcome.SIGNAL:
        history.consumed.add(record.number)
    if OP_TRAITS[scheduled.op].completes_at_call:
        history.immediate[record.position] = record
    elif record.delivered:
        history.deliveries.append(record)
    else:
        history.undelivered[record.position] = record


def size_bytes_in(history: History) -> int:
    """Return the size that counts against the limit: `Machine.size_bytes` after a replay."""
    size_bytes = sum(record.size_bytes for record in history.scheduled.values())
    for done in history.deliveries:
        seen = history.signals[done.number] if done.outcome == Outcome.SIGNAL else done
        size_bytes += len(seen.payload)
    return size_bytes
