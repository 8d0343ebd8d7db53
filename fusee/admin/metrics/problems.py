"""Every problem that `fusee cluster status` can report, as one metric (AD-12).

The command asks all replicas, while a scrape reads one. So each replica exports the problems that
it can see: its own, and those of its peers as far as its connections show them.
"""

from collections.abc import Iterator

from fusee.admin.health.checks import Check, EngineStage, Vitals, holds
from fusee.admin.metrics.replica import Metric, Samples, flags_of_backup, has_primary
from fusee.admin.status.certificates import certificate_problems
from fusee.admin.status.group_view import BEHIND, CUT_OFF, ReasonCode
from fusee.admin.status.members import is_clock_apart
from fusee.admin.status.peer_reports import is_silent
from fusee.admin.status.problems import EngineFacts, problems_of
from fusee.base.deploy_verdict import DeployRank, rank_of
from fusee.vr.quorum import quorum_size
from fusee.vr.status import Condition, NodeStatus, PeerStatus

NOT_EXPORTED = (ReasonCode.TWO_PRIMARIES,)
"""No single replica can see this. Its alert compares the views of all that claim to be primary."""


def _problems(vitals: Vitals) -> Samples:
    if vitals.server_trouble is not None or vitals.stage is EngineStage.OPENING:
        return {}  # A worker's server reports the problems, and an opening engine knows none yet.
    found = {*_of_engine(vitals), *_of_replica(vitals)}
    return {(code.value,): code in found for code in ReasonCode if code not in NOT_EXPORTED}


def _of_engine(vitals: Vitals) -> Iterator[ReasonCode]:
    if vitals.measurements is None:
        return
    is_elected = vitals.leads or (vitals.status is not None and vitals.status.is_leading)
    facts = EngineFacts(
        is_blocked=is_elected and not holds(Check.LOOP, vitals),
        is_paused=vitals.leads and vitals.is_paused,
        time_ahead_us=vitals.time_ahead_us if vitals.leads else 0,
        ignored_jump_us=vitals.ignored_jump_us if vitals.leads else 0,
        is_storage_full=vitals.status is None and vitals.is_storage_full,
        is_disk_hung=vitals.status is None and vitals.is_disk_hung,
        held_runs=sum((vitals.measurements.held_runs or {}).values()),
        failing_schedules=vitals.measurements.failing_schedules,
        stall_suspects=vitals.measurements.stall_suspects,
        deadlocks=vitals.measurements.deadlocks,
        has_left_calls=vitals.leads and vitals.measurements.has_left_calls,
        certificates=vitals.port_certificates,
        workers=vitals.measurements.workers,
        pools=vitals.measurements.pools,
        backup_failing_s=0.0 if vitals.archive is None else vitals.archive.failing_s,
        backup_loss_age_s=vitals.archive.loss_age_s if vitals.archive and vitals.leads else None,
    )
    yield from (one.code for one in problems_of(facts))


def _of_replica(vitals: Vitals) -> Iterator[ReasonCode]:
    if vitals.stage is EngineStage.BLANK:
        # An empty directory does not show whether the group exists.
        yield from (ReasonCode.REPLICA_BLANK, ReasonCode.NOT_INITIALISED)
    status = vitals.status
    if status is None:
        return
    if vitals.certificate is not None:
        yield from (one.code for one in certificate_problems(vitals.certificate.expiry, None))
    has_failed = rank_of(status.deploy_check) is DeployRank.FAILED
    own = {
        ReasonCode.REPLICA_MOVED: status.is_displaced,
        ReasonCode.REPLICA_NOT_NORMAL: status.condition is not Condition.NORMAL,
        ReasonCode.REPLICA_REPAIRING: status.is_repairing,
        ReasonCode.LOG_DAMAGED: bool(status.log_fault),
        ReasonCode.STORES_DIFFER: status.is_disputed,
        ReasonCode.DISK_FULL: status.is_full,
        ReasonCode.DISK_HUNG: status.is_disk_hung,
        ReasonCode.STORE_STUCK: status.is_store_stuck,
        ReasonCode.REPLICA_BLOCKED: status.is_blocked and not status.is_leading,
        ReasonCode.KEYS_DIFFER: bool(status.key_problem),
        ReasonCode.SETTINGS_DIFFER: bool(status.differing_settings),
        ReasonCode.CODE_MISSING: bool(status.missing_code)
        and not (status.is_leading or has_failed),
        ReasonCode.DEPLOY_CHECK_RUNNING: rank_of(status.deploy_check) is DeployRank.CHECKING,
        ReasonCode.DEPLOY_CHECK_FAILED: has_failed,
        ReasonCode.UNDECIDED: status.is_undecided,
        ReasonCode.CLOCK_APART: is_clock_apart(status.clock_ms),
    }
    yield from (code for code, is_so in own.items() if is_so)
    if not has_primary(vitals):
        connected = 1 + sum(peer.is_connected for peer in status.peers)
        has_quorum = connected >= quorum_size(status.member_count)
        yield ReasonCode.NO_PRIMARY if has_quorum else ReasonCode.NO_QUORUM
    for peer in status.peers:
        yield from _of_peer(peer, status)


def _of_peer(peer: PeerStatus, status: NodeStatus) -> Iterator[ReasonCode]:
    flags = flags_of_backup(peer)
    if peer.fault:
        yield ReasonCode.REPLICA_SET_BACK
    elif not peer.is_connected:
        if peer.certificate_end_s is not None and peer.certificate_end_s <= status.at_us / 1e6:
            yield ReasonCode.CERTIFICATE_EXPIRED
        is_between_backups = status.primary not in (status.slot, peer.slot)
        yield (
            ReasonCode.REPLICA_UNCONNECTED if is_between_backups else ReasonCode.REPLICA_UNREACHABLE
        )
    elif flags.get(CUT_OFF):
        is_joining = not (peer.has_acked(status.head_op) or is_silent(peer.heard_ms))
        yield ReasonCode.REPLICA_IN_OTHER_VIEW if is_joining else ReasonCode.REPLICA_CUT_OFF
    elif flags.get(BEHIND):
        yield ReasonCode.REPLICA_BEHIND
    if is_clock_apart(peer.clock_ms):
        yield ReasonCode.CLOCK_APART


PROBLEM_METRICS = (
    Metric(
        "fusee_problem",
        "1 while this engine or replica sees a problem of fusee cluster status, else 0.",
        _problems,
        ("code",),
    ),
)
