"""Lengthen the silence timeout after a primary has paused, so that it survives the next pause.

    old primary --Reminder--> all members        primary --Commit--> backups

A step that holds the GIL for five seconds silences its primary for five seconds. Without back-off
the backups would depose that primary, its successor would run the same step, and no primary would
ever record the result (N-14).

The primary measures its own pause as the gap between two of its heartbeats. A network partition
leaves no such gap, so it does not make the group slower to replace a host that hangs. If the pause
cost the primary its view, the back-off grows towards twice the pause. One pause only doubles the
timeout, because a frozen host says little about the next failure. Each repetition multiplies it by
four. A pause that the back-off has covered renews it.

Back-off delays the moment when a backup suspects its primary and when a primary abdicates. It never
lengthens the right to act, because it is kept in memory only and a restarted backup may not know
about it (N-15).
"""

from typing import Final

import msgspec

lazy from fusee.vr.state import ReplicaState

PAUSE_FACTOR: Final = 2
FIRST_GROWTH: Final = 2
REPEAT_GROWTH: Final = 4


class Backoff(msgspec.Struct):
    """The back-off of one replica."""

    timeout_ns: int = 0
    """The lengthened silence timeout, or 0. It may exceed the configured limit, which is applied
    where it is used: a pause just below the limit is then survived for as long as any other."""
    decayed_ns: int = 0
    """When `timeout_ns` last decayed."""
    pause_ns: int = 0
    """The longest pause of this primary since a quorum last answered it."""
    resumed_ns: int = 0
    """When the primary's latest pause ended."""
    paused_view: int = -1
    """The last view in which this replica was the primary, and was deposed after a pause."""


def timeout_ns(state: ReplicaState) -> int:
    """Return the silence timeout that the back-off asks for, or 0 if there is no back-off."""
    limited_ns = min(state.backoff.timeout_ns, state.timing.silence_max_ns)
    return limited_ns if limited_ns > state.timing.silence_ns else 0


def adopt(state: ReplicaState, told_ns: int) -> None:
    """Adopt the back-off `told_ns` if it is longer than this replica's own."""
    told_ns = min(told_ns, PAUSE_FACTOR * state.timing.silence_max_ns)
    if told_ns > max(state.backoff.timeout_ns, state.timing.silence_ns):
        state.backoff.timeout_ns = told_ns


def measure_pause(state: ReplicaState, now_ns: int, answered_ns: int) -> None:
    """On a primary, note how long it has been unable to send a heartbeat.

    `answered_ns` is when it sent the newest heartbeat that a quorum has answered.
    """
    backoff = state.backoff
    if answered_ns >= backoff.resumed_ns:
        backoff.pause_ns = 0  # The group still followed this primary after the pause.
    pause_ns = now_ns - max(state.beat_ns, state.view_since_ns)
    if PAUSE_FACTOR * pause_ns > state.timing.silence_ns and state.member_count > 1:
        backoff.pause_ns, backoff.resumed_ns = max(pause_ns, backoff.pause_ns), now_ns
        if pause_ns < timeout_ns(state):
            adopt(state, PAUSE_FACTOR * pause_ns)


def on_deposed(state: ReplicaState, now_ns: int) -> bool:
    """Raise the back-off if the outgoing primary had paused. Return whether to tell the others."""
    measure_pause(state, now_ns, 0)
    pause_ns, state.backoff.pause_ns = state.backoff.pause_ns, 0
    grown_ns = REPEAT_GROWTH * timeout_ns(state) or FIRST_GROWTH * state.silence_ns
    adopt(state, min(PAUSE_FACTOR * pause_ns, grown_ns))
    if pause_ns:
        state.backoff.paused_view = state.view
    return pause_ns > 0


def decay(state: ReplicaState, now_ns: int) -> None:
    """Shorten the back-off, with each heartbeat that is sent or received.

    Time without heartbeats does not count. Otherwise the back-off would run out during the long
    pause that it is meant to cover.
    """
    backoff, timing = state.backoff, state.timing
    passed_ns = min(now_ns - backoff.decayed_ns, timing.silence_ns)
    backoff.decayed_ns = now_ns
    backoff.timeout_ns -= backoff.timeout_ns * passed_ns // timing.backoff_decay_ns
    if backoff.timeout_ns <= timing.silence_ns:
        backoff.timeout_ns = 0
