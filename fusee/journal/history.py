"""The records of a run, arranged for replay.

Replay needs the call at each position, to compare it with the code; the outcomes in the order in
which the code received them; and the outcomes that were recorded but never delivered, which come
next (J-4).
"""

from bisect import bisect_right
from collections import deque
from collections.abc import Container, Iterable, Sequence
from operator import attrgetter
from typing import NamedTuple

import msgspec

from fusee.base.limits import DELTA_RESULT_BYTES_MIN
from fusee.base.run_rules import RULES
from fusee.journal.control import ControlRecord, ControlState
from fusee.record.kinds import (
    CANCEL_POSITION,
    OP_TRAITS,
    SCHEDULED_BUFFERED,
    SCHEDULED_HANDLED,
    Action,
    AnyRecord,
    AttemptBegun,
    AttemptFailed,
    AttributesReplaced,
    AuditPage,
    BuildChanged,
    BuildsServed,
    CallStored,
    ChildEnded,
    ChildrenInherited,
    ChildReopened,
    ChildScheduled,
    ChildStarted,
    ClockCorrected,
    Closed,
    Completed,
    CompletionStarted,
    Configured,
    Continues,
    Controlled,
    Debounced,
    Delivered,
    ErrorSeen,
    Finishing,
    FleetsChanged,
    Heartbeat,
    Hung,
    Immediate,
    ItemsWritten,
    LeasesChanged,
    LimitsChanged,
    MapLimited,
    MessageScheduled,
    NamespaceChosen,
    OpKind,
    Outcome,
    OutputRead,
    ParentNotified,
    Parked,
    Patched,
    Queued,
    QueuesChanged,
    QueueStage,
    RatesUsed,
    Reset,
    Resumed,
    Scheduled,
    SharedSignals,
    SignalReceived,
    SignalsKnown,
    SlotLent,
    Stage,
    Stalled,
    Started,
    StartMeaning,
    StatusText,
    StepDropped,
    StepWriter,
    TurnWritten,
    UpdateRefused,
    UpdateRequested,
    UpdatesKnown,
    ValueRead,
    WaiterAdded,
)

_OUTBOX_CALLS = (ChildScheduled, MessageScheduled)
_LATER_CALLS = frozenset((OpKind.CHILD, OpKind.CANCEL, OpKind.COMPLETION))
_ADDRESSED = frozenset((OpKind.CHILD, OpKind.SEND, OpKind.CANCEL, OpKind.MESSAGE))
_NOW = OpKind.NOW
_UPDATE, _WAIT, _SIGNAL = OpKind.UPDATE, OpKind.WAIT, Outcome.SIGNAL
"""A global is quicker to look up than an enum member."""


class DamagedJournal(Exception):
    """The records of a run contradict each other: a bug of an earlier build, never of user code."""


class BuildSpan(NamedTuple):
    """A build that has run the code, and how far the run had come when that build took over."""

    build: str | None
    """None if the build is unknown."""
    position: int
    """The position of the run's next call."""
    delivery_count: int
    """How many outcomes the code had received."""


def build_at(builds: Sequence[BuildSpan], position: int) -> str | None:
    """Return the build that has recorded the call at a position, or None if it is unknown."""
    index = bisect_right(builds, position, key=attrgetter("position"))
    return builds[index - 1].build if index else None


class History(msgspec.Struct):
    """The recorded past of one run."""

    started: Started
    scheduled: dict[int, Scheduled | Immediate] = {}
    results: dict[int, Completed] = {}
    """The outcomes that are large enough to be the base of a delta."""
    deliveries: deque[Completed] = msgspec.field(default_factory=deque[Completed])
    immediate: dict[int, Completed] = {}
    """The outcomes that the code's own turns produced: those of messages and of updates."""
    undelivered: dict[int, Completed] = {}
    attempts: dict[int, AttemptFailed] = {}
    signals: dict[int, SignalReceived] = {}
    signal_last: int = 0
    """The highest number of a signal, which may be one that the run shares (CN-10)."""
    shared_last: int = 0
    uncopied: dict[str, int] = {}
    """By name, how many signals the run shares with earlier runs and has not copied."""
    consumed: set[int] = set()
    signals_before: dict[int, int] = {}
    """By position, the number of the newest signal when the code got an outcome (SG-14)."""
    wait_ends: dict[int, Completed] = {}
    """By position, how each wait for a signal has ended."""
    closed: Closed | None = None
    position_last: int = 0
    has_links: bool = False
    """Whether the run has children or waiters, or has sent a message through its outbox."""
    heartbeats: dict[int, Heartbeat] = {}
    """By position, the last heartbeat."""
    begun: dict[int, AttemptBegun] | None = None
    """By position, the last such record."""
    completions: dict[int, CompletionStarted] = {}
    has_update_requests: bool = False
    """Whether an update was recorded before its validation, so that it may still wait for it."""
    control: ControlState | None = None
    """None if the run has no start options, and no request from outside has changed it."""
    resumed_us: int = 0
    """When the run was last resumed or admitted before its first recorded turn."""
    status_text: bytes | None = None
    stage: int = Stage.RUNNING
    start_meaning: StartMeaning = ""
    accepted_codes: tuple[str, ...] = ()
    hangs: tuple[Hung, ...] = ()
    """The workers that the run has hung since its start or its last retry."""
    stalls: tuple[Stalled, ...] = ()
    """See `add_stall`."""
    writers: dict[int, StepWriter] | None = None
    """See `add_writer`."""
    written: tuple[int, TurnWritten] | None = None
    """The last such record, after how many outcomes the code had received by then."""
    values: dict[int, bytes] = {}
    """The payload of each `ValueRead`, by position."""
    reads: dict[int, int] = {}
    """By position, how many outcomes the code had received at each read of the time (J-21)."""
    map_limits: dict[str, int] = {}
    """The size of each `MapLimited`, by its key."""
    outputs: dict[bytes, bytes] = {}
    """The payload of each `OutputRead`, by its key."""
    errors_seen: dict[int, ErrorSeen] = {}
    reviews: dict[object, int] = {}
    """By codec, how many outcomes in a row the replay has reviewed without a correction; and by
    missing error class, how often the replay has met it."""
    last_pending: tuple[int, tuple[int, ...]] = (0, ())
    """The last position and the pending ones, at the last record that lists those."""
    builds: list[BuildSpan] = []
    """In order. What precedes the first of them was recorded by an unknown build (J-18)."""

    @property
    def last_build(self) -> str | None:
        """The build that has recorded the last turn, or None if it is unknown."""
        return self.builds[-1].build if self.builds else None

    def build_at(self, position: int) -> str | None:
        """Return the build that has recorded the call at a position, or None if it is unknown."""
        return build_at(self.builds, position)

    def accept_inputs(self, accepted: Container[str], current: str | None) -> None:
        """Stop comparing the calls that an accepted build has taken over from others (J-15)."""
        spans = self.builds
        if current != self.last_build:
            spans = [*spans, BuildSpan(current, self.position_last + 1, self.delivery_count)]
        for span in spans:
            if span.build is not None and span.build in accepted:
                self.accepted_to = max(self.accepted_to, span.position - 1)

    @property
    def turn(self) -> int:
        """How many outcomes the replay has delivered."""
        return self.delivery_count - len(self.deliveries)

    def build_of_turn(self) -> str | None:
        """Return the build that has recorded the turn which is being replayed, or None.

        That build has received the turn's outcome, which an earlier build may have called for.
        """
        if not self.turn:
            return self.build_at(1)
        index = bisect_right(self.builds, self.turn - 1, key=attrgetter("delivery_count"))
        return self.builds[index - 1].build if index else None

    @property
    def has_turns(self) -> bool:
        """Whether the code has recorded anything."""
        is_written = self.status_text is not None or self.written is not None
        return bool(self.position_last or self.deliveries) or is_written

    @property
    def first_turn_us(self) -> int:
        """The time that the code sees in its first turn."""
        start_us = 0 if self.control is None else self.control.start_us
        began_us = self.started.at_us if self.reset is None else self.reset.started_us
        return max(began_us, start_us, self.resumed_us)

    patches: dict[tuple[int, str], int] = {}
    """By position and patch ID, how many outcomes the code had received at the marker."""
    delivery_count: int = 0
    """The length of `deliveries` before the replay."""
    reset: Reset | None = None
    first_later_call: tuple[int, int] | None = None
    """Where the code first called a child, a cancellation or a completion: how many outcomes it had
    received, and the position (J-12)."""
    last_turn: int = 0
    """How many outcomes the code had received when its last recorded turn began."""
    accepted_to: int = 0
    """Inputs up to this position are not compared, because an operator has accepted them (J-15)."""
    is_long: bool = False
    """Whether the engine replays it in time slices (BG-3)."""

    def check_copy(self) -> None:
        """Raise `DamagedJournal` if the run lacks an operation that a reset should have copied."""
        if self.reset is not None and self.position_last < self.reset.position - 1:
            raise DamagedJournal("the run has only a part of the journal that it was reset from")

    def has_other_target(self, recorded: Scheduled | Immediate, name: str) -> bool:
        """Return whether a fork's copied call differs from the code's only in its target's ID.

        Code often derives that ID from its own, which the fork has changed (RE-9).
        """
        if self.reset is None or recorded.position >= self.reset.forked_at:
            return False
        if not isinstance(recorded, Scheduled) or recorded.op not in _ADDRESSED:
            return False
        target = recorded.target or recorded.name.partition(" to ")[2]  # Below format level 3.
        return name.startswith(recorded.name.removesuffix(target))

    def has_patch(self, position: int, patch_id: str) -> bool:
        """Return whether the turn that is being replayed, or an earlier one, recorded a marker."""
        turn = self.patches.get((position, patch_id))
        return turn is not None and turn <= self.turn

    def ends_at(self, position: int) -> bool:
        """Return whether code that has called `position` has nothing left to replay."""
        return position >= self.position_last and not self.deliveries and self.closed is None

    def unread(self) -> list[SignalReceived]:
        """Return the signals that no wait has consumed, oldest first."""
        return [s for number, s in sorted(self.signals.items()) if number not in self.consumed]


def build_history(turns: Iterable[Sequence[AnyRecord]]) -> History:
    """Arrange the records of a run, turn by turn. Raises `DamagedJournal` on contradictions."""
    return finish_history(add_turns(None, turns))


def add_turns(history: History | None, turns: Iterable[Sequence[AnyRecord]]) -> History | None:
    """Add the next turns of a run to its history, which is None before the first record."""
    for records in turns:
        for record in records:
            if history is None:
                if not isinstance(record, Started):
                    raise DamagedJournal(f"a journal begins with {record!r}")
                history = History(record)
            # A `match` takes longer than the work for these, which make up most of a journal.
            elif type(record) is Scheduled and history.closed is None:
                _add_operation(history, record)
            elif type(record) is Completed and history.closed is None:
                _add_completed(history, record)
            else:
                add_record(history, record)
    return history


def finish_history(history: History | None) -> History:
    """Prepare a history for its replay, once it has all turns."""
    if history is None:
        raise DamagedJournal("a journal without records")
    history.delivery_count = history.last_turn = len(history.deliveries)
    for delivery in reversed(history.deliveries) if history.consumed else ():
        call = history.scheduled.get(delivery.position)
        if not (isinstance(call, Scheduled) and call.flags & SCHEDULED_BUFFERED):
            break
        history.last_turn -= 1  # A handler got this signal within a turn.
    return history


def add_record(history: History, record: AnyRecord) -> None:  # noqa: PLR0915 - a case for each kind
    """Add the next record of a run. Raises `DamagedJournal` if it contradicts the earlier ones."""
    if history.closed is not None:
        raise DamagedJournal(f"{record!r} after the end of the run")
    match record:
        case Scheduled():
            _add_operation(history, record)
        case Completed():
            _add_completed(history, record)
        case Delivered() if record.position == CANCEL_POSITION:
            if history.control is None or not history.control.is_cancel_pending:
                raise DamagedJournal(f"{record!r} delivers a cancellation that is not pending")
            history.control.note_delivery(record.at_us)
            history.deliveries.append(Completed(CANCEL_POSITION, Outcome.VALUE, record.at_us))
        case Delivered():
            completed = history.undelivered.pop(record.position, None)
            if completed is None:
                raise DamagedJournal(f"{record!r} delivers an outcome that is not recorded")
            history.deliveries.append(msgspec.structs.replace(completed, at_us=record.at_us))
            if history.signal_last:
                _rank(history, record.position)
        case BuildChanged():
            place = history.position_last + 1, len(history.deliveries)
            history.builds.append(BuildSpan(record.build or None, *place))
        case AttemptFailed():
            history.attempts[record.position] = record
        case AttemptBegun():
            history.begun = history.begun or {}
            history.begun[record.position] = record
        case StepDropped():
            history.attempts.pop(record.position, None)
        case Heartbeat():
            history.heartbeats[record.position] = record
        case CompletionStarted():
            history.completions[record.position] = record
        case SignalReceived():
            _add_signal(history, record)
        case Continues(shared=SharedSignals() as shared):
            history.signal_last = history.shared_last = shared.last
            history.uncopied = dict(shared.names)
        case (
            Configured() | Controlled() | Queued() | SlotLent() | Debounced() | AttributesReplaced()
        ):
            _add_control(history, record)
        case StatusText():
            history.status_text = record.text
        case StepWriter():
            history.writers = history.writers or {}
            add_writer(history.writers, record)
        case TurnWritten():
            history.written = len(history.deliveries), record
        case Finishing():
            history.stage = record.stage
        case Closed():
            history.closed = record
        case Parked():
            _add_pending(history, record)
        case Continues() | Resumed() | Hung() | Stalled() | ParentNotified():
            _add_resumption(history, record)  # Otherwise only the store and the engine use these.
        case Patched():
            history.patches.setdefault((record.position, record.patch_id), len(history.deliveries))
        case ValueRead():
            history.values[record.position] = record.payload
        case MapLimited():
            history.map_limits[record.key] = record.size
        case OutputRead():
            history.outputs[record.key] = record.payload
        case ErrorSeen():
            history.errors_seen[record.position] = record
        case Reset():
            history.reset, history.accepted_to = record, record.accepted_to
            history.has_links |= record.notifies_parent
        case UpdateRequested():
            history.has_update_requests = True
        case UpdateRefused() | UpdatesKnown() | SignalsKnown():
            pass  # They only serve to recognize repeated messages.
        case (
            CallStored()
            | BuildsServed()
            | FleetsChanged()
            | ClockCorrected()
            | LimitsChanged()
            | LeasesChanged()
            | RatesUsed()
            | QueuesChanged()
            | NamespaceChosen()
            | AuditPage()
        ):
            pass  # Their runs have no code.
        case ChildStarted() | ChildrenInherited() | ChildEnded() | ChildReopened() | WaiterAdded():
            history.has_links = True
        case Started():
            raise DamagedJournal("a run starts twice")
        case ItemsWritten():
            raise DamagedJournal("a turn holds the items of a stream")
        case _:  # An `Immediate`.
            _add_operation(history, record)
            if record.op == _NOW and RULES[history.started.format_level].adapts_time_reads:
                history.reads[record.position] = len(history.deliveries)


def add_writer(writers: dict[int, StepWriter], record: StepWriter) -> None:
    """Keep the last record of each step, with the streams of all its records."""
    earlier = writers.get(record.position)
    streams = record.streams if earlier is None else earlier.streams + record.streams
    writers[record.position] = msgspec.structs.replace(record, streams=streams)


def _add_operation(history: History, record: Scheduled | Immediate) -> None:
    if record.position != history.position_last + 1:
        raise DamagedJournal(f"position {record.position} after {history.position_last}")
    history.position_last = record.position
    history.scheduled[record.position] = record
    history.has_links |= type(record) in _OUTBOX_CALLS
    if record.op in _LATER_CALLS and history.first_later_call is None:
        history.first_later_call = len(history.deliveries), record.position
    if record.op == _UPDATE:  # It begins a turn, as an outcome does (UP-1).
        history.deliveries.append(Completed(record.position, Outcome.VALUE, record.at_us))


def _add_signal(history: History, record: SignalReceived) -> None:
    history.signals[record.number] = record
    history.signal_last = max(history.signal_last, record.number)
    if record.number <= history.shared_last:
        history.uncopied[record.name] -= 1
        if not history.uncopied[record.name]:
            del history.uncopied[record.name]


def add_stall(stalls: tuple[Stalled, ...], record: AnyRecord) -> tuple[Stalled, ...]:
    """Return the stalls that count after a record. A retry or a survived trial clears them."""
    if isinstance(record, Stalled):
        return (*stalls, record) if record.positions else ()
    return () if isinstance(record, Resumed) and record.request_id else stalls


def _add_pending(history: History, record: Parked | Controlled) -> None:
    if record.pending is not None:
        history.last_pending = history.position_last, record.pending


def _add_resumption(history: History, record: AnyRecord) -> None:
    """Note a hang or a stall, or an operator's retry of the held run."""
    history.stalls = add_stall(history.stalls, record)
    if isinstance(record, Hung):
        history.hangs += (record,)
    elif isinstance(record, Resumed) and record.request_id:
        history.hangs = ()
        history.start_meaning = record.start or history.start_meaning
        if record.accepted_code:
            history.accepted_codes += (record.accepted_code,)
        if record.accepts_inputs:
            history.accepted_to = history.position_last


def _add_control(history: History, record: ControlRecord) -> None:
    if history.control is None:
        history.control = ControlState()
    history.control.apply(record)
    if type(record) is Controlled:
        _add_pending(history, record)
    if type(record) in (Debounced, AttributesReplaced):
        history.started = history.control.replaced(history.started)
    is_resumed = isinstance(record, Controlled) and record.action == Action.RESUME
    if is_resumed and not history.has_turns:
        history.resumed_us = record.at_us
    elif isinstance(record, Queued) and record.stage == QueueStage.ADMITTED:
        _add_admission(history, record.at_us)


def _add_admission(history: History, at_us: int) -> None:
    """Give the time of the admission to the turn with which the run begins or goes on (QU-12)."""
    deliveries, reset = history.deliveries, history.reset
    if not (history.position_last or deliveries):
        history.resumed_us = at_us
    elif deliveries and reset is not None and deliveries[-1].at_us == reset.at_us:
        deliveries[-1] = msgspec.structs.replace(deliveries[-1], at_us=at_us)


def _add_completed(history: History, record: Completed) -> None:
    scheduled = history.scheduled.get(record.position)
    if scheduled is None:
        raise DamagedJournal(f"{record!r} completes what was never scheduled")
    if len(record.payload) >= DELTA_RESULT_BYTES_MIN:
        history.results[record.position] = record
    if scheduled.op == _WAIT:
        history.wait_ends[record.position] = record
    if record.outcome == _SIGNAL:
        history.consumed.add(record.number)
    if OP_TRAITS[scheduled.op].completes_at_call or scheduled.op == _UPDATE:
        history.immediate[record.position] = record
    elif record.delivered:
        history.deliveries.append(record)
        if history.signal_last:
            _rank(history, record.position)
    else:
        history.undelivered[record.position] = record


def _rank(history: History, position: int) -> None:
    is_ranked = history.scheduled[position].op != OpKind.STEP
    if is_ranked and history.started.rules.ranks_races:
        history.signals_before[position] = history.signal_last


def size_bytes_in(history: History) -> int:
    """Return the size that counts against the limit: `Machine.size_bytes` after a replay."""
    size_bytes = sum(record.size_bytes for record in history.scheduled.values())
    for done in history.deliveries:
        seen = history.signals[done.number] if done.outcome == Outcome.SIGNAL else done
        size_bytes += len(seen.payload)
    for done in history.immediate.values():
        if history.scheduled[done.position].op == OpKind.UPDATE:
            size_bytes += len(done.payload)
    return size_bytes


def is_handled_signal(call: Scheduled | Immediate) -> bool:
    """Return whether a recorded operation is a signal that went to a handler (SG-10)."""
    return isinstance(call, Scheduled) and bool(call.flags & SCHEDULED_HANDLED)
