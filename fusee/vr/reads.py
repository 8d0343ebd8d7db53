"""Confirm each read with a quorum, so that a deposed primary cannot give stale answers (Q-1).

    read -> heartbeat -> a quorum replies -> every batch proposed before the read commits -> answer

A primary that was paused or partitioned may have been replaced without knowing it. So it answers
only after a quorum has replied to a heartbeat that was sent *after* the read arrived. The time of
the reply does not matter (Q-2). One heartbeat serves all waiting reads. A refusal such as "there is
no such run" is a read too, because it depends on the current state.

Source: Ongaro (2014), section 6.4. Instead of sequence numbers, Fusee uses the send times that
heartbeats already carry.
"""

import msgspec

from fusee.base.clock import FOREVER_NS
from fusee.vr.commit import send_heartbeat
lazy from fusee.vr.ready import Ready
lazy from fusee.vr.state import ReplicaState


class PendingRead(msgspec.Struct, frozen=True, gc=False):
    """A read that waits for confirmation. The caller chooses `token` to identify it."""

    token: int
    asked_ns: int
    head_op: int
    """The head when the read arrived. The answer may depend on it, so it must commit first."""


def ask(state: ReplicaState, token: int, now_ns: int, ready: Ready) -> bool:
    """Queue a read for confirmation. Return False if this replica is not an active primary.

    A view change drops the queued reads. Their callers must ask the new primary.
    """
    if not (state.is_normal and state.is_primary) or state.is_abdicated:
        return False
    head_op = max(state.head_op, state.barrier_op)
    state.reads.append(PendingRead(token, now_ns, head_op))
    if len(state.reads) == 1:
        send_heartbeat(state, now_ns, ready)
    return True


def quorum_ns(state: ReplicaState) -> int:
    """Return the send time of the newest heartbeat that a quorum (counting the primary) got."""
    if state.quorum == 1:
        return FOREVER_NS  # A group of one has no other primary.
    heard = sorted(state.heard_ns.get(slot, state.view_since_ns) for slot in state.others)
    return heard[-(state.quorum - 1)]


def is_followed(state: ReplicaState) -> bool:
    """Return whether a quorum has replied in this view.

    Until then `quorum_ns` is only an assumption: the reports that elected this primary may be old.
    """
    return len(state.heard_ns) + 1 >= state.quorum


def confirm(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    """Release the reads that are now confirmed and committed. Send a heartbeat for the others."""
    if not state.reads:
        return
    followed_ns = quorum_ns(state)
    waiting: list[PendingRead] = []
    for read in state.reads:
        if read.asked_ns <= followed_ns and read.head_op <= state.commit_op:
            ready.confirmed.append(read.token)
        else:
            waiting.append(read)
    has_progress = len(waiting) < len(state.reads)
    state.reads = waiting
    if waiting and has_progress:
        send_heartbeat(state, now_ns, ready)
