"""Choose the records with which a reset or a retry begins the next run of an ID.

Both choose a *cut*: the number of records up to which the new run replays the old one. What the old
code did after the cut is dropped. What arrived from outside after it is kept where the new run can
use it: the results of operations that were called before the cut, signals and updates (RE-2).

These functions must give the same result in every release, because another primary may have to
finish a copy.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from fusee.journal.history import is_handled_signal
from fusee.record.kinds import (
    CANCEL_POSITION,
    OP_TRAITS,
    Action,
    AttemptFailed,
    ChildEnded,
    ChildrenInherited,
    ChildReopened,
    ChildScheduled,
    ChildStarted,
    Completed,
    CompletionStarted,
    Controlled,
    Delivered,
    Heartbeat,
    Immediate,
    LinkRecord,
    MessageScheduled,
    OpKind,
    Outcome,
    Patched,
    Queued,
    QueueStage,
    Reset,
    Scheduled,
    SignalReceived,
    StatusText,
    TurnWritten,
    UpdateRefused,
    UpdateRequested,
    ValueRead,
    WaiterAdded,
)

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from fusee.record.kinds import AnyRecord

_OF_CODE = Scheduled | Immediate | Delivered | Patched | StatusText | TurnWritten | ValueRead
_CALLS_FUNCTION = (OpKind.STEP, OpKind.COMPLETION)
_ENDS_OUTSIDE = (*_CALLS_FUNCTION, OpKind.CHILD, OpKind.SEND, OpKind.CANCEL)
"""The kinds whose outcome is decided outside the run. After the cut, a result of one is kept. A
failure is dropped, so the new run calls the function, or looks at the other run, again."""


def cut_at(records: Sequence[AnyRecord], position: int) -> int:
    """Return the cut of a reset: just before the call at `position`.

    For the position after the last call, the cut follows all records. If the code received a
    cancellation after that call, the cut precedes it, or the new run would end in the same way.
    """
    cut = len(records)
    for index, record in enumerate(records):
        if isinstance(record, Scheduled | Immediate):
            if record.position == position:
                return index
            cut = len(records)
        elif _delivered_position(record) == CANCEL_POSITION:
            cut = index
    return cut


def cut_of_retry(records: Sequence[AnyRecord]) -> int:
    """Return the cut of a retry: before the first outcome from outside after the code's last call.

    The cancellation by a time limit counts as such an outcome.

    No call with a key follows that cut, so every key keeps its recorded input (RE-4). Neither does
    the result of an update, which its caller may have seen.

    The cancellation of a child does not count as a call. It has no key, and `ctx.map` and
    `TaskGroup` send it because of the very failure that the retry is meant to take back. Nor does a
    signal that went to a handler: the new run gets it again.
    """
    kinds: dict[int, int] = {}
    cut: int | None = None
    timeout = _cancelling_timeout(records)
    for index, record in enumerate(records):
        if isinstance(record, Scheduled):
            kinds[record.position] = record.op
            cut = cut if _cancels_child(record) or is_handled_signal(record) else None
        elif isinstance(record, Completed) and kinds[record.position] == OpKind.UPDATE:
            cut = None if record.outcome == Outcome.VALUE else cut
        elif cut is None:
            position = _delivered_position(record)
            if kinds.get(position) in _ENDS_OUTSIDE or (timeout and position == CANCEL_POSITION):
                cut = index
    return len(records) if cut is None else cut


def _cancelling_timeout(records: Sequence[AnyRecord]) -> Controlled | None:
    """Return the record of the deadline, if it has cancelled the run before any request did."""
    for record in records:
        if isinstance(record, Controlled) and record.action in (Action.CANCEL, Action.TIME_OUT):
            return record if record.action == Action.TIME_OUT else None
    return None


def _cancels_child(call: Scheduled) -> bool:
    return isinstance(call, MessageScheduled) and call.op == OpKind.CANCEL and call.child != 0


def next_position(records: Sequence[AnyRecord]) -> int:
    """Return the position after the last operation in these records."""
    calls = (record for record in reversed(records) if isinstance(record, Scheduled | Immediate))
    return next((record.position for record in calls), 0) + 1


def _delivered_position(record: AnyRecord) -> int:
    """Return the position whose outcome the code receives with this record, or 0."""
    if isinstance(record, Delivered) or (isinstance(record, Completed) and record.delivered):
        return record.position
    return 0


def _with_admitted_turn(records: Sequence[AnyRecord]) -> Sequence[AnyRecord]:
    """Give the turn that an admission has moved its time, as a copy has no admission (QU-12)."""
    reset_us = turn = 0
    for index, record in enumerate(records):
        if isinstance(record, Reset):
            reset_us = record.at_us
        elif _delivered_position(record):
            turn = index
        elif isinstance(record, Queued) and record.stage == QueueStage.ADMITTED:
            last = records[turn]
            if not isinstance(last, Completed | Delivered) or last.at_us != reset_us:
                break
            moved = replace(last, at_us=record.at_us)
            return [*records[:turn], moved, *records[turn + 1 :]]
    return records


def detached(copy: Sequence[AnyRecord], ordinal: int) -> Iterator[AnyRecord]:
    """Yield a copy for run `ordinal` of another ID, which owns nothing of its source (RE-9).

    It waits for the source's children like any other run that has attached itself to them. Their
    calls get the origin 0, so that it looks at them when it is loaded (CH-5).
    """
    started = {record.position for record in copy if isinstance(record, ChildStarted)}
    for record in copy:
        if isinstance(record, ChildScheduled | MessageScheduled):
            yield replace(record, origin=0 if record.position in started else ordinal)
        elif isinstance(record, ChildStarted):
            yield replace(record, is_new=False)
        elif not isinstance(
            record, LinkRecord | Heartbeat
        ):  # A step begins again with its new key.
            yield record


class Prefix:
    """The part of a journal that a new run inherits."""

    def __init__(self, records: Sequence[AnyRecord], reset: Reset) -> None:
        self._records = records = _with_admitted_turn(records[: reset.source_records])
        self._reset = reset
        before = records[: reset.cut]
        self._calls = {r.position: r for r in before if isinstance(r, Scheduled)}
        self._seen = set(map(_delivered_position, before))
        """The positions whose outcomes the code had at the cut."""
        self._outcomes = {
            r.position: r for r in records if isinstance(r, Completed) and self._keeps(r)
        }
        self._read = {r.number for r in self._outcomes.values() if r.outcome == Outcome.SIGNAL}
        self._answered = {r.update_id for r in records if isinstance(r, UpdateRefused)}
        self._answered.update(r.target for r in self._calls.values() if r.op == OpKind.UPDATE)
        self._requested = {r.update_id for r in records if isinstance(r, UpdateRequested)}
        self._timeout = _cancelling_timeout(records)
        self._dropped_children = {
            (r.origin, r.position) for r in records[reset.cut :] if isinstance(r, ChildScheduled)
        }
        self.records = self._with_late_last_turn(list(self._copy()))
        """The new run's journal after its first group."""

    def _keeps(self, outcome: Completed) -> bool:
        """Return whether the code had an outcome at the cut, or it is a result from outside."""
        call = self._calls.get(outcome.position)
        if call is None:
            return False
        is_result = call.op in _ENDS_OUTSIDE and outcome.outcome != Outcome.FAILURE
        return is_result or outcome.position in self._seen

    @property
    def unfinished(self) -> list[Scheduled]:
        """The steps and completions before the cut whose functions the new run calls again."""
        calls = (call for call in self._calls.values() if call.op in _CALLS_FUNCTION)
        return [call for call in calls if call.position not in self._outcomes]

    @property
    def signal_count(self) -> int:
        """How many signals the new run finds unread."""
        copied = (record for record in self.records if isinstance(record, SignalReceived))
        return sum(signal.number not in self._read for signal in copied)

    @property
    def update_count(self) -> int:
        """How many updates the new run validates again."""
        copied = (record for record in self.records if isinstance(record, UpdateRequested))
        return sum(update.update_id not in self._answered for update in copied)

    def _copy(self) -> Iterator[AnyRecord]:
        cut, reapplies_updates = self._reset.cut, self._reset.reapply == "all"
        for index, record in enumerate(self._records):
            if isinstance(record, Completed):
                if record.position in self._outcomes:
                    yield record if index < cut else replace(record, delivered=False)
            elif isinstance(record, _OF_CODE):
                if index < cut:
                    yield record
                elif reapplies_updates and self._is_unrequested_update(record):
                    assert isinstance(record, Scheduled)
                    yield UpdateRequested(record.target, record.name, record.input, record.at_us)
            elif self._keeps_arrival(record):
                yield record

    def _is_unrequested_update(self, record: AnyRecord) -> bool:
        """Return whether a record accepts an update that has no `UpdateRequested` record."""
        if not isinstance(record, Scheduled) or record.op != OpKind.UPDATE:
            return False
        return record.target not in self._requested

    def _keeps_arrival(self, record: AnyRecord) -> bool:
        """Return whether to copy a record that the code did not write."""
        reapply = self._reset.reapply
        match record:
            case SignalReceived():
                return reapply != "none" or record.number in self._read
            case UpdateRequested() | UpdateRefused():
                return reapply == "all" or record.update_id in self._answered
            case AttemptFailed() | CompletionStarted():
                return record.position in self._outcomes  # Otherwise the attempts begin again.
            case Heartbeat():
                call = self._calls.get(record.position)
                return call is not None and call.op == OpKind.STEP
            case ChildStarted():
                return record.position in self._calls
            case ChildrenInherited() | ChildEnded() | WaiterAdded():
                return True
            case ChildReopened(link=link):
                return (link.origin, link.position) not in self._dropped_children
            case Controlled(action=Action.CANCEL):
                return self._reset.is_retry or CANCEL_POSITION in self._seen
            case Controlled(action=Action.TIME_OUT):
                return record is self._timeout and CANCEL_POSITION in self._seen
            case _:
                return False  # It begins, parks, pauses or ends the old run.

    def _with_late_last_turn(self, records: list[AnyRecord]) -> list[AnyRecord]:
        """Move the last turn to the time of the reset, unless it has called an operation.

        The new run goes on in that turn. With the old time, its first timer would be due too early.
        """
        now_us = self._reset.at_us
        for index in reversed(range(len(records))):
            record = records[index]
            if isinstance(record, Scheduled | Immediate):
                break
            if isinstance(record, Delivered):
                records[index] = replace(record, at_us=now_us)
                break
            if isinstance(record, Completed) and record.delivered and self._begins_turn(record):
                delivered = Delivered(record.position, now_us)
                records[index : index + 1] = replace(record, delivered=False), delivered
                break
        return records

    def _begins_turn(self, outcome: Completed) -> bool:
        kind = self._calls[outcome.position].op
        return kind != OpKind.UPDATE and not OP_TRAITS[kind].completes_at_call
