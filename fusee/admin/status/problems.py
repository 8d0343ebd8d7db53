"""The problems of an engine, and the remedy for every problem of a group. Does no I/O.

A *problem of an engine* stops or endangers work although the log commits: held runs, a failing
backup, a missing worker. `cluster status`, `cluster check`, the web UI and the metric
`fusee_problem` all take these problems from `problems_of`, so they cannot disagree (AD-12).
Commands that stop a replica ignore them, because a restart is how most of them are fixed (AD-10).

docs/internals/operators.md says how to add a problem.
"""

from collections.abc import Iterator, Mapping, Sequence

import msgspec

from fusee.admin.status.applications import application_problems
from fusee.admin.status.certificates import (
    certificate_problems,
    session_certificate_problems,
    web_certificate_problems,
)
from fusee.admin.status.fleets import fleet_problems
from fusee.admin.status.group_view import Reason, ReasonCode, State
from fusee.admin.status.pools import pool_problems
from fusee.base.certificate_expiry import PortCertificates
from fusee.base.clock_corrections import AHEAD_US_MAX, lead_text
from fusee.base.deploy_verdict import DeployRank, DeployVerdict, rank_of
from fusee.base.measurements import PoolUsage
from fusee.base.worker_report import MissingCode, StrandedSession, WorkerInfo, WorkerReport

BACKUP_FAILING_S = 30.0
"""A backup that has failed for less than this may still recover with its next attempt."""
BACKUP_LOSS_SHOWN_S = 3600.0
"""Nothing undoes a loss of the backup's history, so it is a problem only for this long."""
NAMES_SHOWN = 3
SERVER_URL = "SERVER_URL"
"""Stands in a remedy for the URL of the server. A command that knows the URL fills it in."""
ENGINE_CODES = (
    ReasonCode.ENGINE_BLOCKED,
    ReasonCode.REPLICA_BLOCKED,
    ReasonCode.KEYS_DIFFER,
    ReasonCode.SETTINGS_DIFFER,
    ReasonCode.CODE_MISSING,
    ReasonCode.DEPLOY_CHECK_RUNNING,
    ReasonCode.DEPLOY_CHECK_FAILED,
    ReasonCode.CERTIFICATE_EXPIRING,
    ReasonCode.WEB_CERTIFICATE_EXPIRING,
    ReasonCode.LOG_DAMAGED,
    ReasonCode.RESTORE_PAUSED,
    ReasonCode.TIME_AHEAD,
    ReasonCode.CLOCK_JUMPED,
    ReasonCode.STEP_STALLS_PRIMARY,
    ReasonCode.QUEUE_DEADLOCK,
    ReasonCode.RUNS_HELD,
    ReasonCode.SCHEDULE_CANNOT_START,
    ReasonCode.NO_WORKERS,
    ReasonCode.WORKER_LOST,
    ReasonCode.SHARDS_RESERVED,
    ReasonCode.SHARDS_UNOWNED,
    ReasonCode.SERVERS_UNREACHED,
    ReasonCode.FLEET_WITHOUT_WORKERS,
    ReasonCode.APPLICATIONS_MIXED,
    ReasonCode.STORED_CALLS_STUCK,
    ReasonCode.BACKUP_FAILING,
    ReasonCode.BACKUP_HISTORY_LOST,
)
"""The problems that say nothing about the replicas or their quorum."""

_REPLACE = "fusee cluster replace {name} --with ADDRESS"
_WATCH = "fusee cluster status --watch 1"
_RUN_WORKER = (
    "run your application with the server's URL as FUSEE_DIR. For workflows in Python:"
    f" FUSEE_DIR={SERVER_URL} fusee run MODULE:ATTR"
)
_CUT_OFF_PRIMARY = (
    "Workers connect only to the primary, so check the network path from their hosts to it. If"
    " they can reach the other servers of a group: fusee cluster failover"
)
_KEY_MISSING = "key-missing"
_REMEDIES = {
    ReasonCode.REPLICA_UNREACHABLE: "Start {name} on its directory. If that is lost: " + _REPLACE,
    ReasonCode.REPLICA_BLANK: "Restart {name} on its original directory. If that is lost: "
    + _REPLACE,
    ReasonCode.REPLICA_SET_BACK: "Restart {name} on an empty directory, then: " + _REPLACE,
    ReasonCode.REPLICA_MOVED: "If its old process is stopped for good: fusee cluster set-address"
    " {name}=ADDRESS",
    ReasonCode.REPLICA_NOT_NORMAL: "Restart {name} if it has stopped, and replace it if it is"
    " barred. Otherwise wait for it: " + _WATCH,
    ReasonCode.REPLICA_REPAIRING: "Keep the other replicas running until {name} has fetched its"
    " damaged batches: " + _WATCH,
    ReasonCode.LOG_DAMAGED: "Check the disk of {name}. If it is the only replica, do not stop it"
    " until its backup is current. Otherwise restart it, and it rebuilds its log. Before the"
    " restart: fusee node drain --replica {name}",
    ReasonCode.REPLICA_IN_OTHER_VIEW: "Wait until {name} has joined the primary's view: " + _WATCH,
    ReasonCode.REPLICA_CUT_OFF: "Repair the network between {name} and the primary. To see the"
    " connections that it has refused: fusee node status --replica {name}",
    ReasonCode.REPLICA_UNCONNECTED: "Repair the network between {name} and the other backups. To"
    " see the connections that it has refused: fusee node status --replica {name}",
    ReasonCode.REPLICA_BEHIND: "Check the disk and the CPU of {name} unless its lag shrinks: "
    + _WATCH,
    ReasonCode.STORES_DIFFER: "Bring back the missing replicas, so that a quorum can confirm one"
    " run store: " + _WATCH,
    ReasonCode.DISK_FULL: "Free space on the disk of {name} or enlarge it, but delete no file of"
    " its data directory. It may also be out of inodes. To move it to another disk: "
    + _REPLACE
    + " --yes",
    ReasonCode.DISK_HUNG: "A write of {name} has not returned. Check its disk and its kernel log,"
    " and stop no other replica. If it is the primary: fusee cluster failover",
    ReasonCode.STORE_STUCK: "Check the disk of {name}. To move it to another disk: "
    + _REPLACE
    + " --yes",
    ReasonCode.CLOCK_APART: "Repair the time service of {name}. With systemd: timedatectl set-ntp"
    " true",
    ReasonCode.NOT_INITIALISED: "Once all replicas answer: fusee cluster init",
    ReasonCode.NO_QUORUM: "Bring back the missing replicas, and do not run init. If they are"
    " permanently lost, see: fusee cluster recover --help",
    ReasonCode.NO_PRIMARY: "A view change takes about a second at most: " + _WATCH,
    ReasonCode.UNDECIDED: "Bring back the missing replicas. To continue without the unreadable"
    " batch: fusee cluster decide",
    ReasonCode.TWO_PRIMARIES: "Stop the application and report this, with the output of: fusee"
    " cluster history",
    ReasonCode.ENGINE_BLOCKED: "The primary's log says where its code is blocked. Restart that"
    " process, or move the work to another replica: fusee cluster failover",
    ReasonCode.REPLICA_BLOCKED: "Calls at {name} hang, and it could not take over. Its log says"
    " where its code is blocked. Restart that process, after: fusee cluster check --can-lose"
    " {name}",
    ReasonCode.KEYS_DIFFER: "Give every replica the same key file, with all keys that any of them"
    " has used, and restart those whose file changes. To see the keys that the data needs: fusee"
    " keys usage",
    ReasonCode.SETTINGS_DIFFER: "A failover would change what the group does. Finish the deploy,"
    " or give every replica the same value and restart it. To see a host's settings: fusee"
    " config show",
    ReasonCode.CODE_MISSING: "If {name} took over, it would hold those runs and start none for"
    " those schedules, so handovers prefer another replica. Finish the deploy, or deploy that"
    ' code there too. To count the runs: fusee runs count --query "status ='
    " 'running' GROUP BY version\"",
    ReasonCode.DEPLOY_CHECK_RUNNING: "It gets no work while another can serve. The check begins"
    " once it has caught up, and takes about deploy_check_timeout. To wait for that: " + _WATCH,
    ReasonCode.DEPLOY_CHECK_FAILED: "Roll back, or deploy code that can continue the open runs. To"
    " deploy this build although it cannot: fusee cluster accept-build BUILD",
    ReasonCode.CERTIFICATE_EXPIRING: "Replace the certificate's files in place; they are used"
    " without a restart. To check the new files on their host: fusee config check",
    ReasonCode.CERTIFICATE_EXPIRED: "No data is lost, and open connections still work, so restart"
    " nothing. Replace the certificate's files in place, or correct a wrong clock. To check the"
    " new files on their host: fusee config check",
    ReasonCode.CERTIFICATE_REJECTED: "The process still uses its old certificate, but could not"
    " start again, so do not restart it. Correct the files in place; they are used without a"
    " restart. To check them on their host: fusee config check",
    ReasonCode.CERTIFICATE_UNTRUSTED: "The open sessions still work, so restart nothing and cause"
    " no failover. Put the authorities of both sides into the ca.pem of every server, worker and"
    " client; the files are used without a restart. To see their paths on a host: fusee config"
    " show",
    ReasonCode.WEB_CERTIFICATE_EXPIRING: "Renew web.cert_file and web.key_file. The process uses"
    " renewed files within a minute, and logs why if it cannot. To see their paths on its host:"
    " fusee config show",
    ReasonCode.SCHEDULE_CANNOT_START: "Deploy the workflow that the schedule starts, make room in"
    " its queue, or replace its definition. It tries again at least every 5 minutes. To see the"
    " error: fusee schedule show NAME",
    ReasonCode.STEP_STALLS_PRIMARY: "The primary tries these runs in turn, and holds the one whose"
    " step stalls it. If a step in Python keeps the interpreter lock, give it process=True. The"
    " primaries' logs name the runs. To see the failovers: fusee cluster history",
    ReasonCode.QUEUE_DEADLOCK: "None of these runs can go on. Raise the bound with fusee queue set,"
    " or stop a run that has a slot in each cycle: fusee runs cancel ID",
    ReasonCode.RESTORE_PAUSED: "No run advances until you have reviewed the restored runs and"
    " resumed them: fusee backup resume",
    ReasonCode.TIME_AHEAD: "Sleeps until a date and schedules fire early, and closed runs are kept"
    " longer. If the clocks are behind, repair them. If they are right: fusee cluster correct-time",
    ReasonCode.CLOCK_JUMPED: "The engine follows the jump after ten minutes, or when it restarts,"
    " and then fires the timers that are due. If the clock is wrong, repair it before that. If it"
    " is right, ctx.now() is behind until then. To wait for that: " + _WATCH,
    ReasonCode.NO_WORKERS: "No run makes progress without a worker. Check the workers' logs, or"
    f" start one: {_RUN_WORKER}\n{_CUT_OFF_PRIMARY}",
    ReasonCode.WORKER_LOST: "A lost worker is either cut off or blocked; its log says which.\n"
    f"{_CUT_OFF_PRIMARY}\nIf its code is blocked, kill its process with SIGKILL, because it may"
    f" not react to SIGTERM, and start another worker: {_RUN_WORKER}",
    ReasonCode.SHARDS_RESERVED: "The other workers get the reserved shards when the lost worker's"
    " lease has lapsed. The server's log says why it was lost. To wait for that: " + _WATCH,
    ReasonCode.SHARDS_UNOWNED: "Runs of those shards wait until a worker has released them and"
    " another has taken them. If every worker is leaving, start one: " + _RUN_WORKER,
    ReasonCode.SERVERS_UNREACHED: "A failover or a drain of the primary may cut them off. List"
    " every server in their URL and restart them, or repair the network path to each server.listen."
    " To see the URL on their host: fusee config show",
    ReasonCode.FLEET_WITHOUT_WORKERS: "Its runs wait, and the other fleets go on. Check its"
    " autoscaler and its workers' logs, or start a worker with that name in the setting `fleet`. If"
    " it is no longer needed, use fusee fleet retire. To see its workflows: fusee fleet list",
    ReasonCode.STEPS_WITHOUT_PROCESS: "These steps wait, use no attempt, and hold up no others."
    " Start a process for the pool whose build has them and reads their inputs, or cancel their"
    " runs. To see why a step waits: fusee runs show ID",
    ReasonCode.APPLICATIONS_MIXED: "One server serves one application, and runs are held in the"
    " shards of the other's workers. Give each application its own server. If these workers are one"
    " application, give each kind its own name in the setting `fleet`, or if they are builds of one"
    " kind, give them the same name in `application`. To see both on their hosts:"
    " fusee config show",
    ReasonCode.STORED_CALLS_STUCK: "These calls were acknowledged, and the later calls of their IDs"
    " wait for them. Remove the cause, usually by giving the workers the missing workflow, queue or"
    " key. The server tries again at least once a minute, and fusee calls discard gives a call up."
    " To see the calls and their errors: fusee calls list",
    ReasonCode.BACKUP_FAILING: "Commits continue, but a lost disk would lose what is not uploaded."
    " Repair the object store, the credentials or the network, then: fusee backup now",
    ReasonCode.BACKUP_HISTORY_LOST: "The backup continues by itself, and this is shown for an hour."
    " Find out what removed its objects, such as a lifecycle rule or a lost mount. To see what can"
    " still be restored: fusee backup status",
}
_LEFT_CALLS_REMEDY = (
    "These starts or signals were acknowledged, but only a server executes them. Stop the engine,"
    " or every replica of a group, and run a server and a worker until none is left. For"
    " workflows in Python: fusee run MODULE:ATTR --workers 1"
)
_STANDALONE_HUNG_REMEDY = (
    "Nothing commits until a write returns. Check the disk and the kernel log, and whether a"
    " snapshot has left the file system frozen. Then: fusee cluster check"
)
_STANDALONE_DISK_REMEDY = (
    "Starts are refused. Free space on the disk or enlarge it, but delete no file of the data"
    " directory. It may also be out of inodes. To see what uses it: df -h"
)


class EngineFacts(msgspec.Struct, frozen=True, kw_only=True):
    """What is known about a standalone engine or a primary. The defaults mean no problem."""

    is_blocked: bool = False
    is_paused: bool = False
    is_storage_full: bool = False
    """Only for a standalone engine. In a group, a full disk is a problem of its replica."""
    is_disk_hung: bool = False
    """Also only for a standalone engine."""
    time_ahead_us: int = 0
    """How far the engine's time is ahead of its clocks."""
    ignored_jump_us: int = 0
    """The size of a jump of the clocks that the engine does not follow yet."""
    stall_suspects: int = 0
    deadlocks: Sequence[str] = ()
    """The members of each cycle of runs that wait for each other's slots."""
    has_left_calls: bool = False
    """Whether a server has left stored calls that this engine does not execute."""
    held_runs: int = 0
    held_reasons: Sequence[str] = ()
    """The reasons of the holds, if they were counted."""
    without_code: Sequence[str] = ()
    """The workflows that have open runs of a version that is not loaded."""
    failing_schedules: Sequence[str] = ()
    certificates: PortCertificates = PortCertificates()
    workers: WorkerReport | None = None
    pools: Mapping[str, PoolUsage] = {}
    backup_failing_s: float = 0.0
    backup_error: str = ""
    backup_loss_age_s: float | None = None


def problems_of(facts: EngineFacts) -> tuple[Reason, ...]:
    """Return the problems of an engine, the most urgent first."""
    return tuple(_problems(facts))


def state_of(problems: Sequence[Reason], workers: WorkerReport | None) -> State:
    """Return the state of an engine. It is unavailable if a fault stops all its runs (AD-27)."""
    stopping = {ReasonCode.ENGINE_BLOCKED, ReasonCode.DISK_HUNG, ReasonCode.NO_WORKERS}
    if workers is not None and not workers.shards["held"]:
        stopping |= {ReasonCode.SHARDS_RESERVED, ReasonCode.SHARDS_UNOWNED}
    if any(one.code in stopping for one in problems):
        return State.UNAVAILABLE
    return State.DEGRADED if problems else State.HEALTHY


def remedy_of(reason: Reason) -> str:
    """Return what an operator should do about a problem. It ends with a command."""
    return reason.remedy or _REMEDIES[reason.code].format(name=reason.replica)


def deploy_problems(
    verdict: DeployVerdict | None, who: str, replica: str | None = None
) -> Iterator[Reason]:
    """Yield the problem of a replica or a worker that has not passed its deploy check."""
    if verdict is not None and verdict.rank is DeployRank.CHECKING:
        yield Reason(ReasonCode.DEPLOY_CHECK_RUNNING, f"{who} {verdict.outcome}", replica)
    elif verdict is not None and verdict.rank is DeployRank.FAILED:
        text = f"{who} {verdict.outcome}"
        yield Reason(ReasonCode.DEPLOY_CHECK_FAILED, text, replica, verdict.advice)


def _problems(facts: EngineFacts) -> Iterator[Reason]:
    if facts.is_blocked:
        yield Reason(ReasonCode.ENGINE_BLOCKED, "the primary's event loop does not answer")
    if facts.is_disk_hung:
        yield Reason(ReasonCode.DISK_HUNG, "disk hangs", remedy=_STANDALONE_HUNG_REMEDY)
    if facts.ignored_jump_us:
        text = f"clock jumped {lead_text(facts.ignored_jump_us)} ahead"
        yield Reason(ReasonCode.CLOCK_JUMPED, text)
    if facts.is_paused:
        yield Reason(ReasonCode.RESTORE_PAUSED, "paused after a restore")
    if facts.is_storage_full:
        yield Reason(ReasonCode.DISK_FULL, "disk nearly full", remedy=_STANDALONE_DISK_REMEDY)
    if facts.time_ahead_us > AHEAD_US_MAX:
        text = f"time {lead_text(facts.time_ahead_us)} ahead of the clocks"
        yield Reason(ReasonCode.TIME_AHEAD, text)
    if count := facts.stall_suspects:
        text = f"{count:,} {'run' if count == 1 else 'runs'} suspected of deposing primaries"
        yield Reason(ReasonCode.STEP_STALLS_PRIMARY, text)
    if facts.deadlocks:
        lines = [*(f"{cycle}." for cycle in facts.deadlocks), _REMEDIES[ReasonCode.QUEUE_DEADLOCK]]
        text = "runs wait for each other's slots"
        yield Reason(ReasonCode.QUEUE_DEADLOCK, text, remedy="\n".join(lines))
    if count := facts.held_runs:
        text = f"{count:,} {'run' if count == 1 else 'runs'} held"
        yield Reason(ReasonCode.RUNS_HELD, text, remedy=_held_remedy(facts))
    if facts.has_left_calls:
        text = "stored calls wait for a server"
        yield Reason(ReasonCode.STORED_CALLS_STUCK, text, remedy=_LEFT_CALLS_REMEDY)
    if names := facts.failing_schedules:
        subject = "schedule" if len(names) == 1 else "schedules"
        text = f"{subject} {_listed(names)} cannot start a run"
        yield Reason(ReasonCode.SCHEDULE_CANNOT_START, text)
    yield from pool_problems(facts.pools)
    yield from certificate_problems(facts.certificates.server, None)
    yield from web_certificate_problems(facts.certificates.web)
    if facts.workers is not None:
        yield from _worker_problems(facts.workers)
        yield from fleet_problems(facts.workers.fleets)
        yield from _unchecked_workers(facts.workers.workers)
        yield from application_problems(facts.workers.workers)
        yield from session_certificate_problems(facts.workers.certificates)
        if facts.workers.stranded:
            yield _stranded_problem(facts.workers.stranded)
    if facts.backup_failing_s >= BACKUP_FAILING_S:
        error = f"The backup's last error: {facts.backup_error}\n" if facts.backup_error else ""
        yield Reason(
            ReasonCode.BACKUP_FAILING,
            f"backup failing for {_period(facts.backup_failing_s)}",
            remedy=error + _REMEDIES[ReasonCode.BACKUP_FAILING],
        )
    if (age_s := facts.backup_loss_age_s) is not None and age_s < BACKUP_LOSS_SHOWN_S:
        yield Reason(ReasonCode.BACKUP_HISTORY_LOST, f"backup lost history {_period(age_s)} ago")


def _held_remedy(facts: EngineFacts) -> str:
    """Name the missing code and keys. A server knows a version unless all its runs are parked."""
    missing = [] if facts.workers is None else facts.workers.missing_code
    lines = [_missing_code_remedy(one) for one in missing[:NAMES_SHOWN]]
    named = {one.workflow for one in missing[:NAMES_SHOWN]}
    if others := [name for name in facts.without_code if name not in named]:
        lines.append(
            f"Open runs need a version of {_listed(others)} that is not loaded. Deploy it, or end"
            " all runs without code: fusee runs terminate --query \"held = 'no-code'\""
        )
    for_keys = [one for one in facts.held_reasons if one.partition(":")[0] == _KEY_MISSING]
    if for_keys:
        who = "the engine" if facts.workers is None else "every worker"
        lines.append(
            f"Runs are held as {_listed(for_keys)}. Add each missing key to the key file, and"
            f" restart {who}."
        )
    if not for_keys or len(for_keys) < len(facts.held_reasons):
        who = "the engine" if facts.workers is None else "a worker"
        lines.append(
            f"{'Other held' if for_keys else 'Held'} runs resume once {who} runs compatible code."
            " One that has crashed or hung its process also needs: fusee runs retry ID"
        )
    lines.append("To see which runs are held and why: fusee runs list --status held")
    return "\n".join(lines)


def _missing_code_remedy(code: MissingCode) -> str:
    subject = "1 run waits" if code.runs == 1 else f"{code.runs:,} runs wait"
    remedy = (
        "A worker has it, but has not got the shard. If that lasts, start a worker that has every"
        " version in use"
        if code.is_connected
        else "Start a worker that has it"
    )
    return f"{subject} for {code.workflow}@{code.version}. {remedy}: {_RUN_WORKER}"


def _worker_problems(report: WorkerReport) -> Iterator[Reason]:
    if not report.workers and report.key_refusal:
        yield Reason(
            ReasonCode.NO_WORKERS,
            "no worker: the last one was refused for its encryption key",
            remedy=f"The server refused {report.key_refusal}\nNo run makes progress without a"
            f" worker. Start one with the right key file: {_RUN_WORKER}",
        )
    elif not report.workers and report.expired_caller:
        yield Reason(
            ReasonCode.NO_WORKERS,
            "no worker: the server refuses an expired certificate",
            remedy=f"The caller at {report.expired_caller} has a certificate or an issuer that has"
            " expired or is not valid yet. No run makes progress without a worker.\nReplace the"
            " workers' certificate files in place, or correct a wrong clock; running workers then"
            " connect by themselves. To check the new files on their host: fusee config check",
        )
    elif not report.workers:
        yield Reason(ReasonCode.NO_WORKERS, "no worker")
    if report.lost:
        names = _listed([f"{one.name} at {one.address}" for one in report.lost])
        subject = "worker" if len(report.lost) == 1 else "workers"
        causes = "".join(f"{one.name}: {one.text}\n" for one in report.lost[:NAMES_SHOWN])
        yield Reason(
            ReasonCode.WORKER_LOST,
            f"{subject} {names} stopped answering",
            remedy=causes + _REMEDIES[ReasonCode.WORKER_LOST],
        )
    if not report.workers:
        return
    if count := report.shards["reserved"]:
        subject = "1 shard waits" if count == 1 else f"{count} shards wait"
        yield Reason(ReasonCode.SHARDS_RESERVED, f"{subject} for a lost worker")
    # A shard also has no owner for a moment in each move, which is no problem.
    has_taker = any(not one.is_leaving for one in report.workers)
    count = report.unowned if has_taker else report.shards["moving"] + report.shards["free"]
    if count:
        subject = "1 shard has" if count == 1 else f"{count} shards have"
        yield Reason(ReasonCode.SHARDS_UNOWNED, f"{subject} no owner")
    if (stuck := report.stuck_calls) is not None:
        subject = (
            "1 stored call keeps" if stuck.count == 1 else f"{stuck.count:,} stored calls keep"
        )
        cause = f"The call for {stuck.workflow_id!r} fails with {stuck.error}\n"
        remedy = cause + _REMEDIES[ReasonCode.STORED_CALLS_STUCK]
        yield Reason(ReasonCode.STORED_CALLS_STUCK, f"{subject} failing", remedy=remedy)


def _unchecked_workers(workers: Sequence[WorkerInfo]) -> Iterator[Reason]:
    """Yield one problem for each state. A rollout may have started many workers at once."""
    for rank in (DeployRank.FAILED, DeployRank.CHECKING):
        if found := [one for one in workers if rank_of(one.deploy_check) is rank]:
            more = f", like {len(found) - 1:,} more," if len(found) > 1 else ""
            yield from deploy_problems(found[0].deploy_check, f"worker {found[0].name}{more}")


def _stranded_problem(sessions: Sequence[StrandedSession]) -> Reason:
    names = _listed([f"{'worker' if one.is_worker else 'client'} {one.name}" for one in sessions])
    causes = "".join(
        f"{one.name} reaches {one.reached}: {one.failure or 'its URL lists no more'}\n"
        for one in sessions[:NAMES_SHOWN]
    )
    remedy = causes + _REMEDIES[ReasonCode.SERVERS_UNREACHED]
    return Reason(ReasonCode.SERVERS_UNREACHED, f"{names} cannot reach every server", remedy=remedy)


def _listed(names: Sequence[str]) -> str:
    more = f" and {len(names) - NAMES_SHOWN} more" if len(names) > NAMES_SHOWN else ""
    return ", ".join(names[:NAMES_SHOWN]) + more


def _period(seconds: float) -> str:
    return f"{seconds:.0f} s" if seconds < 120 else f"{seconds // 60:,.0f} min"
