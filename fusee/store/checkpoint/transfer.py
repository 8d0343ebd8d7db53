"""Checkpoints of one replica's run store: given to others as chunks, and taken from them.

    asked for one ──> "mark the log" ──> the store comes to the mark ──> a snapshot ──> chunks
    chunks of another replica ──> a database beside the one in force ──> the superblock names it

Nobody asks for most checkpoints, so none is copied in advance. Who asks for one that is over is
offered a later one by the protocol, and the mark that was asked for makes that.
"""

from __future__ import annotations

import sqlite3
from collections import deque
from contextlib import closing
from threading import Event, Lock
from typing import TYPE_CHECKING, NamedTuple, TypeVar

from fusee.base.checksum import NO_HASH, hash128
from fusee.base.errors import EngineStopped, RunStoreDamaged
from fusee.base.limits import KIB, MIB, STORAGE_RESERVE_BYTES, WIRE_FRAME_BYTES_MAX
from fusee.base.logging import logger
from fusee.log.superblock import Checkpoint
from fusee.store.checkpoint.export import Builder, content_id, read_chunks
from fusee.store.failures import is_damage

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from fusee.store.database import Database
    from fusee.store.location import DatabaseLocation
    from fusee.store.stores import Stores

T = TypeVar("T")
LOGGER = logger("fusee")
ROOM_LOOK_S = 1.0
CHUNKS_MAX = (WIRE_FRAME_BYTES_MAX - KIB) // 18
"""The hashes of a checkpoint's chunks travel in one frame, where each takes 18 bytes."""
_SIZE = "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size"


def _nobody(*_: object) -> None:
    """Nobody listens."""


class _Snapshot(NamedTuple):
    """One of the stores, as it was at a checkpoint."""

    checkpoint: Checkpoint
    store_op: int
    connection: sqlite3.Connection


class CheckpointTransfer:
    """Implements `node.store_line.Checkpoints`: one call after the other, on any thread.

    Only `come_to_mark`, `stand_at` and `close` may be called beside them. What a full disk has no
    room for waits: the log needs the rest of it.
    """

    def __init__(self, stores: Stores, room_look_s: float = ROOM_LOOK_S) -> None:
        """While the disk is full it is looked at every `room_look_s`."""
        self.want_mark: Callable[[], object] = _nobody
        """Is told when `is_wanted` becomes true."""
        self.on_installed: Callable[[int], object] = _nobody
        """Is told that another store is in force, and of which op."""
        self.on_distrusted: Callable[[], object] = _nobody
        """Is told that the store in force is wrong."""
        self.on_damaged: Callable[[int], object] = _nobody
        """Is told in which store damage was met (RS-13)."""
        self._stores = stores
        self._room_look_s = room_look_s
        self._is_short = False
        """The disk had no room when it was last looked at; that is told once."""
        self._lock = Lock()
        """Of what is given. Held for moments only: the store waits for it at each mark."""
        self.is_wanted = False
        """Any thread: somebody asked for a checkpoint, and the next mark makes it."""
        self._was_asked = False
        """Whether somebody has asked for anything since the last mark."""
        self._is_cutting = False
        """A snapshot is being cut into chunks; the log may be marked more than once meanwhile."""
        self._snapshots: deque[_Snapshot] = deque()
        self._given = Checkpoint()
        self._hashes: tuple[bytes, ...] = ()
        """Of the chunks of the one that can be given."""
        self._taking: tuple[bytes, ...] = ()
        self._closed = Event()
        stores.given.keep(())

    def come_to_mark(self, checkpoint: Checkpoint, store_op: int) -> None:
        """The store stands at a mark and was flushed. Called on its thread; it waits meanwhile."""
        with self._lock:
            self._drop_snapshots()  # Whoever asked is gone, and the WAL grows.
            was_asked, self._was_asked = self._was_asked or self._is_cutting, False
            is_wanted, self.is_wanted = self.is_wanted, False
            if not (is_wanted or was_asked):
                self._given, self._hashes = Checkpoint(), ()
                self._stores.given.keep(())
        if is_wanted:
            self.stand_at(checkpoint, store_op)

    def stand_at(self, checkpoint: Checkpoint, store_op: int) -> None:
        """Be able to give the checkpoint at which the store stands, until the next mark."""
        try:
            self._snapshots.append(_Snapshot(checkpoint, store_op, self._stores.snapshot(store_op)))
        except (OSError, sqlite3.Error) as error:
            LOGGER.warning("no checkpoint can be given to other replicas now: %s", error)

    def close(self) -> None:
        """Break off what is under way."""
        self._closed.set()
        with self._lock:
            self._drop_snapshots()

    def _drop_snapshots(self) -> None:
        while self._snapshots:
            self._snapshots.popleft().connection.close()

    def _unless_closed(self, items: Iterable[T]) -> Iterator[T]:
        for item in items:
            if self._closed.is_set():
                raise EngineStopped("the engine is closed")
            yield item

    def _has_room(self, size_bytes: int = 0) -> bool:
        """Whether the disk has room for so much, and for what the log may need."""
        needed_bytes = size_bytes + STORAGE_RESERVE_BYTES
        was_short, self._is_short = self._is_short, self._stores.free_bytes() < needed_bytes
        if self._is_short and not was_short:
            LOGGER.warning(
                "a checkpoint on its way between replicas waits for room on this disk: it takes"
                " %d MiB free",
                needed_bytes // MIB,
            )
        return not self._is_short

    # ------------------------------------------------------------ given to others

    def export_chunks(self, checkpoint: Checkpoint) -> tuple[bytes, ...] | None:
        """Return the hashes of its chunks; None if it is over, or not ready yet."""
        self._was_asked = True
        if checkpoint != self._given:
            self._export()
        with self._lock:
            # Who has no store asks for the checkpoint of op 0, which here stands for none.
            if checkpoint == self._given and self._hashes:
                return self._hashes
        self._want_after(checkpoint)
        return None

    def _want_after(self, checkpoint: Checkpoint) -> None:
        """Have a later one made unless there is one: whoever lacks this one is offered that."""
        if not (self.is_wanted or self._snapshots) and self._given.op <= checkpoint.op:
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
        with self._lock:
            self._is_cutting = False
            if hashes is None and not (self._snapshots or self._closed.is_set()):
                # A group that is founded on it has no other one before this is taken.
                self._snapshots.append(newest)
                return
            newest.connection.close()
            if hashes:
                self._given, self._hashes = newest.checkpoint, hashes
            self._stores.given.keep(self._hashes)

    def _cut(self, connection: sqlite3.Connection, store_op: int) -> tuple[bytes, ...] | None:
        """Return the hashes of a snapshot's chunks, () if it is of no use, None if not now."""
        put = self._stores.given.put
        try:
            (size_bytes,) = connection.execute(_SIZE).fetchone()
            if not self._has_room(size_bytes):
                return None
            hashes = tuple(put(one) for one in self._unless_closed(read_chunks(connection)))
        except EngineStopped:
            return ()
        except (OSError, sqlite3.Error, RunStoreDamaged) as error:
            LOGGER.warning("a checkpoint could not be made for another replica: %s", error)
            if is_damage(error):
                self.on_damaged(store_op)
            return ()
        if len(hashes) > CHUNKS_MAX:
            LOGGER.error(
                "the run store is too large to be given to another replica: it has %d chunks, and"
                " %d travel. Delete runs that have ended",
                len(hashes),
                CHUNKS_MAX,
            )
            return ()
        return hashes

    def read_chunk(self, checkpoint: Checkpoint, known: bytes) -> bytes | None:
        """Return one of them."""
        self._was_asked = True
        data = self._stores.given.get(known)
        if data is None and self._snapshots:
            # Who has the hashes from another donor does not ask for them again.
            self._export()
            data = self._stores.given.get(known)
        if data is None:
            self._want_after(checkpoint)  # Its donor has ended, or its disk has lost it.
        return data

    # ------------------------------------------------------------ taken from them

    def collect(self, checkpoint: Checkpoint, chunks: tuple[bytes, ...]) -> frozenset[bytes]:
        """Make ready to take these, and return those that are here already."""
        taken = self._stores.taken
        taken.keep(chunks)
        self._taking = chunks
        return frozenset(known for known in chunks if taken.get(known) is not None)

    def stage(self, known: bytes, data: bytes) -> None:
        """Keep a chunk, as soon as there is room."""
        self._await_room()
        self._stores.taken.put(data)

    def build(self, checkpoint: Checkpoint) -> bytes:
        """Make a store of the chunks, and read it back; return what it really holds."""
        self._stores.remove(checkpoint.op)  # What a crash has left half made.
        try:
            with closing(self._built(self._stores.place(checkpoint.op))) as database:
                # What was written counts once it was read: it is cut into the same chunks.
                written = self._unless_closed(read_chunks(database.connection))
                if tuple(map(hash128, written)) == self._taking:
                    return content_id(database.state)
            raise RunStoreDamaged("what was made of its chunks is cut into others")
        except RunStoreDamaged as error:
            LOGGER.warning("the checkpoint of another replica was of no use: %s", error)
            self._stores.remove(checkpoint.op)
            return NO_HASH

    def _built(self, place: DatabaseLocation) -> Database:
        builder = Builder(place)
        for known in self._unless_closed(self._taking):
            self._await_room()
            builder.add(self._stores.taken.get(known) or b"")
        return builder.finish()

    def _await_room(self) -> None:
        while not self._has_room():
            if self._closed.wait(self._room_look_s):
                raise EngineStopped("the engine is closed")

    def distrust(self, checkpoint: Checkpoint) -> None:
        """The store in force is outvoted."""
        LOGGER.error(
            "at batch %d the run store holds something else than those of most replicas, so it is"
            " taken from one of them. Check this disk",
            checkpoint.op,
        )
        self.on_distrusted()

    def install(self, checkpoint: Checkpoint) -> None:
        """The superblock names the store that was built."""
        self._stores.taken.keep(())
        self.on_installed(checkpoint.op)
