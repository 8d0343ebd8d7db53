"""Choose the next primary, and decide when a primary hands over by itself (GN-8, GN-10, GN-21)."""

from collections import deque

from fusee.base.deploy_verdict import DeployRank
from fusee.vr import hangs
from fusee.vr.messages import WORKERS_REACH
lazy from fusee.base.clock import Clock
lazy from fusee.node.status import StatusTracker
lazy from fusee.vr.state import ReplicaState

HANDOVER_NS_MAX = 200_000_000
"""How long a handover waits for all proposed batches to commit."""
HANDOVER_INTERVAL_NS = 10_000_000_000
"""The least time between two automatic handovers, so that the primary role does not bounce."""
HUNG_NS = 5_000_000_000
"""The disk counts as hung after blocking new batches for this long without progress (N-8)."""
HAND_BACKS_MAX, HAND_BACKS_NS = 3, 60_000_000_000
"""How often in that time a replica hands back for its deploy check without any interval. The bound
ends a cycle in which its successor never gets a quorum (DC-9)."""
OUTREACHED_NS = 4_000_000_000
"""How long a backup must be better connected than its primary. New connections take less (PG-5)."""


class HandoverPolicy:
    """The handover decisions of one replica. Use it on the node's thread."""

    def __init__(self, state: ReplicaState, tracker: StatusTracker, clock: Clock) -> None:
        self.target: tuple[int, int] | None = None
        """The successor's slot, and until when this primary first waits for its commits."""
        self.has_missed_election = False
        """Whether the engine's loop has been blocked since before this replica was elected."""
        self.hang = ""
        """Describes a hang or a server's starvation that has passed its limit (PG-6, PG-9)."""
        self.is_closing = False
        """Whether the engine is closing. It then never begins to lead."""
        self._was_elected_closing = False
        """False for a primary that closes later, because its engine hands over (HO-3)."""
        self._outreached: tuple[int, int] | None = None
        """The view in which a backup is better connected than this primary, and since when."""
        self._was_elected_drained = False
        """False for a primary that is drained later, because the command moves that one."""
        self._accepted_missing = 0
        """How many workflow versions it lacked when a primary chose it, perhaps for a rollback."""
        self._state = state
        self._tracker = tracker
        self._clock = clock
        self._handed_over_ns = -HANDOVER_INTERVAL_NS
        self._handed_back_ns: deque[int] = deque(maxlen=HAND_BACKS_MAX)
        self._durable_op = state.durable_op
        self._disk_waited_ns: int | None = None
        """Since when the local disk has been stuck at `_durable_op` and has blocked new batches."""

    def best(self) -> int:
        """Return the best successor, or this replica's own slot if it has no peers.

        Members rank by answering, then by having a working engine, then by being able to take
        work, then by their deploy checks, then by not being drained, then by lacking the least
        code, then by log length. A tie goes to the next in line, so that no view is skipped.
        """
        state = self._state

        def rank(slot: int) -> tuple[int, ...]:
            ahead = (slot - state.view) % state.member_count
            # After a pause of this process all seem silent, and the connection decides.
            is_connected = slot in self._tracker.connected, self._tracker.answers(slot)
            is_fit, can_take_work = slot not in state.unfit, self._can_take_work(slot)
            is_staying, durable_op = slot not in state.drained, state.durable.get(slot, 0)
            missing = state.missing_code_counts.get(slot, 0)
            ability = *is_connected, is_fit, can_take_work, -state.deploy_ranks.get(slot, 0)
            return *ability, is_staying, -missing, durable_op, -ahead

        return max(state.others, key=rank, default=state.slot)

    def _can_take_work(self, slot: int) -> bool:
        """Return whether a member has free space and is not so far behind that commits would
        wait."""
        state = self._state
        near_op = state.commit_op - state.limits.window_batches
        return slot in state.ready_to_lead and state.durable.get(slot, 0) >= near_op

    def _good_successor(self) -> int | None:
        """Return the best successor if it could run the workflows at once, else None."""
        slot = self.best()
        is_there = self._tracker.answers(slot) and slot not in self._state.unfit
        return slot if is_there and self._can_take_work(slot) else None

    def _is_less_checked(self, slot: int) -> bool:
        """Return whether a member has come less far in its deploy check than this replica."""
        return self._state.deploy_ranks.get(slot, 0) > self._state.deploy_rank

    def _has_passed_successor(self) -> bool:
        slot = self._good_successor()
        return slot is not None and not self._state.deploy_ranks.get(slot, 0)

    def aim(self, slot: int | None) -> None:
        """Plan a handover to a member, or with None to the best successor (SD-4)."""
        slot = self.best() if slot is None else slot
        if slot in self._state.others:
            self.target = (slot, self._clock.monotonic_ns() + HANDOVER_NS_MAX)

    def take_target(self) -> int | None:
        """Return the successor, once, when all batches are committed or the wait has timed out."""
        if self.target is None:
            return None
        (slot, until_ns), state = self.target, self._state
        if state.commit_op < state.head_op and self._clock.monotonic_ns() < until_ns:
            return None
        self.target = None
        if self.hang and self._tracker.is_leading:
            hangs.note_own(state, self._clock.monotonic_ns())
        return slot

    def hands_over_at_once(self) -> bool:
        """Return whether this newly elected primary hands over at once.

        A drained one does, unless its successor is unfit (GN-8). So does one whose engine could not
        lead, if another's could (GN-21), and one that nobody chose, if another has more of the code
        that the group needs (GN-23). So does one that has not passed its deploy check, if another
        has (DC-9).
        """
        state = self._state
        self._was_elected_drained = state.is_drained
        self._was_elected_closing = self.is_closing
        self._accepted_missing = state.missing_code_count if self._tracker.was_handed_over() else 0
        best = self.best()
        has_fit_peer = best in state.others and not (
            best in state.unfit or self._is_less_checked(best)
        )
        is_unwilling = (state.is_drained and has_fit_peer) or (
            self._state.is_unfit and self._good_successor() is not None
        )
        if self.target is None and (is_unwilling or self._lacks_code()) and self._may_hand_over():
            self.target = (best, self._clock.monotonic_ns())
        if self.target is None and self._hands_back():
            self.target = (best, self._clock.monotonic_ns())
        return self.target is not None

    def _hands_back(self) -> bool:
        """Return whether a member that has passed its deploy check must lead instead."""
        if not (self._state.deploy_rank and self._has_passed_successor()):
            return False
        times_ns, now_ns = self._handed_back_ns, self._clock.monotonic_ns()
        if len(times_ns) == HAND_BACKS_MAX and now_ns < times_ns[0] + HAND_BACKS_NS:
            return self._may_hand_over()
        times_ns.append(now_ns)
        return True

    def _lacks_code(self) -> bool:
        """Return whether a successor has more code, unless this replica was chosen as it is."""
        state = self._state
        if state.missing_code_count <= self._accepted_missing:
            return False
        slot = self._good_successor()
        if slot is None or slot in state.drained or state.deploy_ranks.get(slot, 0):
            return False
        return state.missing_code_counts.get(slot, 0) < state.missing_code_count

    def note_stuck(self, is_stuck: bool) -> None:
        """Record whether the run store is stuck. A backup reports this with each ack."""
        self._state.is_store_stuck = is_stuck

    @property
    def health_problem(self) -> str:
        """Why this replica should not be the primary, or "" if it is healthy."""
        if fault := self._fault():
            return fault
        if self._state.deploy_rank == DeployRank.FAILED and self._has_passed_successor():
            return "this replica has failed its deploy check"
        return "this replica is drained" if self._was_elected_drained else ""

    def _fault(self) -> str:
        if self.hang:
            return self.hang
        if self._state.is_full:
            return "the disk of this replica is nearly full"
        if self._state.checkpoints.fetch is not None:
            return "this replica is waiting for a copy of another replica's run store"
        if self._state.is_store_stuck:
            return "the run store of this replica cannot be written"
        if self._tracker.key_problem:
            return f"this replica {self._tracker.key_problem}"
        if self._was_elected_closing:
            return "this replica was elected while it was closing"
        if self.has_missed_election:
            return "the application's event loop has been blocked since this replica was elected"
        since_ns = self._disk_waited_ns
        if since_ns is not None and self._clock.monotonic_ns() - since_ns >= HUNG_NS:
            return "the disk of this replica hangs"
        return ""

    def healthier_successor(self) -> int | None:
        """Return the successor if this primary is unhealthy and a backup is not, else None.

        It returns a successor at most once in `HANDOVER_INTERVAL_NS`.
        """
        self._track_disk_stall()
        if not self._state.is_drained:
            self._was_elected_drained = False
        if not (self._tracker.is_leading and self.health_problem):
            return None
        slot = self._good_successor()
        if slot is None or not (self._fault() or self._is_better(slot)):
            return None
        return slot if self._may_hand_over() else None

    def successor_with_code(self) -> int | None:
        """Return a successor that has the code of runs which this primary holds (GN-23)."""
        state = self._state
        self._accepted_missing = min(self._accepted_missing, state.missing_code_count)
        if not (self._tracker.is_leading and not state.deploy_rank and self._lacks_code()):
            return None
        slot = self.best()
        is_connected = state.reaches.get(slot, state.reach) >= state.reach
        return slot if is_connected and self._may_hand_over() else None

    def better_connected_successor(self) -> tuple[int, str] | None:
        """Return a backup that has long been better connected than this primary, and how (PG-5).

        The successor's reach is strictly greater, so these handovers form no cycle.
        """
        state, best, best_reach = self._state, None, self._state.reach
        for slot, reach in state.reaches.items():
            if reach > best_reach and self._is_as_able(slot):
                best, best_reach = slot, reach
        if best is None or not self._tracker.is_leading:
            self._outreached = None
            return None
        now_ns = self._clock.monotonic_ns()
        if self._outreached is None or self._outreached[0] != state.view:
            self._outreached = state.view, now_ns
        if now_ns < self._outreached[1] + OUTREACHED_NS or not self._may_hand_over():
            return None
        if state.reach < WORKERS_REACH <= best_reach:
            return best, "no worker reaches this server"
        return best, "this replica is connected to fewer members than another one"

    def _is_as_able(self, slot: int) -> bool:
        """Return whether a member could lead at once, and would hold no run that this one runs."""
        state = self._state
        is_willing = slot not in state.unfit and slot not in state.drained
        has_code = state.missing_code_counts.get(slot, 0) <= state.missing_code_count
        is_ready = self._tracker.answers(slot) and self._can_take_work(slot)
        return is_willing and has_code and is_ready and not self._is_less_checked(slot)

    def _is_better(self, slot: int) -> bool:
        """Return whether a member should succeed a primary that could go on serving."""
        state = self._state
        if state.deploy_rank == DeployRank.FAILED and not state.deploy_ranks.get(slot, 0):
            return True
        return slot not in state.drained and not self._is_less_checked(slot)

    def _track_disk_stall(self) -> None:
        """Track how long the disk has stalled. A hung write raises no error and stops no
        heartbeat."""
        state = self._state
        is_waited_for = state.head_op - state.durable_op >= state.limits.lag_batches
        if not is_waited_for or state.durable_op != self._durable_op:
            self._durable_op, self._disk_waited_ns = state.durable_op, None
        elif self._disk_waited_ns is None:
            self._disk_waited_ns = self._clock.monotonic_ns()

    def _may_hand_over(self) -> bool:
        """Return whether an automatic handover is allowed now, and if so, record its time."""
        now_ns = self._clock.monotonic_ns()
        if now_ns < self._handed_over_ns + HANDOVER_INTERVAL_NS:
            return False
        self._handed_over_ns = now_ns
        return True
