"""Dispatch checkpoint messages and run store results to the modules that handle them.

- `fusee.vr.checkpoints` tracks each replica's checkpoint and decides how much log to trim.
- `fusee.vr.donating` serves a checkpoint to a replica that requests a trimmed part of the log.
- `fusee.vr.fetching` downloads a checkpoint from other replicas.
- `fusee.vr.jumping` installs a downloaded checkpoint.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.vr import checkpoints, donating, fetching, jumping, normal
from fusee.vr.messages import Chunk, GetChunk, GetManifest, Manifest, Offer
from fusee.vr.store_duties import (
    Built,
    ChunkRead,
    ChunkStaged,
    Collected,
    Made,
    ManifestRead,
    Ruined,
)

if TYPE_CHECKING:
    from fusee.vr.messages import CheckpointMessage
    from fusee.vr.ready import Ready
    from fusee.vr.state import ReplicaState
    from fusee.vr.store_duties import StoreOutcome


def on_message(state: ReplicaState, slot: int, message: CheckpointMessage, ready: Ready) -> None:
    """Dispatch a message of the checkpoint transfer."""
    match message:
        case Offer():
            fetching.on_offer(state, message)
        case GetManifest():
            donating.on_get_manifest(slot, message, ready)
        case Manifest():
            fetching.on_manifest(state, message, ready)
        case GetChunk():
            donating.on_get_chunk(slot, message, ready)
        case Chunk():
            fetching.on_chunk(state, message, ready)


def on_store(state: ReplicaState, outcome: StoreOutcome, ready: Ready) -> None:
    """Dispatch a result or a notification from the run store."""
    match outcome:
        case Made():
            checkpoints.on_made(state, outcome.checkpoint)
        case Ruined():
            state.checkpoints.ruined_op = outcome.store_op
        case Collected():
            fetching.on_collected(state, outcome, ready)
        case ChunkStaged():
            fetching.on_staged(state, outcome, ready)
        case Built():
            fetching.on_built(state, outcome)
        case ManifestRead():
            donating.on_manifest_read(state, outcome, ready)
        case ChunkRead():
            donating.on_chunk_read(state, outcome, ready)


def look(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    """Record, install or request a checkpoint if the last input has made that possible."""
    if checkpoints.cover(state):
        normal.after_write(state, ready, has_moved=True)
    checkpoints.keep(state, ready)
    checkpoints.give_in(state, ready)
    fetching.replace_ruined(state)
    if state.checkpoints.fetch is not None:
        jumping.use(state, now_ns, ready)
        fetching.go_on(state, now_ns, ready)
