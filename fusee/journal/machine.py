"""The journal of one loaded run: number its operations, and compare or record them.

An operation gets its position when it is called, so positions follow the order of the code (J-1).
During a replay nothing is recorded, and each call is compared with the record at its position
(J-2). Once the history is exhausted, each call becomes a record of the current turn.

A mismatch is stored, not raised, because workflow code could catch it. The engine checks `mismatch`
after every turn and holds the run.
"""

from collections.abc import Callable
from typing import cast

import msgspec

from fusee.base.checksum import hash128
from fusee.base.diagnostics.entry import Finding, Line
from fusee.base.diagnostics.policy import DEFAULT_POLICY, DiagnosticHold
from fusee.base.durations import LATEST_US
from fusee.base.errors import CodeError, FuseeError
from fusee.base.language import worded
from fusee.base.limits import (
    DELTA_INPUT_BYTES_MIN,
    DELTA_RESULT_BYTES_MIN,
    JOURNAL_BYTES_ENOUGH,
    JOURNAL_BYTES_MAX,
    JOURNAL_WARN_PERCENTS,
    MIB,
    OPERATIONS_ENOUGH,
    OPERATIONS_MAX,
    PAYLOAD_BYTES_MAX,
    STEP_INPUT_BYTES_WARN,
    STREAM_BYTES,
)
from fusee.base.run_rules import RULES
from fusee.journal.history import DamagedJournal, History, is_handled_signal
from fusee.journal.inputs import InputCache
from fusee.journal.skipped_inputs import FullReplayNeeded, SkippedInputs
from fusee.journal.texts import (
    CodeAction,
    RunFacts,
    changed_loop_text,
    mismatch_at_call,
    mismatch_at_cancel,
    mismatch_at_rest,
    moved_input,
)
from fusee.journal.time_reads import SecondReplayNeeded, TimeReads
from fusee.record.delta import Checksum, crc, encode_delta, make_result_delta
from fusee.record.kinds import (
    SCHEDULED_INPUT_DELTA,
    SCHEDULED_READ_ONLY,
    SCHEDULED_SKIPPABLE,
    AnyRecord,
    Completed,
    Immediate,
    OpKind,
    Scheduled,
)
lazy from fusee.journal.changed_inputs import JAVA_CAPTURES, ChangedInputs, callee_of
lazy from fusee.journal.input_findings import input_information

_CONTINUE = "`if ctx.should_continue_as_new: return ctx.continue_as_new(...)`"


class JournalLimits(msgspec.Struct, frozen=True):
    """The size limits of a journal.

    They apply only to new operations, so processes may differ in them. The thresholds that the code
    can see, in `Machine.has_enough`, are the same everywhere (J-7).
    """

    operations: int = OPERATIONS_MAX
    size_bytes: int = JOURNAL_BYTES_MAX
    stream_bytes: int = STREAM_BYTES
    """The bound of the run's streams, whose items are outside its journal."""


class SlowTurn(Exception):
    """As a `mismatch`: the engine discards the turn, and loads the run again after a delay."""

    def __init__(self, delay_us: int) -> None:
        self.delay_us = delay_us


Mismatch = FuseeError | DamagedJournal | FullReplayNeeded | DiagnosticHold | SlowTurn
"""Why the engine must discard a turn."""
USUAL_LIMITS = JournalLimits()
_STEP = OpKind.STEP


class Machine:
    """The journal side of one loaded run. `now_us` is the recorded time of the current turn."""

    __slots__ = (
        "_bytes_max",
        "_bytes_warn",
        "_has_large_input",
        "_operations_max",
        "_operations_warn",
        "_time_reads",
        "_used_result",
        "callers",
        "changed_inputs",
        "checks_inputs",
        "facts",
        "history",
        "inputs",
        "locate",
        "marks",
        "mismatch",
        "now_us",
        "out",
        "policy",
        "position",
        "refused_at",
        "rules",
        "size_bytes",
        "skipped",
        "uses_outbox",
        "warnings",
    )

    def __init__(
        self,
        facts: RunFacts,
        history: History | None,
        now_us: int,
        limits: JournalLimits = USUAL_LIMITS,
        checks_inputs: bool = True,
    ) -> None:
        self._operations_max, self._bytes_max = limits.operations, limits.size_bytes
        self._operations_warn = self._operations_max * JOURNAL_WARN_PERCENTS[0] // 100
        self._bytes_warn = self._bytes_max * JOURNAL_WARN_PERCENTS[0] // 100
        """The sizes at which the next warning is due; after the last warning, the limits."""
        self._has_large_input = False
        self.policy = DEFAULT_POLICY
        self.warnings: tuple[Line, ...] = ()
        """Lines for the log. The engine emits them when the present turn is committed."""
        self.inputs: InputCache | None = None
        """Made for the first large input of a step."""
        self.changed_inputs: ChangedInputs | None = None
        """Made for the first replayed call whose input differs from the recorded one."""
        self.checks_inputs = checks_inputs
        """Whether a moved input holds the run."""
        self.skipped: SkippedInputs | None = None
        self._time_reads: TimeReads | None = None
        self._used_result = 0
        self.refused_at = 0
        """The position that the last step whose arguments were refused would have had."""
        self.facts = facts
        self.rules = RULES[facts.format_level]
        self.history = history
        self.now_us = now_us
        self.position = 0
        self.size_bytes = 0
        """The stored size of the inputs and outcomes that the code has passed and received so far.
        It is not the size of the records, because a replay must compute the same value (J-7).
        """
        self.out: list[AnyRecord] = []
        self.marks = 0
        """The marks of the group that `out` becomes."""
        self.uses_outbox = False
        """Whether the code has called an operation that goes through the run's outbox."""
        self.mismatch: Mismatch | None = None
        self.locate: Callable[[], str] = str
        """Returns the source location of the current call: "file:line in function"."""
        self.callers: Callable[[], object] = tuple
        """Returns a hashable value that tells apart the calls of a helper at that location."""

    @property
    def replaying(self) -> bool:
        """Whether calls are still compared with a recorded past."""
        return self.history is not None

    @property
    def next_position(self) -> int:
        """The position that the next operation gets."""
        return self.position + 1

    @property
    def next_call(self) -> int:
        """The same for a call that is no read of the time: a replay skips the reads before it."""
        position = self.position + 1
        if self.history is not None:
            while position in self.history.reads:
                position += 1
        return position

    @property
    def time_reads(self) -> TimeReads:
        """The run's reads of the time. Most runs make none, so this is made on first use."""
        if self._time_reads is None:
            self._time_reads = TimeReads()
        return self._time_reads

    @property
    def has_enough(self) -> bool:
        """Whether the run should continue as a new one."""
        return self.position >= OPERATIONS_ENOUGH or self.size_bytes >= JOURNAL_BYTES_ENOUGH

    def until_us(self, duration_us: int) -> int:
        """Return the end of a duration that begins now, capped at the year 9999."""
        return min(self.now_us + duration_us, LATEST_US)

    def schedule(
        self, op: OpKind, name: str, data: bytes, due_us: int = 0, flags: int = 0, target: str = ""
    ) -> int | None:
        """Number an operation; return its position, or None when it contradicts the journal."""
        position = self.position + 1
        history = self.history
        if history is not None and position in history.reads:
            self.time_reads.skip_before_call(self, history)
            position = self.position + 1
        if history is None or (
            self._matches(position, op, name) and position > history.position_last
        ):
            if self.changed_inputs is not None and self._repeats_input(op, name, target, data):
                return None
            if len(data) >= DELTA_RESULT_BYTES_MIN and op == _STEP:
                if self.skipped is not None and self._needs_full_replay(name, data):
                    return None
                delta = self._compress(position, name, data, flags)
                if delta is not None:
                    data, flags = delta, flags | SCHEDULED_INPUT_DELTA
                    if position != self.refused_at and self.rules.marks_skippable_inputs:
                        flags |= SCHEDULED_SKIPPABLE
            size_bytes = self.size_bytes + len(data)
            is_near_a_limit = position >= self._operations_warn or size_bytes >= self._bytes_warn
            if is_near_a_limit and not self._has_room(position, len(data)):
                return None
            self.out.append(Scheduled(position, op, name, self.now_us, data, due_us, flags, target))
            self.size_bytes = size_bytes
        elif self.mismatch is not None:
            return None
        else:
            recorded = history.scheduled[position]
            assert isinstance(recorded, Scheduled), "the kinds have matched"
            self.size_bytes += len(recorded.input)  # The code of today may give another one (J-2).
            if recorded.flags or len(data) >= DELTA_INPUT_BYTES_MIN or recorded.input != data:
                if (whole := self._replay_input(recorded)) is None:
                    return None
                if whole != data and self._has_moved(op, name, target, whole, data):
                    return None
            else:
                whole = data
            if self.changed_inputs is not None:
                self._note_in_loop(op, name, target, whole, data)
            if position >= self._operations_warn or self.size_bytes >= self._bytes_warn:
                self._pass_thresholds(position, self.size_bytes)
        self.position = position
        return position

    def _has_moved(self, op: OpKind, name: str, target: str, recorded: bytes, data: bytes) -> bool:
        """Note that the next call passes a changed input. Set `mismatch` if it has moved (J-13)."""
        history, position, callee = self.history, self.next_position, callee_of(op, name, target)
        assert history is not None
        if callee is None or position <= history.accepted_to:
            return False
        if not data and JAVA_CAPTURES.fullmatch(recorded):
            return False
        if op == _STEP and self._needs_full_replay(name, data):
            return True
        changed = self._changes()
        # Code often derives an input from its own ID, which a fork has changed (RE-9).
        is_forked = history.reset is not None and position < history.reset.forked_at
        changed.add(callee, position, recorded, data, is_expected=is_forked)
        holds = self.checks_inputs and self.rules.holds_moved_inputs
        if holds and changed.move is not None:
            self.mismatch = moved_input(self.facts, changed.move, self.locate(), is_new=False)
        return self.mismatch is not None

    def _changes(self) -> ChangedInputs:
        """Return `changed_inputs`, and create it on first use."""
        assert self.history is not None
        self.changed_inputs = self.changed_inputs or ChangedInputs(self.history, self.facts.build)
        return self.changed_inputs

    def _note_in_loop(
        self, op: OpKind, name: str, target: str, recorded: bytes, data: bytes
    ) -> None:
        """Note a replayed call that has a changed input, or that may follow one in its loop."""
        changed, position = self.changed_inputs, self.next_position
        assert changed is not None
        callee, is_changed = callee_of(op, name, target), position in changed.judged()
        is_judged = self.rules.holds_varying_inputs
        if is_judged and (is_changed or changed.loops.has(callee)):
            place = self.locate(), self.callers()
            changed.loops.replayed(callee, place, position, recorded if is_changed else data, data)

    def _needs_full_replay(self, name: str, data: bytes) -> bool:
        """Set `mismatch` if only the skipped inputs can show whether this one has moved (J-16)."""
        if self.checks_inputs and self.skipped is not None and self.skipped.has(name, data):
            self.mismatch = FullReplayNeeded()
        return self.mismatch is not None

    def _repeats_input(self, op: OpKind, name: str, target: str, data: bytes) -> bool:
        """Set `mismatch` if a new call may repeat or skip work that the replay has changed.

        It may have a recorded input that the replay has left out (J-13), or continue a loop whose
        recorded calls did other work (J-29).
        """
        changed = self.changed_inputs
        assert changed is not None
        if (callee := callee_of(op, name, target)) is None:
            return False
        if self.checks_inputs and (move := changed.repetition(callee, self.next_position, data)):
            self.mismatch = moved_input(self.facts, move, self.locate(), is_new=True)
        elif changed.move is None and changed.loops.has(callee):
            place = self.locate(), self.callers()
            if position := changed.loops.broken_at(callee, place, data, changed.judged()):
                text = changed_loop_text(op, name, position, place[0])
                self._warn("changed-loop", text, may_hold=self.checks_inputs)
        return self.mismatch is not None

    def _compress(self, position: int, name: str, data: bytes, flags: int) -> bytes | None:
        """Return the delta to store for a large input of a step, None to store the input."""
        if len(data) >= STEP_INPUT_BYTES_WARN and not self._has_large_input:
            self._has_large_input = True
            self._warn(
                "large-arguments",
                f"the arguments of step '{name}' are {len(data):,} bytes, and a call with more than"
                f" {PAYLOAD_BYTES_MAX:,} raises PayloadTooLarge; shorten or summarize a history"
                " that grows, or store it elsewhere and pass a reference",
            )
        checksum: Checksum = hash128
        delta, out = None, self.out
        if self.rules.stores_result_deltas:
            # A read-only step may run although its call never commits. The next primary compares
            # the stored inputs before it takes the outcome, so their checksums must not collide.
            if not flags & SCHEDULED_READ_ONLY:
                checksum = crc
            # A result is a base only once, because listings show such inputs whole.
            if out and type(result := out[0]) is Completed and result.position != self._used_result:
                delta = make_result_delta(result.position, result.payload, data, checksum)
                if delta is not None:
                    self._used_result = result.position
        if len(data) < DELTA_INPUT_BYTES_MIN or not self.rules.stores_input_deltas:
            return None if delta is None else encode_delta(delta)
        if self.inputs is None:
            self.inputs = InputCache()
        return self.inputs.compress(position, name, data, checksum, delta)

    def skipped_input(self, name: str) -> bytes | None:
        """Return the recorded input of the next step, if the replay skips its large arguments."""
        assert self.skipped is not None
        record = self.skipped.records.get(self.next_call)
        return self._replay_input(record) if record is not None and record.name == name else None

    def _replay_input(self, recorded: Scheduled) -> bytes | None:
        """Return a whole recorded input, and cache it if it is large; None if it is damaged."""
        data = recorded.input
        if recorded.op != _STEP:
            return data
        is_large = recorded.flags & SCHEDULED_INPUT_DELTA or len(data) >= DELTA_INPUT_BYTES_MIN
        if is_large and self.rules.stores_input_deltas:
            assert self.history is not None
            if self.inputs is None:
                self.inputs = InputCache()
            verifies = self.skipped is None or recorded.position not in self.skipped.records
            try:
                data = self.inputs.read(
                    recorded, self.history.scheduled, self.history.results, verifies=verifies
                )
            except DamagedJournal as error:
                self.mismatch = error.with_traceback(None)
                return None
        self._has_large_input |= len(data) >= STEP_INPUT_BYTES_WARN
        return data

    def _warn(self, code: str, text: str, *, may_hold: bool = True) -> None:
        key = f"{self.facts.workflow_id}/{self.facts.ordinal}"
        finding = Finding(code, f"{key} {text}", run_key=key)
        if may_hold and self.policy.stops(code):
            self.mismatch = self.mismatch or DiagnosticHold(finding)
        else:
            self.warnings += (finding,)

    def _warn_of_size(self, position: int, size_bytes: int) -> None:
        """Log that the journal has reached the next share of a limit."""
        if self._pass_thresholds(position, size_bytes):
            self._warn(
                "large-journal",
                f"has used {position:,} of {self._operations_max:,} operations and"
                f" {size_bytes // MIB} of {self._bytes_max // MIB} MiB of its journal, and will be"
                " held at either limit; "
                + worded(f"add {_CONTINUE} to its loop", "let its loop continue as new"),
            )

    def _pass_thresholds(self, position: int, size_bytes: int) -> bool:
        """Move the thresholds beyond these sizes; return whether one was reached.

        Replay calls this too, so a run that is loaded again does not repeat its warnings.
        """
        if position < self._operations_warn and size_bytes < self._bytes_warn:
            return False
        before = self._operations_warn, self._bytes_warn
        self._operations_warn = _next_threshold(position, self._operations_max)
        self._bytes_warn = _next_threshold(size_bytes, self._bytes_max)
        return before != (self._operations_warn, self._bytes_warn)

    def _has_room(self, position: int, more_bytes: int) -> bool:
        """Return whether one more operation fits. If not, set `mismatch`, which holds the run."""
        if position > self._operations_max:
            what = f"{self._operations_max:,} operations"
        elif self.size_bytes + more_bytes > self._bytes_max:
            what = f"{self._bytes_max // MIB} MiB of inputs and outcomes"
        else:
            self._warn_of_size(position, self.size_bytes + more_bytes)
            return True
        run = f"{self.facts.workflow_id}/{self.facts.ordinal}"
        self.mismatch = CodeError(
            f"run {run} has {what}, the most a journal takes\n"
            "  held: the run cannot continue; its progress is recorded\n"
            f"  hint: {worded(_CONTINUE, 'continuing as new')} in its loop keeps later runs short;"
            " to resume this one, raise "
            + worded(
                "`journal_operations=` or `journal_bytes=` in Engine.open",
                "the setting `journal_operations` or `journal_bytes`",
            )
        )
        return False

    def record_immediate[ImmediateT: Immediate](self, record: ImmediateT) -> ImmediateT | None:
        """Record an operation that completes at its call.

        `record` must have `next_position` if it is a read of the time, and otherwise `next_call`.

        Returns the record that counts: during replay the recorded one, whatever today's code passes
        (J-2). Returns None, and sets `mismatch`, if the journal differs or is full.
        """
        position, history = record.position, self.history
        if history is not None and position > self.position + 1:
            self.time_reads.skip_before_call(self, history)
            if self.mismatch is not None:
                return None
        assert position == self.next_position, "operations are numbered in the order of their calls"
        if history is not None and not self._matches(position, OpKind(record.op), record.name):
            return None
        if history is None or position > history.position_last:
            if not self._has_room(position, record.size_bytes):
                return None
            self.out.append(record)
            self.marks |= record.marks
        else:
            record = cast("ImmediateT", history.scheduled[position])
            self._pass_thresholds(position, self.size_bytes + record.size_bytes)
        self.size_bytes += record.size_bytes
        self.position = position
        return record

    def recorded_due_us(self, position: int) -> int:
        """Return the due time that the journal holds for a position, 0 for none."""
        if self.history is None:
            return 0
        recorded = self.history.scheduled.get(position)
        return recorded.due_us if isinstance(recorded, Scheduled) else 0

    def recorded_input(self, position: int) -> bytes | None:
        """Return the whole input that the journal holds for the position just scheduled."""
        history = self.history
        recorded = None if history is None else history.scheduled.get(position)
        if history is None or not isinstance(recorded, Scheduled):
            return None
        if self.inputs is None:
            return recorded.input
        return self.inputs.read(recorded, history.scheduled, history.results)

    def recorded_immediate(self, position: int) -> Completed | None:
        """Return the outcome recorded in the turn of the call itself, None when there is none."""
        return None if self.history is None else self.history.immediate.get(position)

    def _matches(self, position: int, op: OpKind, name: str) -> bool:
        assert self.history is not None
        recorded = self.history.scheduled.get(position)
        if recorded is None:
            if not self.history.deliveries:
                return True  # The last recorded turn continues, and this call is new.
        elif recorded.op == op and (
            recorded.name == name or self.history.has_other_target(recorded, name)
        ):
            return True
        if self.mismatch is None:
            self.mismatch = mismatch_at_call(
                self.facts, self.history, position, CodeAction.operation(op, name, self.locate())
            )
        return False

    # ------------------------------------------------------------ replay, driven by the engine

    def next_delivery(self) -> Completed | None:
        """Remove and return the next recorded outcome; None if the history is exhausted."""
        assert self.history is not None
        if not self.history.deliveries:
            return None
        record = self.history.deliveries.popleft()
        if record.at_us > self.now_us:  # noqa: PLR1730 - `max` is several times as slow
            self.now_us = record.at_us
        return record

    def is_on_track(self) -> bool:
        """Return True for the usual replayed turn, after which nothing needs to be compared.

        The code has made the call whose outcome comes next, and has neither read the time nor
        changed an input.
        """
        history = self.history
        assert history is not None
        if history.reads or self._time_reads is not None or self.changed_inputs is not None:
            return False
        if self.mismatch is not None or not history.deliveries:
            return False
        return history.deliveries[0].position <= self.position

    def at_rest(self, rest: Callable[[], CodeAction], upcoming: Completed | None) -> None:
        """Compare the end of a replayed turn with the journal.

        Sets `mismatch` if the recorded code made more calls. `rest` describes what today's code
        does instead, and `upcoming` is the next outcome. Code that has ended may still receive
        outcomes, because a run waits for its steps before it closes.
        """
        history = self.history
        assert history is not None
        if self.position + 1 in history.reads:
            self.time_reads.skip_at_rest(self, history, upcoming)
        uncalled = self.mismatch is None and self.position < history.position_last
        if uncalled and (upcoming is None or upcoming.position > self.position):
            following = history.scheduled[self.next_call]
            # The engine begins updates and handled signals, not the code (UP-1, SG-10).
            if following.op != OpKind.UPDATE and not is_handled_signal(following):
                self.mismatch = mismatch_at_rest(self.facts, history, following.position, rest())
        if self._time_reads is not None and self._time_reads.check_turn is not None:
            self._time_reads.check_turn()
        if upcoming is None and self.mismatch is None:
            if self._time_reads is not None and self._time_reads.hints.inputs:
                self._changes().compare(self._time_reads.hints.inputs)
            elif self.changed_inputs is not None:
                self._ask_for_second_replay(self.changed_inputs)

    def _ask_for_second_replay(self, changed: ChangedInputs) -> None:
        """Set `mismatch` if another replay must show whether the changed inputs vary (J-28)."""
        if (
            self.checks_inputs
            and self.rules.holds_varying_inputs
            and changed.judged()
            and self.policy.action("changed-input") != "ignore"
        ):
            hints = msgspec.structs.replace(
                self.time_reads.hints, inputs=tuple(changed.judged().values())
            )
            self.mismatch = SecondReplayNeeded(hints)

    def unexpected(self, position: int) -> None:
        """Set `mismatch`: the journal has an outcome for an operation that the code cancelled."""
        assert self.history is not None, "a live outcome belongs to a pending operation"
        if self.mismatch is None:
            recorded = self.history.scheduled[position]
            called = CodeAction("cancelled", "", self.locate())
            self.mismatch = mismatch_at_cancel(self.facts, recorded, position, called)

    def go_live(self) -> None:
        """End the replay. From now on calls are recorded."""
        assert self.history is not None
        assert not self.history.deliveries, "outcomes are still to be handed over"
        self.history = None
        if self.changed_inputs is not None:
            self.changed_inputs.end_replay()
            self.warnings += input_information(self.changed_inputs, self.facts)


def _next_threshold(used: int, limit: int) -> int:
    """Return the lowest size above `used` at which a warning is due; after the last, the limit."""
    thresholds = (limit * percent // 100 for percent in JOURNAL_WARN_PERCENTS)
    return next((threshold for threshold in thresholds if threshold > used), limit)
