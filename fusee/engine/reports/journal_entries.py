"""List the operations in the journal of a run, with their inputs and outcomes."""

from collections.abc import Generator, Iterator, Sequence
from itertools import chain

import msgspec
from msgspec.structs import replace

from fusee.base.clock_corrections import NO_CORRECTIONS, ClockCorrections
from fusee.base.durations import instant
from fusee.base.limits import REBUILT_INPUT_BYTES_MAX
from fusee.engine.reports.describe import JournalEntry, failure_text, text_of
from fusee.engine.reports.real_times import in_real_time
from fusee.engine.runs.run_state import FinishedRun, RunState, records_of
from fusee.journal.inputs import InputCache, delta_of
from fusee.record.encryption.turns import Unreadable, unreadable_in
from fusee.record.kinds import (
    CANCEL_POSITION,
    OP_TRAITS,
    SCHEDULED_INPUT_DELTA,
    AnyRecord,
    AttemptFailed,
    Completed,
    Delivered,
    Immediate,
    OpKind,
    Outcome,
    Patched,
    Scheduled,
    SignalReceived,
)
from fusee.values.failure.report import FailureReader

JOURNAL_FAILURES_CHARS_MAX = 2_000_000
"""How much text the tracebacks of a whole journal may have. The newest get it."""
_PIECE_RECORDS = 256


def journal(
    run: RunState | FinishedRun,
    *,
    full_inputs: bool = True,
    corrections: ClockCorrections = NO_CORRECTIONS,
) -> list[JournalEntry]:
    """Return the operations of a run in the order its code called them.

    With `full_inputs`, the newest inputs that are stored as deltas are rebuilt, up to
    `REBUILT_INPUT_BYTES_MAX`. All others are abbreviated; see `JournalEntry.input_base`.
    """
    entries: list[JournalEntry] = []
    all(fill_journal(entries, in_real_time(records_of(run), corrections), full_inputs=full_inputs))
    return entries


def fill_journal(
    entries: list[JournalEntry], turns: Sequence[Sequence[AnyRecord]], *, full_inputs: bool
) -> Iterator[bool]:
    """Put the result of `journal` into an empty list. Yield True after each piece of the work."""
    records = list(chain.from_iterable(turns))
    yield from _fill_entries(entries, records, full_inputs=full_inputs)
    failed = [
        (record.position, record.failure if isinstance(record, AttemptFailed) else record.payload)
        for record in records
        if type(record) is AttemptFailed
        or (type(record) is Completed and record.outcome == Outcome.FAILURE)
    ]
    if failed:
        reader = FailureReader(JOURNAL_FAILURES_CHARS_MAX)
        by_position = {entry.position: entry.failures for entry in entries}
        for position, payload in reversed(failed):
            if failure := reader.read(payload):
                by_position[position].append(failure)
            yield True
        for failures in by_position.values():
            failures.reverse()


def entries_of(records: list[AnyRecord]) -> list[JournalEntry]:
    """Return the entries of consecutive operations, with abbreviated inputs."""
    entries: list[JournalEntry] = []
    all(_fill_entries(entries, records, full_inputs=False))
    return entries


def _fill_entries(
    entries: list[JournalEntry], records: list[AnyRecord], *, full_inputs: bool
) -> Iterator[bool]:
    operations: dict[int, Scheduled | Immediate] = {}
    completed: dict[int, Completed] = {}
    errors: dict[int, list[str]] = {}
    delivered: set[int] = set()
    signals: dict[int, SignalReceived] = {}
    for number, record in enumerate(records, start=1):
        if number % _PIECE_RECORDS == 0:
            yield True
        match record:
            case Completed():
                completed[record.position] = record
                if record.delivered:
                    delivered.add(record.position)
            case Delivered():
                delivered.add(record.position)
            case AttemptFailed():
                errors.setdefault(record.position, []).append(failure_text(record.failure))
            case SignalReceived():
                signals[record.number] = record
            case _:
                if isinstance(record, Scheduled | Immediate):
                    operations[record.position] = record
    for call in list(operations.values()):
        if type(call) is Scheduled and (base := result_base_of(call)):
            operations[call.position] = _with_whole_input(call, completed.get(base))
            yield True
    delta_texts = yield from _delta_texts(operations, REBUILT_INPUT_BYTES_MAX if full_inputs else 0)
    for operation in operations.values():
        entries.append(_entry(operation, completed, delivered, errors, signals, delta_texts))
        yield True
    for marker in records:
        if isinstance(marker, Patched) and marker.position in operations:
            patches = entries[marker.position - entries[0].position].patches
            if marker.patch_id not in patches:
                patches.append(marker.patch_id)
    if CANCEL_POSITION in delivered:
        _insert_cancellation(entries, records)


def _insert_cancellation(entries: list[JournalEntry], records: list[AnyRecord]) -> None:
    """Insert an entry at the place where the code received its cancellation."""
    last_position = 0
    for record in records:
        if isinstance(record, Scheduled | Immediate):
            last_position = record.position
        elif isinstance(record, Delivered) and record.position == CANCEL_POSITION:
            at = instant(record.at_us)
            entry = JournalEntry(
                0, "cancellation", "", "", "CancelledError", "failure", True, at, 0, 1
            )
            later = (i for i, other in enumerate(entries) if other.position > last_position)
            entries.insert(next(later, len(entries)), entry)


def result_base_of(call: Scheduled) -> int:
    """Return the position of the result that a call's input is stored as a delta from, or 0."""
    if not call.flags & SCHEDULED_INPUT_DELTA or type(call.input) is Unreadable:
        return 0
    delta = delta_of(call)
    return delta.base if delta.of_result else 0


def _with_whole_input(call: Scheduled, result: Completed | None) -> Scheduled:
    if result is not None and type(result.payload) is Unreadable:
        data: bytes = result.payload
    else:
        data = InputCache().read(call, {}, {result.position: result} if result else {})
    return replace(call, input=data, flags=call.flags & ~SCHEDULED_INPUT_DELTA)


def _delta_texts(
    operations: dict[int, Scheduled | Immediate], rebuilt_bytes_max: int
) -> Generator[bool, None, dict[int, tuple[str, int | None]]]:
    """Return `input` and `input_base` for each position whose input is stored as a delta."""
    texts: dict[int, tuple[str, int | None]] = {}
    to_rebuild: list[Scheduled] = []
    if unreadable_in(list(operations.values())):
        rebuilt_bytes_max = 0  # The base of a delta may be among the inputs whose key is missing.
    size_bytes = 0
    for record in reversed(operations.values()):
        if isinstance(record, Scheduled) and record.flags & SCHEDULED_INPUT_DELTA:
            if type(record.input) is Unreadable:
                continue
            delta = delta_of(record)
            size_bytes += delta.size_bytes
            if size_bytes <= rebuilt_bytes_max:
                to_rebuild.append(record)
                continue
            added = [piece.decode(errors="replace") for piece in delta.inserted]
            summary = {"base": delta.base, "size_bytes": delta.size_bytes, "added": added}
            texts[record.position] = msgspec.json.encode(summary).decode(), delta.base
            yield True
    inputs = InputCache()
    for record in reversed(to_rebuild):
        texts[record.position] = text_of(inputs.read(record, operations, {})), None
        yield True
    return texts


def _entry(
    record: Scheduled | Immediate,
    completed: dict[int, Completed],
    delivered: set[int],
    errors: dict[int, list[str]],
    signals: dict[int, SignalReceived],
    delta_texts: dict[int, tuple[str, int | None]],
) -> JournalEntry:
    kind = OP_TRAITS[record.op].label.removesuffix("()")
    at = instant(record.at_us)
    if isinstance(record, Immediate):
        unreadable = unreadable_in([record])
        value = record.text() if unreadable is None else text_of(unreadable)
        return JournalEntry(record.position, kind, record.name, "", value, "value", True, at, 0, 1)
    done = completed.get(record.position)
    failed = errors.get(record.position, [])
    outcome = None if done is None else _outcome_text(done, signals)
    if record.op == OpKind.COMPLETION:
        input_text, input_base = _due_text(record), None  # Its input is the token's secret.
    elif record.position in delta_texts:
        input_text, input_base = delta_texts[record.position]
    else:
        input_text, input_base = text_of(record.input) if record.input else _due_text(record), None
    return JournalEntry(
        position=record.position,
        kind=kind,
        name=record.name,
        input=input_text,
        outcome=outcome,
        status="scheduled" if done is None else Outcome(done.outcome).name.lower(),
        delivered=record.position in delivered,
        at=at,
        took_us=None if done is None else done.at_us - record.at_us,
        attempts=done.attempt if done is not None else len(failed) + 1,
        errors=failed,
        input_base=input_base,
    )


def _due_text(record: Scheduled) -> str:
    return f"until {instant(record.due_us).isoformat()}" if record.due_us else ""


def _outcome_text(done: Completed, signals: dict[int, SignalReceived]) -> str:
    match Outcome(done.outcome):
        case Outcome.FAILURE:
            return failure_text(done.payload)
        case Outcome.SIGNAL:
            return text_of(signals[done.number].payload)
        case Outcome.TIMED_OUT:
            return "timed out"
        case Outcome.VALUE:
            return text_of(done.payload)
