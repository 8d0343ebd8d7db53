"""Run the checkpoint operations of a replica's run store off the node's thread.

    node ── duties ──> carry_out ── the store's thread ── outcomes ──> node.on_store

Reading and writing chunks and building a store can be slow, and the node's thread must not wait for
them. The operations ("duties") run one at a time.
"""

from collections.abc import Callable, Iterable
from functools import partial
from typing import Protocol

from fusee.vr.checkpoint.store_duties import (
    Build,
    Built,
    ChunkRead,
    ChunkStaged,
    Collect,
    Collected,
    Damaged,
    Made,
    ManifestRead,
    MarkDamaged,
    ReadChunk,
    ReadManifest,
    StageChunk,
    StoreDuty,
    StoreOutcome,
    Use,
)
lazy from fusee.base.copy_progress import CopyProgress
lazy from fusee.log.superblock import Checkpoint


class CheckpointOperations(Protocol):
    """The run store's side of a checkpoint transfer. Every call may block.

    Chunks are identified by their blake2b-128 hash. An exception stops the replica.
    """

    @property
    def progress(self) -> CopyProgress | None:
        """How far the export or the transfer has come. It never blocks."""
        ...

    def export_chunks(self, checkpoint: Checkpoint) -> tuple[bytes, ...] | None:
        """Return the hashes of a checkpoint's chunks in order, or None if it is no longer kept.

        Every replica cuts a checkpoint into the same chunks, each at most the size of a batch.
        """
        ...

    def read_chunk(self, checkpoint: Checkpoint, known: bytes) -> bytes | None:
        """Return the chunk with the hash `known`, or None if it is no longer kept."""
        ...

    def collect(self, checkpoint: Checkpoint, chunks: tuple[bytes, ...]) -> frozenset[bytes]:
        """Prepare to receive these chunks, and return those that are already staged."""
        ...

    def stage(self, known: bytes, data: bytes) -> None:
        """Store a received chunk durably, without changing the current store."""
        ...

    def build(self, checkpoint: Checkpoint) -> bytes:
        """Build a durable store from the chunks, read it back, and return its content ID."""
        ...

    def mark_damaged(self, checkpoint: Checkpoint) -> None:
        """Treat the current store as damaged: a quorum has other content at this mark (C-18)."""
        ...

    def install(self, checkpoint: Checkpoint) -> None:
        """Switch to the store that was built, which the superblock now names (`store_op`)."""
        ...


class CheckpointStore(CheckpointOperations, Protocol):
    """A `CheckpointOperations` that the node's thread closes when it ends."""

    def close(self) -> None:
        """Interrupt the operation in progress. May be called from any thread."""
        ...


class CheckpointWorker:
    """A node's link to its run store. All methods except `_work` run on the node's thread."""

    def __init__(
        self,
        store: CheckpointOperations,
        run: Callable[[Callable[[], None]], object],
        wake: Callable[[Callable[[], None]], object],
        on_outcome: Callable[[StoreOutcome], None],
        on_failure: Callable[[BaseException], None],
    ) -> None:
        """`run` schedules a call on the store's thread, and `wake` on the node's. Both keep
        order."""
        self._store = store
        self._run = run
        self._wake = wake
        self._on_outcome = on_outcome
        self._on_failure = on_failure
        self._asked: set[StoreDuty] = set()
        """The peers' reads in progress. Peers repeat their requests, and duplicates are skipped."""
        self._used_op: int | None = None
        """The op of the last store that was installed. Each new store has a higher op."""

    @property
    def progress(self) -> CopyProgress | None:
        """See `CheckpointOperations.progress`."""
        return self._store.progress

    def report_checkpoint(self, store_op: int, checkpoint: Checkpoint) -> None:
        """Report that a store has reached a mark, unless that store has been replaced since."""
        if self._used_op in (None, store_op):
            self._on_outcome(Made(checkpoint))

    def report_store_damaged(self, store_op: int) -> None:
        """Report that a store is damaged or missing, unless it has been replaced since (C-17)."""
        if self._used_op in (None, store_op):
            self._on_outcome(Damaged(store_op))

    def carry_out(self, duties: Iterable[StoreDuty]) -> None:
        """Schedule duties. Their outcomes arrive later, never during this call."""
        for duty in duties:
            if duty in self._asked:
                continue
            if isinstance(duty, ReadManifest | ReadChunk):
                self._asked.add(duty)
            if isinstance(duty, Use):
                self._used_op = duty.checkpoint.op
            self._run(partial(self._work, duty))

    def _work(self, duty: StoreDuty) -> None:
        try:
            outcome = do(self._store, duty)
        except BaseException as error:
            failure = error  # Python unbinds `error` at the end of this clause.
            self._wake(lambda: self._on_failure(failure))
            return
        if outcome is not None:
            self._wake(lambda: self._answered(duty, outcome))

    def _answered(self, duty: StoreDuty, outcome: StoreOutcome) -> None:
        self._asked.discard(duty)
        self._on_outcome(outcome)


def do(store: CheckpointOperations, duty: StoreDuty) -> StoreOutcome | None:
    """Carry out one duty synchronously, and return its outcome."""
    checkpoint = duty.checkpoint
    match duty:
        case Collect():
            return Collected(checkpoint, store.collect(checkpoint, duty.chunks))
        case StageChunk():
            store.stage(duty.hash, duty.data)
            return ChunkStaged(checkpoint, duty.hash)
        case Build():
            return Built(checkpoint, store.build(checkpoint))
        case MarkDamaged():
            store.mark_damaged(checkpoint)
            return None
        case Use():
            store.install(checkpoint)
            return None
        case ReadManifest():
            return ManifestRead(duty.to, checkpoint, store.export_chunks(checkpoint))
        case _:
            return ChunkRead(duty.to, checkpoint, store.read_chunk(checkpoint, duty.hash))
