"""Tell the group that a primary has handed over because its application hung (PG-7, PG-8).

The reports of each view change carry the last hang. The next primary therefore knows that no run
has ended the previous reign, and waits longer before it hands over for the same reason.
"""

from typing import Final

from fusee.vr.messages import Hang
lazy from fusee.vr.state import ReplicaState

HANG_NS: Final = 10_000_000_000
"""The limit unless `hang_timeout` is set."""
DOUBLINGS_MAX: Final = 6


def base_limit_ns(state: ReplicaState) -> int:
    """Return for how long an application may hang, without back-off."""
    return state.timing.hang_ns or HANG_NS


def limit_ns(state: ReplicaState, now_ns: int) -> int:
    """Return for how long this primary's application may hang. Each recent hang doubles that."""
    hang = recent(state, now_ns)
    return base_limit_ns(state) << (0 if hang is None else min(hang.count, DOUBLINGS_MAX))


def recent(state: ReplicaState, now_ns: int) -> Hang | None:
    """Return the last hang, unless its back-off has ended."""
    return state.hang if now_ns < state.hang_until_ns else None


def note_own(state: ReplicaState, now_ns: int) -> None:
    """Record that this primary is about to hand over because its application hangs."""
    last = recent(state, now_ns)
    adopt(state, Hang(state.view, state.head_op, 1 if last is None else last.count + 1), now_ns)


def adopt(state: ReplicaState, hang: Hang | None, now_ns: int) -> None:
    """Remember a hang, if it is newer than the last one."""
    if hang is not None and (state.hang is None or hang.view > state.hang.view):
        state.hang, state.hang_until_ns = hang, now_ns + state.timing.backoff_decay_ns
        state.hang_until_ns += limit_ns(state, now_ns)  # The next hang must fit in.


def has_ended_last_reign(state: ReplicaState) -> bool:
    """On a primary, return whether it has inherited nothing newer than a hung primary's log."""
    hang = state.hang
    return hang is not None and state.barrier_op <= hang.head_op
