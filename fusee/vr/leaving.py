"""Leaving a view: a member that suspects says so; f + 1 of them move on together (V-1).

A member whose incoming link is broken suspects for ever. If it could leave alone, it would
depose every primary; so it stays normal, goes on acknowledging, and only asks. Silence is
the proof; a connection that breaks is a hint and asks at once (N-11).

    normal --silence, or a broken connection--> ExitView(v) to all
    f + 1 ExitView(v), the own included --> view v + 1

Who goes on suspecting asks again, with every heartbeat that is due. So what was asked counts for
one silence: a view may last for months, and meanwhile each backup loses its connection once.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.base.limits import SILENCE_NS_MIN
from fusee.vr import backoff
from fusee.vr.messages import ExitView
from fusee.vr.promises import may_speak

if TYPE_CHECKING:
    from fusee.vr.ready import Ready
    from fusee.vr.state import ReplicaState

OPERATOR_NS: Final = 2_000_000_000
"""So long a member goes on asking for an operator, who reaches one replica later than another."""


def would_leave(state: ReplicaState, now_ns: int, ready: Ready) -> bool:
    """Ask to leave the view; return whether enough members ask for it now."""
    if not (state.has_vote and may_speak(state)):
        return False
    message = ExitView(epoch=state.epoch, view=state.view)
    ready.messages += [(slot, message) for slot in state.listeners]
    return _count(state, state.slot, now_ns)


def on_exit_view(state: ReplicaState, slot: int, message: ExitView, now_ns: int) -> bool:
    """A member would leave a view; return whether enough of them would leave this one."""
    if message.view != state.view or not may_speak(state):
        return False
    return _count(state, slot, now_ns)


def _count(state: ReplicaState, slot: int, now_ns: int) -> bool:
    """Note that a member asks now; return whether enough do."""
    state.leaving[slot] = now_ns
    return sum(asks(state, one, now_ns) for one in state.leaving) >= state.quorum


def asks(state: ReplicaState, slot: int, now_ns: int) -> bool:
    """Whether a member would leave the view, by what it has said within one silence."""
    asked_ns = state.leaving.get(slot)
    return asked_ns is not None and asked_ns >= now_ns - state.silence_ns


def silence_ns(state: ReplicaState) -> int:
    """How long this backup waits for its primary.

    Back-off applies only to a primary that may be paused (N-14). One without a connection was
    killed or is cut off. One that has asked to leave since its last heartbeat has abdicated.
    """
    primary = state.primary
    has_abdicated = state.leaving.get(primary, -1) >= state.heard_ns.get(primary, 0)
    may_be_paused = primary in state.connected and not has_abdicated
    backoff_ns = backoff.timeout_ns(state) if may_be_paused else 0
    return max(_staggered(state, state.silence_ns), backoff_ns)


def patience_ns(state: ReplicaState) -> int:
    """How long this member waits for a view to begin: longer with each one that failed (V-5).

    A silence that was learned (N-13) is not doubled: after 2 s, two dead members in a row would
    cost half a minute. What doubles is the configured one. If the view's primary is not even
    connected it is probably dead as well, and the wait starts from the shortest timeout.
    """
    base_ns, learned_ns = state.timing.silence_ns, state.silence_ns
    if not state.is_primary and state.primary not in state.connected:
        base_ns = learned_ns = min(base_ns, SILENCE_NS_MIN)
    failed = min(state.views_failed, 6)
    return 2 * _staggered(state, max(learned_ns, base_ns << failed))


def _staggered(state: ReplicaState, wait_ns: int) -> int:
    """Members wait for different times, the next primary the shortest one, so that two of them
    do not move on at cross purposes."""
    behind = (state.slot - state.view - 1) % state.member_count
    return wait_ns * (2 * state.member_count + behind) // (2 * state.member_count)
