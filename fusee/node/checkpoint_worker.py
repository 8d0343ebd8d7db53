"""Between a node and the run store of its replica, which lives on a thread of its own.

    node ── duties ──> carry_out ── the store's thread ── outcomes ──> node.on_store

The node's thread waits for nothing here: chunks are read and written, and stores built, in a thread
that may take its time. One duty follows the other, so a store never sees two at once.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Protocol

from fusee.vr.checkpoint.store_duties import (
    Build,
    Built,
    ChunkRead,
    ChunkStaged,
    Collect,
    Collected,
    Distrust,
    Made,
    ManifestRead,
    ReadChunk,
    ReadManifest,
    Ruined,
    StageChunk,
    Use,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from fusee.log.superblock import Checkpoint
    from fusee.vr.checkpoint.store_duties import StoreDuty, StoreOutcome


class CheckpointConsumer(Protocol):
    """What a run store does for other replicas, and with theirs. Every call may block.

    Chunks are known by their blake2b-128. An error stops the replica.
    """

    def export_chunks(self, checkpoint: Checkpoint) -> tuple[bytes, ...] | None:
        """Return the hashes of a checkpoint's chunks, in order; None if it is not here any more.

        Any replica cuts the same checkpoint into the same chunks, of at most a batch's size.
        """
        ...

    def read_chunk(self, checkpoint: Checkpoint, known: bytes) -> bytes | None:
        """Return one of them; None if it is not here any more."""
        ...

    def collect(self, checkpoint: Checkpoint, chunks: tuple[bytes, ...]) -> frozenset[bytes]:
        """Make ready to take these, and return those that are here already."""
        ...

    def stage(self, known: bytes, data: bytes) -> None:
        """Keep a chunk, durably, beside the store in force."""
        ...

    def build(self, checkpoint: Checkpoint) -> bytes:
        """Make a store of the chunks, durable and read back once; return its content id."""
        ...

    def distrust(self, checkpoint: Checkpoint) -> None:
        """Take the store in force for damaged: a quorum holds something else there (C-18)."""
        ...

    def install(self, checkpoint: Checkpoint) -> None:
        """Go on with the store that was built: the superblock names it (`store_op`)."""
        ...


class CheckpointStore(CheckpointConsumer, Protocol):
    """The checkpoints of one replica, and what they need of others."""

    def close(self) -> None:
        """Break off what is under way. Any thread."""
        ...


class CheckpointWorker:
    """What a node has of its run store. All but `_work` belongs to the node's thread."""

    def __init__(
        self,
        store: CheckpointConsumer,
        run: Callable[[Callable[[], None]], object],
        wake: Callable[[Callable[[], None]], object],
        on_outcome: Callable[[StoreOutcome], None],
        on_failure: Callable[[BaseException], None],
    ) -> None:
        """`run` calls something on the store's thread, `wake` on the node's, both in order."""
        self._store = store
        self._run = run
        self._wake = wake
        self._on_outcome = on_outcome
        self._on_failure = on_failure
        self._asked: set[StoreDuty] = set()
        """What others ask for: again and again while it is being answered."""
        self._used_op: int | None = None
        """Which store has last taken the place of the one in force; each is of a later op."""

    def made(self, store_op: int, checkpoint: Checkpoint) -> None:
        """A store has come to a mark, unless another one has taken its place since."""
        if self._used_op in (None, store_op):
            self._on_outcome(Made(checkpoint))

    def ruined(self, store_op: int) -> None:
        """A store is damaged or gone, unless another one has taken its place since (C-17)."""
        if self._used_op in (None, store_op):
            self._on_outcome(Ruined(store_op))

    def carry_out(self, duties: Iterable[StoreDuty]) -> None:
        """Have duties done. Their outcomes come later, never within this call."""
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
            failure = error  # The name of the clause ends with it.
            self._wake(lambda: self._on_failure(failure))
            return
        if outcome is not None:
            self._wake(lambda: self._answered(duty, outcome))

    def _answered(self, duty: StoreDuty, outcome: StoreOutcome) -> None:
        self._asked.discard(duty)
        self._on_outcome(outcome)


def do(store: CheckpointConsumer, duty: StoreDuty) -> StoreOutcome | None:
    """Carry out one duty here and now, and return its outcome."""
    checkpoint = duty.checkpoint
    match duty:
        case Collect():
            return Collected(checkpoint, store.collect(checkpoint, duty.chunks))
        case StageChunk():
            store.stage(duty.hash, duty.data)
            return ChunkStaged(checkpoint, duty.hash)
        case Build():
            return Built(checkpoint, store.build(checkpoint))
        case Distrust():
            store.distrust(checkpoint)
            return None
        case Use():
            store.install(checkpoint)
            return None
        case ReadManifest():
            return ManifestRead(duty.to, checkpoint, store.export_chunks(checkpoint))
        case _:
            return ChunkRead(duty.to, checkpoint, store.read_chunk(checkpoint, duty.hash))
