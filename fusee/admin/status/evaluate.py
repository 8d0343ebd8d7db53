"""Derive the state of a group from the replies of its replicas. Does no I/O.

The steps are: select the group and its newest member table, find the primary, describe each member,
and collect the reasons why the group is not healthy.

A replica counts as the primary only if a quorum is in status normal in its view. For a member that
does not answer, that replica's own report decides. Of two such replicas, the one with the later
view counts (AD-1). The newest table defines the members (AD-3).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import msgspec

from fusee.admin.status.certificates import renew_and_start
from fusee.admin.status.group_view import (
    HAS_LOG,
    SET_BACK,
    ForeignReplica,
    GroupView,
    LastKnown,
    PrimaryInfo,
    Reason,
    ReasonCode,
    ReplicaRole,
    ReplicaView,
    State,
    flags_of,
)
from fusee.admin.status.lost_batches import lost_committed_op, with_lost_batch
from fusee.admin.status.members import (
    as_backup,
    as_blank,
    as_outsider,
    is_joining,
    learners_of,
    reason_of,
    spare_of,
    with_connectivity,
)
from fusee.admin.status.moved import with_moved
from fusee.admin.status.peer_reports import followers_of, hears_primary, is_normal_in
from fusee.admin.status.replies import NoReply, PollResult, Reply, group_of
from fusee.admin.status.takeover import takeover_problems
from fusee.base.deploy_verdict import CHECKING_S
from fusee.base.ids import OpNumber
from fusee.base.replica_settings import mode_of
from fusee.vr.quorum import quorum_op, quorum_size
from fusee.wire.admin_messages import PeerReport, ReplicaCondition, StatusReply
lazy from fusee.log.superblock import Member

_JOINING_A_VIEW = ReplicaCondition.VIEW_CHANGE, ReplicaCondition.SYNCING
_UNCHECKED_REMEDY = (
    "Start a replica with the build that has served last. To let the waiting build serve at once:"
    " fusee cluster accept-build BUILD"
)
_UNCONNECTED_REMEDY = (
    "Unless they have just started, repair the network between the replicas. To see the connections"
    " that one has refused: fusee node status --replica NAME"
)


class _Answers(msgspec.Struct, frozen=True):
    """The poll results, separated into members of the group and everything else."""

    epoch: int
    members: tuple[Member, ...]
    """The newest table that any reply contains, even the reply of a replaced replica."""
    newest: Reply
    """The member with the highest epoch and view."""
    by_slot: dict[int, Reply]
    """Members that answered."""
    others: tuple[PollResult, ...]
    """The results from all other addresses."""

    @property
    def quorum(self) -> int:
        return quorum_size(len(self.members))

    def normal_in(self, view: int) -> int:
        """Return how many members answered that they are normal in a view."""
        return sum(1 for heard in self.by_slot.values() if is_normal_in(heard.report, view))

    def silent_followers(self, primary: StatusReply) -> set[int]:
        """Return the slots that do not answer the poll, but do answer this primary."""
        if any(heard.report.log_view > primary.view for heard in self.by_slot.values()):
            return set()  # It is deposed, and has not noticed.
        return followers_of(primary) & self._silent_slots()

    def silent_primary(self) -> int | None:
        """Return the slot of a primary that does not answer the poll, but that a quorum follows."""
        view = self.newest.report.view
        reports = [heard.report for heard in self.by_slot.values()]
        backups = sum(one.view == view and hears_primary(one) for one in reports)
        slot = view % len(self.members)
        return slot if backups + 1 >= self.quorum and slot in self._silent_slots() else None

    def _silent_slots(self) -> set[int]:
        """Leave out the members with an expired certificate, which have their own rule (AD-23)."""
        silent = {
            one.address for one in self.others if isinstance(one, NoReply) and not one.is_expired
        }
        return {one.slot for one in self.members if one.address in silent} - self.by_slot.keys()

    def reached_by(self, slot: int) -> int:
        """Return how many responding members a member is connected to, including itself."""
        missed = {peer.slot for peer in self.by_slot[slot].report.peers if not peer.is_connected}
        return len(self.by_slot.keys() - missed)

    def silence_ms(self, slot: int) -> int | None:
        """Return how long ago any responding member last heard from the member in `slot`."""
        peers = [peer for heard in self.by_slot.values() for peer in heard.report.peers]
        ages_ms = [peer.heard_ms for peer in peers if peer.slot == slot]
        return min((age for age in ages_ms if age is not None), default=None)

    def certificate_expired_at_s(self, slot: int) -> float | None:
        """Return when the newest certificate that a member has shown its peers expired, if so."""
        peers = [peer for heard in self.by_slot.values() for peer in heard.report.peers]
        ends_s = filter(None, (peer.certificate_end_s for peer in peers if peer.slot == slot))
        end_s = max(ends_s, default=None)
        return end_s if end_s is not None and end_s <= self.newest.report.at_us / 1e6 else None

    def fault_of(self, slot: int) -> str:
        """Return why a member has barred itself, as it reported to any responding member."""
        peers = [peer for heard in self.by_slot.values() for peer in heard.report.peers]
        return next((peer.fault for peer in peers if peer.slot == slot and peer.fault), "")


def evaluate_group(
    asked: Sequence[PollResult], earlier: Iterable[Reply] = (), group_id: bytes = b""
) -> GroupView | None:
    """Return the state of the group `group_id`, or by default of the most common group.

    Return None if no replica answered. `earlier` holds replies from earlier polls, which supply the
    last known values of the replicas that do not answer now.
    """
    if not any(isinstance(one, Reply) for one in asked):
        return None
    answers = _sorted(asked, group_id)
    if answers is None:
        return _uninitialised_view(asked)
    claims = _claims(answers)
    leader = claims[0] if len(claims) == 1 else None
    before = {one.report.incarnation: one for one in earlier}
    replicas = tuple(
        _answered(member, answers.by_slot[member.slot], leader)
        if member.slot in answers.by_slot
        else _silent(member, answers, leader, before.get(member.incarnation))
        for member in answers.members
    )
    replicas = with_connectivity(replicas, answers.by_slot)
    reasons = [reason for one in replicas if (reason := reason_of(one, leader)) is not None]
    reasons += takeover_problems(replicas, answers.by_slot)
    if leader is None:
        reasons = _without_a_primary(answers, claims, replicas, reasons)
    reports = [one.report for one in answers.by_slot.values()]
    if (lost_op := lost_committed_op(reports, answers.quorum)) is not None:
        waiting = [one.name for one in replicas if one.status in _JOINING_A_VIEW]
        reasons = with_lost_batch(reasons, lost_op, waiting)
    reasons = with_moved(reasons, answers.members, answers.by_slot)
    newest = answers.newest.report
    return GroupView(
        cluster=newest.cluster,
        group_id=newest.group_id,
        state=_state(leader, reasons, replicas, answers),
        reasons=tuple(reasons),
        epoch=answers.epoch,
        quorum=answers.quorum,
        answering=len(answers.by_slot),
        spare=spare_of(replicas, answers.quorum),
        primary=_primary_info(leader.report) if leader is not None else None,
        last_primary=_last_primary(answers) if leader is None else None,
        confirmed_op=_confirmed_op(leader.report, answers.quorum) if leader is not None else None,
        commit_op=max(one.report.commit_op for one in answers.by_slot.values()),
        seen_at_us=answers.newest.at_us,
        seen_through=newest.name,
        replicas=replicas,
        foreign_replicas=_foreign_replicas(answers),
        format_level=max(one.report.format_level for one in answers.by_slot.values()),
        joining_replicas=learners_of(
            newest, leader.report if leader is not None else None, answers.others
        ),
    )


def _state(
    leader: Reply | None,
    reasons: Sequence[Reason],
    replicas: Sequence[ReplicaView],
    answers: _Answers,
) -> State:
    if leader is None and reasons[0].code is ReasonCode.CERTIFICATE_EXPIRED:
        commits = any(_has_primary(one.report) for one in answers.by_slot.values())
    elif leader is None:
        commits = reasons[0].code is ReasonCode.REPLICA_UNREACHABLE  # Only this poll misses it.
    else:
        # A primary keeps its role for a while after its backups or their disks stop (AD-27).
        there = [one for one in replicas if one.is_active or one.is_seen_by_peers]
        commits = sum("disk_hung" not in one.flags for one in there) >= answers.quorum
    if not commits:
        return State.UNAVAILABLE
    return State.DEGRADED if reasons else State.HEALTHY


# ---------------------------------------------------------------- members and primary


def _sorted(asked: Sequence[PollResult], group_id: bytes) -> _Answers | None:
    """Separate the members' replies from the rest. Return None if no member answered."""
    meant = group_id or group_of(asked, sorted(one.address for one in asked))
    founded = [one for one in asked if isinstance(one, Reply) and one.report.members]
    ours = [one for one in founded if one.report.group_id == meant]
    if not ours:
        return None
    # Only members of the newest table speak for the group.
    latest = max((one.report for one in ours), key=lambda report: report.epoch)
    slots = {member.incarnation: member.slot for member in latest.members}
    members = [one for one in ours if one.report.incarnation in slots]
    if not members:
        return None
    # A member that was asked at two addresses counts once, with its reply at the recorded one.
    recorded = {(member.incarnation, member.address) for member in latest.members}
    members.sort(key=lambda one: (one.report.incarnation, one.address) in recorded)
    by_slot = {slots[one.report.incarnation]: one for one in members}
    newest = max(by_slot.values(), key=lambda one: (one.report.epoch, one.report.view))
    others = tuple(one for one in asked if one not in members)
    return _Answers(latest.epoch, latest.members, newest, by_slot, others)


def _claims(answers: _Answers) -> list[Reply]:
    """Return the valid claims to be primary: one, none, or two if an invariant is broken."""
    claims = [
        one
        for one in answers.by_slot.values()
        if one.report.is_leading
        and one.report.epoch == answers.epoch
        and is_normal_in(one.report, one.report.view)
        and answers.normal_in(one.report.view) + len(answers.silent_followers(one.report))
        >= answers.quorum
    ]
    view = max((one.report.view for one in claims), default=0)
    return [one for one in claims if one.report.view == view]


def _primary_info(report: StatusReply) -> PrimaryInfo:
    return PrimaryInfo(report.name, report.slot, report.view, report.view_since_us)


def _confirmed_op(leader: StatusReply, quorum: int) -> int:
    """Return the last op that a quorum has acknowledged to this primary in its view (N-2)."""
    acked = [OpNumber(peer.durable_op or 0) for peer in leader.peers]
    return quorum_op([OpNumber(leader.durable_op), *acked], quorum)


def _last_primary(answers: _Answers) -> PrimaryInfo | None:
    """Return the primary of the last view in which any responding member was normal."""
    view = max(one.report.log_view for one in answers.by_slot.values())
    member = answers.members[view % len(answers.members)]
    is_silent = member.slot not in answers.by_slot
    silent_ms = answers.silence_ms(member.slot) if is_silent else None
    return PrimaryInfo(member.name, member.slot, view, silent_ms=silent_ms) if view else None


def _foreign_replicas(answers: _Answers) -> tuple[ForeignReplica, ...]:
    """Return the polled addresses that belong to neither a member nor a learner."""
    table = {member.address for member in answers.members}
    return tuple(
        ForeignReplica(
            one.address,
            one.text if isinstance(one, NoReply) else _describe_foreign(one.report, answers),
        )
        for one in answers.others
        if one.address not in table and not _is_joining(one, answers.newest.report.group_id)
    )


def _is_joining(one: PollResult, group_id: bytes) -> bool:
    return isinstance(one, Reply) and is_joining(one.report, group_id)


def _describe_foreign(report: StatusReply, answers: _Answers) -> str:
    if not report.members:
        return f"{report.name} is blank: it belongs to no group"
    if report.group_id != answers.newest.report.group_id:
        return f"{report.name} belongs to group {report.group_id.hex()[:8]}"
    return (
        f"this directory of {report.name} was replaced or removed: stop it once the group has a"
        " primary"
    )


# ---------------------------------------------------------------- each member


def _answered(member: Member, heard: Reply, leader: Reply | None) -> ReplicaView:
    report = heard.report
    found = ReplicaView(
        slot=member.slot,
        name=member.name,
        address=member.address,
        incarnation=member.incarnation,
        role=ReplicaRole.PRIMARY if heard is leader else ReplicaRole.NONE,
        status=report.status,
        view=report.view,
        durable_op=report.durable_op,
        commit_op=report.commit_op,
        rtt_us=heard.took_us,
        version=report.version,
        flags=tuple(word for word, holds in flags_of(report).items() if holds),
        text=report.stopped,
        clock_ms=report.clock_ms if heard is leader else None,
        repaired=report.repaired,
        log_fault=report.log_fault,
        key_id=report.key_id,
        key_ids=() if report.settings is None else report.settings.key_ids,
        missing_code=report.missing_code,
        deploy_check=report.deploy_check,
        build=None if report.settings is None else report.settings.build,
        mode=mode_of(report.settings),
        repaired_ago_ms=_repaired_ago_ms(report),
        refused=report.refused,
        silence_ms=report.silence_ms,
        quorum_ms=report.quorum_ms,
        backoff_ms=report.backoff_ms,
        readable_level=report.readable_level,
    )
    if leader is None or heard is leader:
        return found
    peer = _peer(leader.report, member.slot) or PeerReport(member.slot)
    if not is_normal_in(report, leader.report.view):
        slot = leader.report.slot
        return as_outsider(found, peer, _peer(report, slot) or PeerReport(slot))
    return as_backup(found, peer, leader.report.head_op)


def _repaired_ago_ms(report: StatusReply) -> int | None:
    """Return the time since the last repair, by the replica's own clock."""
    if not report.repaired:
        return None
    return max(0, report.at_us - report.repaired_at_us) // 1000


def _peer(leader: StatusReply, slot: int) -> PeerReport | None:
    return next((peer for peer in leader.peers if peer.slot == slot), None)


def _silent(
    member: Member, answers: _Answers, leader: Reply | None, before: Reply | None
) -> ReplicaView:
    """Describe a member that did not answer: the cause, and its last known state."""
    found = ReplicaView(
        member.slot, member.name, member.address, member.incarnation, ReplicaRole.UNKNOWN
    )
    there = next((one for one in answers.others if one.address == member.address), None)
    replace = msgspec.structs.replace
    if isinstance(there, Reply) and not there.report.members:
        return as_blank(found, there.report, answers.epoch)
    if isinstance(there, Reply) and there.report.status == ReplicaCondition.LEARNER:
        return replace(
            found,
            role=ReplicaRole.NONE,
            status=ReplicaCondition.LEARNER,
            version=there.report.version,
        )
    fault = answers.fault_of(member.slot)
    if fault:
        found = replace(found, trouble=SET_BACK, text=fault)
    elif isinstance(there, Reply):
        found = replace(
            found, trouble="other_replica", text=_describe_foreign(there.report, answers)
        )
    elif there is not None:
        seen = answers.silent_followers(leader.report) if leader else {answers.silent_primary()}
        found = replace(
            found,
            trouble=there.trouble,
            text=there.text,
            is_seen_by_peers=member.slot in seen,
            has_expired_certificate=there.is_expired,
            certificate_expired_at_s=answers.certificate_expired_at_s(member.slot),
        )
    else:
        found = replace(found, trouble="not_asked", text=f"{member.address} was not polled in time")
    return replace(found, last_known=_last_known(member, answers, leader, before))


def _last_known(
    member: Member, answers: _Answers, leader: Reply | None, before: Reply | None
) -> LastKnown | None:
    peer = _peer(leader.report, member.slot) if leader is not None else None
    acked_op = peer.durable_op if peer is not None else None
    known = LastKnown(answers.silence_ms(member.slot), durable_op=acked_op)
    if before is not None:
        said = before.report
        age_ms = max(0, answers.newest.at_us - before.at_us) // 1000
        known = LastKnown(
            age_ms=age_ms if known.age_ms is None else min(age_ms, known.age_ms),
            view=said.view,
            durable_op=max(said.durable_op, known.durable_op or 0),
            commit_op=said.commit_op,
            version=said.version,
        )
    return known if known != LastKnown() else None


# ---------------------------------------------------------------- the verdict


def _without_a_primary(
    answers: _Answers,
    claims: Sequence[Reply],
    replicas: Sequence[ReplicaView],
    reasons: list[Reason],
) -> list[Reason]:
    """Return the reasons, led by the one that says why the poll has found no primary."""
    if not claims and (slot := answers.silent_primary()) is not None:
        return sorted(reasons, key=lambda one: one.replica != replicas[slot].name)
    first = _no_primary_reason(answers, claims)
    stopped = [one.name for one in replicas if one.certificate_expired_at_s is not None]
    if first.code is ReasonCode.NO_QUORUM and len(answers.by_slot) + len(stopped) >= answers.quorum:
        first = msgspec.structs.replace(first, remedy=renew_and_start(stopped))
    hidden = [one.name for one in replicas if one.has_expired_certificate]
    if claims or not hidden or first.code is ReasonCode.UNDECIDED:
        return [first, *reasons]
    # Those replicas are running, and may be the quorum or the primary (AD-23).
    rest = [one for one in reasons if one.replica not in hidden]
    text = (
        f"{'certificates' if hidden[1:] else 'certificate'} of {' and '.join(hidden)} out of date"
    )
    return [Reason(ReasonCode.CERTIFICATE_EXPIRED, text), *rest]


def _has_primary(report: StatusReply) -> bool:
    """Whether a member is a primary with a quorum, or a backup that hears from its primary."""
    return (report.is_leading and is_normal_in(report, report.view)) or hears_primary(report)


def _no_primary_reason(answers: _Answers, claims: Sequence[Reply]) -> Reason:
    if claims:
        who = " and ".join(sorted(claim.report.name for claim in claims))
        text = f"{who} are both primary in view {claims[0].report.view}, which must never happen"
        return Reason(ReasonCode.TWO_PRIMARIES, text)
    count, size, quorum = len(answers.by_slot), len(answers.members), answers.quorum
    said = f"{count} of {size} {'answers' if count == 1 else 'answer'}"
    if count < quorum:
        return Reason(ReasonCode.NO_QUORUM, f"no quorum ({said}, {quorum} needed)")
    for one in answers.by_slot.values():
        if one.report.undecided is not None:
            text = f"no primary, because no replica can read op {one.report.undecided.op:,}"
            return Reason(ReasonCode.UNDECIDED, text)
    newest = answers.newest.report
    elected = answers.by_slot.get(newest.view % size)
    verdict = None if elected is None else elected.report.deploy_check
    if elected and verdict and verdict.rank and answers.normal_in(newest.view) >= quorum:
        text = (
            f"no primary, because {elected.report.name} {verdict.outcome}, and waits up to"
            f" {CHECKING_S} s for a replica that passes"
        )
        return Reason(ReasonCode.NO_PRIMARY, text, remedy=_UNCHECKED_REMEDY)
    if all(answers.reached_by(slot) < quorum for slot in answers.by_slot):
        text = f"no primary ({said}, but they are not connected to each other)"
        return Reason(ReasonCode.NO_PRIMARY, text, remedy=_UNCONNECTED_REMEDY)
    return Reason(
        ReasonCode.NO_PRIMARY, f"no primary ({said}, but no replica has a quorum in its view)"
    )


def _uninitialised_view(asked: Sequence[PollResult]) -> GroupView:
    """Describe replicas that have no member table yet.

    The ID in a standalone engine's directory is not the new group's ID.
    """
    heard = [one for one in asked if isinstance(one, Reply)]
    first = heard[0].report
    replicas = tuple(
        ReplicaView(
            slot=slot,
            name=one.report.name,
            address=one.address,
            incarnation=b"",
            role=ReplicaRole.NONE,
            status=one.report.status,
            rtt_us=one.took_us,
            version=one.report.version,
            flags=(HAS_LOG,) if one.report.has_log else (),
        )
        for slot, one in enumerate(heard)
    )
    return GroupView(
        cluster=first.cluster,
        group_id=max((s.report.group_id for s in heard if not s.report.has_log), default=b""),
        state=State.UNAVAILABLE,
        reasons=(Reason(ReasonCode.NOT_INITIALISED, "not initialised"),),
        epoch=0,
        quorum=0,
        answering=len(heard),
        spare=0,
        primary=None,
        last_primary=None,
        confirmed_op=None,
        commit_op=None,
        seen_at_us=heard[0].at_us,
        seen_through=first.name,
        replicas=replicas,
        foreign_replicas=tuple(
            ForeignReplica(one.address, one.text) for one in asked if isinstance(one, NoReply)
        ),
        planned=first.named,
    )
