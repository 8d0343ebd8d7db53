"""Work out what a reset, a retry or a fork copies and repeats, from the journal of its source.

A plan depends only on that journal and on the request. So a long journal is planned in time slices
before the command runs, and the command uses that plan if the journal is still the same (BG-7).
"""

from collections.abc import Sequence
from itertools import chain
from typing import NamedTuple

from msgspec.structs import replace

from fusee.base.durations import LATEST_US
from fusee.base.limits import BATCH_CLOSE_BYTES, REPEATED_LISTED_MAX
from fusee.engine.reset_types import Reapply, RepeatedOperation, ResetResult
from fusee.engine.runs.run_state import FinishedRun, RunState, encoded_turns
from fusee.journal.control import read_control
from fusee.journal.history import History, add_turns, finish_history
from fusee.journal.pieces import Scan, at_once, ends_piece, pieces, without_operations
from fusee.journal.prefix import (
    Prefix,
    cut_at,
    cut_of_retry,
    detached,
    next_position,
    with_last_turn_at,
)
from fusee.journal.texts import operation_text
from fusee.record.group import encode_records
from fusee.record.kinds import (
    OP_TRAITS,
    SCHEDULED_READ_ONLY,
    Action,
    Actor,
    AnyRecord,
    Completed,
    Configured,
    Controlled,
    OpKind,
    Outcome,
    QueueStage,
    Reset,
    Resumed,
    Scheduled,
    StepWriter,
    TurnWritten,
    UpdatesKnown,
)


class Choice(NamedTuple):
    """What a request asks for. No position means a retry, and an ordinal means a fork."""

    position: int | None
    reapply: Reapply = "all"
    fork_ordinal: int = 0


class Plan(NamedTuple):
    """The outcome of one choice, apart from its time and from who has asked for it."""

    reset: Reset
    has_past: bool
    """Whether the code had done anything at the cut."""
    keeps_items: bool
    copy: list[AnyRecord]
    repeated: list[RepeatedOperation]
    result: ResetResult

    def at(self, now_us: int, request_id: bytes, actor: Actor) -> tuple[Reset, list[AnyRecord]]:
        """Return the record and the copy of a request that is carried out at `now_us`."""
        reset = replace(
            self.reset,
            at_us=now_us,
            started_us=self.reset.started_us if self.has_past else now_us,
            request_id=request_id,
            by=actor.by,
            reason=actor.reason,
        )
        return reset, with_last_turn_at(self.copy, now_us)


class Source:
    """The decoded journal of a run at one moment, and the last plan that was made from it."""

    def __init__(
        self, run: RunState | FinishedRun, records: list[AnyRecord], history: History
    ) -> None:
        self.records = records
        self.others = without_operations(records)
        """All but the plain calls and outcomes."""
        self.history = history
        self._workflow_id, self._ordinal = run.workflow_id, run.ordinal
        self._earlier = run.reset
        self._turns = list(encoded_turns(run))
        self._planned: tuple[Choice, Plan] | None = None

    def is_current(self, run: RunState | FinishedRun) -> bool:
        """Return whether the run still has exactly these records."""
        return list(encoded_turns(run)) == self._turns

    def positions_of(self, to: int | str) -> list[int]:
        """Return each position that a number or the name of an operation may stand for."""
        if isinstance(to, int):
            return [to] if 1 <= to <= self.history.position_last + 1 else []
        return [position for position, call in self.history.scheduled.items() if call.name == to]

    def plan(self, choice: Choice) -> Plan:
        """Return the plan of a choice, which `prepare` may have made."""
        if self._planned is not None and self._planned[0] == choice:
            return self._planned[1]
        return at_once(self.prepare(choice))

    def prepare(self, choice: Choice) -> Scan[Plan]:
        """Make the plan of a choice."""
        records, to = self.records, choice.position
        cut = yield from cut_of_retry(records) if to is None else cut_at(records, to)
        replayed = None
        for piece in pieces(records[:cut]):
            replayed = add_turns(replayed, [piece])
            yield
        replayed = finish_history(replayed)
        reset = self._record(choice, cut, replayed)
        prefix = yield from Prefix(reset).read(records)
        repeated = yield from _repeated(records, prefix, reset)
        result = _result(choice.fork_ordinal or self._ordinal + 1, records, reset, prefix, repeated)
        copy = prefix.records
        if choice.fork_ordinal:
            copy = yield from detached(copy, choice.fork_ordinal)
        reset = replace(reset, groups=(yield from _group_sizes(copy)))
        has_past = bool(replayed.position_last or replayed.deliveries)
        plan = Plan(reset, has_past, _keeps_items(records, reset), copy, repeated, result)
        self._planned = choice, plan
        return plan

    def _record(self, choice: Choice, cut: int, replayed: History) -> Reset:
        """Return the record of a choice, without its time, its request and its groups."""
        is_retry, position = choice.position is None, next_position(self.records[:cut])
        earlier, later = self._earlier, without_operations(self.records[cut:])
        keys = ((1, self._ordinal),) if earlier is None else earlier.keys
        if not is_retry:
            keys = (*(key for key in keys if key[0] < position), (position, self._ordinal + 1))
        is_accepted = any(isinstance(one, Resumed) and one.accepts_inputs for one in later)
        reset = Reset(
            LATEST_US,  # No real time takes more bytes, so each group keeps to its bound.
            b"",
            is_retry,
            position,
            cut,
            len(self.records),
            choice.reapply,
            replayed.first_turn_us,
            keys,
            forked_at=0 if earlier is None else min(earlier.forked_at, position),
            other_version_at=0 if earlier is None else min(earlier.other_version_at, position),
            accepted_to=position - 1 if is_accepted else min(replayed.accepted_to, position - 1),
        )
        if not choice.fork_ordinal:
            return reset
        assert choice.position is not None, "a fork is no retry"
        return replace(
            reset,
            keys=((1, choice.fork_ordinal),),
            forked_at=choice.position,
            source_id=self._workflow_id,
            source_ordinal=self._ordinal,
        )


def result_of(ordinal: int, records: Sequence[AnyRecord], reset: Reset) -> ResetResult:
    """Return what a recorded reset has reported, with the ordinal of its new run."""
    prefix = at_once(Prefix(reset).read(records))
    return _result(ordinal, records, reset, prefix, at_once(_repeated(records, prefix, reset)))


def _result(
    ordinal: int,
    records: Sequence[AnyRecord],
    reset: Reset,
    prefix: Prefix,
    repeated: list[RepeatedOperation],
) -> ResetResult:
    return ResetResult(
        ordinal,
        reset.position,
        repeated[:REPEATED_LISTED_MAX],
        len(repeated),
        next_position(records[: reset.source_records]) - 1,
        prefix.signal_count,
        prefix.update_count,
    )


def _repeated(
    records: Sequence[AnyRecord], prefix: Prefix, plan: Reset
) -> Scan[list[RepeatedOperation]]:
    """Return the operations that run again. For a reset, only those with effects."""
    records = records[: plan.source_records]
    outcomes: dict[int, int] = {}
    for piece in pieces(records):
        outcomes.update((r.position, r.outcome) for r in piece if isinstance(r, Completed))
        yield
    # A retry drops only cancellations of children, and the code need not send those again.
    later = () if plan.is_retry else records[plan.cut :]
    dropped = (record for record in later if isinstance(record, Scheduled))
    kept_below = 0 if plan.source_id else plan.position
    operations: list[RepeatedOperation] = []
    for index, call in enumerate(chain(prefix.unfinished, dropped)):
        has_effects = OP_TRAITS[call.op].has_effects and not call.flags & SCHEDULED_READ_ONLY
        if has_effects or plan.is_retry:
            outcome = outcomes.get(call.position)
            ended = "finished" if outcome == Outcome.VALUE else "failed"
            operations.append(
                RepeatedOperation(
                    call.position,
                    operation_text(call.op, call.name),
                    "unfinished" if outcome is None else ended,
                    keeps_key=call.position < kept_below and call.op == OpKind.STEP,
                )
            )
        if ends_piece(index):
            yield
    return operations


def _group_sizes(records: Sequence[AnyRecord]) -> Scan[tuple[int, ...]]:
    """Return how many records go into each group of a copy."""
    sizes: list[int] = []
    size_bytes = 0
    for index, record in enumerate(records):
        more_bytes = len(encode_records([record]))
        if not sizes or size_bytes + more_bytes > BATCH_CLOSE_BYTES:
            sizes.append(0)
            size_bytes = 0
        sizes[-1] += 1
        size_bytes += more_bytes
        if ends_piece(index):
            yield
    return tuple(sizes)


def _keeps_items(records: Sequence[AnyRecord], plan: Reset) -> bool:
    """Return whether the code or a step may have written to a stream before the cut (IT-11)."""
    return TurnWritten in map(type, records[: plan.cut]) or any(
        (type(record) is StepWriter and record.position < plan.position)
        or (type(record) is Reset and record.keeps_items and plan.position > 1)
        for record in without_operations(records)
    )


def options_of(
    records: Sequence[AnyRecord], plan: Reset, timeout_us: int, *, is_open: bool
) -> list[AnyRecord]:
    """Return the records that pass on the start's options, known update IDs, and a pause.

    A `timeout_us` other than 0 is the length of a fresh time limit.
    """
    options: list[AnyRecord] = []
    pause: Controlled | None = None
    state = read_control([records])
    queues_again = state.queued is not None and (state.needs_slot or not is_open)
    now_us = plan.at_us
    for record in records:
        if isinstance(record, Configured) and Configured not in map(type, options):
            copy = replace(state.options, at_us=now_us)
            if plan.position > 1:  # The code has begun, perhaps because a cancel ended the delay.
                copy = replace(copy, start_us=min(copy.start_us, plan.started_us))
            if not is_open:  # Its ancestors may have ended, and a fork has none (QU-7).
                copy = replace(copy, ancestor_slots=())
            if timeout_us:
                ends_us = min(now_us + timeout_us, LATEST_US)
                copy = replace(copy, deadline_us=ends_us, timeout_us=timeout_us)
            options.append(replace(copy, deadline_us=0) if queues_again else copy)
        elif isinstance(record, UpdatesKnown):
            options.append(replace(record, at_us=now_us))
        elif isinstance(record, Controlled) and record.action in (Action.PAUSE, Action.RESUME):
            pause = record if record.action == Action.PAUSE else None
    if state.queued is not None and queues_again:
        options.append(replace(state.queued, at_us=now_us, stage=QueueStage.OUTSIDE))
    elif state.queued is not None:
        options += state.kept_slot(now_us)
    if is_open and state.next_start is not None:
        options.append(replace(state.next_start, at_us=now_us))
    if is_open and pause is not None:
        options.append(Controlled(Action.PAUSE, now_us, pause.reason, by=pause.by))
    return options
