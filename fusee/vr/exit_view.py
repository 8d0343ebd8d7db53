"""Decide when to leave a view: f + 1 members must ask for it with ExitView (V-1).

A member with a broken incoming link suspects every primary. If it could start a view change alone,
it would depose each of them. So it stays in status normal, keeps acknowledging, and only asks. A
member asks after the silence timeout, or at once when its connection to the primary breaks (N-11).

    normal --silence, or a broken connection--> ExitView(v) to all
    f + 1 ExitView(v), the own included --> view v + 1

A member that still suspects the primary asks again at every heartbeat interval, and a request
expires after one silence timeout. Otherwise unrelated connection losses would add up to a quorum in
a view that lasts for months.
"""

from typing import Final

from fusee.base.limits import SILENCE_NS_MIN
from fusee.vr import backoff
from fusee.vr.messages import ExitView
from fusee.vr.promises import is_view_saved
lazy from fusee.vr.ready import Ready
lazy from fusee.vr.state import ReplicaState

OPERATOR_NS: Final = 2_000_000_000
"""How long a member keeps asking on an operator's behalf, who reaches replicas one after another.
"""


def ask_to_leave(state: ReplicaState, now_ns: int, ready: Ready) -> bool:
    """Send ExitView to all peers. Return whether a quorum now wants to leave the view."""
    if not (state.has_vote and is_view_saved(state)):
        return False
    message = ExitView(epoch=state.epoch, view=state.view)
    ready.messages += [(slot, message) for slot in state.listeners]
    return _count(state, state.slot, now_ns)


def on_exit_view(state: ReplicaState, slot: int, message: ExitView, now_ns: int) -> bool:
    """Count a member's ExitView. Return whether a quorum now wants to leave the current view."""
    if message.view != state.view or not is_view_saved(state):
        return False
    return _count(state, slot, now_ns)


def _count(state: ReplicaState, slot: int, now_ns: int) -> bool:
    """Record a request to leave the view. Return whether a quorum has unexpired requests."""
    state.leaving[slot] = now_ns
    return sum(asks(state, one, now_ns) for one in state.leaving) >= state.quorum


def asks(state: ReplicaState, slot: int, now_ns: int) -> bool:
    """Return whether a member has asked to leave the view within the last silence timeout."""
    asked_ns = state.leaving.get(slot)
    return asked_ns is not None and asked_ns >= now_ns - state.silence_ns


def silence_ns(state: ReplicaState) -> int:
    """Return how long this backup waits for its primary before it asks to leave the view.

    Back-off applies only to a primary that may be paused (N-14). One without a connection was
    killed or is cut off. One that has asked to leave since its last heartbeat has abdicated.
    """
    primary = state.primary
    has_abdicated = state.leaving.get(primary, -1) >= state.heard_ns.get(primary, 0)
    may_be_paused = primary in state.connected and not has_abdicated
    backoff_ns = backoff.timeout_ns(state) if may_be_paused else 0
    return max(_staggered(state, state.silence_ns), backoff_ns)


def view_wait_ns(state: ReplicaState) -> int:
    """Return how long to wait for a view to begin. The wait grows with each failed view (V-5).

    The configured timeout doubles, not the one lengthened by lag (N-13): starting from 2 s, two
    dead members in a row would cost half a minute. If the view's primary is not connected, it is
    probably dead as well, and the wait starts from the shortest timeout.
    """
    base_ns, learned_ns = state.timing.silence_ns, state.silence_ns
    if not state.is_primary and state.primary not in state.connected:
        base_ns = learned_ns = min(base_ns, SILENCE_NS_MIN)
    failed = min(state.views_failed, 6)
    return 2 * _staggered(state, max(learned_ns, base_ns << failed))


def _staggered(state: ReplicaState, wait_ns: int) -> int:
    """Scale `wait_ns` by slot, so that members do not time out together.

    The next primary is first.
    """
    behind = (state.slot - state.view - 1) % state.member_count
    return wait_ns * (2 * state.member_count + behind) // (2 * state.member_count)
