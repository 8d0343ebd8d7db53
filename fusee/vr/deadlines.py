"""Handle timer ticks: heartbeats, silence timeouts, quorum loss and retries (N-11, V-5, SD-1).

The driver calls `on_tick` no later than `next_tick_ns`. It reads every ready socket first, so that
a replica that woke late sees waiting messages before it suspects a peer. Extra ticks do no harm.

An idle replica ticks at most once per heartbeat. While it waits for anything, it ticks at the
shortest interval, to keep failover and repair fast (N-17). Unanswered requests back off (PG-2).
"""

from typing import Final

from fusee.vr import backoff, gaps, log_install
from fusee.vr.batch_requests import request_missing
from fusee.vr.commit import send_heartbeat
from fusee.vr.exit_view import ask_to_leave, silence_ns, view_wait_ns
from fusee.vr.promises import is_view_saved
from fusee.vr.reads import quorum_ns
from fusee.vr.repair import is_missing
from fusee.vr.state import ReplicaState, ReplicaStatus
from fusee.vr.timeouts import abdication_ns, leave_ns, update_silence_timeout
from fusee.vr.view_change import enter, report, try_choose
lazy from fusee.vr.ready import Ready

HEARTBEAT_NS_MAX: Final = 100_000_000
"""Upper bound of the heartbeat interval.

Status checks rate a backup by the age of its last reply.
"""
BACKUP_BEATS: Final = 3
"""An idle backup ticks once per this many heartbeats. It only has to notice that they stop."""


def on_tick(state: ReplicaState, now_ns: int, late_ns: int, ready: Ready) -> None:
    """Handle a tick. `late_ns` is how much later than scheduled it runs (N-12)."""
    if state.status is ReplicaStatus.NORMAL:
        if state.is_primary:
            _check_primary(state, now_ns, late_ns, ready)
        else:
            _follow(state, now_ns, late_ns, ready)
    elif state.status is ReplicaStatus.VIEW_CHANGE:
        state.view_since_ns += late_ns
        _change(state, now_ns, ready)


def next_tick_ns(state: ReplicaState, now_ns: int) -> int:
    """Return when the next tick is due, unless another input comes first."""
    if _is_at_rest(state, now_ns):
        return state.beat_ns + heartbeat_ns(state) * (1 if state.is_primary else BACKUP_BEATS)
    return now_ns + state.timing.heartbeat_ns // 2


def heartbeat_ns(state: ReplicaState) -> int:
    """Return the heartbeat interval of an idle group: a tenth of the silence timeout.

    It is derived from the right to act, which is two thirds of the shortest timeout of any member.
    So that member gets enough heartbeats, and back-off does not change the interval.
    """
    return max(min(state.quorum_ns * 3 // 20, HEARTBEAT_NS_MAX), state.timing.heartbeat_ns)


def _is_at_rest(state: ReplicaState, now_ns: int) -> bool:
    """Return whether this replica waits for nothing but the next heartbeat."""
    if not state.is_steady or state.durable_op < state.head_op:
        return False
    if state.is_primary:
        return state.announced_op == state.head_op and not _has_late_backup(state, now_ns)
    silent_ns = now_ns - state.heard_ns.get(state.primary, now_ns)
    is_timeout_near = silent_ns + BACKUP_BEATS * heartbeat_ns(state) >= silence_ns(state)
    return not is_timeout_near and now_ns >= state.suspect_until_ns


def _has_late_backup(state: ReplicaState, now_ns: int) -> bool:
    """Return whether a backup that answers lacks batches: heartbeats prompt it to ask for them."""
    for slot, heard_ns in state.heard_ns.items():
        if state.durable.get(slot, 0) < state.head_op and now_ns - heard_ns <= state.quorum_ns:
            return True
    return False


def _is_due(state: ReplicaState, now_ns: int) -> bool:
    is_beating = state.is_primary and _is_at_rest(state, now_ns)
    if now_ns < state.beat_ns + (heartbeat_ns(state) if is_beating else state.timing.heartbeat_ns):
        return False
    state.beat_ns = now_ns
    return True


def _check_primary(state: ReplicaState, now_ns: int, late_ns: int, ready: Ready) -> None:
    since_ns = quorum_ns(state)
    until_ns = since_ns + state.quorum_ns
    state.tick_delay_ns = late_ns + (
        state.tick_delay_ns if until_ns == state.quorum_until_ns else 0
    )
    state.quorum_until_ns = until_ns
    state.has_lost_right = now_ns > until_ns
    backoff.measure_pause(state, now_ns, since_ns)
    abdicate_ns = abdication_ns(state)
    state.is_abdicated = now_ns > since_ns + abdicate_ns
    # A primary that was paused loses its right to act, but may send another heartbeat: the backups
    # may still follow it.
    since_ns += state.tick_delay_ns
    if not _is_due(state, now_ns):
        return
    if now_ns <= since_ns + abdicate_ns:
        # Past this deadline the primary stays silent, or its heartbeats would keep the backups from
        # replacing it (SD-1).
        update_silence_timeout(state)
        backoff.decay(state, now_ns)
        send_heartbeat(state, now_ns, ready)
        request_missing(state, now_ns, ready)
    elif now_ns > since_ns + leave_ns(state) and ask_to_leave(state, now_ns, ready):
        # The others may need this replica's vote to choose its successor (SD-2).
        enter(state, state.view + 1, now_ns, ready)


def _follow(state: ReplicaState, now_ns: int, late_ns: int, ready: Ready) -> None:
    heard_ns = min(state.heard_ns.get(state.primary, now_ns) + late_ns, now_ns)
    state.heard_ns[state.primary] = heard_ns
    if not _is_due(state, now_ns):
        return
    is_suspect = now_ns - heard_ns > silence_ns(state) or now_ns < state.suspect_until_ns
    if is_suspect and ask_to_leave(state, now_ns, ready):
        enter(state, state.view + 1, now_ns, ready)
    elif is_missing(state):  # Repair the batches that the view change did not wait for (H-7).
        request_missing(state, now_ns, ready)


def _change(state: ReplicaState, now_ns: int, ready: Ready) -> None:
    if not _is_due(state, now_ns) or not is_view_saved(state):
        return
    if now_ns - state.view_since_ns > view_wait_ns(state) and ask_to_leave(state, now_ns, ready):
        enter(state, state.view + 1, now_ns, ready)
        return
    if not state.reporting.take(now_ns, state.timing.heartbeat_ns, state.timing.silence_ns):
        return
    gaps.ask_during_view_change(state, now_ns, ready)
    if state.job is not None:
        log_install.continue_install(state, now_ns, ready)
        return
    report(state, now_ns, ready)
    if state.is_primary:
        if state.job is None:
            try_choose(state, now_ns, ready)
    else:
        log_install.request_view(state, state.primary, state.view, ready)
