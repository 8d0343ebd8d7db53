"""What the driver owes a replica, and the outcome of which it must report.

Handlers fill in a Ready. Nothing in it waits for anything else in it: a message that rests
on a promise is only put here once the promise is durable (G-1, G-2). So the driver sends
first and writes second, which ships a batch before the local flush (N-1).
"""

from __future__ import annotations

import msgspec

from fusee.log.batch import Batch
from fusee.log.superblock import BatchId, Checkpoint, Remembered, Unknown
from fusee.vr.messages import AnyMessage
from fusee.vr.store_duties import StoreDuty
from fusee.vr.table import Table


class Save(msgspec.Struct, frozen=True):
    """Make this the superblock's promise; then `on_saved`. One is under way at a time."""

    view: int
    log_view: int
    vouch: BatchId
    unknown: Unknown | None
    table: Table = Table()
    """Of the epoch; written if that is a later one than the superblock has."""
    remembered: tuple[Remembered, ...] = ()
    is_barred: bool = False
    """This directory must never speak for its member again (L-5)."""


class Write(msgspec.Struct, frozen=True):
    """Append batches to the log; then `on_written`. One write is under way at a time (S-3)."""

    batches: tuple[Batch, ...]
    log_gen: int
    durable_op: int


class Stage(msgspec.Struct, frozen=True):
    """Lay decided batches beside the log, in a bracket that is not in force; then `on_staged`.

    They follow `after`; where that is `base` a bracket begins, and an older one is void. One is
    under way at a time.
    """

    base: BatchId
    after: BatchId
    batches: tuple[Batch, ...]
    head: BatchId
    """Identity of the last one."""


class Install(msgspec.Struct, frozen=True):
    """Replace the log above `base` in one bracket (I-1); then `on_installed`.

    The bracket holds what was staged up to `staged`, which is `base` where nothing was, and
    then `batches`.

    With a `checkpoint` that is `base`, and the own log does not reach there. Then one write of the
    superblock lets the log begin there and names the store that was built (C-6); until that is
    durable the old log and the old store are in force.
    """

    view: int
    base: BatchId
    staged: BatchId
    batches: tuple[Batch, ...]
    start: BatchId
    head: BatchId
    checkpoint: Checkpoint | None = None


class Rewrite(msgspec.Struct, frozen=True):
    """Put the body of a damaged batch back; then `on_rewritten`."""

    batch: Batch
    log_gen: int


class Keep(msgspec.Struct, frozen=True):
    """Let the superblock name a checkpoint, and the log begin at `floor_op` or before; then
    `on_kept`. One is under way at a time.

    Segments that hold nothing above `floor_op` are let go of, once the superblock says so; fewer
    with `is_awaited`. With `is_fetched` it names the store that was built, too; the log goes on as
    it is.
    """

    checkpoint: Checkpoint
    floor_op: int
    is_fetched: bool = False
    is_awaited: bool = False


Duty = Save | Write | Stage | Install | Rewrite | Keep
"""What changes the disk."""


class ReadLog(msgspec.Struct, frozen=True):
    """Read what a member has asked for and memory no longer keeps; then `on_read`.

    All of it is decided. What cannot be read is left out: silence is no answer (H-3).
    """

    to: int
    after: BatchId | None
    """Batches behind this one, up to `until_op` or as many as fit a message."""
    until_op: int = 0
    wanted: tuple[BatchId, ...] = ()
    """These batches, by identity."""


class Ready(msgspec.Struct):
    """Duties. The driver does each once, in any order but messages before writes."""

    is_routine: bool = False
    """The input took the short path (N-16): nothing but `messages` and `write` is owed, and only
    the head, the durable positions and the commit position have moved."""
    messages: list[tuple[int, AnyMessage]] = []
    """Slot, message. Those for one member arrive in order or not at all."""
    save: Save | None = None
    write: Write | None = None
    stage: Stage | None = None
    install: Install | None = None
    keep: Keep | None = None
    rewrites: list[Rewrite] = []
    reads: list[ReadLog] = []
    store: list[StoreDuty] = []
    """For the run store, in this order; the outcomes come through `on_store`."""
    confirmed: list[int] = []
    """Tokens of reads that may be answered from the state as it is now."""
    persist_view: bool = False
    """Save view, log view and vouch in the superblock before anything else."""
    has_new_role: bool = False
    """The replica leads now, or follows, or neither."""
    fault: str = ""
    """Why this directory must not speak for its member any more, which it knows by now: the driver
    stops the replica for good (L-5)."""

    @property
    def duties(self) -> list[Duty]:
        """What changes the disk, in the order in which it is to take effect."""
        one_each = (self.save, self.write, self.stage, self.install, self.keep)
        return [duty for duty in one_each if duty is not None] + self.rewrites
