"""Choose the records with which a reset or a retry begins the next run of an ID.

Both choose a *cut*: the number of records up to which the new run replays the old one. What the old
code did after the cut is dropped. What arrived from outside after it is kept where the new run can
use it: the results of operations that were called before the cut, signals and updates (RE-2).

These functions must give the same result in every release, because another primary may have to
finish a copy.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from fusee.journal.history import is_handled_signal
from fusee.journal.pieces import Scan, at_once, ends_piece, pieces, without_operations
from fusee.record.kinds import (
    CANCEL_POSITION,
    OP_TRAITS,
    Action,
    AnyRecord,
    AttemptFailed,
    BuildChanged,
    ChildEnded,
    ChildrenInherited,
    ChildReopened,
    ChildScheduled,
    ChildStarted,
    ClosePolicy,
    Completed,
    CompletionStarted,
    Continues,
    Controlled,
    Delivered,
    ErrorSeen,
    Heartbeat,
    Immediate,
    LinkRecord,
    MapLimited,
    MessageScheduled,
    OpKind,
    Outcome,
    OutputRead,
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

_DECISIONS = Patched | ValueRead | MapLimited | OutputRead | ErrorSeen
_OF_CODE = Scheduled | Immediate | Delivered | StatusText | TurnWritten | _DECISIONS
_CALLS_FUNCTION = (OpKind.STEP, OpKind.COMPLETION)
_ENDS_OUTSIDE = (*_CALLS_FUNCTION, OpKind.CHILD, OpKind.SEND, OpKind.CANCEL)
"""The kinds whose outcome is decided outside the run. After the cut, a result of one is kept. A
failure is dropped, so the new run calls the function, or looks at the other run, again."""


def cut_at(records: Sequence[AnyRecord], position: int) -> Scan[int]:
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
        if ends_piece(index):
            yield
    return cut


def cut_of_retry(records: Sequence[AnyRecord]) -> Scan[int]:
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
        if ends_piece(index):
            yield
    return len(records) if cut is None else cut


def _cancelling_timeout(records: Sequence[AnyRecord]) -> Controlled | None:
    """Return the record of the deadline, if it has cancelled the run before any request did."""
    for record in without_operations(records):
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


def _with_admitted_turn(records: Sequence[AnyRecord]) -> Scan[Sequence[AnyRecord]]:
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
        if ends_piece(index):
            yield
    return records


def detached(copy: Sequence[AnyRecord], ordinal: int) -> Scan[list[AnyRecord]]:
    """Return a copy for run `ordinal` of another ID, which owns nothing of its source (RE-9).

    It waits for the source's children like any other run that has attached itself to them. Their
    calls get the origin 0, so that it looks at them when it is loaded (CH-5). The call of a run
    that the source had only joined gets the policy `UNOWNED`.
    """
    others = without_operations(copy)
    started = {record.position for record in others if isinstance(record, ChildStarted)}
    joined = _only_joined(others)
    kept: list[AnyRecord] = []
    for index, record in enumerate(copy):
        if isinstance(record, ChildScheduled) and record.position in joined:
            kept.append(replace(record, origin=0, close_policy=ClosePolicy.UNOWNED))
        elif isinstance(record, ChildScheduled | MessageScheduled):
            kept.append(replace(record, origin=0 if record.position in started else ordinal))
        elif isinstance(record, ChildStarted):
            kept.append(replace(record, is_new=False))
        elif not isinstance(record, LinkRecord | Heartbeat):
            kept.append(record)  # Without its heartbeat, a step begins again with its new key.
        if ends_piece(index):
            yield
    return kept


def _only_joined(records: Sequence[AnyRecord]) -> set[int]:
    """Return the positions of the calls that wait for a run which their chain has not started.

    A look-up finds only children, and a call with the origin 0 was judged by an earlier fork.
    """
    calls = {one.position: one for one in records if isinstance(one, ChildScheduled)}
    receipts = [(calls[one.position], one) for one in records if isinstance(one, ChildStarted)]
    inherited = (one.children for one in records if isinstance(one, ChildrenInherited))
    owned = {(link.workflow_id, link.ordinal) for links in inherited for link in links}
    owned.update((call.target, receipt.ordinal) for call, receipt in receipts if receipt.is_new)
    return {
        call.position
        for call, receipt in receipts
        if call.origin and not call.is_lookup and (call.target, receipt.ordinal) not in owned
    }


def with_last_turn_at(copy: Sequence[AnyRecord], now_us: int) -> list[AnyRecord]:
    """Return the records of a `Prefix` for a reset that happens later than it was planned."""
    records = list(copy)
    for index in reversed(range(len(records))):
        record = records[index]
        if isinstance(record, Scheduled | Immediate):
            break
        if isinstance(record, Delivered):
            records[index] = replace(record, at_us=now_us)
            break
    return records


def prefix_of(records: Sequence[AnyRecord], reset: Reset) -> Prefix:
    """Return the part of a journal that a new run inherits."""
    return at_once(Prefix(reset).read(records))


class Prefix:
    """The part of a journal that a new run inherits. It is empty until `read` has ended."""

    def __init__(self, reset: Reset) -> None:
        self._reset = reset
        self._calls: dict[int, Scheduled] = {}
        self._seen: set[int] = set()
        """The positions whose outcomes the code had at the cut."""
        self._outcomes: dict[int, Completed] = {}
        self._read: set[int] = set()
        self._answered: set[str] = set()
        self._requested: set[str] = set()
        self._timeout: Controlled | None = None
        self._dropped_children: set[tuple[int, int]] = set()
        self.records: list[AnyRecord] = []
        """The new run's journal after its first group."""

    def read(self, source: Sequence[AnyRecord]) -> Scan[Prefix]:
        """Choose the records of a source that the new run inherits, and return this prefix."""
        cut = self._reset.cut
        records = yield from _with_admitted_turn(source[: self._reset.source_records])
        for piece in pieces(records[:cut]):
            self._calls.update((r.position, r) for r in piece if isinstance(r, Scheduled))
            self._seen.update(map(_delivered_position, piece))
            yield
        for piece in pieces(records):
            kept = (r for r in piece if isinstance(r, Completed) and self._keeps(r))
            self._outcomes.update((r.position, r) for r in kept)
            self._answered.update(r.update_id for r in piece if isinstance(r, UpdateRefused))
            self._requested.update(r.update_id for r in piece if isinstance(r, UpdateRequested))
            yield
        for piece in pieces(records[cut:]):
            children = (r for r in piece if isinstance(r, ChildScheduled))
            self._dropped_children.update((r.origin, r.position) for r in children)
            yield
        signal, update = Outcome.SIGNAL, OpKind.UPDATE
        self._read = {r.number for r in self._outcomes.values() if r.outcome == signal}
        self._answered.update(r.target for r in self._calls.values() if r.op == update)
        yield
        self._timeout = _cancelling_timeout(records)
        first = records[1] if len(records) > 1 else None
        shared_last = first.shared.last if isinstance(first, Continues) and first.shared else 0
        shared: dict[int, SignalReceived] = {}
        for index, record in enumerate(records):
            copied = self._copy(record, is_before_cut=index < cut)
            if type(copied) is SignalReceived and copied.number <= shared_last:
                shared[copied.number] = copied
            elif copied is not None:
                self.records.append(copied)
            if ends_piece(index):
                yield
        # The source has copied these late, but they had arrived before its first turn (CN-10).
        self.records[:0] = (shared[number] for number in sorted(shared))
        self._move_last_turn()
        return self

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
        copied = (record for record in self._others if isinstance(record, SignalReceived))
        return sum(signal.number not in self._read for signal in copied)

    @property
    def update_count(self) -> int:
        """How many updates the new run validates again."""
        copied = (record for record in self._others if isinstance(record, UpdateRequested))
        return sum(update.update_id not in self._answered for update in copied)

    @property
    def _others(self) -> list[AnyRecord]:
        return without_operations(self.records)

    def _copy(self, record: AnyRecord, *, is_before_cut: bool) -> AnyRecord | None:
        """Return what the new run gets for a record of its source, if it gets anything."""
        if isinstance(record, Completed):
            if record.position not in self._outcomes:
                return None
            return record if is_before_cut else replace(record, delivered=False)
        if not isinstance(record, _OF_CODE | BuildChanged):
            return record if self._keeps_arrival(record) else None
        if is_before_cut:
            return record
        if self._reset.reapply == "all" and self._is_unrequested_update(record):
            assert isinstance(record, Scheduled)
            return UpdateRequested(record.target, record.name, record.input, record.at_us)
        return None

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

    def _move_last_turn(self) -> None:
        """Move the last turn to the time of the reset, unless it has called an operation.

        The new run goes on in that turn. With the old time, its first timer would be due too early.
        """
        records, now_us = self.records, self._reset.at_us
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

    def _begins_turn(self, outcome: Completed) -> bool:
        kind = self._calls[outcome.position].op
        return kind != OpKind.UPDATE and not OP_TRAITS[kind].completes_at_call
