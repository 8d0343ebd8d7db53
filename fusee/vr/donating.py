"""Giving a checkpoint to a member that asks for a log which is gone (N-9).

Whoever holds the checkpoint answers, member or not (M-6). Who has another one by now offers that;
who has none is silent (H-3).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.vr.messages import Chunk, Manifest, Offer
from fusee.vr.promises import may_speak
from fusee.vr.store_duties import ReadChunk, ReadManifest

if TYPE_CHECKING:
    from fusee.vr.messages import GetChunk, GetManifest
    from fusee.vr.ready import ReadLog, Ready
    from fusee.vr.state import ReplicaState
    from fusee.vr.store_duties import ChunkRead, ManifestRead


def on_nothing_read(state: ReplicaState, asked: ReadLog, ready: Ready) -> None:
    """The disk has nothing of what a member asked for. Will it ever have?

    Not if the own checkpoint holds it: that was let go of, or has rotted and is not mended (H-5).
    """
    ops = [batch.op for batch in asked.wanted] if asked.after is None else [asked.after.op + 1]
    if min(ops) <= state.checkpoints.own.op:
        offer(state, asked.to, ready)


def offer(state: ReplicaState, slot: int, ready: Ready) -> None:
    """Offer the newest checkpoint that the superblock names."""
    checkpoint = state.checkpoints.own
    if checkpoint.op and may_speak(state) and not state.checkpoints.is_distrusted:
        message = Offer(epoch=state.epoch, view=state.view, checkpoint=checkpoint)
        ready.messages.append((slot, message))


def on_get_manifest(slot: int, message: GetManifest, ready: Ready) -> None:
    """A member wants to take a checkpoint."""
    ready.store.append(ReadManifest(slot, message.checkpoint))


def on_get_chunk(slot: int, message: GetChunk, ready: Ready) -> None:
    """A member wants a part of it."""
    ready.store.append(ReadChunk(slot, message.checkpoint, message.hash))


def on_manifest_read(state: ReplicaState, read: ManifestRead, ready: Ready) -> None:
    """The store has said which chunks there are."""
    if read.chunks is None:
        offer(state, read.to, ready)
        return
    message = Manifest(
        epoch=state.epoch, view=state.saved_view, checkpoint=read.checkpoint, chunks=read.chunks
    )
    ready.messages.append((read.to, message))


def on_chunk_read(state: ReplicaState, read: ChunkRead, ready: Ready) -> None:
    """The store has given a chunk."""
    if read.data is None:
        offer(state, read.to, ready)
    else:
        message = Chunk(epoch=state.epoch, view=state.saved_view, data=read.data)
        ready.messages.append((read.to, message))
