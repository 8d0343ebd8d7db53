"""Checkpoints in a replica's life: which part an input belongs to, and what follows from it.

checkpoints   the own ones, those that others report, and the log that they let go of
donating      giving one to a member that asks for a log which is gone
fetching      taking one from others
jumping       putting it where the own log ends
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
    """A member asks for a checkpoint, or gives one."""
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
    """The run store has come to a mark, or has done what was asked of it."""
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
    """After every input: what is new may allow a checkpoint to be named, used, or asked for."""
    if checkpoints.cover(state):
        normal.after_write(state, ready, has_moved=True)
    checkpoints.keep(state, ready)
    checkpoints.give_in(state, ready)
    fetching.replace_ruined(state)
    if state.checkpoints.fetch is not None:
        jumping.use(state, now_ns, ready)
        fetching.go_on(state, now_ns, ready)
