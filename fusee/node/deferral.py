"""Keep an elected replica that has not passed its deploy check from leading for a while (DC-13).

Its view begins and its backups catch up, so every member can finish its check. As soon as one has
passed, `HandoverPolicy` hands over to it.
"""

from fusee.base.deploy_verdict import DeployRank, is_within_wait
lazy from fusee.base.clock import Clock
lazy from fusee.node.status import StatusTracker
lazy from fusee.vr.state import ReplicaState

GAP_NS = 5_000_000_000
"""After so long without a primary, the wait begins anew: the others may only now be starting."""


class Deferral:
    """Times the wait on every member, so that no election extends it. Use the node's thread."""

    def __init__(self, state: ReplicaState, tracker: StatusTracker, clock: Clock) -> None:
        self._state = state
        self._tracker = tracker
        self._clock = clock
        self._since_ns: int | None = None
        """Since when the group has had only primaries that are idle or have not passed."""
        self._seen_ns = 0

    def tick(self) -> None:
        """Look at the primary. Call this on every tick."""
        state = self._state
        if state.is_leading:
            self._note(serves_checked=not state.deploy_rank)
        elif state.is_normal and not state.is_primary and self._tracker.answers(state.primary):
            rank = state.deploy_ranks.get(state.primary)
            if rank is not None:
                self._note(serves_checked=not (rank or state.is_primary_idle))

    def _note(self, *, serves_checked: bool) -> None:
        now_ns = self._clock.monotonic_ns()
        if serves_checked:
            self._since_ns = None
        elif self._since_ns is None or now_ns > self._seen_ns + GAP_NS:
            self._since_ns = now_ns
        self._seen_ns = now_ns

    def applies(self) -> bool:
        """Return whether this elected replica must not lead yet."""
        state = self._state
        if not state.deploy_rank:
            return False
        if 1 + sum(map(self._tracker.answers, state.others)) < state.quorum:
            return True  # Its view may outlast the quorum, and the others may return to it.
        self._note(serves_checked=False)
        assert self._since_ns is not None, "the line above has set it"
        waited_ns = self._seen_ns - self._since_ns
        return any(self._awaits(slot, waited_ns) for slot in state.others)

    def _awaits(self, slot: int, waited_ns: int) -> bool:
        """Return whether a member may yet turn out to be better than this replica."""
        rank = self._state.deploy_ranks.get(slot) if self._tracker.answers(slot) else None
        is_checking = rank == DeployRank.CHECKING
        if rank == DeployRank.FAILED or (is_checking and self._has_own_build(slot)):
            return False
        return is_within_wait(waited_ns, is_checking=is_checking)

    def _has_own_build(self, slot: int) -> bool:
        state = self._state
        announced = state.announced.get(state.table.members[slot].incarnation)
        if announced is None or announced.settings is None or state.settings is None:
            return False
        return state.settings.build is not None and announced.settings.build == state.settings.build
