"""Install brackets: the frames that atomically replace the end of a replica's log (I-1).

    INST_BEGIN | batch batch batch ... | INST_COMMIT

The old log stays current until INST_COMMIT is durable. A frame's `log_gen` tells which log it
belongs to. Each bracket derives a new value from the local_seq of its first frame, so no value is
used twice on one disk:

    0        the log that the directory was created with
    odd      a batch between INST_BEGIN and INST_COMMIT
    even     the log installed by the bracket whose number is one less

If the current log gets a batch for an op that it already has, that batch replaces a damaged copy
(H-1). The bodies of INST_BEGIN and INST_COMMIT fit in the first unit of their frames, so damage
elsewhere in the block does not affect them.

Format: docs/internals/log.md.
"""

import msgspec

from fusee.base.checksum import NO_HASH, hash128
from fusee.log.frame import ENVELOPE_SIZE, Envelope, FrameKind
from fusee.log.superblock import BatchId
from fusee.log.tags import UNIT_CONTENT


class BracketNote(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The body of an INST_BEGIN or INST_COMMIT frame."""

    base: BatchId
    """The last batch that both logs share."""
    head: BatchId
    """In INST_BEGIN, the head of the old log. In INST_COMMIT, the head of the new log."""
    start: BatchId = BatchId()
    """In INST_COMMIT, the head that the view began with. It becomes the superblock's `vouch`."""
    log_gen: int = 0
    """The `log_gen` of the log that was current when the bracket began."""


encode_note = msgspec.msgpack.Encoder().encode
"""Return the body of INST_BEGIN or INST_COMMIT."""
_decode = msgspec.msgpack.Decoder(BracketNote).decode

_LONG_ID = BatchId(2**64 - 1, NO_HASH)
_LONGEST = BracketNote(_LONG_ID, _LONG_ID, _LONG_ID, 2**64 - 1)
assert ENVELOPE_SIZE + len(encode_note(_LONGEST)) <= UNIT_CONTENT


def note_of(envelope: Envelope, content: bytes) -> BracketNote | None:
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
    """Return whether a frame is the first of its write, which proves all earlier frames durable.

    Frames of one write prove nothing about each other. One write may hold the frames of a bracket,
    several waiting batches, or a batch and its seal.
    """
    if envelope.kind == FrameKind.BATCH:
        return envelope.log_gen % 2 == 0 and envelope.durable_op == envelope.op - 1
    if envelope.kind == FrameKind.SEAL:
        return envelope.durable_op == envelope.op
    return envelope.kind == FrameKind.INST_BEGIN
