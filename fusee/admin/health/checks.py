"""The health checks of a replica, for load balancers, orchestrators and operators. Does no I/O.

A check maps `Vitals` to an empty string or a description of the problem. A probe is a set of
checks. A failed probe gets the process restarted or its traffic withdrawn, so each probe includes
only the checks whose problems that action can fix (HC-1 to HC-5, docs/internals/operators.md).
"""

from collections import deque
from collections.abc import Callable
from enum import StrEnum

import msgspec

from fusee.base.certificate_expiry import CertificateExpiry, PortCertificates
from fusee.base.deploy_verdict import DeployVerdict
from fusee.base.limits import LAG_SAMPLES_MAX
from fusee.base.measurements import ArchiveMeasurements, Measurements
from fusee.vr.status import Condition, NodeStatus

LOOP_SILENT_MS_MAX = 5_000.0
"""The liveness probe fails if the application's event loop is unresponsive for longer."""
LAG_MS_MAX = 5_000.0
"""The default for the greatest lag at which a replica is still ready."""
MS = 1_000_000


class EngineStage(StrEnum):
    """The lifecycle stage of an engine. The values appear in JSON."""

    OPENING = "opening"
    BLANK = "blank"
    """The directory belongs to no group yet, and the replica waits to join one."""
    OPEN = "open"
    CLOSING = "closing"
    """The engine accepts no new work, or is already closed."""


class Certificate(msgspec.Struct, frozen=True):
    """The certificate that a replica currently presents to its peers."""

    expires_at_s: float
    """Unix time."""
    reloads: dict[str, int]
    """The number of reloads, by result: "ok" or "rejected"."""
    is_rejected: bool = False
    """The certificate files that are now on disk were rejected."""
    expiry: CertificateExpiry | None = None


class Vitals(msgspec.Struct, frozen=True, kw_only=True):
    """A snapshot of the state of one engine and its replica."""

    stage: EngineStage
    replica: str | None = None
    """The replica's name; None for a standalone engine."""
    cluster: str | None = None
    """The cluster's name."""
    group_id: str = ""
    """In hexadecimal, once it belongs to a group."""
    certificate: Certificate | None = None
    port_certificates: PortCertificates = PortCertificates()
    stopped: str = ""
    """Why the engine has stopped permanently; empty while it runs."""
    loop_silent_ms: float = 0.0
    """How long the application's event loop has been unresponsive."""
    status: NodeStatus | None = None
    """None for a standalone engine, and before the engine is open."""
    leads: bool = False
    """The engine executes calls itself instead of forwarding them."""
    has_quorum: bool = False
    """The replica is the primary and has current proof of a quorum (GN-4)."""
    lag_ms: float | None = None
    """The age of the oldest commit that the engine has not applied; None until it catches up."""
    refused: dict[str, int] = {}
    """The connections that the health port has refused, by reason. Only that port sets it."""
    measurements: Measurements | None = None
    """The live counters of an open engine. Only the metrics page shows them."""
    archive: ArchiveMeasurements | None = None
    """The state of the backup, if there is one. Only the metrics page shows it."""
    is_paused: bool = False
    """The engine was restored from a backup, and waits for an operator to resume it."""
    time_ahead_us: int = 0
    """How far the engine's time is ahead of its clocks. Only a primary knows that."""
    ignored_jump_us: int = 0
    """The size of a jump of the clocks that the engine does not follow yet."""
    is_storage_full: bool = False
    """The engine refuses starts for lack of disk space."""
    is_disk_hung: bool = False
    """Whether a write to its log has not returned for seconds."""
    server_trouble: str | None = None
    """Why a worker or client has no session with its server, or ""; None for other engines."""
    build: str | None = None
    """The build of the application, or None if it is unknown."""
    deploy_check: DeployVerdict | None = None
    """None without the setting. It names no run, because the health port asks for no login."""
    has_runs: bool = False
    """The engine executes runs: it leads, or is a worker that has shards."""


class Check(StrEnum):
    """The name of a health check. The names appear in URLs and JSON: never rename one."""

    LOOP = "loop"
    ENGINE = "engine"
    STARTUP = "startup"
    FOUNDED = "founded"
    SERVING = "serving"
    VIEW = "view"
    CONTACT = "contact"
    LAG = "lag"
    STORAGE = "storage"
    DEPLOY = "deploy"
    VERDICT = "verdict"
    PRIMARY = "primary"
    BACKUP = "backup"


class ProbeOptions(msgspec.Struct, frozen=True):
    """The query parameters of a probe."""

    exclude: frozenset[str] = frozenset()
    """The checks to ignore."""
    lag_ms_max: float = LAG_MS_MAX
    view: int | None = None
    """The view in which the replica is expected to be the primary."""


class CheckResult(msgspec.Struct, frozen=True):
    """The result of one check."""

    check: Check
    trouble: str
    """A description of the problem; empty if the check passed."""
    is_excluded: bool = False

    @property
    def is_ok(self) -> bool:
        """Whether the check passed or is excluded."""
        return self.is_excluded or not self.trouble


_ALIVE = (Check.LOOP, Check.ENGINE)
_READY = (
    *_ALIVE,
    Check.STARTUP,
    Check.FOUNDED,
    Check.SERVING,
    Check.VIEW,
    Check.CONTACT,
    Check.LAG,
    Check.STORAGE,
    Check.DEPLOY,
)
PROBES: dict[str, tuple[Check, ...]] = {
    "livez": _ALIVE,
    "startupz": (Check.STARTUP,),
    "readyz": _READY,
    "deployz": (Check.ENGINE, Check.VERDICT),
    "primary": (*_ALIVE, Check.SERVING, Check.PRIMARY),
    "backup": (*_READY, Check.BACKUP),
}
"""The checks of each probe."""


def examine(
    checks: tuple[Check, ...], vitals: Vitals, asked: ProbeOptions
) -> tuple[CheckResult, ...]:
    """Run the checks, and return their results in order."""
    return tuple(
        CheckResult(check, _CHECKS[check](vitals, asked), check in asked.exclude)
        for check in checks
    )


def passes(probe: str, vitals: Vitals, asked: ProbeOptions) -> bool:
    """Whether a probe passes."""
    return all(found.is_ok for found in examine(PROBES[probe], vitals, asked))


def holds(check: Check, vitals: Vitals) -> bool:
    """Whether one check passes."""
    return not _CHECKS[check](vitals, ProbeOptions())


# ---------------------------------------------------------------- the checks


def _loop(vitals: Vitals, asked: ProbeOptions) -> str:
    if vitals.loop_silent_ms <= LOOP_SILENT_MS_MAX:
        return ""
    return f"the application's event loop has not answered for {vitals.loop_silent_ms / 1000:.1f} s"


def _engine(vitals: Vitals, asked: ProbeOptions) -> str:
    return vitals.stopped and f"stopped, and the process must be restarted: {vitals.stopped}"


def _startup(vitals: Vitals, asked: ProbeOptions) -> str:
    # A blank replica has no log to read, and restarting it would not create its group (HC-2).
    return "the log is being read" if vitals.stage is EngineStage.OPENING else ""


def _founded(vitals: Vitals, asked: ProbeOptions) -> str:
    if vitals.stage is not EngineStage.BLANK:
        return ""
    return (
        "belongs to no group yet: run fusee cluster init once all replicas of a new group are"
        " running, or fusee cluster replace if this member has lost its disk"
    )


def _serving(vitals: Vitals, asked: ProbeOptions) -> str:
    if vitals.stage is EngineStage.CLOSING:
        return "is closing, and accepts no new work"
    status = vitals.status
    # A drained replica stays primary if no other can take over (GN-8). It must then keep getting
    # traffic, because the load balancer may have no other target.
    if status is not None and status.is_drained and not status.is_leading:
        return "is drained, about to be stopped"
    return ""


def _view(vitals: Vitals, asked: ProbeOptions) -> str:
    status = vitals.status
    if status is None:
        return _not_open(vitals)
    if status.condition is Condition.NORMAL:
        return ""
    return f"the replica is {status.condition} in view {status.view}"


def _contact(vitals: Vitals, asked: ProbeOptions) -> str:
    """Check how recently the primary was heard from, not merely that one is known (HC-3)."""
    status = vitals.status
    if status is None:
        return _not_open(vitals) or vitals.server_trouble or ""
    if status.primary == status.slot:
        return "" if vitals.has_quorum else "is the primary, but has no proof of a quorum"
    heard_ms = status.primary_heard_ms
    if heard_ms is None:
        return "has not heard from a primary yet"
    if heard_ms <= status.silence_ms:
        return ""
    return f"last heard from its primary {heard_ms:,.0f} ms ago ({status.silence_ms:,.0f} allowed)"


def _lag(vitals: Vitals, asked: ProbeOptions) -> str:
    if vitals.status is None:
        return _not_open(vitals)
    if vitals.lag_ms is None:
        return "has not caught up with the group since it started"
    if vitals.lag_ms <= asked.lag_ms_max:
        return ""
    return f"{vitals.lag_ms:,.0f} ms behind the group ({asked.lag_ms_max:,.0f} allowed)"


def _storage(vitals: Vitals, asked: ProbeOptions) -> str:
    """Fail a replica that cannot keep writing, so that a rolling update waits for it (AD-11).

    A standalone engine passes: no other engine could take the calls that its open runs wait for.
    """
    status = vitals.status
    if status is not None and status.is_full:
        return "its disk has no room for new work"
    if status is not None and status.is_store_stuck:
        return "its run store cannot be written"
    if status is not None and status.is_disk_hung:
        return "a write to its disk has not returned"
    return ""


def _deploy(vitals: Vitals, asked: ProbeOptions) -> str:
    """Pass one that serves because no other can: it must keep getting traffic (DC-8)."""
    verdict = vitals.deploy_check
    return verdict.outcome if verdict and verdict.rank and not vitals.has_runs else ""


def _verdict(vitals: Vitals, asked: ProbeOptions) -> str:
    verdict = vitals.deploy_check
    return verdict.outcome if verdict and verdict.rank else _not_open(vitals)


def _primary(vitals: Vitals, asked: ProbeOptions) -> str:
    """Require current proof of a quorum, since a deposed primary may not have noticed (HC-4)."""
    status = vitals.status
    if status is None:
        return _not_open(vitals) or vitals.server_trouble or ""
    # Test every field: the node keeps running while the fields of `NodeStatus` are read.
    is_its_own = status.primary == status.slot and status.condition is Condition.NORMAL
    if not (is_its_own and status.is_leading):
        return f"is not the primary in view {status.view}"
    if status.is_abdicated or not vitals.has_quorum:
        return f"was the primary in view {status.view}, but has no proof of a quorum"
    if not vitals.leads:
        return f"is the primary in view {status.view}, but does not accept calls yet"
    if asked.view is not None and asked.view != status.view:
        return f"is the primary in view {status.view}, not {asked.view}"
    return ""


def _backup(vitals: Vitals, asked: ProbeOptions) -> str:
    status = vitals.status
    if status is None:
        return _not_open(vitals) or "is a standalone engine, so it cannot be a backup"
    if status.condition is Condition.NORMAL and status.primary != status.slot:
        return ""
    return f"is not a backup in view {status.view}"


def _not_open(vitals: Vitals) -> str:
    """Return the result without a node status: a standalone engine passes once it is open."""
    return "not open yet" if vitals.stage in (EngineStage.OPENING, EngineStage.BLANK) else ""


_CHECKS: dict[Check, Callable[[Vitals, ProbeOptions], str]] = {
    Check.LOOP: _loop,
    Check.ENGINE: _engine,
    Check.STARTUP: _startup,
    Check.FOUNDED: _founded,
    Check.SERVING: _serving,
    Check.VIEW: _view,
    Check.CONTACT: _contact,
    Check.LAG: _lag,
    Check.STORAGE: _storage,
    Check.DEPLOY: _deploy,
    Check.VERDICT: _verdict,
    Check.PRIMARY: _primary,
    Check.BACKUP: _backup,
}


class ApplyLagTracker:
    """Measures how long an engine trails its group's commits, using only the local clock.

    Each sample records the commit position and the time. The lag is the age of the oldest sample
    that the engine has not applied. For example, with op 90 committed at 0 s and op 95 at 1 s, an
    engine that is still at op 90 at 4 s has a lag of 3 s.

    The timestamps in the log would not work. They come from another machine, and after an idle hour
    a replica that is one batch behind would seem to lag by an hour.
    """

    def __init__(self) -> None:
        self._marks: deque[tuple[int, int]] = deque()
        self._has_caught_up = False

    def sample(self, taken_op: int, committed_op: int | None, now_ns: int) -> float | None:
        """Take a sample and return the lag in ms, or None until the engine has caught up once.

        `committed_op` is None while the commit position is unknown. The lag is never overestimated,
        and is underestimated by at most the time between two samples.
        """
        marks = self._marks
        while marks and marks[0][0] <= taken_op:
            marks.popleft()
            self._has_caught_up = True
        if committed_op is not None:
            if committed_op <= taken_op:
                self._has_caught_up = True
            elif len(marks) < LAG_SAMPLES_MAX and (not marks or marks[-1][0] < committed_op):
                marks.append((committed_op, now_ns))
        if not self._has_caught_up:
            return None
        return (now_ns - marks[0][1]) / MS if marks else 0.0
