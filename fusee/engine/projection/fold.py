"""Turn committed batches into rows of the run store. Pure: the caller passes the existing rows.

    batches ── add ──> groups by run ── finish(existing rows) ──> one change for each run

A run gets one change however many groups it has, so a run that starts and ends between two
transactions costs one row. Only groups with marks are decoded; the others are appended as bytes. No
row depends on where one transaction ends and the next begins (RS-4): it has a count and a running
checksum of the journal's turns, but not the pieces in which they are stored.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from hashlib import blake2b
from itertools import chain, islice
from operator import attrgetter, itemgetter
from zlib import crc32

import msgspec

from fusee.base.checksum import NO_HASH
from fusee.base.errors import RunStoreDamaged
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.limits import KIB
from fusee.base.run_rules import RULES
from fusee.log.batch import Batch, shards_and_contents
from fusee.record.attributes import (
    DISMISSED,
    PARENT,
    Attribute,
    AttributeKind,
    attributes_text,
    changed,
    read_attributes,
)
from fusee.record.group import (
    CLOSES,
    DELETES,
    DELETES_SUCCESSOR,
    DESCRIBES,
    DISMISSAL_MARKS,
    DISMISSES,
    INHERITED,
    ITEMS,
    OUTBOX,
    PARKS,
    STARTS,
    Group,
    decode_records,
    decode_sections,
)
from fusee.record.kinds import (
    AttributesReplaced,
    Closed,
    Continues,
    Described,
    Parked,
    Reset,
    Started,
)

DIGEST_BYTES = 32
DIGEST_SPACE = 1 << (8 * DIGEST_BYTES)

SUPERSEDED = 2
"""The `inherits` of a closed run whose reset or retry was deleted (CN-4).

A new column would change every row's digest.
"""
KEEPS_ITEMS = 3
"""The `inherits` of a reset or a retry whose source does not expire before it (IT-11)."""

RunKey = tuple[str, int]
"""Workflow ID and ordinal."""
_Start = tuple[int, int, str, int, int, Started, int]
"""A run that begins: op, time, ID, ordinal, shard, first record, and whether it continues one."""


class RunRow(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The row of a run, without its journal. The field names are the column names.

    `closed_us` and `status` are 0 while the run is open. `due_us` is 0 unless the run is parked and
    has a timer. `request` is the tag of the request that started it. `inherits` is 1 while the run
    has not copied all unread signals of its predecessor. `awake` is 1 for an open run that is not
    parked, and for a closed run whose outbox has messages.
    """

    number: int
    id: str
    ordinal: int
    shard: int
    workflow: str
    version: str
    request: int
    started_us: int
    retention_s: int
    status: int = 0
    closed_us: int = 0
    due_us: int = 0
    awake: int = 1
    inherits: int = 0
    turns: int = 0
    journal_bytes: int = 0
    journal_crc: int = 0
    search: str = ""
    """Its search attributes; the table `attributes` is an index of them."""

    @property
    def is_superseded(self) -> bool:
        """Whether the run was reset or retried, and the run that this started was deleted."""
        return self.inherits == SUPERSEDED

    @property
    def is_dismissed(self) -> bool:
        """Whether an operator has dismissed the run's failure."""
        return DISMISSED in self.search and DISMISSED in read_attributes(self.search)


class Change(msgspec.Struct, frozen=True, gc=False):
    """The effect of some batches on one run: its new row, and the turns added to its journal."""

    row: RunRow
    digest: int
    start: int
    """Where in the journal these turns begin; 0 for a run that is new."""
    journal: bytes
    is_described: bool = False
    """Whether the search attributes of an existing row have changed."""
    groups: Sequence[Group] = ()
    """The groups whose records are `journal`, if a fold has made the change."""


class StoreState(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The position and totals of a store. Each transaction updates it with the rows (RS-3).

    `last_number` counts the runs that have started. `content` is the sum of the digests of all
    rows.
    """

    group_id: bytes
    epoch: int = 0
    applied_op: int = 0
    applied_hash: bytes = NO_HASH
    ts_us: int = 0
    last_number: int = 0
    last_started_us: int = 0
    open_count: int = 0
    content: bytes = bytes(DIGEST_BYTES)


_encode = msgspec.msgpack.Encoder().encode
_new_digest = blake2b(digest_size=DIGEST_BYTES).copy  # Faster than making a hash.
_records_of = attrgetter("records")
_SORTED_MARKS = STARTS | ITEMS | DELETES | OUTBOX
"""A group with none of these marks is only added to the groups of its run."""


def digest_of(row: msgspec.Struct) -> int:
    """Return a row's share of `StoreState.content`. It includes the row's type."""
    digest = _new_digest()
    digest.update(_encode((type(row).__name__, row)))
    return int.from_bytes(digest.digest())


def with_content(state: StoreState, change: int) -> StoreState:
    """Return a state whose content has changed by a sum of digests."""
    content = (int.from_bytes(state.content) + change) % DIGEST_SPACE
    return msgspec.structs.replace(state, content=content.to_bytes(DIGEST_BYTES))


def checksum_of(digest: int) -> int:
    """Return the 64 bits that are stored with a row and checked when it is read (RS-7), signed."""
    return (digest >> (8 * DIGEST_BYTES - 64)) - (1 << 63)


LONG_TAG = 1 << 46
"""The bit that marks a long tag. SQLite stores such a number in six bytes."""
SHORT_TAG_SHIFT = 14
"""Without its mark and this many low bits, a long tag is the short one."""


def request_tag(request_id: bytes, level: int = NEWEST_LEVEL) -> int:
    """Return the part of a request ID that the row of a run of this format level stores.

    A short tag only finds a few candidate runs. A long one stands for the request once its run is
    deleted (ID-5).
    """
    if not RULES[level].is_remembered:
        return int.from_bytes(request_id[:4])
    return LONG_TAG | int.from_bytes(request_id[:6]) >> 2


PACED_ROWS = 16
GROUPS_AT_ONCE = 100
"""This many groups, or `PACED_ROWS` rows, take about 150 µs."""
DECODED_BYTES = 16 * KIB
"""Small batches are decoded together up to this size, which takes about as long."""


def no_pause() -> None:
    """Do not pause."""


def paced[T](items: Iterable[T], pause: Callable[[], None]) -> Iterator[T]:
    """Iterate over items, and call `pause` after every `PACED_ROWS` of them.

    The store is written in a background thread. Without pauses it would keep the GIL for 5 ms at a
    time while the application's loop waits.
    """
    return chain.from_iterable(_pieces(iter(items), pause))


def _pieces[T](items: Iterator[T], pause: Callable[[], None]) -> Iterator[list[T]]:
    while piece := list(islice(items, PACED_ROWS)):
        yield piece
        if len(piece) == PACED_ROWS:
            pause()


class Fold:
    """Collects the effects of the batches of one transaction."""

    __slots__ = (
        "_dismissed",
        "_groups",
        "_items",
        "_new",
        "_pause",
        "_superseded",
        "deleted",
        "state",
    )

    def __init__(self, state: StoreState, pause: Callable[[], None] = no_pause) -> None:
        self.state = state
        self._pause = pause
        self._groups: defaultdict[RunKey, list[Group]] = defaultdict(list)
        self._items: defaultdict[RunKey, list[msgspec.Raw]] = defaultdict(list)
        self._new: dict[RunKey, RunRow] = {}
        """The initial rows of the runs that start in these batches."""
        self._superseded: dict[RunKey, None] = {}
        """The runs whose reset or retry these batches delete."""
        self._dismissed: dict[RunKey, bool] = {}
        """The runs that these batches dismiss, or no longer do."""
        self.deleted: list[tuple[RunRow, int]] = []
        """After `finish`: the rows to delete, with the digests that `state` still includes."""

    def add(self, batches: Iterable[Batch]) -> None:
        """Add the next committed batches. Raises `RunStoreDamaged` if they leave a gap."""
        piece: list[Batch] = []
        size_bytes = 0
        for batch in batches:
            piece.append(batch)
            size_bytes += len(batch.data)
            if size_bytes >= DECODED_BYTES:
                self._add_piece(piece)
                self._pause()
                piece, size_bytes = [], 0
        if piece:
            self._add_piece(piece)

    def _add_piece(self, batches: Sequence[Batch]) -> None:
        """Sort the groups of some batches, which are decoded together, by run."""
        op, previous = self.state.applied_op, self.state.applied_hash
        shards, contents = shards_and_contents(batches)
        sections = iter(decode_sections(sum(map(len, shards)), contents))
        groups, group_count = self._groups, 0
        began: list[_Start] = []
        for batch, shards_of_batch in zip(batches, shards, strict=True):
            if batch.op != op + 1 or batch.prev != previous:
                raise RunStoreDamaged(f"batch {batch.op} does not follow batch {op}")
            op, previous = batch.op, batch.hash
            for shard, section in zip(shards_of_batch, sections, strict=False):
                group_count += len(section)
                if group_count > GROUPS_AT_ONCE:
                    group_count = 0
                    self._pause()
                for group in section:
                    key = group.workflow_id, group.ordinal
                    if group.marks & _SORTED_MARKS:
                        if group.marks == ITEMS:
                            self._items[key].append(group.records)
                            continue
                        if group.marks in DISMISSAL_MARKS:
                            self._dismissed[key] = group.marks == DISMISSES
                            continue
                        if group.marks & STARTS:
                            started, inherits = _start_records(group)
                            began.append((op, started.at_us, *key, shard, started, inherits))
                        elif group.marks == DELETES_SUCCESSOR:
                            self._superseded[group.workflow_id, group.ordinal - 1] = None
                    groups[key].append(group)
        self._number(began)
        last = batches[-1]
        self.state = msgspec.structs.replace(
            self.state, epoch=last.epoch, applied_op=op, applied_hash=previous, ts_us=last.ts_us
        )

    def _number(self, began: list[_Start]) -> None:
        """Make the rows of runs that have begun."""
        # By batch and across its sections, so that numbers say in which order runs began.
        began.sort(key=itemgetter(0, 1, 2, 3))
        number, last_us = self.state.last_number, self.state.last_started_us
        for _, at_us, workflow_id, ordinal, shard, started, inherits in began:
            number += 1
            # A start that waited for the disk may have an earlier timestamp (FR-1).
            last_us = max(last_us, at_us)
            self._new[workflow_id, ordinal] = RunRow(
                number,
                workflow_id,
                ordinal,
                shard,
                started.workflow,
                started.version,
                request_tag(started.request_id, started.format_level),
                last_us,
                started.retention_s,
                inherits=inherits,
                search=_first_attributes(started) if started.attributes or started.parent else "",
            )
        self.state = msgspec.structs.replace(
            self.state, last_number=number, last_started_us=last_us
        )

    def needs(self) -> list[RunKey]:
        """Return the runs whose existing rows the fold needs: those that started earlier."""
        keys = {**self._groups, **self._items, **self._superseded, **self._dismissed}
        return [key for key in keys if key not in self._new]

    def items(
        self, rows: Mapping[RunKey, tuple[RunRow, int]]
    ) -> list[tuple[int, RunKey, list[msgspec.Raw]]]:
        """After `finish`, return the number, key and new groups of each kept run with new items."""
        for deleted, _ in self.deleted if self._items else ():
            self._items.pop((deleted.id, deleted.ordinal), None)
        found: list[tuple[int, RunKey, list[msgspec.Raw]]] = []
        for key, groups in self._items.items():
            row = rows[key][0] if key in rows else self._new.get(key)
            if row is None or row.status:
                raise RunStoreDamaged(f"items of run {key[0]}/{key[1]}, which is not open")
            found.append((row.number, key, groups))
        return found

    def finish(self, rows: Mapping[RunKey, tuple[RunRow, int]]) -> list[Change]:
        """Return one change for each run that is not deleted, and update `state` and `deleted`.

        `rows` has the existing rows with their digests.
        """
        changes: list[Change] = []
        content = int.from_bytes(self.state.content)
        open_count = self.state.open_count
        for key, groups in paced(self._groups.items(), self._pause):
            turns, is_deleted, is_sending = groups, False, False
            if groups[-1].marks & (DELETES | OUTBOX):
                turns = [group for group in groups if group.is_turn]
                after_end = [group.marks for group in groups[len(turns) :]]
                is_deleted = DELETES in after_end or DELETES_SUCCESSOR in after_end
                is_sending = not after_end
            if key in self._new:
                row = self._new[key]
                open_count += 1
            elif key in rows:
                row, digest_before = rows[key]
                if not turns and is_deleted:
                    self._delete(row, digest_before)
                    continue
                content -= digest_before
                if not turns:
                    unchanged = Change(row, digest_before, row.journal_bytes, b"")
                    changes.append(_with_outbox(unchanged, is_sending=False))
                    content += changes[-1].digest
                    continue
            elif turns:
                raise RunStoreDamaged(f"records of run {key[0]}/{key[1]}, which is not there")
            else:
                continue  # A mark or another deletion came first.
            change = _grow(row, turns)
            if is_sending:
                change = _with_outbox(change, is_sending=True)
            content += change.digest
            open_count -= change.row.status != 0
            if is_deleted:
                self._delete(change.row, change.digest)
            else:
                changes.append(change)
        self.state = msgspec.structs.replace(
            self.state,
            open_count=open_count,
            content=(content % DIGEST_SPACE).to_bytes(DIGEST_BYTES),
        )
        return self._with_marked(changes, rows) if self._superseded or self._dismissed else changes

    def _with_marked(
        self, changes: list[Change], rows: Mapping[RunKey, tuple[RunRow, int]]
    ) -> list[Change]:
        """Add `_superseded` and `_dismissed` to the rows of the kept runs, and update `state`."""
        by_run = {(change.row.id, change.row.ordinal): change for change in changes}
        for key in paced({**self._superseded, **self._dismissed}, self._pause):
            if key in rows and key not in self._groups:
                row, digest = rows[key]
                by_run[key] = Change(row, digest, row.journal_bytes, b"")
            if (change := by_run.get(key)) is None:
                continue
            row = change.row
            if key in self._superseded:
                row = msgspec.structs.replace(row, inherits=SUPERSEDED)
            if key in self._dismissed:
                row = _with_dismissal(row, is_dismissed=self._dismissed[key])
            is_described = change.start > 0 and row.search != change.row.search
            by_run[key] = msgspec.structs.replace(
                change,
                row=row,
                digest=digest_of(row),
                is_described=change.is_described or is_described,
            )
            self.state = with_content(self.state, by_run[key].digest - change.digest)
        return list(by_run.values())

    def _delete(self, row: RunRow, digest: int) -> None:
        if not row.status:
            raise RunStoreDamaged(f"run {row.id}/{row.ordinal} is deleted, and has not ended")
        self.deleted.append((row, digest))


def _start_records(group: Group) -> tuple[Started, int]:
    """Return how a run begins, and the `inherits` of its row."""
    records = decode_records(group.records)
    record = records[0]
    if not isinstance(record, Started):
        raise RunStoreDamaged(f"run {group.workflow_id}/{group.ordinal} begins with {record!r}")
    if len(records) == 1 or Continues not in map(type, records):
        return record, 0
    keeps_items = any(type(one) is Reset and one.keeps_items for one in records)
    return record, KEEPS_ITEMS if keeps_items else 1


def _first_attributes(started: Started) -> str:
    """Return the `search` text of a new run."""
    if started.parent is None:
        return attributes_text(started.attributes)
    parent = Attribute(AttributeKind.TEXT, started.parent.workflow_id)
    return attributes_text(changed(started.attributes, {PARENT: parent}))


def _with_dismissal(row: RunRow, *, is_dismissed: bool) -> RunRow:
    """Return the row of a failed run with or without the attribute of a dismissal (RS-50)."""
    value = Attribute(AttributeKind.BOOL, value=True) if is_dismissed else None
    attributes = changed(read_attributes(row.search), {DISMISSED: value})
    return msgspec.structs.replace(row, search=attributes_text(attributes))


def _with_outbox(change: Change, *, is_sending: bool) -> Change:
    """Return the change with a closed run's row marked as having messages left, or none (OB-4)."""
    row = msgspec.structs.replace(change.row, awake=int(is_sending))
    return msgspec.structs.replace(change, row=row, digest=digest_of(row))


def _grow(row: RunRow, groups: list[Group]) -> Change:
    """Add groups to the journal of an open run; the last of them says what the run does now."""
    if row.status:
        raise RunStoreDamaged(f"records of run {row.id}/{row.ordinal}, which has ended")
    journal = b"".join(map(_records_of, groups))
    marks = all_marks = groups[-1].marks
    for group in groups:
        all_marks |= group.marks
    status = closed_us = due_us = 0
    if marks & (CLOSES | PARKS):
        last = decode_records(groups[-1].records)[-1]
        if type(last) is Closed:
            status, closed_us = last.status, last.at_us
        elif type(last) is Parked:
            due_us = last.due_us
        else:
            raise RunStoreDamaged(f"run {row.id}/{row.ordinal} parks or ends with {last!r}")
    grown = msgspec.structs.replace(
        row,
        status=status,
        closed_us=closed_us,
        due_us=due_us,
        awake=int(not marks & (CLOSES | PARKS)),
        inherits=0 if all_marks & INHERITED and row.inherits != KEEPS_ITEMS else row.inherits,
        turns=row.turns + len(groups),
        journal_bytes=row.journal_bytes + len(journal),
        journal_crc=crc32(journal, row.journal_crc),
        search=_attributes_after(row.search, groups) if all_marks & DESCRIBES else row.search,
    )
    is_described = row.turns > 0 and grown.search != row.search
    return Change(grown, digest_of(grown), row.journal_bytes, journal, is_described, groups)


def _attributes_after(search: str, groups: Iterable[Group]) -> str:
    """Return a row's `search` text after the attribute changes in `groups`."""
    changes = [
        record.changes
        for group in groups
        if group.marks & DESCRIBES
        for record in decode_records(group.records)
        if isinstance(record, Described | AttributesReplaced)
    ]
    if not changes:
        return search
    attributes = read_attributes(search)
    for change in changes:
        attributes = changed(attributes, change)
    return attributes_text(attributes)
