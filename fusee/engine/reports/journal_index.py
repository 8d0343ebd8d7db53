"""An index of one journal, from which a page can be read without decoding the other turns.

The index reads each turn once. It remembers which turns concern each operation, and keeps only
those records that a description of the run still needs.
"""

from array import array
from collections import deque
from collections.abc import Iterator, Sequence
from itertools import islice
from operator import attrgetter

import msgspec
from msgspec.structs import replace

from fusee.base.clock_corrections import NO_CORRECTIONS, ClockCorrections
from fusee.base.durations import instant
from fusee.base.limits import (
    PAGE_ATTEMPTS_MAX,
    PAGE_CHARS_MAX,
    PAGE_PENDING_MAX,
    PAGE_RUN_VALUE_CHARS_MAX,
    TREE_RUNS_MAX,
)
from fusee.engine.reports.control_info import EVENTS_MAX, event_of
from fusee.engine.reports.describe import (
    PendingOperation,
    RunInfo,
    describe_history,
    failed_attempt,
    shortened,
    signalled_by,
    text_of,
)
from fusee.engine.reports.journal_entries import entries_of, result_base_of
from fusee.engine.reports.link_info import ChildInfo, children_in
from fusee.engine.reports.page_types import JournalPage, PageOperation
from fusee.engine.reports.real_times import in_real_time
from fusee.journal.history import History, add_record, build_history
from fusee.journal.links import Links
from fusee.record.attributes import changed, values_of
from fusee.record.group import encode_journal
from fusee.record.kinds import (
    CANCEL_POSITION,
    AnyRecord,
    AttemptFailed,
    AttributesReplaced,
    ChildStarted,
    Completed,
    Delivered,
    Described,
    Drawn,
    OpKind,
    Outcome,
    Patched,
    Scheduled,
    SignalReceived,
    Status,
)
from fusee.values.failure.report import MESSAGE_CHARS_MIN, FailureReader
lazy from fusee.engine.runs.run_state import RunState
lazy from fusee.journal.machine import JournalLimits
lazy from fusee.record.encryption.turns import TurnCodec
lazy from fusee.values.failure.recorded import FailureInfo

_SIGNAL, _STEP, _UPDATE = Outcome.SIGNAL, OpKind.STEP, OpKind.UPDATE
_OF_OPERATION = (Scheduled, Drawn, Described, Completed, Delivered, AttemptFailed, Patched)
_COMPARED_FAILURES = 100
"""How many of the first and of the last failed operations may be recognized in a run's error."""
_BATCH_TURNS = 250
"""So few decoded turns are freed before they can trigger a garbage collection."""
_decode_chain = msgspec.msgpack.Decoder(list[tuple[Completed, Scheduled]]).decode
_position, _op, _input = attrgetter("position"), attrgetter("op"), attrgetter("input")
_payload, _attempt = attrgetter("payload"), attrgetter("attempt")
_delivered, _outcome = attrgetter("delivered"), attrgetter("outcome")


class JournalIndex:
    """Indexes the turns of one run, in order."""

    def __init__(
        self,
        head: bytes,
        ordinal: int,
        codec: TurnCodec,
        first_turn: bytes,
        corrections: ClockCorrections = NO_CORRECTIONS,
    ) -> None:
        self.corrections = corrections
        """The index has real times by these corrections."""
        self.turns: list[bytes | memoryview] = [first_turn]
        """The encoded turns. `advance` indexes those that `append` has added."""
        self.stored_bytes = len(first_turn)
        self._head = head
        self._codec = codec
        self._indexed = 1
        [[started, *records]] = in_real_time([codec.decode(head, first_turn)], corrections)
        self._history = build_history([[started]])
        """Has only the operations whose outcome the code has not received."""
        self._called_in = array("L")
        self._ended_in = array("L")
        """For each position from 1, the turn of the call, and that of the outcome or 0."""
        self._other_turns: dict[int, list[int]] = {}
        self._failed_in: dict[int, deque[int]] = {}
        self._failed_positions = array("L")
        """The operations whose outcome is a failure, in the order of their outcomes."""
        self._signal_turns: dict[int, int] = {}
        self._cancelled_after: int | None = None
        self._size_bytes = 0
        self._attributes = dict(self._history.started.attributes)
        self._controls: deque[AnyRecord] = deque(maxlen=EVENTS_MAX)
        self._patches: dict[str, None] = {}
        self._signalled: dict[str, None] = {}
        self._links = Links(ordinal)
        self._children: dict[tuple[str, int], ChildInfo] = {}
        self._add_turns(0, [records])

    def is_prefix_of(self, turns: Sequence[bytes | memoryview]) -> bool:
        """Return whether the index still fits a run, which may have lost uncommitted turns."""
        return len(self.turns) <= len(turns) and self.turns[-1] == turns[len(self.turns) - 1]

    def append(self, turns: Sequence[bytes | memoryview]) -> None:
        """Take the turns that the index lacks from the complete list of a run's turns."""
        added = turns[len(self.turns) :]
        self.turns += added
        self.stored_bytes += sum(map(len, added))

    def advance(self, turns_max: int) -> bool:
        """Index further turns, and return whether all are indexed. Raises `DamagedJournal`."""
        end = min(self._indexed + turns_max, len(self.turns))
        for first in range(self._indexed, end, _BATCH_TURNS):
            turns = self.turns[first : min(first + _BATCH_TURNS, end)]
            if self.corrections.entries or not self._add_chain(first, turns):
                self._add_turns(first, self._decode(turns))
        self._indexed = end
        return end == len(self.turns)

    def _add_chain(self, first: int, turns: Sequence[bytes | memoryview]) -> bool:
        """Index turns that each end a step and call the next, or return False and change nothing.

        A chain of steps is the fastest way for a journal to grow. This avoids a Python loop over
        its records, so that following such a run adds little to the cost of its steps.
        """
        history = self._history
        last, count = history.position_last, len(turns)
        running = history.scheduled.get(last)
        if running is None or running.op != _STEP or history.heartbeats:
            return False
        try:
            outcomes, calls = zip(*_decode_chain(encode_journal(turns)), strict=True)
        except msgspec.ValidationError:
            return False
        positions = list(range(last, last + count + 1))
        if not (
            list(map(_position, outcomes)) == positions[:-1]
            and list(map(_position, calls)) == positions[1:]
            and set(map(_op, calls)) == {_STEP}
            and set(map(_attempt, outcomes)) == {1}
            and all(map(_delivered, outcomes))
            and not any(map(_outcome, outcomes))
        ):
            return False
        numbers = array("L", range(first, first + count))
        self._called_in += numbers
        self._ended_in[-1:] = numbers
        self._ended_in.append(0)
        self._size_bytes += sum(map(len, map(_input, calls)))
        self._size_bytes += sum(map(len, map(_payload, outcomes)))
        del history.scheduled[last]
        history.position_last = last + count
        history.scheduled[last + count] = calls[-1]
        return True

    def _decode(self, turns: Sequence[bytes | memoryview]) -> list[list[AnyRecord]]:
        decoded = self._codec.decode_journal(self._head, encode_journal(turns))
        return in_real_time(decoded, self.corrections)

    def _add_turns(self, first: int, turns: list[list[AnyRecord]]) -> None:
        history, called_in, ended_in = self._history, self._called_in, self._ended_in
        scheduled = history.scheduled
        for turn, records in enumerate(turns, first):
            for record in records:
                # Nearly all records of a long journal take one of the first two branches.
                if (
                    type(record) is Scheduled
                    and record.op == _STEP
                    and record.position == history.position_last + 1
                ):
                    history.position_last = record.position
                    scheduled[record.position] = record
                    called_in.append(turn)
                    ended_in.append(0)
                    self._size_bytes += len(record.input)
                elif (
                    type(record) is Completed
                    and record.delivered
                    and record.attempt == 1
                    and not record.outcome
                    and (call := scheduled.get(record.position)) is not None
                    and call.op == _STEP
                    and not history.heartbeats
                ):
                    del scheduled[record.position]
                    ended_in[record.position - 1] = turn
                    self._size_bytes += len(record.payload)
                else:
                    add_record(history, record)
                    self._add_record(turn, record)
        if history.has_links:
            for child in children_in(history, turns):
                self._children.setdefault((child.id, child.ordinal), child)
            for records in turns:
                self._links.add(records)
        self._forget_delivered()

    def _add_record(self, turn: int, record: AnyRecord) -> None:
        if event_of(record) is not None:
            self._controls.append(record)
        match record:
            case Scheduled() | Drawn() | Described():
                self._add_call(turn, record)
            case Completed():
                self._add_outcome(turn, record)
            case Delivered() if record.position == CANCEL_POSITION:
                self._cancelled_after = max(1, self._history.position_last)
                self._other_turns.setdefault(self._cancelled_after, []).append(turn)
            case Delivered() | ChildStarted():
                self._other_turns.setdefault(record.position, []).append(turn)
            case Patched():
                self._other_turns.setdefault(record.position, []).append(turn)
                self._patches[record.patch_id] = None
            case AttemptFailed():
                turns = self._failed_in.setdefault(record.position, deque(maxlen=PAGE_ATTEMPTS_MAX))
                turns.append(turn)
            case SignalReceived():
                self._signal_turns[record.number] = turn
            case AttributesReplaced():
                self._attributes = changed(self._attributes, record.changes)
            case _:
                pass

    def _add_call(self, turn: int, record: Scheduled | Drawn | Described) -> None:
        self._called_in.append(turn)
        self._ended_in.append(0)
        self._size_bytes += record.size_bytes
        if not isinstance(record, Scheduled):
            del self._history.scheduled[record.position]
        if isinstance(record, Described):
            changed = self._attributes | record.changes
            self._attributes = {name: one for name, one in changed.items() if one is not None}

    def _add_outcome(self, turn: int, record: Completed) -> None:
        position = record.position
        self._ended_in[position - 1] = turn
        if record.outcome == Outcome.FAILURE:
            self._failed_positions.append(position)
        elif record.outcome == _SIGNAL:
            self._other_turns.setdefault(position, []).append(self._signal_turns[record.number])
        elif record.outcome == Outcome.VALUE and len(self._signalled) < TREE_RUNS_MAX:
            receiver = signalled_by(self._history.scheduled[position])
            if receiver is not None:
                self._signalled[receiver] = None

    def _forget_delivered(self) -> None:
        history = self._history
        for done in history.deliveries:
            call = history.scheduled.get(done.position)
            if call is None or call.op == _UPDATE:  # An update's entry here is only its beginning.
                continue
            signal = history.signals.pop(done.number, None) if done.outcome == _SIGNAL else None
            self._size_bytes += len((signal or done).payload)
            self._forget(done.position)
        for done in history.immediate.values():
            if history.scheduled[done.position].op == _UPDATE:
                self._size_bytes += len(done.payload)
            self._forget(done.position)
        history.deliveries.clear()
        history.results.clear()
        history.immediate.clear()
        history.patches.clear()
        history.values.clear()

    def _forget(self, position: int) -> None:
        history = self._history
        for records in (history.scheduled, history.attempts, history.heartbeats):
            records.pop(position, None)
        history.completions.pop(position, None)

    # ------------------------------------------------------------ reading

    def page(
        self, run: RunState, first: int, limit: int, limits: JournalLimits | None, now_us: int
    ) -> JournalPage:
        """Return `limit` operations from the position `first`, or the last ones if that is 0."""
        history = self._history
        last = history.position_last
        if not 1 <= first <= last:
            first = max(1, last - limit + 1)
        positions = range(first, min(first + limit, max(last, 1) + 1))
        shown = self._open_part(run, positions)
        closed = history.closed
        result = None
        if closed is not None and closed.status == Status.COMPLETED:
            result = shortened(text_of(closed.payload), PAGE_RUN_VALUE_CHARS_MAX)
        info = self._describe(run, shown, limits)
        focus = self._focus(info)
        return JournalPage(
            info,
            instant(self.corrections.real_us(now_us)),
            first,
            self._operations(positions, PAGE_CHARS_MAX // limit, focus),
            shortened(text_of(history.started.input), PAGE_RUN_VALUE_CHARS_MAX),
            result,
            self._attributes,
            has_more_pending=closed is None and _has_more_pending(run, history, shown),
            focus=focus,
        )

    def _focus(self, info: RunInfo) -> int:
        """Return the position of the operation that failed the run or holds it up, or 0."""
        history = self._history
        if history.closed is None:
            undelivered = history.undelivered.values() if info.held else ()
            failed = (one.position for one in undelivered if one.outcome == Outcome.FAILURE)
            return next(failed, 0) or _pending_focus(info.pending)
        if history.closed.status == Status.FAILED and self._failed_positions:
            return self._failed_focus(info.failure)
        was_stopped = history.closed.status not in (Status.COMPLETED, Status.CONTINUED)
        return next(iter(history.attempts), 0) if was_stopped else 0

    def _failed_focus(self, failure: FailureInfo | None) -> int:
        """Return the last operation whose error is part of the run's, or the last that failed."""
        failed, errors = self._failed_positions, set(_errors_in(failure))
        candidates = {*failed[:_COMPARED_FAILURES], *failed[-_COMPARED_FAILURES:]}
        numbers = sorted({self._ended_in[position - 1] for position in candidates}, reverse=True)
        for number in numbers if errors else ():
            for record in self._codec.decode(self._head, self.turns[number]):
                if type(record) is Completed and record.position in candidates:
                    outermost = FailureReader(0).read(record.payload)
                    if not errors.isdisjoint(_errors_in(outermost)):
                        return record.position
        return failed[-1]

    def _open_part(self, run: RunState, page: range) -> History:
        """Return the history with a bounded choice of the operations that may be pending."""
        history, each = self._history, PAGE_PENDING_MAX // 2
        calls = history.scheduled
        program = run.live_program
        awaited = calls if program is None else program.pending
        chosen = {*page, *islice(awaited, each), *islice(reversed(calls), each)}
        chosen.update(history.last_pending[1][:each])
        chosen.update(islice((one for one in history.attempts if one in awaited), each))
        scheduled = {
            position: calls[position]
            for position in sorted(chosen)
            if position in calls and position not in history.undelivered
        }
        return replace(history, scheduled=scheduled, undelivered={}, has_links=False)

    def _describe(self, run: RunState, history: History, limits: JournalLimits | None) -> RunInfo:
        info = describe_history(run, history, [list(self._controls)], limits, self.corrections)
        open_links = self._links.children.values() if history.closed is None else ()
        return replace(
            info,
            journal_bytes=self._size_bytes,
            search=values_of(self._attributes),
            patches=list(self._patches),
            signalled=list(self._signalled),
            children=list(islice(self._children.values(), TREE_RUNS_MAX)),
            child_count=len(self._children),
            open_children=len({link.workflow_id for link in open_links}),
        )

    def _records(self, positions: range) -> list[AnyRecord]:
        """Return the records of some operations, and the signals that they have received."""
        window = slice(positions.start - 1, positions.stop - 1)
        numbers = {*self._called_in[window], *filter(None, self._ended_in[window])}
        for position in positions:
            numbers.update(self._other_turns.get(position, ()), self._failed_in.get(position, ()))
        wanted = {*positions, *([CANCEL_POSITION] if self._cancelled_after in positions else [])}
        return [
            record
            for records in self._decode([self.turns[number] for number in sorted(numbers)])
            for record in records
            if isinstance(record, SignalReceived)
            or (isinstance(record, (*_OF_OPERATION, ChildStarted)) and record.position in wanted)
        ]

    def _earlier_results(self, records: list[AnyRecord], positions: range) -> list[Completed]:
        """Return the results from earlier pages that the inputs of these records refer to."""
        bases = {result_base_of(one) for one in records if type(one) is Scheduled}
        numbers = {self._ended_in[base - 1] for base in bases if 0 < base < positions.start}
        turns = self._decode([self.turns[number] for number in numbers])
        outcomes = (one for turn in turns for one in turn if type(one) is Completed)
        return [one for one in outcomes if one.position in bases]

    def _operations(self, positions: range, chars_max: int, focus: int) -> list[PageOperation]:
        records = self._records(positions)
        failures: dict[int, list[AttemptFailed]] = {}
        failed_outcomes: dict[int, bytes] = {}
        for record in records:
            if isinstance(record, AttemptFailed):
                failures.setdefault(record.position, []).append(record)
            elif isinstance(record, Completed) and record.outcome == Outcome.FAILURE:
                failed_outcomes[record.position] = record.payload
        targets = {
            record.position: record.target
            for record in records
            if isinstance(record, Scheduled) and record.op != _UPDATE
        }
        ordinals = {one.position: one.ordinal for one in records if isinstance(one, ChildStarted)}
        operations: list[PageOperation] = []
        for entry in entries_of([*self._earlier_results(records, positions), *records]):
            position, outcome = entry.position, entry.outcome
            # The newest failures get the room.
            reader = FailureReader(PAGE_CHARS_MAX if position == focus else chars_max)
            failure = (
                reader.read(failed_outcomes[position]) if position in failed_outcomes else None
            )
            failed = [
                failed_attempt(record, entry.name, reader, chars_max // 4)
                for record in reversed(failures.get(position, [])[-PAGE_ATTEMPTS_MAX:])
            ][::-1]
            short = replace(
                entry,
                input=shortened(entry.input, chars_max),
                outcome=None if outcome is None else shortened(outcome, chars_max),
                attempts=failed[-1].number + 1 if failed and outcome is None else entry.attempts,
                errors=[],
            )
            target = targets.get(position, "")
            operations.append(PageOperation(short, failed, target, ordinals.get(position), failure))
        return operations


def _has_more_pending(run: RunState, history: History, shown: History) -> bool:
    if (program := run.live_program) is not None:
        return len(program.pending) > len(shown.scheduled)
    known_to, pending = history.last_pending
    others = history.scheduled.keys() - shown.scheduled.keys() - history.undelivered.keys()
    return any(position > known_to or position in pending for position in others)


def _pending_focus(pending: Sequence[PendingOperation]) -> int:
    """Return a step that is retried, or else the oldest work, or else the newest wait."""
    retried = [one for one in pending if one.last_error]
    work = [one for one in pending if one.kind not in ("sleep", "wait", "update")]
    return next((one.position for one in (*retried, *work, *pending[-1:])), 0)


def _errors_in(failure: FailureInfo | None) -> Iterator[tuple[str, str]]:
    """Yield the class and the message of a failure, of its causes and of its members."""
    if failure is not None:
        yield failure.type, failure.message[:MESSAGE_CHARS_MIN]
        for linked in (failure.cause, failure.context, *failure.members):
            yield from _errors_in(linked)
