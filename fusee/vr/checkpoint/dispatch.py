"""Dispatch checkpoint messages and run store results to the modules that handle them.

- `fusee.vr.checkpoint.quorum_checkpoints` tracks each replica's checkpoint and decides how much log
  to trim.
- `fusee.vr.checkpoint.serve` serves a checkpoint to a replica that requests a trimmed part of the
  log.
- `fusee.vr.checkpoint.fetch` downloads a checkpoint from other replicas.
- `fusee.vr.checkpoint.install` installs a downloaded checkpoint.
"""

from fusee.vr import normal
from fusee.vr.checkpoint import fetch, install, quorum_checkpoints, serve
from fusee.vr.checkpoint.store_duties import (
    Built,
    ChunkRead,
    ChunkStaged,
    Collected,
    Damaged,
    Made,
    ManifestRead,
    StoreOutcome,
)
from fusee.vr.messages import CheckpointMessage, Chunk, GetChunk, GetManifest, Manifest, Offer
lazy from fusee.vr.ready import Ready
lazy from fusee.vr.state import ReplicaState


def on_message(state: ReplicaState, slot: int, message: CheckpointMessage, ready: Ready) -> None:
    """Dispatch a message of the checkpoint transfer."""
    match message:
        case Offer():
            fetch.on_offer(state, message)
        case GetManifest():
            serve.on_get_manifest(slot, message, ready)
        case Manifest():
            fetch.on_manifest(state, message, ready)
        case GetChunk():
            serve.on_get_chunk(slot, message, ready)
        case Chunk():
            fetch.on_chunk(state, message, ready)


def on_store(state: ReplicaState, outcome: StoreOutcome, ready: Ready) -> None:
    """Dispatch a result or a notification from the run store."""
    match outcome:
        case Made():
            quorum_checkpoints.on_made(state, outcome.checkpoint)
        case Damaged():
            state.checkpoints.damaged_store_op = outcome.store_op
        case Collected():
            fetch.on_collected(state, outcome, ready)
        case ChunkStaged():
            fetch.on_staged(state, outcome, ready)
        case Built():
            fetch.on_built(state, outcome)
        case ManifestRead():
            serve.on_manifest_read(state, outcome, ready)
        case ChunkRead():
            serve.on_chunk_read(state, outcome, ready)


def advance_checkpoints(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    """Record, install or request a checkpoint if the last input has made that possible."""
    if quorum_checkpoints.cover(state):
        normal.after_write(state, ready, has_moved=True)
    quorum_checkpoints.keep(state, ready)
    quorum_checkpoints.replace_if_outvoted(state, ready)
    fetch.replace_damaged(state)
    if state.checkpoints.fetch is not None:
        install.install_if_ready(state, now_ns, ready)
        fetch.request_next(state, now_ns, ready)
