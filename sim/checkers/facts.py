"""An index of the durable records of every run on a disk.

It is built by reading the log, and updated after each durable write. When an output leaves the
process, a checker can therefore ask whether the records that it depends on are durable.
"""

from __future__ import annotations

from bisect import insort
from collections import defaultdict
from functools import cache
from typing import TYPE_CHECKING, Any, NamedTuple, cast

from msgspec.structs import replace

from fusee.engine.runs.run_table import ENCRYPTION_MARKER, LEASES_ID
from fusee.io.encryption.keys import cipher_of
from fusee.io.wal.files import read_superblock
from fusee.journal.history import DamagedJournal
from fusee.journal.inputs import InputCache
from fusee.log.batch import DATA, decode_batch, sections
from fusee.log.frame import BadFrame, FrameKind, decode_envelope, join_body, split_units
from fusee.log.recovery.standalone_scan import LogScan
from fusee.log.segment import DATA_START, segment_number
from fusee.record.encryption.turns import TurnCodec, encrypted_in, has_data
from fusee.record.group import (
    CLOSES,
    DELETES,
    ITEMS,
    OUTBOX,
    decode_records,
    decode_section,
    group_head,
)
from fusee.record.items import decode_values
from fusee.record.kinds import (
    SCHEDULED_INPUT_DELTA,
    AttemptBegun,
    AttemptFailed,
    BuildChanged,
    ChildScheduled,
    Closed,
    Completed,
    Continues,
    Controlled,
    Debounced,
    Delivered,
    Described,
    ItemsWritten,
    LinkRecord,
    MapLimited,
    MessageScheduled,
    NextStart,
    Outcome,
    Parked,
    Patched,
    Queued,
    QueueStage,
    Reset,
    Resumed,
    Scheduled,
    SignalReceived,
    SlotLent,
    Stalled,
    Started,
)
from sim.checkers.shared_signals import SharedSignals

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from fusee.log.batch import Batch
    from fusee.log.device import Device
    from fusee.record.attributes import Attribute
    from fusee.record.group import Group
    from fusee.record.kinds import AnyRecord

OTHER_KEYS = tuple(bytes([number]) * 32 for number in range(1, 7))
"""Further keys, for replicas whose key files differ."""
TEST_KEY = bytes(range(32))
"""The key of a simulated engine whose log the checkers read."""


@cache
def _test_codec() -> TurnCodec:
    return TurnCodec(cipher_of([TEST_KEY, *OTHER_KEYS]))


class Entry(NamedTuple):
    """An item of a stream, or a restart marker, whose value is None."""

    stream: str
    position: int
    """0 for workflow code."""
    attempt: int
    value: bytes | None


class Facts:
    """Durable records. Keys of runs are "id/ordinal", of operations "id/ordinal/position"."""

    def __init__(self) -> None:  # noqa: PLR0915
        self.started: dict[str, Started] = {}
        self.scheduled: dict[str, Scheduled] = {}
        """With whole inputs, also where the log has a delta."""
        self.input_deltas = 0
        self._stored: dict[str, dict[int, Scheduled]] = defaultdict(dict)
        self._inputs: dict[str, InputCache] = defaultdict(InputCache)
        self._results: dict[str, dict[int, Completed]] = defaultdict(dict)
        self.completed: dict[str, Completed] = {}
        self.attempts_failed: dict[str, int] = {}
        self.begun: set[tuple[str, int]] = set()
        """The operation and the attempt of each begin that is not withdrawn."""
        self.signals: dict[tuple[str, str], bytes] = {}
        self.closed: dict[str, Closed] = {}
        self.parked: set[str] = set()
        self.deleted: set[str] = set()
        self.sending: set[str] = set()
        """The closed runs whose last messages are not delivered yet (OB-4)."""
        self.values: dict[str, list[bytes]] = defaultdict(list)
        """Payloads of the results of each run, in log order."""
        self.attributes: dict[str, list[dict[str, Attribute]]] = {}
        """The search attributes of each run: at its start, and after each change."""
        self.entries: dict[str, list[Entry]] = {}
        """What each run has written to its streams, in log order."""
        self.newest: dict[str, int] = {}
        """Highest ordinal of each ID."""
        self.contradictions: list[str] = []
        self.continues: dict[str, Continues] = {}
        self._journal_lengths: dict[str, int] = defaultdict(int)
        self.records_before: dict[str, list[int]] = defaultdict(list)
        """For each entry of a run's streams, how many records of its journal precede it."""
        self.resets: dict[str, Reset] = {}
        self.builds: dict[str, list[str | None]] = defaultdict(lambda: [None])
        """The build of each run: unknown at its start, and then after each change."""
        self.received: dict[str, dict[int, SignalReceived]] = defaultdict(dict)
        """The signals of each run by number."""
        self._unread: dict[str, dict[str, list[int]]] = defaultdict(lambda: defaultdict(list))
        """Run -> name -> numbers of signals that no wait has been given, oldest first."""
        self._names: dict[tuple[str, int], str] = {}
        self._at_us: dict[str, int] = {}
        """The latest time in the records of each run."""
        self._turn_us: dict[str, int] = {}
        """The time of each run's last turn, which its code has seen."""
        self.is_encrypted = False
        self._may_encrypt = False
        """Whether the encryption marker is in the current batch or an earlier one."""
        self.batch_count = 0
        self.record_count = 0
        self._shared = SharedSignals(self)
        self.batches: list[list[tuple[str, AnyRecord]]] = []
        """The records of each batch, with their runs."""
        self.group_ends: set[tuple[int, int]] = set()
        """Where record groups end: the number of a batch, and a count of its records."""
        self.batch_times_us: list[int] = []
        self.batch_views: list[int] = []

    def add(self, batch: Batch) -> None:
        """Add what a durable batch holds."""
        self.batch_count += 1
        self.batches.append([])
        self.batch_times_us.append(batch.ts_us)
        self.batch_views.append(batch.view)
        found = sections(batch) if batch.kind == DATA else ()
        decoded = [decode_section(section) for _, section in found]
        # Sections are sorted by shard, so the marker may follow ciphertext of its own batch.
        self._may_encrypt |= any(g.workflow_id == ENCRYPTION_MARKER for s in decoded for g in s)
        for section in decoded:
            for group in section:
                if group.workflow_id == ENCRYPTION_MARKER:
                    self.is_encrypted = True
                    continue
                if group.workflow_id == LEASES_ID:
                    continue
                run = f"{group.workflow_id}/{group.ordinal}"
                if group.marks & DELETES:
                    self._deletes(run)
                if group.marks & CLOSES and group.marks & OUTBOX:
                    self.sending.add(run)
                elif group.marks == OUTBOX:
                    self.sending.discard(run)
                records = self._decode(run, group)
                self._journal_lengths[run] += 0 if group.marks & ITEMS else len(records)
                for record in self._shared.unshared(run, records):
                    if (type(record) is ItemsWritten) != bool(group.marks & ITEMS):
                        self.contradictions.append(f"{run}: {record!r} has marks {group.marks}")
                    if type(record) is ItemsWritten:
                        self._writes(run, record)
                        continue
                    self.record_count += 1
                    self.batches[-1].append((run, record))
                    if isinstance(record, Started):
                        self._begins(group.workflow_id, group.ordinal)
                    self.learn(run, record)
                self.group_ends.add((self.batch_count, len(self.batches[-1])))

    def _decode(self, run: str, group: Group) -> list[AnyRecord]:
        """Decrypt a group, and check that ciphertext begins exactly at the marker (EN-4)."""
        turn = bytes(group.records)
        records = decode_records(turn)
        if encrypted_in(records) is None:
            if self.is_encrypted and has_data(records):
                self.contradictions.append(f"{run}: plaintext after encryption was turned on")
            return cast("list[AnyRecord]", records)
        if not self._may_encrypt:
            self.contradictions.append(f"{run}: ciphertext before encryption was turned on")
        return _test_codec().decode(group_head(group.workflow_id, group.ordinal), turn, strict=True)

    def on_write(self, file: str, offset: int, data: bytes) -> None:
        """Add what a durable write holds, if it is a batch."""
        batch = batch_of(file, offset, data)
        if batch is not None:
            self.add(batch)

    def learn(self, run: str, record: AnyRecord) -> None:
        """Add one record."""
        if run in self.closed:
            self.contradictions.append(f"{run}: {record!r} after its end")
        if isinstance(record, Debounced | Queued | SlotLent):
            self._precedes_code(run, record)
        elif not self._is_from_outbox(run, record) and not isinstance(
            record, SignalReceived | Controlled | Resumed | Stalled | BuildChanged
        ):
            # These can arrive during a replay, so the run's next turn may have an earlier time.
            self._passes(run, record)
        match record:
            case Started():
                self._once(self.started, run, record)
                self.attributes[run] = [record.attributes]
            case Scheduled():
                self._once(self.scheduled, f"{run}/{record.position}", self._whole(run, record))
            case Completed():
                self._once(self.completed, f"{run}/{record.position}", record)
                self._results[run][record.position] = record
                self.values[run].append(record.payload)
                if record.outcome == Outcome.SIGNAL:
                    self._reads(run, record.number)
            case AttemptFailed():
                key = f"{run}/{record.position}"
                if record.attempt != self.attempts_failed.get(key, 0) + 1:
                    self.contradictions.append(f"{key}: attempt {record.attempt} is out of order")
                self.attempts_failed[key] = record.attempt
            case AttemptBegun():
                self._begins_attempt(f"{run}/{record.position}", record.attempt)
            case SignalReceived():
                self._once(self.signals, (run, record.signal_id), record.payload)
                self._names[run, record.number] = record.name
                self.received[run][record.number] = record
                insort(self._unread[run][record.name], record.number)
            case Closed():
                self._once(self.closed, run, record)
            case BuildChanged():
                if (record.build or None) == self.builds[run][-1]:
                    self.contradictions.append(f"{run}: {record!r} changes nothing")
                self.builds[run].append(record.build or None)
            case Parked():
                self.parked.add(run)
            case Described():
                after = self.attributes[run][-1] | record.changes
                kept = {name: value for name, value in after.items() if value is not None}
                self.attributes[run].append(kept)
            case Continues():
                self._once(self.continues, run, record)
            case Reset():
                self._once(self.resets, run, record)
            case _:
                pass

    def _begins_attempt(self, key: str, attempt: int) -> None:
        """Add the begin of an attempt. With the attempt 0, withdraw the last one."""
        if attempt:
            self.begun.add((key, attempt))
        else:
            self.begun.discard((key, self.attempts_failed.get(key, 0) + 1))

    def _writes(self, run: str, record: ItemsWritten) -> None:
        """Add entries, which are no part of a journal. Their writer must not have ended."""
        step, attempt = f"{run}/{record.position}", record.attempt
        if run not in self.started or run in self.closed:
            self.contradictions.append(f"{run}: {record!r} while it is not open")
        elif record.position and step not in self.scheduled:
            self.contradictions.append(f"{step}: {record!r} before it was scheduled")
        elif step in self.completed or self.attempts_failed.get(step, -1) >= attempt:
            self.contradictions.append(f"{step}: {record!r} after the end of its attempt")
        values = decode_values(record.values) if record.count else [None]
        self.records_before[run] += [self._journal_lengths[run]] * len(values)
        entries = self.entries.setdefault(run, [])
        entries += (Entry(record.stream, record.position, attempt, value) for value in values)

    def _is_from_outbox(self, run: str, record: AnyRecord) -> bool:
        """Return whether a record is a receipt or a result, which the code has not seen yet."""
        if isinstance(record, Completed) and not record.delivered:
            call = self.scheduled.get(f"{run}/{record.position}")
            return isinstance(call, ChildScheduled | MessageScheduled)
        return isinstance(record, LinkRecord)

    def _whole(self, run: str, record: Scheduled) -> Scheduled:
        """Return a record with its whole input. A delta must fit its base (J-11)."""
        self._stored[run][record.position] = record
        if not record.flags & SCHEDULED_INPUT_DELTA:
            return record
        self.input_deltas += 1
        try:
            data = self._inputs[run].read(record, self._stored[run], self._results[run])
        except DamagedJournal as error:
            self.contradictions.append(f"{run}: {error}")
            data = b""
        return replace(record, input=data, flags=record.flags & ~SCHEDULED_INPUT_DELTA)

    def _passes(self, run: str, record: AnyRecord) -> None:
        """Note the time of a record, and check that the run's time has not gone back."""
        assert not isinstance(record, ItemsWritten), "`_writes` takes those"
        at_us, reset = record.at_us, self.resets.get(run)
        if isinstance(record, Started | Scheduled | Delivered | Patched | MapLimited) or (
            isinstance(record, Completed) and record.delivered
        ):
            if self._turn_us.get(run) == at_us:
                return  # After a replay, the last turn may go on behind records that it never saw.
            self._turn_us[run] = at_us
        is_copying = reset is not None and self._at_us[run] == reset.at_us
        if is_copying and (at_us <= self._at_us[run] or isinstance(record, Parked)):
            return  # A copied record, or the last copied turn going on, perhaps after a pause.
        back_us = self._at_us.get(run, 0) - at_us
        if back_us > 0:
            self.contradictions.append(f"{run}: time goes back by {back_us} us")
        self._at_us[run] = at_us

    def _precedes_code(self, run: str, record: Debounced | Queued | SlotLent) -> None:
        """Like `_passes`, but in two cases a turn with an earlier time may follow.

        A `NextStart` can arrive during a replay, and a reset run goes on in a copied turn (QU-12).
        """
        back_us = self._at_us.get(run, 0) - record.at_us
        if back_us > 0:
            self.contradictions.append(f"{run}: time goes back by {back_us} us")
        if type(record) is not NextStart and run not in self.resets:
            self._at_us[run] = record.at_us
            if type(record) is Queued and record.stage == QueueStage.ADMITTED:
                self._turn_us.pop(run, None)  # The first turn is still to come.

    def _reads(self, run: str, number: int) -> None:
        """Record that a wait received a signal, which must be the oldest unread one of its name."""
        unread = self._unread[run][self._names.get((run, number), "")]
        if number not in unread:
            self.contradictions.append(
                f"{run}: signal {number} was read, but was not among the unread signals"
            )
            return
        if number != unread[0]:
            self.contradictions.append(f"{run}: signal {number} was read before {unread[0]}")
        unread.remove(number)

    def unread(self, run: str, unseen: tuple[int, ...] = ()) -> list[SignalReceived]:
        """Return the signals that no wait was given, and those of `unseen`, oldest first."""
        queues = (*self._unread[run].values(), unseen)
        numbers = sorted(number for queue in queues for number in queue)
        return [self.received[run][number] for number in numbers]

    def _deletes(self, run: str) -> None:
        if run not in self.closed:
            self.contradictions.append(f"{run}: deleted before it had ended")
        self.deleted.add(run)

    def _begins(self, workflow_id: str, ordinal: int) -> None:
        before = self.newest.get(workflow_id, 0)
        if ordinal != before + 1:
            self.contradictions.append(f"{workflow_id}: run {ordinal} began after run {before}")
        elif before and f"{workflow_id}/{before}" not in self.closed:
            self.contradictions.append(
                f"{workflow_id}: run {ordinal} began while run {before} was open"
            )
        self.newest[workflow_id] = ordinal

    def _once(self, table: dict[Any, Any], key: object, value: object) -> None:
        if key in table:
            self.contradictions.append(f"{key}: recorded {table[key]!r}, then {value!r}")
        else:
            table[key] = value


def batch_of(file: str, offset: int, data: bytes) -> Batch | None:
    """Return the batch that a write to a segment carries, None if it carries none."""
    if segment_number(file) is None or offset < DATA_START:
        return None
    contents, _ = split_units(data)
    try:
        envelope = decode_envelope(contents[0])
    except BadFrame:
        return None
    if envelope.kind != FrameKind.BATCH:
        return None
    return decode_batch(join_body(contents, envelope.body_bytes))


def facts_of(device: Device, written: dict[int, Batch] | None = None) -> Facts | None:
    """Read the log of a device without changing it. Return None if it is not formatted yet.

    `written` supplies, by op, the batches that the log may have trimmed, and the batches found are
    added to it. Raises the same errors as opening the log.
    """
    if read_superblock(device) is None or not any(map(segment_number, device.files())):
        return None
    facts = Facts()
    written = {} if written is None else written
    for batch in batches_of(device, written):
        written[batch.op] = batch
        facts.add(batch)
    return facts


def batches_of(device: Device, written: Mapping[int, Batch]) -> Iterator[Batch]:
    """Yield all batches of a log: first the trimmed ones from `written`, then those on disk."""
    superblock = read_superblock(device)
    assert superblock is not None, "there is a log"
    yield from (written[op] for op in range(1, superblock.base.op + 1))
    yield from LogScan(device.read, device.files(), superblock).batches()
