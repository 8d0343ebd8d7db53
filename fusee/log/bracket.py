"""Install brackets: how one log replaces another in a single step (I-1).

    INST_BEGIN | batch batch batch ... | INST_COMMIT

Until the last frame is durable the log before the bracket is in force, whatever lies in
between. Which log a frame belongs to says its `log_gen`, drawn anew for each bracket from the
local_seq of its first frame, and so never used twice on one disk:

    0        the log that the directory was made with
    odd      a batch between INST_BEGIN and INST_COMMIT
    even     the log of the bracket that had this number less one, in force

A batch of the log in force that is there already is one whose first place is damaged (H-1).

What INST_BEGIN and INST_COMMIT say fits the first unit of their frame, so that damage
elsewhere in the block does not matter.

Format: docs/internals/log.md.
"""

from __future__ import annotations

import msgspec

from fusee.base.checksum import NO_HASH, hash128
from fusee.log.frame import ENVELOPE_SIZE, Envelope, FrameKind
from fusee.log.superblock import BatchId
from fusee.log.tags import UNIT_CONTENT


class Note(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """What both ends of a bracket say."""

    base: BatchId
    """The last batch that both logs share."""
    head: BatchId
    """Of INST_BEGIN: the head of the log in force; of INST_COMMIT: that of the new one."""
    start: BatchId = BatchId()
    """Of INST_COMMIT: where the log of its view began, which the superblock will vouch for."""
    log_gen: int = 0
    """That of the log in force when the bracket began."""


encode_note = msgspec.msgpack.Encoder().encode
"""Return the body of INST_BEGIN or INST_COMMIT."""
_decode = msgspec.msgpack.Decoder(Note).decode

_LONG_ID = BatchId(2**64 - 1, NO_HASH)
_LONGEST = Note(_LONG_ID, _LONG_ID, _LONG_ID, 2**64 - 1)
assert ENVELOPE_SIZE + len(encode_note(_LONGEST)) <= UNIT_CONTENT


def note_of(envelope: Envelope, content: bytes) -> Note | None:
    """Return the note in the first unit of a frame, None if it is damaged."""
    body = content[ENVELOPE_SIZE : ENVELOPE_SIZE + envelope.body_bytes]
    if hash128(body) != envelope.body_hash:
        return None
    try:
        return _decode(body)
    except msgspec.MsgspecError:
        return None


def bracket_gen(local_seq: int) -> int:
    """Return the `log_gen` of the batches in a bracket that begins with this frame."""
    return 2 * local_seq + 1


def begins_write(envelope: Envelope) -> bool:
    """Whether a frame is the first of its write, so that all before it was durable.

    The frames of a bracket go out together, like batches that waited for one write, and a seal
    with the batch that it follows: they prove nothing about each other.
    """
    if envelope.kind == FrameKind.BATCH:
        return envelope.log_gen % 2 == 0 and envelope.durable_op == envelope.op - 1
    if envelope.kind == FrameKind.SEAL:
        return envelope.durable_op == envelope.op
    return envelope.kind == FrameKind.INST_BEGIN
