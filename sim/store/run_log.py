"""Build logs of runs without an engine, and track the expected state after each batch.

The expected state follows the rules of docs/internals/store.md in their simplest form, and shares
no code with the real fold.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from fusee.base.checksum import NO_HASH, hash128, shard_of
from fusee.base.format_levels import INITIAL_LEVEL
from fusee.base.ids import OpNumber
from fusee.base.limits import SHARD_COUNT
from fusee.log.batch import DATA, Batch, BatchKind, build_batch
from fusee.record.attributes import DISMISSED, Attribute, AttributeKind
from fusee.record.group import (
    CLOSES,
    DESCRIBES,
    INHERITED,
    ITEMS,
    OUTBOX,
    PARKS,
    STARTS,
    encode_deletion,
    encode_dismissal,
    encode_group,
    encode_journal,
    encode_outbox_end,
    encode_records,
    encode_section,
)
from fusee.record.items import Write, pack
from fusee.record.kinds import (
    AnyRecord,
    Closed,
    Completed,
    Continues,
    Described,
    OpKind,
    Parked,
    Scheduled,
    Started,
    Status,
)

if TYPE_CHECKING:
    from fusee.record.attributes import Attributes, Changes

GROUP_ID = b"a group of tests"
T0 = 20_000 * 86_400_000_000
"""When logs begin, in microseconds since 1970."""

Key = tuple[str, int]


@dataclass
class ExpectedRun:
    """The expected state of one run."""

    started: tuple[int, int]
    """The batch, and the time."""
    retention_s: int
    groups: list[bytes] = field(default_factory=list)
    item_groups: list[tuple[int, bytes]] = field(default_factory=list)
    """The groups of its streams, each with the count of the entries before it."""
    entry_count: int = 0
    closed_us: int = 0
    attributes: Attributes = field(default_factory=dict)
    is_parked: bool = False
    due_us: int = 0
    is_sending: bool = False
    """It has ended, and its outbox has messages."""
    is_superseded: bool = False
    has_failed: bool = False
    heir: ExpectedRun | None = None
    """The run that continues this one and lacks something of it."""

    @property
    def is_inherited(self) -> bool:
        """Whether an open run lacks something of it, perhaps through runs that lack it too."""
        heir = self.heir
        return heir is not None and (not heir.closed_us or heir.is_inherited)

    @property
    def journal(self) -> bytes:
        """All turns, as the engine keeps them."""
        return encode_journal(self.groups)


class RunLog:
    """Batches that an engine could have written. `seal` turns the added records into a batch."""

    def __init__(self, group_id: bytes = GROUP_ID) -> None:
        self.group_id = group_id
        self.batches: list[Batch] = []
        self.now_us = T0
        self.format_level = INITIAL_LEVEL
        self.ordinals: dict[str, int] = {}
        self.runs: dict[Key, ExpectedRun] = {}
        self._groups: list[tuple[str, bytes]] = []

    def is_open(self, workflow_id: str) -> bool:
        """Whether the newest run of an ID may go on."""
        known = self.runs.get((workflow_id, self.ordinals.get(workflow_id, 0)))
        return known is not None and not known.closed_us

    def start(
        self,
        workflow_id: str,
        *,
        retention_s: int = 7 * 86_400,
        continues: Continues | None = None,
    ) -> None:
        """Begin the next run of an ID."""
        ordinal = self.ordinals[workflow_id] = self.ordinals.get(workflow_id, 0) + 1
        begun = len(self.batches) + 1, self.now_us
        self.runs[workflow_id, ordinal] = ExpectedRun(begun, retention_s)
        request = request_of(workflow_id, ordinal)
        record = Started(
            "checkout",
            "1",
            b"[17.5]",
            request,
            self.now_us,
            "3.12.1",
            "0.1.0",
            retention_s,
            format_level=self.format_level,
        )
        if continues is None:
            self.add(workflow_id, record, marks=STARTS)
        else:
            marks = STARTS if continues.unread else STARTS | INHERITED
            self.add(workflow_id, record, continues, marks=marks)

    def continue_run(
        self, workflow_id: str, *, unread: int = 0, retention_s: int = 7 * 86_400
    ) -> None:
        """End a run, and begin the one that continues it and inherits its unread signals."""
        self.close(workflow_id, Status.CONTINUED)
        before = self.runs[workflow_id, self.ordinals[workflow_id]]
        self.start(
            workflow_id, retention_s=retention_s, continues=Continues(self.now_us, 1, unread)
        )
        before.heir = self.runs[workflow_id, self.ordinals[workflow_id]] if unread else None

    def inherit(self, workflow_id: str) -> None:
        """Let a run have all that the one before it has left."""
        self.work(workflow_id, marks=INHERITED)
        before = self.runs.get((workflow_id, self.ordinals[workflow_id] - 1))
        if before is not None:
            before.heir = None

    def work(self, workflow_id: str, payload: bytes = b"1", *, marks: int = 0) -> None:
        """Let a run do something."""
        scheduled = Scheduled(1, OpKind.STEP, "step", self.now_us)
        self.add(workflow_id, scheduled, Completed(1, 0, self.now_us, payload), marks=marks)

    def write(self, workflow_id: str, stream: str, values: list[bytes]) -> None:
        """Let a step write items, or a restart marker without any. A parked run stays parked."""
        ordinal = self.ordinals[workflow_id]
        known = self.runs[workflow_id, ordinal]
        for records in pack([Write(stream, 1, 1, values)]):
            data = encode_records(records)
            known.item_groups.append((known.entry_count, data))
            known.entry_count += sum(record.count or 1 for record in records)
            self._groups.append((workflow_id, encode_group(workflow_id, ordinal, ITEMS, data)))

    def describe(self, workflow_id: str, changes: Changes) -> None:
        """Let a run say what it can be found by."""
        known = self.runs[workflow_id, self.ordinals[workflow_id]]
        found = {**known.attributes, **changes}
        known.attributes = {name: value for name, value in found.items() if value is not None}
        self.add(workflow_id, Described(1, self.now_us, changes), marks=DESCRIBES)

    def park(self, workflow_id: str, due_us: int = 0) -> None:
        """Let a run wait, for a time or for a signal."""
        self.add(workflow_id, Parked(self.now_us, due_us), marks=PARKS)
        known = self.runs[workflow_id, self.ordinals[workflow_id]]
        known.is_parked, known.due_us = True, due_us

    def close(
        self, workflow_id: str, status: Status = Status.COMPLETED, *, is_sending: bool = False
    ) -> None:
        """End a run."""
        marks = CLOSES | OUTBOX if is_sending else CLOSES
        self.add(workflow_id, Closed(status, self.now_us), marks=marks)
        known = self.runs[workflow_id, self.ordinals[workflow_id]]
        known.closed_us, known.is_sending = self.now_us, is_sending
        known.has_failed = status is Status.FAILED

    def end_outbox(self, workflow_id: str, ordinal: int) -> None:
        """Say that a closed run has delivered its messages, perhaps again or after its deletion."""
        if (workflow_id, ordinal) in self.runs:
            self.runs[workflow_id, ordinal].is_sending = False
        self._groups.append((workflow_id, encode_outbox_end(workflow_id, ordinal)))

    def may_delete(self, workflow_id: str, ordinal: int) -> bool:
        """Whether an engine would delete a run, or say that it is gone."""
        known = self.runs.get((workflow_id, ordinal))
        if known is None:
            return ordinal <= self.ordinals.get(workflow_id, 0)
        return bool(known.closed_us) and not known.is_inherited

    def delete(self, workflow_id: str, ordinal: int, *, is_successor: bool = False) -> None:
        """Delete a run, perhaps once more: an engine may not know yet what a mark has deleted."""
        assert self.may_delete(workflow_id, ordinal)
        self.runs.pop((workflow_id, ordinal), None)
        if is_successor and (source := self.runs.get((workflow_id, ordinal - 1))):
            source.is_superseded = True
        group = encode_deletion(workflow_id, ordinal, is_successor=is_successor)
        self._groups.append((workflow_id, group))

    def dismiss(self, workflow_id: str, ordinal: int, *, is_dismissed: bool = True) -> None:
        """Dismiss a failed run or take that back, perhaps after a mark has deleted it."""
        if (known := self.runs.get((workflow_id, ordinal))) is not None:
            known.attributes = {k: v for k, v in known.attributes.items() if k != DISMISSED}
            if is_dismissed:
                known.attributes[DISMISSED] = Attribute(AttributeKind.BOOL, value=True)
        group = encode_dismissal(workflow_id, ordinal, is_dismissed=is_dismissed)
        self._groups.append((workflow_id, group))

    def add(self, workflow_id: str, *records: AnyRecord, marks: int = 0) -> None:
        """Add one group of the newest run of an ID."""
        ordinal = self.ordinals[workflow_id]
        data = encode_records(records)
        known = self.runs[workflow_id, ordinal]
        known.groups.append(data)
        known.is_parked, known.due_us = False, 0
        self._groups.append((workflow_id, encode_group(workflow_id, ordinal, marks, data)))

    def seal(self, kind: int = DATA) -> Batch:
        """Make a batch of what was added."""
        by_shard: dict[int, list[bytes]] = {}
        for workflow_id, group in self._groups:
            by_shard.setdefault(shard_of(workflow_id, SHARD_COUNT), []).append(group)
        self._groups.clear()
        batch = build_batch(
            self.group_id,
            1,
            1,
            OpNumber(len(self.batches) + 1),
            self.batches[-1].hash if self.batches else NO_HASH,
            len(self.batches),
            self.now_us,
            [(shard, encode_section(groups)) for shard, groups in sorted(by_shard.items())],
            kind,
        )
        self.batches.append(batch)
        return batch

    def mark(self) -> Batch:
        """Seal, and write the mark at which old runs go."""
        if self._groups:
            self.seal()
        for key, known in list(self.runs.items()):
            is_over = known.closed_us + known.retention_s * 1_000_000 <= self.now_us
            is_needed = known.is_sending or known.is_inherited
            if known.closed_us and known.retention_s and is_over and not is_needed:
                del self.runs[key]
        return self.seal(BatchKind.CHECKPOINT_MARK)


def request_of(workflow_id: str, ordinal: int) -> bytes:
    """Return the ID of the request that began a run."""
    return hash128(f"{workflow_id}/{ordinal}".encode())
