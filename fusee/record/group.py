"""A record group: the records that one run appends in one turn. A crash keeps all or none of them.

    section of a shard = msgpack array of groups
    group              = [workflow id, ordinal, marks, records]

The records stay undecoded (`msgspec.Raw`) until they are needed. Opening a log reads only IDs and
marks, so its cost does not depend on the records' contents.

A run encodes the head of its groups once (`group_head`) and appends marks and records to it, so a
turn costs one encoding and one copy.
"""

from collections.abc import Callable, Mapping, Sequence
from struct import Struct
from typing import Annotated

import msgspec

from fusee.record.kinds import Described, Queued, StoredRecord
lazy from fusee.base.ids import ShardId

STARTS = 1
"""Mark: the group begins a run."""
CLOSES = 2
"""Mark: the group ends a run."""
PARKS = 4
"""Mark: the group holds a `Parked` record and nothing else."""
DESCRIBES = Described.marks
"""Mark: the group may hold a `Described` or an `AttributesReplaced` record."""

INHERITED = 16
"""Mark: with this group, a run has copied all unread signals of the run that it continues."""

DELETES = 32
"""Mark: the finished run is deleted. The group has no records and is not a turn (RS-14)."""

DELETES_SUCCESSOR = DELETES | INHERITED
"""Marks: the deleted run was a reset or a retry of the run before it, whose own end therefore
stays superseded (CN-4). From format level 6 on."""

OUTBOX = 64
"""Mark: with `CLOSES`, the run's end sends messages to other runs. Alone, those messages are all
delivered; that group has no records and is not a turn (OB-4). From format level 4 on."""

DISMISSES = OUTBOX | DESCRIBES
UNDISMISSES = DISMISSES | INHERITED
DISMISSAL_MARKS = (DISMISSES, UNDISMISSES)
"""Marks: an operator has dismissed the failure of a run, or has taken that back (RS-50). The group
has no records and is not a turn. From format level 6 on. No single bit was left, and no turn has
these combinations."""

ITEMS = 128
"""Mark: the group holds items of an open run's streams. It has no other mark, and is not a turn
(IT-1). From format level 5 on."""

MARKS_MAX = ITEMS
"""A group with a higher mark is from a later release. It must be refused, never skipped (K-4)."""

SECTION_OF_ONE = b"\xdd\x00\x00\x00\x01"
"""What precedes the only group of a section."""
ONE_RECORD = 0x91
"""The first byte of encoded records if there is exactly one."""
QUEUED_HEAD = b"\x95\x38"
"""The first bytes of a `Queued` record. Records that do not contain them need not be decoded."""

_ARRAY32 = b"\xdd"
_array_head = Struct(">cI").pack
_HEAD_BYTES = len(SECTION_OF_ONE)
_NO_RECORDS = b"\x90"
_NO_TURNS = (OUTBOX, ITEMS, *DISMISSAL_MARKS)


class Group(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One run's records of one turn, as read from a log."""

    workflow_id: str
    ordinal: int
    marks: Annotated[int, msgspec.Meta(ge=0, le=MARKS_MAX)]
    records: msgspec.Raw

    @property
    def is_turn(self) -> bool:
        """Whether the records belong to the run's journal."""
        return not self.marks & DELETES and self.marks not in _NO_TURNS


_encode = msgspec.msgpack.Encoder().encode
_decode_section = msgspec.msgpack.Decoder(list[Group]).decode
_decode_sections = msgspec.msgpack.Decoder(list[list[Group]]).decode
_split_journal = msgspec.msgpack.Decoder(list[msgspec.Raw]).decode
_decode_journal = msgspec.msgpack.Decoder(list[list[StoredRecord]]).decode

encode_records = _encode
"""Return a list of records as one msgpack array."""
ENCODED_MARKS = tuple(map(_encode, range(MARKS_MAX + 1)))
"""The encoding of each value of marks, which goes between a group's head and its records."""
decode_records: Callable[[bytes | memoryview | msgspec.Raw], list[StoredRecord]]
decode_records = msgspec.msgpack.Decoder(list[StoredRecord]).decode
"""Return the records of a group without decrypting them; `RunState.turn` also decrypts.

Raises `msgspec.MsgspecError` if the data is invalid.
"""
decode_group: Callable[[bytes | memoryview], Group] = msgspec.msgpack.Decoder(Group).decode
"""Return one group. Raises `msgspec.MsgspecError` if the data is invalid."""


def group_head(workflow_id: str, ordinal: int) -> bytes:
    """Return the bytes of a group up to its marks."""
    return _encode((workflow_id, ordinal, None, None))[:-2]  # Nil is one byte.


def encode_group(workflow_id: str, ordinal: int, marks: int, records: bytes) -> bytes:
    """Return a group around records that are encoded already."""
    return group_head(workflow_id, ordinal) + _encode(marks) + records


def encode_deletion(workflow_id: str, ordinal: int, *, is_successor: bool = False) -> bytes:
    """Return the group by which a run is deleted."""
    marks = DELETES_SUCCESSOR if is_successor else DELETES
    return encode_group(workflow_id, ordinal, marks, _NO_RECORDS)


def encode_dismissal(workflow_id: str, ordinal: int, *, is_dismissed: bool) -> bytes:
    """Return the group which says whether a failed run is dismissed."""
    marks = DISMISSES if is_dismissed else UNDISMISSES
    return encode_group(workflow_id, ordinal, marks, _NO_RECORDS)


def encode_outbox_end(workflow_id: str, ordinal: int) -> bytes:
    """Return the group which says that a closed run has delivered all of its messages."""
    return encode_group(workflow_id, ordinal, OUTBOX, _NO_RECORDS)


def encode_section(groups: Sequence[bytes | memoryview]) -> bytes:
    """Return a shard's section: the groups, in order, as one msgpack array."""
    if len(groups) == 1:
        return SECTION_OF_ONE + groups[0]
    return b"".join([_array_head(_ARRAY32, len(groups)), *groups])


def encode_sections(groups: Mapping[ShardId, Sequence[bytes]]) -> list[tuple[ShardId, bytes]]:
    """Return the section of each shard, in ascending order of shard."""
    return [
        (shard, b"".join([_array_head(_ARRAY32, len(groups[shard])), *groups[shard]]))
        for shard in sorted(groups)
    ]


def join_sections(parts: Sequence[bytes | memoryview]) -> bytes:
    """Return one section with the groups of several, which `encode_section` has made, in order."""
    counts = [int.from_bytes(part[1:_HEAD_BYTES], "big") for part in parts]
    return b"".join(
        (_ARRAY32, sum(counts).to_bytes(4, "big"), *(part[_HEAD_BYTES:] for part in parts))
    )


encode_journal = encode_section
"""Return all records of a run, turn by turn, as one array of arrays."""


def join_journal(turn_count: int, turns: bytes) -> bytes:
    """Return the same as `encode_journal`, for turns that are already concatenated."""
    return b"".join((_ARRAY32, turn_count.to_bytes(4, "big"), turns))


def decode_section(data: bytes | memoryview) -> list[Group]:
    """Return the groups of a section. Raises `msgspec.MsgspecError` if the data is invalid."""
    return _decode_section(data)


def decode_sections(count: int, contents: Sequence[memoryview]) -> list[list[Group]]:
    """Decode, in one call, the `count` sections that follow each other in `contents`."""
    return _decode_sections(b"".join([_array_head(_ARRAY32, count), *contents]))


def decode_journal(data: bytes | memoryview) -> list[list[StoredRecord]]:
    """Return what `encode_journal` was given. Raises `msgspec.MsgspecError` if invalid."""
    return _decode_journal(data)


def split_journal(journal: bytes) -> list[bytes]:
    """Return the encoded turns of what `encode_journal` returned."""
    return [bytes(turn) for turn in _split_journal(journal)]


def first_and_last(journal: bytes) -> tuple[memoryview, memoryview]:
    """Return the encoded first and last turn, without decoding what lies between."""
    turns = _split_journal(journal)
    return memoryview(turns[0]), memoryview(turns[-1])


def has_head(data: bytes, head: bytes) -> bool:
    """Like `head in data`, but many times faster, because a record's first byte is rare in JSON."""
    at = -1
    for _ in range(4 + (len(data) >> 10)):
        at = data.find(head[0], at + 1)
        if at < 0 or data.startswith(head, at):
            return at >= 0
    return data.find(head, at) >= 0  # The byte is frequent, as it is in some scripts.


def last_queued(turns: Sequence[bytes | memoryview | msgspec.Raw]) -> Queued | None:
    """Return the last `Queued` record of some turns. It has no user data, so it needs no key."""
    for turn in reversed(turns):
        if QUEUED_HEAD in bytes(turn):
            try:
                records = decode_records(turn)
            except msgspec.MsgspecError, UnicodeDecodeError:
                continue  # A damaged journal holds its run.
            for record in reversed(records):
                if type(record) is Queued:
                    return record
    return None
