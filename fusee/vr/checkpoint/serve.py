"""Serve a checkpoint to a replica that requests a part of the log that is gone (N-9).

Any replica that holds the checkpoint answers, even a replaced member (M-6). A replica that has
moved on to another checkpoint offers that one instead. A replica without one does not reply (H-3).
"""

from fusee.vr.checkpoint.store_duties import ChunkRead, ManifestRead, ReadChunk, ReadManifest
from fusee.vr.messages import Chunk, GetChunk, GetManifest, Manifest, Offer
from fusee.vr.promises import is_view_saved
lazy from fusee.vr.ready import ReadLog, Ready
lazy from fusee.vr.state import ReplicaState


def on_nothing_read(state: ReplicaState, asked: ReadLog, ready: Ready) -> None:
    """Offer a checkpoint if it covers the requested batches that the disk could not return.

    Such batches never come back: they were trimmed, or are damaged and will not be repaired (H-5).
    """
    ops = [batch.op for batch in asked.wanted] if asked.after is None else [asked.after.op + 1]
    if min(ops) <= state.checkpoints.own.op:
        offer(state, asked.to, ready)


def offer(state: ReplicaState, slot: int, ready: Ready) -> None:
    """Offer the newest checkpoint to `slot`, unless the local store is outvoted."""
    checkpoint, made = state.checkpoints.own, state.checkpoints.made
    is_new = checkpoint.op < made.op <= state.durable_op and state.tail.holds(made.at)
    if is_new and not state.is_normal:
        # The superblock records it only after the view change, which may wait for `slot` (C-14).
        checkpoint = made
    if checkpoint.op and is_view_saved(state) and not state.checkpoints.is_outvoted:
        message = Offer(epoch=state.epoch, view=state.view, checkpoint=checkpoint)
        ready.messages.append((slot, message))


def on_get_manifest(slot: int, message: GetManifest, ready: Ready) -> None:
    """Ask the store for the chunk list of the requested checkpoint."""
    ready.store.append(ReadManifest(slot, message.checkpoint))


def on_get_chunk(slot: int, message: GetChunk, ready: Ready) -> None:
    """Ask the store for the requested chunk."""
    ready.store.append(ReadChunk(slot, message.checkpoint, message.hash))


def on_manifest_read(state: ReplicaState, read: ManifestRead, ready: Ready) -> None:
    """Send the chunk list, or offer the current checkpoint if the requested one is gone."""
    if read.chunks is None:
        offer(state, read.to, ready)
        return
    message = Manifest(
        epoch=state.epoch, view=state.saved_view, checkpoint=read.checkpoint, chunks=read.chunks
    )
    ready.messages.append((read.to, message))


def on_chunk_read(state: ReplicaState, read: ChunkRead, ready: Ready) -> None:
    """Send the chunk, or offer the current checkpoint if the chunk is gone."""
    if read.data is None:
        offer(state, read.to, ready)
    else:
        message = Chunk(epoch=state.epoch, view=state.saved_view, data=read.data)
        ready.messages.append((read.to, message))
