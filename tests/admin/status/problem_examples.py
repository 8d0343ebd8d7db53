"""For each problem, a change to the vitals of a healthy primary that shows the problem."""

from __future__ import annotations

from msgspec.structs import replace

from fusee.admin.health.checks import Certificate, EngineStage, Vitals
from fusee.admin.status.group_view import ReasonCode
from fusee.base.certificate_expiry import CertificateExpiry, PortCertificates
from fusee.base.deploy_verdict import DeployState, DeployVerdict
from fusee.base.fleets import FleetInfo
from fusee.base.measurements import ArchiveMeasurements, Measurements, PoolUsage
from fusee.base.worker_report import (
    LostWorker,
    SessionCertificate,
    StrandedSession,
    StuckCalls,
    WorkerInfo,
    WorkerReport,
)
from fusee.vr.status import Condition
from tests.node.groups import Group
from tests.node.status_views import vitals


def healthy() -> Vitals:
    """Return the vitals of the primary of a group without problems."""
    group = Group()
    group.connect()
    primary = group.primary()
    primary.append(b"something")
    group.times.run(300)
    return replace(vitals(group, primary.slot), measurements=Measurements([]))


def engine(**fields):
    return lambda found: replace(found, **fields)


def node(**fields):
    return lambda found: replace(found, status=replace(found.status, **fields))


def peers(**fields):
    return lambda found: node(peers=[replace(one, **fields) for one in found.status.peers])(found)


def measured(**fields):
    def change(found):
        vars(found.measurements).update(fields)
        return found

    return change


def as_backup(found):
    return node(primary=found.status.peers[0].slot)(found)


def server(*, is_leaving=None, reserved=0, free=0, workflows=(), **more):
    workers = [] if is_leaving is None else [WorkerInfo("w", "", "", [], {}, is_leaving, 0)]
    workers += [WorkerInfo(name, "", "", [(name, "1")], {}, False, 0) for name in workflows]
    shards = {"held": 0, "moving": 0, "reserved": reserved, "free": free}
    return measured(workers=WorkerReport(workers, 0, shards, 5_000, {}, **more))


def certificate(*, has_expired=False, rejection=""):
    expiry = CertificateExpiry("", 2e9, not rejection, has_expired, rejection)
    return engine(certificate=Certificate(2e9, {}, expiry=expiry))


def both(first, second):
    return lambda found: second(first(found))


EXAMPLES = {
    ReasonCode.NOT_INITIALISED: lambda _: Vitals(stage=EngineStage.BLANK),
    ReasonCode.NO_QUORUM: both(engine(has_quorum=False), peers(is_connected=False)),
    ReasonCode.NO_PRIMARY: engine(has_quorum=False),
    ReasonCode.UNDECIDED: node(is_undecided=True),
    ReasonCode.REPLICA_UNREACHABLE: peers(is_connected=False),
    ReasonCode.REPLICA_BLANK: lambda _: Vitals(stage=EngineStage.BLANK),
    ReasonCode.REPLICA_SET_BACK: peers(fault="an older copy"),
    ReasonCode.REPLICA_MOVED: node(is_displaced=True),
    ReasonCode.REPLICA_NOT_NORMAL: node(condition=Condition.SYNCING),
    ReasonCode.REPLICA_REPAIRING: node(is_repairing=True),
    ReasonCode.LOG_DAMAGED: node(log_fault="the file is missing"),
    ReasonCode.REPLICA_IN_OTHER_VIEW: peers(echo_ms=9e3, acked_op=0),
    ReasonCode.REPLICA_CUT_OFF: peers(echo_ms=9e3),
    ReasonCode.REPLICA_UNCONNECTED: both(as_backup, peers(is_connected=False)),
    ReasonCode.REPLICA_BEHIND: peers(lag=9, lag_ms=9e3),
    ReasonCode.STORES_DIFFER: node(is_disputed=True),
    ReasonCode.DISK_FULL: node(is_full=True),
    ReasonCode.DISK_HUNG: node(is_disk_hung=True),
    ReasonCode.STORE_STUCK: node(is_store_stuck=True),
    ReasonCode.CLOCK_APART: peers(clock_ms=-9e3),
    ReasonCode.ENGINE_BLOCKED: engine(loop_silent_ms=9e3),
    ReasonCode.REPLICA_BLOCKED: node(is_blocked=True, is_leading=False),
    ReasonCode.KEYS_DIFFER: node(key_problem="has no encryption key"),
    ReasonCode.SETTINGS_DIFFER: node(differing_settings=("backup.url",)),
    ReasonCode.CODE_MISSING: node(missing_code=("order@2",), is_leading=False),
    ReasonCode.DEPLOY_CHECK_RUNNING: node(deploy_check=DeployVerdict(DeployState.CHECKING)),
    ReasonCode.DEPLOY_CHECK_FAILED: node(deploy_check=DeployVerdict(DeployState.FAILED)),
    ReasonCode.CERTIFICATE_EXPIRING: certificate(has_expired=False),
    ReasonCode.CERTIFICATE_EXPIRED: certificate(has_expired=True),
    ReasonCode.CERTIFICATE_REJECTED: certificate(rejection="a.key: Permission denied"),
    ReasonCode.CERTIFICATE_UNTRUSTED: server(
        is_leaving=False,
        certificates=[SessionCertificate("w", True, CertificateExpiry("", 2e9, False, False), "a")],
    ),
    ReasonCode.WEB_CERTIFICATE_EXPIRING: engine(
        port_certificates=PortCertificates(web=CertificateExpiry("", 2e9, True, False))
    ),
    ReasonCode.RESTORE_PAUSED: engine(is_paused=True),
    ReasonCode.CLOCK_JUMPED: engine(ignored_jump_us=3 * 86_400_000_000),
    ReasonCode.TIME_AHEAD: engine(time_ahead_us=60_000_000),
    ReasonCode.STEP_STALLS_PRIMARY: measured(stall_suspects=1),
    ReasonCode.QUEUE_DEADLOCK: measured(deadlocks=("'a/1' awaits 'b/1', which awaits 'a/1'",)),
    ReasonCode.RUNS_HELD: measured(held_runs={("order", "no-code"): 1}),
    ReasonCode.SCHEDULE_CANNOT_START: measured(failing_schedules=("nightly",)),
    ReasonCode.NO_WORKERS: server(),
    ReasonCode.WORKER_LOST: server(is_leaving=False, lost=[LostWorker("w", "", "silent", "", 0)]),
    ReasonCode.SHARDS_RESERVED: server(is_leaving=False, reserved=1),
    ReasonCode.SHARDS_UNOWNED: server(is_leaving=True, free=1),
    ReasonCode.SERVERS_UNREACHED: server(
        is_leaving=False, stranded=[StrandedSession("w", True, 1)]
    ),
    ReasonCode.FLEET_WITHOUT_WORKERS: server(
        is_leaving=False, fleets=[FleetInfo("mail", 0, [], {}, False, [], {}, 1, 1, 60_000, {})]
    ),
    ReasonCode.STEPS_WITHOUT_PROCESS: measured(
        pools={"gpu": PoolUsage(1, 0, 0, stuck=1, stuck_s=60.0, stuck_steps=("embed",))}
    ),
    ReasonCode.APPLICATIONS_MIXED: server(workflows=("order", "invoice")),
    ReasonCode.STORED_CALLS_STUCK: server(is_leaving=False, stuck_calls=StuckCalls(1, "a", "")),
    ReasonCode.BACKUP_FAILING: engine(archive=ArchiveMeasurements(failing_s=99.0)),
    ReasonCode.BACKUP_HISTORY_LOST: engine(archive=ArchiveMeasurements(loss_age_s=1.0)),
}
