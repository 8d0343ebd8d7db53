"""A checkpoint of another member on its way here, for who is behind every log.

    "that log is gone" (Offer) ─> manifest ─> missing chunks, one by one ─> build ─> in hand

All of it happens beside the replica's life: it goes on taking and acknowledging what it has, and
votes with its old log (C-8). Any member that has the same checkpoint may answer, since all cut it
alike, and what was laid down stays so over restarts. Only a store that is in hand, and is what it
was said to be, is ever installed (`fusee.vr.jumping`).

Source: VR Revisited (2012), section 5.2. We differ: chunks are of rows, not of memory pages, and
the old state stays in force until a single write replaces it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from fusee.base.checksum import hash128
from fusee.log.superblock import Checkpoint
from fusee.vr.messages import GetChunk, GetManifest
from fusee.vr.promises import may_speak
from fusee.vr.store_duties import Build, Collect, StageChunk

if TYPE_CHECKING:
    from fusee.vr.messages import Chunk, Manifest, Offer
    from fusee.vr.ready import Ready
    from fusee.vr.state import ReplicaState
    from fusee.vr.store_duties import Built, ChunkStaged, Collected

TRIES_MAX = 8
"""After so many questions without an answer another checkpoint is taken, if one is offered."""
TRIES_FOR_OLDER_MAX = 128
"""And after so many an older one: the only member that has this one may be gone for good."""


class Fetch(msgspec.Struct):
    """How far a checkpoint has come."""

    checkpoint: Checkpoint
    missing: list[bytes] | None = None
    """Hashes of the chunks that are still to come; None before the manifest is here."""
    is_busy: bool = False
    """The store is at work for it."""
    is_built: bool = False
    may_ask_ns: int = 0
    tries: int = 0
    """Questions since the last answer."""
    asked_count: int = 0


def replace_ruined(state: ReplicaState) -> None:
    """Have others offer their newest checkpoint, by asking for one that nobody has (C-17).

    Where that is the one that is ruined here, they make a later one, though nothing else happens.
    """
    known = state.checkpoints
    if known.ruined_op is not None and known.fetch is None and state.others:
        lacking = Checkpoint(max(0, known.floor_op - 1, known.ruined_op))
        known.fetch = Fetch(lacking, tries=TRIES_MAX)


def _is_wanted(state: ReplicaState, offered: Checkpoint) -> bool:
    """Whether a checkpoint has what the own store lacks; where that is ruined, any will do that the
    own log goes on from."""
    known = state.checkpoints
    if known.ruined_op is None:
        return offered.op > known.own.op
    return offered.op >= known.floor_op and offered.op != known.ruined_op


def _gives_way(state: ReplicaState, fetch: Fetch, offered: Checkpoint) -> bool:
    """Whether the checkpoint that is on its way is given up for another one."""
    if fetch.is_busy:
        return False
    if offered.op > fetch.checkpoint.op:
        return fetch.tries >= TRIES_MAX
    # What a ruined store had made up for is in no log here.
    is_of_use = (state.checkpoints.ruined_op or 0) < offered.op < fetch.checkpoint.op
    return is_of_use and not fetch.is_built and fetch.tries >= TRIES_FOR_OLDER_MAX


def on_offer(state: ReplicaState, message: Offer) -> None:
    """A member has let go of the log that this one asked for, and offers what was in it.

    C-7: nothing that an older view speaks of, or that the store in force has. What the own log
    holds is not taken either, see `fusee.vr.jumping`.
    """
    offered, fetch, keeping = message.checkpoint, state.checkpoints.fetch, state.checkpoints.keeping
    if message.view != state.view or not _is_wanted(state, offered):
        return
    if keeping is not None and keeping.is_fetched:
        return  # The superblock is being told of the one in hand.
    if fetch is not None and not _gives_way(state, fetch, offered):
        return
    if state.job is not None and state.job.checkpoint is not None:
        if state.job.is_submitted:
            return
        state.job = None  # The log behind the last one is gone as well.
    state.checkpoints.fetch = Fetch(offered)


def go_on(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    """Ask for what is missing, of one member after the other."""
    fetch = state.checkpoints.fetch
    if fetch is None or fetch.is_busy or now_ns < fetch.may_ask_ns or not may_speak(state):
        return
    fetch.may_ask_ns = now_ns + state.timing.retry_ns
    fetch.tries += 1
    if fetch.is_built:
        return
    epoch, view, checkpoint = state.epoch, state.view, fetch.checkpoint
    question: GetManifest | GetChunk
    if fetch.missing is None:
        question = GetManifest(epoch=epoch, view=view, checkpoint=checkpoint)
    else:
        question = GetChunk(epoch=epoch, view=view, checkpoint=checkpoint, hash=fetch.missing[0])
    donors = state.listeners
    # The same one as long as it answers.
    fetch.asked_count += fetch.tries > 1
    ready.messages.append((donors[fetch.asked_count % len(donors)], question))


def on_manifest(state: ReplicaState, message: Manifest, ready: Ready) -> None:
    """Somebody has told which chunks there are."""
    fetch = state.checkpoints.fetch
    if fetch is None or fetch.missing is not None or message.checkpoint != fetch.checkpoint:
        return
    fetch.missing = list(dict.fromkeys(message.chunks))
    fetch.is_busy = True
    ready.store.append(Collect(fetch.checkpoint, message.chunks))


def on_chunk(state: ReplicaState, message: Chunk, ready: Ready) -> None:
    """A chunk has come."""
    fetch = state.checkpoints.fetch
    if fetch is None or fetch.is_busy or not fetch.missing:
        return
    digest = hash128(message.data)
    if digest in fetch.missing:
        fetch.is_busy = True
        ready.store.append(StageChunk(fetch.checkpoint, digest, message.data))


def on_collected(state: ReplicaState, outcome: Collected, ready: Ready) -> None:
    """Chunks can be laid down, and some lie there already."""
    _have(state, outcome.checkpoint, outcome.held, ready)


def on_staged(state: ReplicaState, outcome: ChunkStaged, ready: Ready) -> None:
    """A chunk is durable."""
    _have(state, outcome.checkpoint, frozenset((outcome.hash,)), ready)


def _have(
    state: ReplicaState, checkpoint: Checkpoint, held: frozenset[bytes], ready: Ready
) -> None:
    fetch = _of(state, checkpoint)
    assert fetch.missing is not None
    fetch.missing = [chunk for chunk in fetch.missing if chunk not in held]
    if not fetch.missing:
        fetch.is_busy = True
        ready.store.append(Build(checkpoint))


def _of(state: ReplicaState, checkpoint: Checkpoint) -> Fetch:
    """Return the fetch that the store was at work for: it goes on at once."""
    fetch = state.checkpoints.fetch
    assert fetch is not None
    assert fetch.checkpoint == checkpoint, "the store was at work for another checkpoint"
    fetch.is_busy = False
    fetch.may_ask_ns = fetch.tries = 0
    return fetch


def on_built(state: ReplicaState, outcome: Built) -> None:
    """A store was built. C-13: it counts only if it holds what the checkpoint is known by."""
    fetch = _of(state, outcome.checkpoint)
    if outcome.content_id == fetch.checkpoint.content_id:
        fetch.is_built = True
    else:
        state.checkpoints.fetch = None


def in_hand(state: ReplicaState) -> Checkpoint | None:
    """Return the checkpoint that is only to be installed."""
    fetch = state.checkpoints.fetch
    return fetch.checkpoint if fetch is not None and fetch.is_built else None
