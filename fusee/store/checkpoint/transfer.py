"""Send checkpoints of the run store to other replicas as chunks, and receive theirs.

Sending: when a replica asks for a checkpoint, the donor requests a mark in the log. When its store
reaches the mark, it takes a snapshot and cuts that into chunks. Receiving: the chunks are built
into a new database next to the active one, and then the superblock switches to it.

Most checkpoints are never requested, so none is copied in advance. A replica that asks for one that
has passed is offered the later one that the requested mark produces.
"""

import sqlite3
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from itertools import count
from typing import NamedTuple

from fusee.base.checksum import NO_HASH, hash128
from fusee.base.copy_progress import CopyPhase, CopyProgress
from fusee.base.errors import EngineStopped, RunStoreDamaged
from fusee.base.limits import KIB, MIB, STORAGE_RESERVE_BYTES, WIRE_FRAME_BYTES_MAX
from fusee.base.logging import logger
from fusee.log.superblock import Checkpoint
from fusee.store.checkpoint.export import StoreBuilder, content_id, read_chunks
from fusee.store.failures import is_damage
lazy from fusee.store.database import Database
lazy from fusee.store.location import DatabaseLocation
lazy from fusee.store.stores import Stores

LOGGER = logger("fusee")
SPACE_CHECK_S = 1.0
CHUNKS_MAX = (WIRE_FRAME_BYTES_MAX - KIB) // 18
"""The hashes of a checkpoint's chunks must fit in one frame, at 18 bytes each."""
_SIZE = "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size"


def _ignore(*_: object) -> None:
    """The default callback, which does nothing."""


class _Snapshot(NamedTuple):
    """A read transaction that holds a store at a checkpoint."""

    checkpoint: Checkpoint
    store_op: int
    connection: sqlite3.Connection


class CheckpointTransfer:
    """The store's side of checkpoint transfer. Implements the node's `CheckpointStore`.

    Calls may come from any thread, but one at a time. Only `reach_mark`, `take_snapshot`, `discard`
    and `close` may run concurrently with others. On a nearly full disk a transfer waits, because
    the log needs the remaining space.
    """

    def __init__(self, stores: Stores, room_look_s: float = SPACE_CHECK_S) -> None:
        """While the disk is full, its free space is checked every `room_look_s` seconds."""
        self.want_mark: Callable[[], object] = _ignore
        """Called when `is_wanted` becomes true."""
        self.on_installed: Callable[[int], object] = _ignore
        """Called with the checkpoint's op when a new store becomes active."""
        self.on_outvoted: Callable[[], object] = _ignore
        """Called when a quorum disagrees with the active store's content."""
        self.on_damaged: Callable[[int], object] = _ignore
        """Called with the `store_op` of a store in which damage was found (RS-13)."""
        self.pause: Callable[[], None] = _ignore
        """Called often while a store is exported or built, to yield to the runs (RS-21)."""
        self.progress: CopyProgress | None = None
        """How far the call in progress has come, or else the transfer. Any thread may read this."""
        self._stores = stores
        self._room_look_s = room_look_s
        self._is_short = False
        """The disk was too full at the last check. The warning is logged only once."""
        self._lock = threading.Lock()
        """Guards the exported state. Hold it briefly: the store waits for it at every mark."""
        self.is_wanted = False
        """A replica wants a checkpoint, which the next mark makes. Any thread may read this.
        """
        self._was_asked = False
        """Whether any replica has made a request since the last mark."""
        self._is_cutting = False
        """A snapshot is being cut into chunks. Several marks may pass meanwhile."""
        self._snapshots: deque[_Snapshot] = deque()
        self._offered = Checkpoint()
        self._hashes: tuple[bytes, ...] = ()
        """The chunk hashes of the checkpoint that is on offer."""
        self._incoming: tuple[bytes, ...] = ()
        self._staged: set[bytes] = set()
        self._closed = threading.Event()
        stores.given.keep(())

    def reach_mark(self, checkpoint: Checkpoint, store_op: int) -> None:
        """Handle a mark at which the store was flushed. This blocks the store's thread."""
        with self._lock:
            if self._snapshots:  # An export of one of them may have been waiting for space.
                self.progress = None
            self._drop_snapshots()  # The requester is gone, and a snapshot makes the WAL grow.
            was_asked, self._was_asked = self._was_asked or self._is_cutting, False
            is_wanted, self.is_wanted = self.is_wanted, False
            if not (is_wanted or was_asked):
                self._offered, self._hashes = Checkpoint(), ()
                self._stores.given.keep(())
        if is_wanted:
            self.take_snapshot(checkpoint, store_op)

    def take_snapshot(self, checkpoint: Checkpoint, store_op: int) -> None:
        """Take a snapshot of the current checkpoint, and keep it until the next mark."""
        try:
            self._snapshots.append(_Snapshot(checkpoint, store_op, self._stores.snapshot(store_op)))
        except (OSError, sqlite3.Error) as error:
            LOGGER.diagnose(
                "checkpoint-failed",
                "cannot take a snapshot of the run store: %s. A replica that is far behind cannot"
                " copy this store until a snapshot succeeds; if this repeats, check this disk",
                error,
            )

    def close(self) -> None:
        """Abort any transfer in progress."""
        self._closed.set()
        with self._lock:
            self._drop_snapshots()

    def discard(self) -> None:
        """Release the snapshots and remove the chunks that transfers have left (RS-53).

        A replica that still wants them is offered a later checkpoint.
        """
        with self._lock:
            self._drop_snapshots()
            self._stores.taken.keep(())
            if not self._is_cutting:
                self._offered, self._hashes = Checkpoint(), ()
                self._stores.given.keep(())

    def _drop_snapshots(self) -> None:
        while self._snapshots:
            self._snapshots.popleft().connection.close()

    def _counted[T](self, phase: CopyPhase, items: Iterable[T], total: int = 0) -> Iterator[T]:
        """Yield the items of a phase, and publish its progress. Raises `EngineStopped`."""
        for done, item in enumerate(items):
            if self._closed.is_set():
                raise EngineStopped("the engine is closed")
            self.progress = CopyProgress(phase, done, total)
            yield item

    def _has_room(self, size_bytes: int = 0) -> bool:
        """Whether the disk has `size_bytes` free, in addition to the log's reserve."""
        needed_bytes = size_bytes + STORAGE_RESERVE_BYTES
        was_short, self._is_short = self._is_short, self._stores.free_bytes() < needed_bytes
        if self._is_short:
            self.progress = CopyProgress(CopyPhase.NO_SPACE)
        if self._is_short and not was_short:
            LOGGER.diagnose(
                "checkpoint-failed",
                "a checkpoint transfer is waiting for space on this disk: it needs %d MiB free",
                needed_bytes // MIB,
            )
        return not self._is_short

    # ------------------------------------------------------------ sending

    def export_chunks(self, checkpoint: Checkpoint) -> tuple[bytes, ...] | None:
        """Return a checkpoint's chunk hashes, or None if it has passed or is not ready yet."""
        self._was_asked = True
        if checkpoint != self._offered:
            self._export()
        with self._lock:
            # A replica without a store asks for op 0, which equals the empty default here.
            if checkpoint == self._offered and self._hashes:
                return self._hashes
        self._request_later(checkpoint)
        return None

    def _request_later(self, checkpoint: Checkpoint) -> None:
        """Request a later checkpoint to offer instead of this one, unless one already exists."""
        if not (self.is_wanted or self._snapshots) and self._offered.op <= checkpoint.op:
            self.is_wanted = True
            self.want_mark()

    def _export(self) -> None:
        """Cut the newest snapshot into chunks."""
        with self._lock:
            if not self._snapshots:
                return
            newest = self._snapshots.pop()
            self._drop_snapshots()
            self._is_cutting = True
        hashes = self._cut(newest.connection, newest.store_op)
        if hashes is not None:
            self.progress = None
        with self._lock:
            self._is_cutting = False
            if hashes is None and not (self._snapshots or self._closed.is_set()):
                # Keep the snapshot: a group that was created from it has no other until it has been
                # transferred.
                self._snapshots.append(newest)
                return
            newest.connection.close()
            if hashes:
                self._offered, self._hashes = newest.checkpoint, hashes
            self._stores.given.keep(self._hashes)

    def _cut(self, connection: sqlite3.Connection, store_op: int) -> tuple[bytes, ...] | None:
        """Export a snapshot. Return its chunk hashes, () if it failed, or None to retry later."""
        put = self._stores.given.put
        try:
            (size_bytes,) = connection.execute(_SIZE).fetchone()
            if not self._has_room(size_bytes):
                return None
            chunks = self._counted(CopyPhase.EXPORT, read_chunks(connection, self.pause))
            hashes = tuple(map(put, chunks))
        except EngineStopped:
            return ()
        except (OSError, sqlite3.Error, RunStoreDamaged) as error:
            LOGGER.diagnose(
                "checkpoint-failed", "a checkpoint could not be made for another replica: %s", error
            )
            if is_damage(error):
                self.on_damaged(store_op)
            return ()
        if len(hashes) > CHUNKS_MAX:
            LOGGER.error(
                "the run store is too large to transfer to another replica: it has %d chunks, and"
                " the limit is %d. Delete finished runs",
                len(hashes),
                CHUNKS_MAX,
            )
            return ()
        return hashes

    def read_chunk(self, checkpoint: Checkpoint, known: bytes) -> bytes | None:
        """Return the chunk with the hash `known`, or None if it is not available."""
        self._was_asked = True
        data = self._stores.given.get(known)
        if data is None and self._snapshots:
            # A replica that got the hashes from another donor does not request them again.
            self._export()
            data = self._stores.given.get(known)
        if data is None:
            self._request_later(checkpoint)  # Its donor has stopped, or this disk lost it.
        return data

    # ------------------------------------------------------------ receiving

    def collect(self, checkpoint: Checkpoint, chunks: tuple[bytes, ...]) -> frozenset[bytes]:
        """Prepare to receive `chunks`, and return those that are already here."""
        taken = self._stores.taken
        taken.keep(chunks)
        self._incoming = chunks
        self._staged = set()
        for known in chunks:
            if taken.get(known) is not None:
                self._note_staged(known)
        return frozenset(self._staged)

    def _note_staged(self, known: bytes) -> None:
        self._staged.add(known)
        self.progress = CopyProgress(CopyPhase.TRANSFER, len(self._staged), len(self._incoming))

    def stage(self, known: bytes, data: bytes) -> None:
        """Store a received chunk, waiting for free space if necessary."""
        self._await_room()
        with self._lock:  # `discard` may remove the chunks' directory.
            self._stores.taken.put(data)
        self._note_staged(known)

    def build(self, checkpoint: Checkpoint) -> bytes:
        """Build a store from the chunks and verify it. Return its content ID, or `NO_HASH`."""
        self._stores.remove(checkpoint.op)  # A crash may have left a half-built one.
        try:
            with closing(self._built(self._stores.place(checkpoint.op))) as database:
                # Verify by reading back: the new store must export the same chunks.
                chunks = read_chunks(database.connection, self.pause)
                written = self._counted(CopyPhase.VERIFY, chunks, len(self._incoming))
                if tuple(map(hash128, written)) == self._incoming:
                    return content_id(database.state)
            raise RunStoreDamaged("the store built from its chunks exports different chunks")
        except RunStoreDamaged as error:
            LOGGER.diagnose(
                "checkpoint-failed",
                "discarding an invalid checkpoint from another replica: %s",
                error,
            )
            self._stores.remove(checkpoint.op)
            return NO_HASH
        finally:
            self.progress = None

    def _built(self, place: DatabaseLocation) -> Database:
        builder = StoreBuilder(place)
        for known in self._counted(CopyPhase.BUILD, self._incoming, len(self._incoming)):
            self._await_room()
            builder.add(self._stores.taken.get(known) or b"", self.pause)
        counts = count()

        def on_work() -> None:
            self.progress = CopyProgress(CopyPhase.INDEX, next(counts))

        on_work()
        return builder.finish(on_work)

    def _await_room(self) -> None:
        while not self._has_room():
            if self._closed.wait(self._room_look_s):
                raise EngineStopped("the engine is closed")

    def mark_damaged(self, checkpoint: Checkpoint) -> None:
        """Treat the active store as damaged, because a quorum of replicas disagrees with it."""
        LOGGER.error(
            "at batch %d the run store differs from those of most replicas, so it will be replaced"
            " with one of theirs. Check this disk",
            checkpoint.op,
        )
        self.on_outvoted()

    def install(self, checkpoint: Checkpoint) -> None:
        """Finish the transfer, after the superblock has switched to the new store."""
        self._stores.taken.keep(())
        self.on_installed(checkpoint.op)
