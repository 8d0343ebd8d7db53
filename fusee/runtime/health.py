"""Collect an engine's `Vitals` for health probes, from before it opens until after it closes.

Each health endpoint has its own `HealthMonitor` on its own thread. A monitor only reads what the
engine and the node publish.
"""

from collections.abc import Callable

from msgspec.structs import replace

from fusee.admin.health.checks import ApplyLagTracker, Certificate, EngineStage, Vitals
from fusee.io.host.loop_probe import LoopProbe
from fusee.vr.status import Condition, NodeStatus
lazy from fusee.base.clock import Clock
lazy from fusee.io.host.wakeup import Wake
lazy from fusee.io.net.tls import Tls
lazy from fusee.runtime.backends.interface import Controller
lazy from fusee.runtime.backends.standalone import OpenProgress
lazy from fusee.runtime.lifecycle import Runtime


class HealthMonitor:
    """Reads the vitals of one engine for one endpoint. Use it from a single thread."""

    def __init__(
        self,
        opening: OpenProgress,
        runtime: Callable[[], Runtime | None],
        clock: Clock,
        wake: Wake | None,
    ) -> None:
        """`wake` reaches the application's loop; pass None if the monitor runs on that loop."""
        self._opening = opening
        self._runtime = runtime
        self._clock = clock
        self._probe = LoopProbe(wake, clock) if wake is not None else None
        self._apply_lag = ApplyLagTracker()

    def read_vitals(self) -> Vitals:
        """Return the engine's current vitals."""
        opening = self._opening
        cluster, tls = opening.cluster, opening.tls
        vitals = Vitals(
            stage=EngineStage.BLANK if opening.is_blank else EngineStage.OPENING,
            replica=None if cluster is None else cluster.me,
            cluster=None if cluster is None else cluster.name,
            group_id=opening.group_id.hex(),
            certificate=None if tls is None else _certificate_of(tls, self._clock),
            stopped=opening.failure,
            server_trouble=None if opening.server_trouble is None else opening.server_trouble(),
            loop_silent_ms=self._probe.poll() if self._probe is not None else 0.0,
        )
        runtime = self._runtime()
        verdict = None if runtime is None else runtime.deploy_verdict
        if verdict is not None:
            verdict = replace(verdict, failed_runs=(), faults=())
            vitals = replace(vitals, deploy_check=verdict)
        if runtime is None or not runtime.was_opened:
            return vitals
        backend, controller = runtime.backend, runtime.controller
        status, shards = backend.status(), runtime.core.shards
        if status is not None and status.deploy_check is not None:
            status = replace(status, deploy_check=verdict)
        return replace(
            vitals,
            stage=EngineStage.CLOSING if runtime.core.closing else EngineStage.OPEN,
            stopped=_why_stopped(runtime, status),
            status=status,
            port_certificates=runtime.port_certificates(),
            measurements=runtime.measurements,
            archive=runtime.archive_measurements,
            is_paused=runtime.core.is_paused,
            time_ahead_us=backend.node.ahead_us(),
            ignored_jump_us=backend.node.ignored_jump_us(),
            is_storage_full=runtime.core.storage_full,
            is_disk_hung=backend.is_disk_hung(),
            leads=controller.leads,
            build=runtime.core.build,
            has_runs=controller.leads if shards is None else bool(shards),
            has_quorum=backend.node.may_act_until_ns > self._clock.monotonic_ns(),
            lag_ms=0.0 if status is None else self._lag_ms(status, controller),
        )

    def _lag_ms(self, status: NodeStatus, controller: Controller) -> float | None:
        committed_op = status.commit_op if status.is_leading else status.told_op
        # A primary has produced every committed batch, so it is never behind.
        taken_op = status.commit_op if controller.leads else controller.folded_op
        return self._apply_lag.sample(taken_op, committed_op, self._clock.monotonic_ns())


def _certificate_of(tls: Tls, clock: Clock) -> Certificate:
    expiry = tls.expiry(clock.wall_us() / 1e6)
    return Certificate(tls.expires_at_s, dict(tls.reloads), tls.is_rejected, expiry)


def _why_stopped(runtime: Runtime, status: NodeStatus | None) -> str:
    """Also ask the node, because the loop on which the engine learns of a stop may be hanging."""
    if runtime.stopped is not None:
        return repr(runtime.stopped)
    if status is None or status.condition is not Condition.STOPPED or runtime.core.closing:
        return ""
    return status.stopped
