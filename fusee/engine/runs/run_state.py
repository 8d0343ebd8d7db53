"""The in-memory state of a run, and the compact form that is kept once it has finished."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NoReturn

import msgspec

from fusee.base.ids import Ordinal, ShardId, Ticket
from fusee.engine.steps.step_task import StepTask
from fusee.engine.timers import TimerKey
from fusee.record.encryption.turns import NO_KEYS, TurnCodec
from fusee.record.group import (
    ONE_RECORD,
    decode_records,
    encode_journal,
    first_and_last,
    group_head,
    split_journal,
)
from fusee.record.kinds import (
    AnyRecord,
    AttemptBegun,
    AttemptFailed,
    Closed,
    CompletionStarted,
    Continues,
    Encrypted,
    Heartbeat,
    Parked,
    Reset,
    SignalReceived,
    Started,
    StartMeaning,
    Status,
    StepWriter,
)
lazy from fusee.engine.program import HoldReason, OpResult, PendingOp, Program
lazy from fusee.engine.runs.indexed_inbox import IndexedInbox
lazy from fusee.engine.runs.signals import Signals
lazy from fusee.engine.runs.update_index import UpdateIndex
lazy from fusee.engine.turns.journal_decoder import JournalDecoder
lazy from fusee.journal.control import ControlState
lazy from fusee.journal.links import Links
lazy from fusee.journal.time_reads import TimeHints
lazy from fusee.record.items import StreamTotals

_NO_TICKET = Ticket(0)


class _NoEntries(dict[int, Any]):
    """An empty dict that many runs can share, because it takes no entry."""

    def __setitem__(self, position: int, value: object) -> NoReturn:
        raise AssertionError("a run needs its own dict first")


NO_ENTRIES: dict[int, Any] = _NoEntries()
"""The `timers` and `attempts` of a run until `set_timer` or `set_failed` makes its own (SP-5)."""


class Hold(msgspec.Struct, frozen=True):
    """Why a run cannot continue: a short `reason` for programs, and a `text` for people."""

    reason: HoldReason
    text: str
    is_expected: bool = False
    """The hold is expected, so it is not logged."""


class FinishedRun(msgspec.Struct, frozen=True, gc=False):
    """A finished run in compact form: its encoded journal and its final status."""

    workflow_id: str
    ordinal: Ordinal
    workflow: str
    closed_status: Status
    journal: bytes
    codec: TurnCodec = NO_KEYS

    @property
    def head(self) -> bytes:
        """The start of each of the run's groups; see `group_head`."""
        return group_head(self.workflow_id, self.ordinal)

    def facts(self) -> Started:
        """Return the record that began the run."""
        return _start_records(self, first_and_last(self.journal)[0])[0]

    @property
    def continues(self) -> Continues | None:
        """The record that links this run to its predecessor, if it continues one."""
        return _start_records(self, first_and_last(self.journal)[0])[1]

    @property
    def reset(self) -> Reset | None:
        """The record of the reset or retry that started this run, if one did."""
        return _start_records(self, first_and_last(self.journal)[0])[2]

    @property
    def first_ordinal(self) -> int:
        """The ordinal of the first run of this run's continue-as-new chain."""
        continues = self.continues
        return self.ordinal if continues is None else continues.first

    def closed(self) -> Closed:
        """Return the record that ended the run."""
        record = self.codec.decode(self.head, first_and_last(self.journal)[1])[-1]
        assert isinstance(record, Closed)
        return record


def _start_records(
    run: RunState | FinishedRun, group: bytes | memoryview
) -> tuple[Started, Continues | None, Reset | None]:
    """Return the records that began a run."""
    started, *more = run.codec.decode(run.head, group)
    assert isinstance(started, Started), f"a run begins with {started!r}"
    continues = more[0] if more else None
    if not isinstance(continues, Continues):
        return started, None, continues if type(continues) is Reset else None  # As in a fork.
    return started, continues, next((record for record in more if type(record) is Reset), None)


class Forwarded(msgspec.Struct):
    """The function runs here, but this engine has lost its run. Only its result counts (LD-6)."""

    on_result: Callable[[OpResult | AttemptFailed], None]


class Relayed(msgspec.Struct):
    """The function is a straggler here. What it would record goes to the run's owner (SV-20)."""

    on_details: Callable[[bytes], None]
    """Takes new heartbeat details."""
    on_items: Callable[[list[tuple[str, bytes]], Callable[[], None]], None]
    """Takes items, each with the name of its stream, and what to call when they are committed."""
    on_end: Callable[[OpResult | AttemptFailed | None], None]
    """Takes the attempt's outcome, or None if it has ended without one."""


class Awaited:
    """The function is a straggler on an earlier owner of the shard; see `engine.stragglers`."""


class AttemptState(StepTask, eq=False, kw_only=True):
    """The engine's state of one attempt. An executor sees only the `StepTask` part."""

    run: RunState
    first_started_us: int = 0
    """When the step's first attempt started; 0 if this is the first attempt."""
    transfer: Forwarded | Relayed | Awaited | None = None
    """Set if the run has changed its owner while the function runs."""
    run_again: Callable[[], None] | None = None
    """Set if this worker has lost the run meanwhile, and has got it back. It repeats the step."""

    @property
    def accepted_codes(self) -> tuple[str, ...]:
        """See `RunState.accepted_codes`."""
        return self.run.accepted_codes

    @property
    def key(self) -> str:
        """The idempotency key. After a reset or a retry it may name an earlier run (RE-4)."""
        ordinal, reset = self.ordinal, self.run.reset if self.ordinal > 1 else None
        # The start function of a completion gets this run's token, which is a new input.
        if reset is not None and self.call.finish is None:
            ordinal = next(of for first, of in reversed(reset.keys) if first <= self.position)
        return f"{self.workflow_id}/{ordinal}/{self.position}"


class RunControl(msgspec.Struct, eq=False):
    """The control state of a run in memory; see `fusee.engine.runs.control`."""

    state: ControlState
    waiting_steps: list[PendingOp] | None = None
    """While a cancellation is in the inbox: the steps whose start waits for its delivery (CT-3)."""
    plain_groups: int = 0
    """How many of the run's first groups hold only its start and what `state` has."""


class RunState:
    """One run in memory. `groups` holds its encoded records, one item for each record group."""

    __slots__ = (
        "_continues",
        "_reset",
        "accepted_codes",
        "attempts",
        "begun",
        "blocked_turns",
        "closed_status",
        "codec",
        "completions",
        "control",
        "decoder",
        "end",
        "finishing",
        "groups",
        "has_new_build",
        "head",
        "heartbeats",
        "held",
        "in_flight",
        "inbox",
        "interrupted",
        "last_ticket",
        "links",
        "ordinal",
        "outbox",
        "parked_for_us",
        "parked_op",
        "parked_turns",
        "program",
        "queries",
        "queued",
        "shard",
        "signals",
        "skips_inputs",
        "start_meaning",
        "started",
        "streams",
        "time_hints",
        "timers",
        "turns_at_last_scan",
        "updates",
        "viewing",
        "workflow_id",
        "writers",
    )

    def __init__(  # noqa: PLR0915 - it only lists the fields
        self,
        workflow_id: str,
        ordinal: Ordinal,
        shard: ShardId,
        started: Started | None,
        codec: TurnCodec = NO_KEYS,
    ) -> None:
        self.codec = codec
        self.workflow_id = workflow_id
        self.ordinal = ordinal
        self.shard = shard
        self.started = started
        self.accepted_codes: tuple[str, ...] = ()
        """The diagnostics past which an operator has let the run go on (DG-7)."""
        self.start_meaning: StartMeaning = ""
        """What an operator has said about its start. Loading the run sets it (DB-32)."""
        self._continues: Continues | None = None
        self._reset: Reset | None = None
        self.head = group_head(workflow_id, ordinal)
        self.groups: list[bytes | memoryview] = []
        self.last_ticket = _NO_TICKET
        self.parked_turns = 0
        """The length of `groups` when the run was last parked."""
        self.parked_op = 0
        """The batch that committed the last `Parked` record, or a later one."""
        self.parked_for_us = 0
        """How long the run had been parked when it was last loaded."""
        self.turns_at_last_scan = 0
        """The length of `groups` at the previous parking scan. If it is unchanged at the next scan,
        the run is idle and may be parked.
        """
        self.closed_status: Status | None = None
        self.end: Closed | None = None
        """The run's last record, if its code has just ended it. It spares `closed` the decoding."""
        self.program: Program | None = None
        self.decoder: JournalDecoder | None = None
        """Set while a long journal is decoded in pieces, until the code is loaded from it."""
        self.held: Hold | None = None
        self.control: RunControl | None = None
        """Set when a run with start options or requests from outside is loaded, held or suspended.
        """
        self.queued = False
        self.viewing = False
        self.skips_inputs = True
        """False if each replay must compare all inputs (J-16)."""
        self.has_new_build = False
        """Whether the journal does not name the build of the loaded code yet (J-18)."""
        self.time_hints: TimeHints | None = None
        """What an abandoned replay has found out for the next one (J-22)."""
        self.finishing: list[PendingOp] | None = None
        """Set while a run whose code has ended must wait: the operations that blocked its end."""
        self.inbox: list[OpResult | str] | deque[OpResult | str] | IndexedInbox = []
        """What waits for a turn, oldest first. It changes its class once items pile up (SP-7)."""
        self.signals: Signals | None = None
        self.in_flight: dict[int, AttemptState] = {}
        """By position, the attempt whose result counts. Results of other attempts are dropped."""
        self.interrupted: set[tuple[int, int]] | None = None
        """Position and number of the attempts of this reign whose results no other primary may
        get: they were asked to stop (LD-6), or have written to streams."""
        self.attempts: dict[int, AttemptFailed] = NO_ENTRIES
        self.begun: dict[int, AttemptBegun] | None = None
        """By position, the last attempt of an at-most-once step that may have been called."""
        self.heartbeats: dict[int, Heartbeat] | None = None
        """By position, the last heartbeat of a step or completion."""
        self.completions: dict[int, CompletionStarted] | None = None
        """By position, the completions whose start function has returned."""
        self.timers: dict[int, TimerKey] = NO_ENTRIES
        self.updates: UpdateIndex | None = None
        """Set once a call or a record concerns an update. It outlasts an unloading of the code."""
        self.queries: list[tuple[str, bytes, Callable[[Any], None]]] | tuple[()] = ()
        """The queries that wait for the code. Like `outbox`, it is a list only while in use."""
        self.outbox: list[tuple[int, RunState, SignalReceived]] | tuple[()] = ()
        """The messages of the current turn: position, receiver, and the receiver's record."""
        self.links: Links | None = None
        """Its children, waiters and outbox. None if it has none, or if its code is not loaded and
        nothing has needed them yet."""
        self.streams: StreamTotals | None = None
        """The totals of the items that it has appended. Set by `streams.append.totals_of`."""
        self.writers: dict[int, StepWriter] | None = None
        """By position, the steps that have written to streams. Set when the code is loaded, if
        the run has any item."""
        self.blocked_turns = 0
        """How many turns have blocked the application's loop for too long in this reign."""

    @property
    def key(self) -> str:
        """The run's key: workflow id and ordinal."""
        return f"{self.workflow_id}/{self.ordinal}"

    @property
    def is_open(self) -> bool:
        """Whether the run has not ended."""
        return self.closed_status is None

    @property
    def is_parked(self) -> bool:
        """Whether the run's last record is `Parked`."""
        return 0 < self.parked_turns == len(self.groups)

    @property
    def live_program(self) -> Program | None:
        """The run's code, unless it is not loaded or its replay is still behind the journal."""
        program = self.program
        return program if program is not None and program.machine.history is None else None

    def set_timer(self, key: TimerKey) -> None:
        """Put a timer into `timers`."""
        if self.timers is NO_ENTRIES:
            self.timers = {}
        self.timers[key.position] = key

    def set_failed(self, failed: AttemptFailed) -> None:
        """Put the last failed attempt of a step into `attempts`."""
        if self.attempts is NO_ENTRIES:
            self.attempts = {}
        self.attempts[failed.position] = failed

    def turn(self, index: int) -> list[AnyRecord]:
        """Return the records of one item of `groups`, decrypted; see `TurnCodec.decode`."""
        if self.decoder is not None and 0 <= index < len(self.decoder.turns):
            return self.decoder.turns[index]
        return self.codec.decode(self.head, self.groups[index])

    def read_parked(self) -> None:
        """Set `parked_turns` from the run's last group."""
        is_parked = isinstance(decode_records(self.groups[-1])[0], Parked)
        self.parked_turns = len(self.groups) if is_parked else 0

    def parked(self) -> Parked:
        """Return the run's last `Parked` record. The run must have been parked before."""
        record = decode_records(self.groups[self.parked_turns - 1])[0]
        assert isinstance(record, Parked), f"run {self.key} is parked by {record!r}"
        return record

    def closed(self) -> Closed:
        """Return the run's `Closed` record. The run must have ended."""
        if self.end is not None:
            return self.end
        records = decode_records(self.groups[-1])
        record = self.turn(-1)[-1] if Encrypted in map(type, records) else records[-1]
        assert isinstance(record, Closed), f"run {self.key} ends with {record!r}"
        return record

    def facts(self) -> Started:
        """Return the run's `Started` record, decoding it on first use."""
        if self.started is None:
            self.started, self._continues, self._reset = _start_records(self, self.groups[0])
        return self.started

    @property
    def continues(self) -> Continues | None:
        """The record that links this run to its predecessor, if it continues one."""
        if self.started is None:
            self.facts()
        return self._continues

    @continues.setter
    def continues(self, continues: Continues) -> None:
        assert self.started is not None, "both are in one group"
        self._continues = continues

    @property
    def reset(self) -> Reset | None:
        """The record of the reset or retry that started this run, if one did."""
        if self.started is None:
            self.facts()
        return self._reset

    @reset.setter
    def reset(self, reset: Reset) -> None:
        assert self.started is not None, "both are in one group"
        self._reset = reset

    @property
    def is_copy_pending(self) -> bool:
        """Whether the run is open, and lacks a part of the journal that a reset gives it."""
        # Most first runs show without any decoding that they are no fork.
        may_be_fork = not self.parked_turns and self.groups[0][0] != ONE_RECORD
        reset = self.reset if (self.ordinal > 1 or may_be_fork) and self.is_open else None
        return reset is not None and len(self.groups) <= len(reset.groups)

    @property
    def first_ordinal(self) -> int:
        """The ordinal of the first run of this run's continue-as-new chain."""
        continues = self.continues
        return self.ordinal if continues is None else continues.first


def is_partial(run: RunState | FinishedRun) -> bool:
    """Return whether a run has only a part of the journal that a reset should have given it."""
    if (reset := run.reset) is None:
        return False
    turns = encoded_turns(run)
    return len(turns) - (run.closed_status is not None) <= len(reset.groups)


def records_of(
    run: RunState | FinishedRun, decoder: JournalDecoder | None = None, *, strict: bool = False
) -> list[list[AnyRecord]]:
    """Return all records of a run, turn by turn. Reuse those of `decoder`, or of the run's own.

    A value that cannot be decrypted is an `Unreadable`, which is fit only for display. A caller
    that passes values on must use `strict`, which raises `UnreadableTurn` instead (EN-5).
    """
    if isinstance(run, FinishedRun):
        return run.codec.decode_journal(run.head, run.journal, strict=strict)
    decoder = decoder or run.decoder
    decoded = [] if decoder is None else decoder.turns
    rest = encode_journal(run.groups[len(decoded) :])
    return decoded + run.codec.decode_journal(run.head, rest, strict=strict)


def encoded_turns(run: RunState | FinishedRun) -> Sequence[bytes | memoryview]:
    """Return the turns of a run as they are stored. For a `RunState`, the sequence may grow."""
    return run.groups if isinstance(run, RunState) else split_journal(run.journal)


def oldest_records(run: RunState | FinishedRun) -> Iterator[AnyRecord]:
    """Yield the records of `records_of` from the first one on, and decode only those turns."""
    for turn in encoded_turns(run):
        yield from run.codec.decode(run.head, turn)


def newest_records(run: RunState | FinishedRun) -> Iterator[AnyRecord]:
    """Yield the records of `records_of` from the last one back, and decode only those turns."""
    for turn in reversed(encoded_turns(run)):
        yield from reversed(run.codec.decode(run.head, turn))
