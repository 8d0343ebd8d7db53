"""Who leads next, and when a member gives the lead away by itself (GN-8, GN-10)."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from fusee.base.clock import Clock
    from fusee.node.status import StatusTracker
    from fusee.vr.state import ReplicaState

HANDOVER_NS_MAX = 200_000_000
"""So long a handover waits until everything ordered is committed."""
PASS_NS = 10_000_000_000
"""A lead that comes back so soon has nobody else to go to."""
HUNG_NS = 5_000_000_000
"""A disk hangs for which everything has waited so long (N-8), and that has written nothing."""


class HandoverPolicy:
    """One member's view of its successors. Belongs to the node's thread."""

    def __init__(self, state: ReplicaState, watched: StatusTracker, clock: Clock) -> None:
        self.target: tuple[int, int] | None = None
        """Who is to lead next, and until when this primary waits for its commits first."""
        self._state = state
        self._watched = watched
        self._clock = clock
        self._passed_ns = -PASS_NS
        self._durable_op = state.durable_op
        self._disk_waited_ns: int | None = None
        """Since when nothing can be ordered because the own disk stays at that op."""

    def best(self) -> int:
        """Return who should lead next: whoever can be spoken to, has room, and misses the least.

        Among equals the next in line: no view is skipped for it. Itself where it is alone.
        """
        state = self._state

        def rank(slot: int) -> tuple[bool, bool, int, int]:
            ahead = (slot - state.view) % state.member_count
            is_connected = slot in self._watched.connected
            return is_connected, self._can_take_work(slot), state.durable.get(slot, 0), -ahead

        return max(state.others, key=rank, default=state.slot)

    def _can_take_work(self, slot: int) -> bool:
        """Whether a member has room, and not so much to catch up with that all would wait."""
        state = self._state
        near_op = state.commit_op - state.limits.window_batches
        return slot in state.roomy and state.durable.get(slot, 0) >= near_op

    def aim(self, slot: int | None) -> None:
        """Hand the lead over to a member, None for the best one, as soon as may be (SD-4)."""
        slot = self.best() if slot is None else slot
        if slot in self._state.others:
            self.target = (slot, self._clock.monotonic_ns() + HANDOVER_NS_MAX)

    def take_target(self) -> int | None:
        """Return, once, who is to lead now: everything is committed, or it has taken too long."""
        if self.target is None:
            return None
        (slot, until_ns), state = self.target, self._state
        if state.commit_op < state.head_op and self._clock.monotonic_ns() < until_ns:
            return None
        self.target = None
        return slot

    def passes_on(self) -> bool:
        """Whether the lead that this member has just got goes to another one at once."""
        is_unwilling = self._watched.is_drained and bool(self._state.others)
        if self.target is None and is_unwilling and self._may_pass():
            self.target = (self.best(), self._clock.monotonic_ns())
        return self.target is not None

    def note_stuck(self, is_stuck: bool) -> None:
        """The engine says whether its run store is a burden; a primary hears it with each ack."""
        self._state.is_store_stuck = is_stuck

    @property
    def burden(self) -> str:
        """Why this replica had better follow; empty where it may as well lead."""
        if self._state.is_full:
            return "the disk of this replica is nearly full"
        if self._state.checkpoints.fetch is not None:
            return "this replica lacks what only the run store of another one has"
        if self._state.is_store_stuck:
            return "the run store of this replica cannot be written"
        since_ns = self._disk_waited_ns
        if since_ns is not None and self._clock.monotonic_ns() - since_ns >= HUNG_NS:
            return "the disk of this replica hangs"
        return ""

    def fitter(self) -> int | None:
        """Return who is to lead instead of this primary, which has a burden; None for nobody.

        Where nobody is better off the lead stays, and nowhere does it come and go.
        """
        self._look_at_disk()
        if not (self._watched.is_leading and self.burden):
            return None
        slot = self.best()
        is_better = slot in self._watched.connected and self._can_take_work(slot)
        return slot if is_better and self._may_pass() else None

    def _look_at_disk(self) -> None:
        """A write that hangs says nothing, and heartbeats go on: so the time tells."""
        state = self._state
        is_waited_for = state.head_op - state.durable_op >= state.limits.lag_batches
        if not is_waited_for or state.durable_op != self._durable_op:
            self._durable_op, self._disk_waited_ns = state.durable_op, None
        elif self._disk_waited_ns is None:
            self._disk_waited_ns = self._clock.monotonic_ns()

    def _may_pass(self) -> bool:
        """Whether the lead was not passed on a moment ago; from now on it was."""
        now_ns = self._clock.monotonic_ns()
        if now_ns < self._passed_ns + PASS_NS:
            return False
        self._passed_ns = now_ns
        return True
