"""Determine which replicas could become primary, and which can be spared. Does no I/O."""

import msgspec
from msgspec.structs import replace

from fusee.admin.status.group_view import (
    CHECKING_BUILD,
    FAILED_BUILD,
    NOT_LISTENING,
    WRONG_KEYS,
    GroupView,
    ReasonCode,
    ReplicaRole,
    ReplicaView,
    State,
)
from fusee.admin.status.members import largest_connected_set
from fusee.base.deploy_verdict import rank_of
from fusee.base.limits import WINDOW_BATCHES_MAX

_KEY_FLAGS, _DEPLOY_FLAGS = (WRONG_KEYS, NOT_LISTENING), (CHECKING_BUILD, FAILED_BUILD)


class Candidate(msgspec.Struct, frozen=True):
    """A possible successor of the primary. `why_not` is empty if it is eligible."""

    replica: ReplicaView
    text: str
    why_not: str = ""

    @property
    def is_eligible(self) -> bool:
        """Whether the primary may hand over to it."""
        return not self.why_not


def candidates_of(view: GroupView) -> tuple[Candidate, ...]:
    """Return every replica but the primary, the best candidate first."""
    others = [one for one in view.replicas if one.role is not ReplicaRole.PRIMARY]
    # If no replica has the right keys, each must still be drained for the restart that fixes it.
    needs_keys = not all(WRONG_KEYS in one.flags for one in view.replicas if one.is_active)
    # The same holds if none that could lead has passed its deploy check.
    needs_check = any(
        one.is_active and not (one.lead_obstacle or one.write_obstacle) for one in view.replicas
    )
    excused = {*(() if needs_keys else _KEY_FLAGS), *(() if needs_check else _DEPLOY_FLAGS)}
    found = [_candidate(view, one, excused) for one in others]
    return tuple(sorted(found, key=_rank))


def _rank(candidate: Candidate) -> tuple[int, ...]:
    """Missing code only lowers the rank, because a rollback ends with no replica that has it."""
    replica = candidate.replica
    lag = replica.lag_ops or 0, replica.lag_ms or 0
    cut_off = len(replica.unconnected)
    obstacles = not candidate.is_eligible, rank_of(replica.deploy_check), cut_off
    return *obstacles, len(replica.missing_code), *lag, replica.slot


def _candidate(view: GroupView, replica: ReplicaView, excused: set[str]) -> Candidate:
    key_in_use = "" if view.primary is None else view.replicas[view.primary.slot].key_id
    if key_in_use and not (key_in_use in replica.key_ids and replica.key_id):
        excused = excused - {WRONG_KEYS}  # It would stop the runs that the primary still serves.
    obstacle = replace(replica, flags=tuple({*replica.flags} - excused)).lead_obstacle
    why_not = ""
    if not replica.is_reachable:
        why_not = replica.text
    elif replica.role is not ReplicaRole.BACKUP:
        why_not = f"status {replica.status}, view {replica.view}: it does not follow the primary"
    elif "repairing" in replica.flags:
        why_not = "it is repairing its log"
    elif replica.write_obstacle:
        why_not = f"it {replica.write_obstacle}"
    elif obstacle:
        why_not = f"it {obstacle}"
    elif replica.unconnected and _reached_by(view, replica) < view.quorum:
        why_not = f"it has no connection to {' and '.join(replica.unconnected)}, so no quorum"
    elif "drained" in replica.flags:
        why_not = "it is drained, about to be stopped"
    elif not replica.keeps_up or (replica.lag_ops or 0) > WINDOW_BATCHES_MAX:
        why_not = f"it is {replica.lag_ops:,} ops behind"
    text = f"{replica.status}, {replica.lag_ops or 0:,} ops behind, version {replica.version}"
    if replica.missing_code:
        text += f", lacks {', '.join(replica.missing_code)}"
    return Candidate(replica, why_not or text, why_not)


def _reached_by(view: GroupView, replica: ReplicaView) -> int:
    """Return how many active members a backup is connected to, including itself."""
    return sum(one.is_active and one.name not in replica.unconnected for one in view.replicas)


class LossImpact(msgspec.Struct, frozen=True):
    """Whether a group keeps its quorum without one replica, with an explanation."""

    keeps_quorum: bool
    text: str
    leads: bool
    """The replica is the primary, so it should hand over first."""


def loss_of(view: GroupView, name: str) -> LossImpact | None:
    """Return the effect of losing a replica now, or None if no member has this name."""
    lost = view.named(name)
    if lost is None:
        return None
    if view.primary is None:
        what = "nothing commits now" if view.state is State.UNAVAILABLE else "no primary is known"
        return LossImpact(False, f"{what}: {view.reasons[0].text}", False)
    there = [one for one in view.replicas if one.keeps_up and one is not lost]
    # A drained replica may be stopped at any moment, so it does not count (AD-7).
    staying = [one for one in there if one.counts_after_loss and "drained" not in one.flags]
    left = largest_connected_set(staying)
    leaving = [f"{one.name} is drained" for one in there if "drained" in one.flags]
    apart = [f"{one.name} is not connected to {left[0].name}" for one in staying if one not in left]
    unfit = [
        f"{one.name} {one.write_obstacle or 'is repairing its log'}"
        for one in there
        if not one.counts_after_loss
    ]
    # Only the replica itself can say that it is not drained.
    unasked = [
        f"{one.name} works, but does not answer here"
        for one in view.replicas
        if one.is_seen_by_peers and one is not lost
    ]
    names = ", ".join(one.name for one in left) or "none"
    who = "; ".join([names, *leaving, *unfit, *apart, *unasked])
    said = f"{len(left)} of {len(view.replicas)} would remain ({who})"
    if len(left) < view.quorum:
        return LossImpact(
            False, f"{said}, and {view.quorum} are needed", lost.role is ReplicaRole.PRIMARY
        )
    if not lost.lead_obstacle and all(one.lead_obstacle for one in left):
        why = "; ".join(f"{one.name} {one.lead_obstacle}" for one in left)
        text = f"{said}, but none of them could run the workflows: {why}"
        return LossImpact(False, text, lost.role is ReplicaRole.PRIMARY)
    text = f"{said}; {view.quorum} are needed"
    if ReasonCode.CERTIFICATE_REJECTED in (one.code for one in view.reasons if one.replica == name):
        text += f". But {name} could not start again until its certificate files are corrected"
    return LossImpact(True, text, lost.role is ReplicaRole.PRIMARY)
