"""The result of a recovery scan: where the log ends, and whether that end is certain.

The format exists to tell three classes of end apart (S-9). *Torn* needs positive proof, a unit with
a provably older tag. A bad checksum alone is never torn. The case numbers refer to the table in
docs/internals/log.md.
"""

from enum import StrEnum

import msgspec

from fusee.log.superblock import BatchId


class EndClass(StrEnum):
    """What is known about the batch after the head."""

    TORN = "T"
    """Never completely written, hence never acknowledged: the head is certain."""
    FAULTY = "F"
    """It was written and is damaged. Either its identity is known or it was acknowledged."""
    UNKNOWN = "U"
    """It may or may not have been written and acknowledged."""


class LogPosition(msgspec.Struct, frozen=True, gc=False):
    """A position in the log, used in error messages and to locate the next write."""

    segment: int
    file: str
    offset: int
    op: int

    def __str__(self) -> str:
        return f"{self.file}, byte {self.offset}, op {self.op}"


class LogEnd(msgspec.Struct, frozen=True):
    """Where the log ends and why. `place` is the position of the first missing batch.

    The next frame goes to `write_segment` and `write_offset`, or to the start of a later segment if
    it does not fit. `op`, `hash`, `view` and `ts_us` describe the head. `local_seq`, `prev_local`
    and `boot_count` describe the last accepted frame. The next frame links to that one, never to a
    torn one (I-8).
    """

    op: int
    hash: bytes
    view: int
    ts_us: int
    local_seq: int
    prev_local: bytes
    boot_count: int
    witnessed_op: int
    seq_max: int
    write_segment: int
    write_offset: int
    place: LogPosition
    end_class: EndClass
    case: int
    reason: str
    identity: BatchId | None = None
    """The identity of the damaged batch, if its header is readable."""
    witness: LogPosition | None = None
    doubt_op: int = 0
    """For a group member with an uncertain end, the highest op that it can have held (S-20)."""

    @property
    def is_certain(self) -> bool:
        """Whether it is proven that this disk never acknowledged a batch above the head."""
        return self.end_class is EndClass.TORN

    @property
    def report(self) -> str:
        """A one-line description for the operator, or empty if the log ends cleanly."""
        if self.case == 1:
            return ""
        return f"{self.place}: case {self.case}, class {self.end_class}: {self.reason}"
