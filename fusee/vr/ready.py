"""The output of a replica: messages to send, and duties for the driver to run.

A duty is a disk operation. The driver reports its completion to the `Replica` method that the
duty's docstring names.

Handlers fill in a `Ready`. No item in it has to wait for another: a message that depends on a
superblock update is added only after that update is durable (G-1, G-2). So the driver can send
first and write second, which ships a batch before the local flush (N-1).
"""

import msgspec

from fusee.log.batch import Batch
from fusee.log.superblock import BatchId, Checkpoint, MemberWatermark, UncertainOps
from fusee.vr.checkpoint.store_duties import StoreDuty
from fusee.vr.messages import AnyMessage
from fusee.vr.reconfig.members import MemberTable


class Save(msgspec.Struct, frozen=True):
    """Write these fields to the superblock, then call `on_saved`. Only one runs at a time."""

    view: int
    log_view: int
    vouch: BatchId
    unknown: UncertainOps | None
    table: MemberTable = MemberTable()
    """The member table. It is written if its epoch is later than the superblock's."""
    remembered: tuple[MemberWatermark, ...] = ()
    is_barred: bool = False
    """Whether this directory must never act as a member again (L-5)."""


class Write(msgspec.Struct, frozen=True):
    """Append batches to the log, then call `on_written`. Only one runs at a time (S-3)."""

    batches: tuple[Batch, ...]
    log_gen: int
    durable_op: int


class Stage(msgspec.Struct, frozen=True):
    """Write committed batches into an open bracket, then call `on_staged`. The log is unchanged.

    The batches follow `after`. If `after` is `base`, a new bracket starts and any older open
    bracket is abandoned. Only one `Stage` runs at a time.
    """

    base: BatchId
    after: BatchId
    batches: tuple[Batch, ...]
    head: BatchId
    """The identity of the last batch."""


class Install(msgspec.Struct, frozen=True):
    """Atomically replace the log above `base` with one bracket, then call `on_installed` (I-1).

    The bracket holds the batches staged up to `staged`, followed by `batches`. If nothing was
    staged, `staged` is `base`.

    If `checkpoint` is set, `base` is its batch, and the local log ends before it. One superblock
    write then makes the log start there and selects the downloaded store (C-6). The old log and the
    old store stay current until that write is durable.
    """

    view: int
    base: BatchId
    staged: BatchId
    batches: tuple[Batch, ...]
    start: BatchId
    head: BatchId
    checkpoint: Checkpoint | None = None


class Rewrite(msgspec.Struct, frozen=True):
    """Write a good copy of a damaged batch, then call `on_rewritten`."""

    batch: Batch
    log_gen: int


class Keep(msgspec.Struct, frozen=True):
    """Record a checkpoint in the superblock and trim the log, then call `on_kept`.

    Segments that hold nothing above `floor_op` are released after the superblock write. With
    `is_awaited`, more of them are kept for a lagging peer. With `is_fetched`, the superblock also
    selects the downloaded store, and the log continues unchanged. Only one `Keep` runs at a time.
    """

    checkpoint: Checkpoint
    floor_op: int
    is_fetched: bool = False
    is_awaited: bool = False


Duty = Save | Write | Stage | Install | Rewrite | Keep
"""An operation that changes the disk."""


class ReadLog(msgspec.Struct, frozen=True):
    """Read committed batches from disk for the peer `to`, then call `on_read`.

    The driver omits any batch that it cannot read. The peer gets no negative reply (H-3).
    """

    to: int
    after: BatchId | None
    """Read the batches after this one, up to `until_op` or until a message is full."""
    until_op: int = 0
    wanted: tuple[BatchId, ...] = ()
    """If `after` is None, read these batches."""


class Ready(msgspec.Struct):
    """The work that one input has produced.

    The driver does each item once, messages before writes.
    """

    is_routine: bool = False
    """Whether the input took the short path (N-16).

    Then only `messages` and `write` are set, and only the head, the durable positions and the
    commit position have moved.
    """
    messages: list[tuple[int, AnyMessage]] = []
    """Pairs of recipient slot and message. Messages to one peer may be lost, but not reordered."""
    save: Save | None = None
    write: Write | None = None
    stage: Stage | None = None
    install: Install | None = None
    keep: Keep | None = None
    rewrites: list[Rewrite] = []
    reads: list[ReadLog] = []
    store: list[StoreDuty] = []
    """Duties for the run store, to run in order. Their results go to `on_store`."""
    confirmed: list[int] = []
    """Tokens of the reads that may now be answered from the current state."""
    has_new_role: bool = False
    """Whether the replica has started or stopped being a primary or a backup."""
    fault: str = ""
    """Why this directory is barred from the group. If set, the driver stops the replica (L-5)."""

    @property
    def duties(self) -> list[Duty]:
        """The disk operations, in the order in which they must take effect."""
        one_each = (self.save, self.write, self.stage, self.install, self.keep)
        return [duty for duty in one_each if duty is not None] + self.rewrites
