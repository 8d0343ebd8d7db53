"""Request missing batches from other replicas, at a limited rate and from each replica in turn."""

from fusee.vr.gaps import use_candidates
from fusee.vr.messages import GetBatches, GetLog
from fusee.vr.repair import batches_to_repair, is_missing
lazy from fusee.log.superblock import BatchId
lazy from fusee.vr.ready import Ready
lazy from fusee.vr.state import ReplicaState

BATCHES_PER_MESSAGE_MAX = 32


def may_ask(state: ReplicaState, now_ns: int) -> bool:
    """Return whether the retry interval has passed. If it has, start the next interval."""
    if not state.asking.take(now_ns, state.timing.retry_ns, state.timing.silence_ns):
        return False
    state.asked_count += 1
    return True


def request_missing(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    """Request the batches after the head, and any damaged ones, at most once per retry interval."""
    if (state.is_primary and not is_missing(state)) or not may_ask(state, now_ns):
        return
    if not state.is_primary:
        request_log_after(state, state.tail.head, ready)
    if state.tail.candidates:
        use_candidates(state, ready)
    damaged = batches_to_repair(state)
    if damaged:
        wanted = tuple(damaged[:BATCHES_PER_MESSAGE_MAX])
        bodies = GetBatches(epoch=state.epoch, view=state.saved_view, wanted=wanted)
        ready.messages.append((_next_peer(state, first=None), bodies))


def request_log_after(state: ReplicaState, after: BatchId, ready: Ready) -> None:
    """Request the batches that follow `after` in the log of the current view."""
    question = GetLog(epoch=state.epoch, view=state.view, after=after)
    first = None if state.is_primary else state.primary
    ready.messages.append((_next_peer(state, first=first), question))


def _next_peer(state: ReplicaState, first: int | None) -> int:
    """Return the slot to ask. Every other request goes to `first`, if given; the rest rotate."""
    others = state.listeners
    if first is not None and state.asked_count % 2:
        return first
    return others[(state.asked_count // 2) % len(others)]
