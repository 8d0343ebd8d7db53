"""Log each change of the primary, and each loss and return of the quorum, once (GN-12)."""

from functools import partial

from fusee.base.logging import logger
from fusee.vr.exit_view import asks
from fusee.vr.reads import quorum_ns
from fusee.vr.status import Cause, ViewChange
lazy from fusee.log.superblock import Member
lazy from fusee.vr.state import ReplicaState

LOGGER = logger("fusee.node")
_REASONS = {
    Cause.STARTED: "this replica has started",
    Cause.SILENCE: "the previous primary stopped answering",
    Cause.CONNECTION_LOST: "the connection to the previous primary was lost",
    Cause.NO_QUORUM: "this replica was the primary and lost its quorum",
    Cause.HANDOVER: "this replica handed over",
    Cause.OPERATOR: "an operator requested it",
    Cause.DECISION: "an operator gave up an unreadable batch",
    Cause.OTHERS: "other replicas started the view change",
}
_FAILURES = Cause.SILENCE, Cause.CONNECTION_LOST, Cause.NO_QUORUM


class ChangeReporter:
    """Writes the log lines of one replica about its group. Use it on the node's thread."""

    def __init__(self, state: ReplicaState, own: Member | None) -> None:
        self._state = state
        self._own = own
        """This replica's row, which the member table lacks while the replica is a learner."""
        self._outage_ns: int | None = None
        """Since when this replica has been without a working primary."""
        self._is_loss_reported = False

    def report_view(self, change: ViewChange) -> None:
        """Log a view that has begun: as a warning if this replica saw a failure cause it."""
        log = partial(LOGGER.diagnose, "failover") if change.cause in _FAILURES else LOGGER.info
        log(
            "replica %s: the primary is %s in view %d; reason: %s (%s); the change took %.0f ms",
            self._name(self._state.slot),
            change.name or self._name(change.primary),
            change.view,
            change.cause.value,
            f"fusee cluster {change.command}" if change.command else _REASONS[change.cause],
            change.took_ms,
        )

    def check_quorum(self, now_ns: int) -> None:
        """Log the loss of the quorum and its return.

        A primary knows of the loss when it abdicates. Any other replica first waits for two
        silence timeouts, so that a failover that succeeds is logged as a view change only.
        """
        state = self._state
        outage = self._find_outage(now_ns)
        if outage is None:
            if self._is_loss_reported:
                self._report_return(now_ns)
            self._outage_ns, self._is_loss_reported = None, False
            return
        since_ns, reason = outage
        if self._outage_ns is None:
            self._outage_ns = since_ns
        is_certain = state.is_abdicated or now_ns - self._outage_ns > 2 * state.timing.silence_ns
        if is_certain and not self._is_loss_reported:
            self._is_loss_reported = True
            self._report_loss(reason, now_ns)

    def _find_outage(self, now_ns: int) -> tuple[int, str] | None:
        """Return since when and why this replica has no working primary, or None if it has one."""
        state = self._state
        if not state.has_vote:
            return None  # A learner or a replaced replica is not part of any quorum.
        if not state.is_normal:
            return now_ns, "the view change has not finished"
        if state.is_primary:
            return (quorum_ns(state), "too few backups answer") if state.is_abdicated else None
        heard_ns = state.heard_ns.get(state.primary, now_ns)
        if asks(state, state.slot, now_ns) and now_ns - heard_ns > state.timing.silence_ns:
            return heard_ns, "the primary does not answer, and too few replicas vote to replace it"
        return None

    def _report_loss(self, reason: str, now_ns: int) -> None:
        state = self._state
        LOGGER.diagnose(
            "no-quorum",
            "replica %s: no quorum for %.1f s in view %d, whose primary is %s; reason: %s. Runs"
            " and calls wait until %d of the %d replicas reach each other",
            self._name(state.slot),
            self._outage_s(now_ns),
            state.view,
            self._name(state.primary),
            reason,
            state.quorum,
            state.member_count,
        )

    def _report_return(self, now_ns: int) -> None:
        state = self._state
        LOGGER.info(
            "replica %s: quorum restored after %.1f s; the primary is %s in view %d",
            self._name(state.slot),
            self._outage_s(now_ns),
            self._name(state.primary),
            state.view,
        )

    def _outage_s(self, now_ns: int) -> float:
        assert self._outage_ns is not None
        return (now_ns - self._outage_ns) / 1e9

    def _name(self, slot: int) -> str:
        if slot == self._state.slot and self._own is not None:
            return self._own.name
        members = self._state.table.members
        return next((one.name for one in members if one.slot == slot), f"slot {slot}")
