"""Download a checkpoint from other replicas, when no peer has the log that this replica needs.

    Offer ─> manifest ─> missing chunks, one by one ─> build the store ─> ready to install

The download runs in the background. The replica keeps appending and acknowledging what it can, and
votes with its old log (C-8). Any replica with the same checkpoint can answer, because all of them
split it into the same chunks. Saved chunks survive a restart. `fusee.vr.checkpoint.install`
installs the store only after it is complete and its content id has been verified.

Source: VR Revisited (2012), section 5.2. Unlike in the paper, chunks hold rows, not memory pages,
and the old state stays current until a single write replaces it.
"""

import msgspec

from fusee.base.checksum import hash128
from fusee.log.superblock import Checkpoint
from fusee.vr.checkpoint.store_duties import (
    Build,
    Built,
    ChunkStaged,
    Collect,
    Collected,
    StageChunk,
)
from fusee.vr.messages import Chunk, GetChunk, GetManifest, Manifest, Offer
from fusee.vr.promises import is_view_saved
from fusee.vr.repetition import Repetition
lazy from fusee.vr.ready import Ready
lazy from fusee.vr.state import ReplicaState

TRIES_MAX = 8
"""After this many tries without a reply, the replica accepts the offer of a newer checkpoint."""
TRIES_FOR_OLDER_MAX = 128
"""After this many, it also accepts an older one: the only replica with this one may be gone."""


class CheckpointFetch(msgspec.Struct):
    """The progress of one checkpoint download."""

    checkpoint: Checkpoint
    missing: list[bytes] | None = None
    """Hashes of the chunks still to fetch, or None until the manifest has arrived."""
    is_busy: bool = False
    """Whether the store is running a duty for this download."""
    is_built: bool = False
    next_try_ns: int = 0
    tries: int = 0
    """The number of retry intervals since the last reply. Back-off skips the request of some."""
    asking: Repetition = msgspec.field(default_factory=Repetition)
    asked_count: int = 0


def replace_damaged(state: ReplicaState) -> None:
    """Start replacing a damaged store by requesting a checkpoint that no peer has (C-17).

    The peers reply with an offer of their newest one. If that is the checkpoint that is damaged
    here, they make a later one, even in an idle group.
    """
    known = state.checkpoints
    if known.damaged_store_op is not None and known.fetch is None and state.others:
        lacking = Checkpoint(max(0, known.floor_op - 1, known.damaged_store_op))
        known.fetch = CheckpointFetch(lacking, tries=TRIES_MAX)


def _is_wanted(state: ReplicaState, offered: Checkpoint) -> bool:
    """Return whether an offered checkpoint is newer than the local one.

    If the local store is damaged, any other checkpoint will do from which the local log continues.
    """
    known = state.checkpoints
    if known.damaged_store_op is None:
        return offered.op > known.own.op
    return offered.op >= known.floor_op and offered.op != known.damaged_store_op


def _should_abandon(state: ReplicaState, fetch: CheckpointFetch, offered: Checkpoint) -> bool:
    """Return whether to abandon the current download in favour of the offered checkpoint."""
    if fetch.is_busy:
        return False
    if offered.op > fetch.checkpoint.op:
        return fetch.tries >= TRIES_MAX
    # The local log lacks the batches that the damaged store covered, so the offer must be newer.
    is_of_use = (state.checkpoints.damaged_store_op or 0) < offered.op < fetch.checkpoint.op
    return is_of_use and not fetch.is_built and fetch.tries >= TRIES_FOR_OLDER_MAX


def on_offer(state: ReplicaState, message: Offer) -> None:
    """Start downloading a checkpoint that a peer offers in place of a trimmed log.

    Offers from another view, and checkpoints that the current store already includes, are ignored
    (C-7). `fusee.vr.checkpoint.install` also cancels a download that the local log makes
    unnecessary.
    """
    offered, fetch, keeping = message.checkpoint, state.checkpoints.fetch, state.checkpoints.keeping
    if message.view != state.view or not _is_wanted(state, offered):
        return
    if keeping is not None and keeping.is_fetched:
        return  # The downloaded checkpoint is being written to the superblock.
    if fetch is not None and not _should_abandon(state, fetch, offered):
        return
    if state.job is not None and state.job.checkpoint is not None:
        if state.job.is_submitted:
            return
        state.job = None  # The log after the previous checkpoint has been trimmed too.
    state.checkpoints.fetch = CheckpointFetch(offered)


def request_next(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    """Request the manifest or the next missing chunk, if the retry interval has passed."""
    fetch = state.checkpoints.fetch
    if fetch is None or fetch.is_busy or now_ns < fetch.next_try_ns or not is_view_saved(state):
        return
    fetch.next_try_ns = now_ns + state.timing.retry_ns
    fetch.tries += 1
    if fetch.is_built:
        return
    if not fetch.asking.take(now_ns, state.timing.retry_ns, state.timing.silence_ns):
        return
    epoch, view, checkpoint = state.epoch, state.view, fetch.checkpoint
    question: GetManifest | GetChunk
    if fetch.missing is None:
        question = GetManifest(epoch=epoch, view=view, checkpoint=checkpoint)
    else:
        question = GetChunk(epoch=epoch, view=view, checkpoint=checkpoint, hash=fetch.missing[0])
    donors = state.listeners
    # Stay with one peer while it answers. Otherwise move to the next.
    fetch.asked_count += fetch.tries > 1
    ready.messages.append((donors[fetch.asked_count % len(donors)], question))


def on_manifest(state: ReplicaState, message: Manifest, ready: Ready) -> None:
    """Record the chunk list, and ask the store which of the chunks it already has."""
    fetch = state.checkpoints.fetch
    if fetch is None or fetch.missing is not None or message.checkpoint != fetch.checkpoint:
        return
    fetch.missing = list(dict.fromkeys(message.chunks))
    fetch.is_busy = True
    ready.store.append(Collect(fetch.checkpoint, message.chunks))


def on_chunk(state: ReplicaState, message: Chunk, ready: Ready) -> None:
    """Have the store save a chunk if its hash is among the missing ones."""
    fetch = state.checkpoints.fetch
    if fetch is None or fetch.is_busy or not fetch.missing:
        return
    digest = hash128(message.data)
    if digest in fetch.missing:
        fetch.is_busy = True
        ready.store.append(StageChunk(fetch.checkpoint, digest, message.data))


def on_collected(state: ReplicaState, outcome: Collected, ready: Ready) -> None:
    """Mark the chunks that the store already had as fetched."""
    _mark_fetched(state, outcome.checkpoint, outcome.held, ready)


def on_staged(state: ReplicaState, outcome: ChunkStaged, ready: Ready) -> None:
    """Mark a chunk as fetched, now that it is durable."""
    _mark_fetched(state, outcome.checkpoint, frozenset((outcome.hash,)), ready)


def _mark_fetched(
    state: ReplicaState, checkpoint: Checkpoint, held: frozenset[bytes], ready: Ready
) -> None:
    fetch = _resume_fetch(state, checkpoint)
    assert fetch.missing is not None
    fetch.missing = [chunk for chunk in fetch.missing if chunk not in held]
    if not fetch.missing:
        fetch.is_busy = True
        ready.store.append(Build(checkpoint))


def _resume_fetch(state: ReplicaState, checkpoint: Checkpoint) -> CheckpointFetch:
    """Return the download whose store duty has just ended, and let it continue without delay."""
    fetch = state.checkpoints.fetch
    assert fetch is not None
    assert fetch.checkpoint == checkpoint, "the store's result is for another checkpoint"
    fetch.is_busy = False
    fetch.next_try_ns = fetch.tries = 0
    fetch.asking.restart()
    return fetch


def on_built(state: ReplicaState, outcome: Built) -> None:
    """Accept the built store if it has the offered content id.

    Otherwise drop the download (C-13).
    """
    fetch = _resume_fetch(state, outcome.checkpoint)
    if outcome.content_id == fetch.checkpoint.content_id:
        fetch.is_built = True
    else:
        state.checkpoints.fetch = None


def ready_to_install(state: ReplicaState) -> Checkpoint | None:
    """Return the checkpoint that is downloaded, verified and ready to install, if there is one."""
    fetch = state.checkpoints.fetch
    return fetch.checkpoint if fetch is not None and fetch.is_built else None
