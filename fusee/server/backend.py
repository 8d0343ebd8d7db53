"""Turn the backend of an engine into the backend of a server.

The directory, the log, the node, the run store and their services stay as they are. Only the
controller differs, so a directory can be opened in either way.
"""

from collections.abc import Sequence
from functools import partial

from fusee.base.errors import UpgradeRequired
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.worker_report import WorkerInfo, WorkerReport
from fusee.record.schedules import SCHEDULE_WORKFLOW
from fusee.runtime.backends.interface import BackendKind, Controller, GetDeployFiles
from fusee.runtime.backends.standalone import StandaloneBackend
from fusee.server.controllers import GroupServerController, StandaloneServerController
from fusee.server.coordinator import Coordinator
lazy from fusee.base.certificate_expiry import CertificateExpiry
lazy from fusee.base.clock import Clock
lazy from fusee.client.local import LocalDispatcher
lazy from fusee.io.net.tls import Tls
lazy from fusee.log.archive_hold import ArchiveHold
lazy from fusee.replay.deploy_check import DeployCheck
lazy from fusee.runtime.backends.replicated import ReplicatedBackend
lazy from fusee.runtime.engine_node import EngineNode
lazy from fusee.runtime.parts import EngineParts
lazy from fusee.runtime.service import Service
lazy from fusee.runtime.store_sync.startup import OpenedStore
lazy from fusee.server.leases import LeaseTiming
lazy from fusee.server.session import Session


class ServerBackend:
    """The `Backend` of a server. Once it has started, transports connect to `coordinator`."""

    kind = BackendKind.SERVER
    coordinator: Coordinator
    _clock: Clock

    def __init__(
        self,
        inner: StandaloneBackend | ReplicatedBackend,
        timing: LeaseTiming,
        services: Sequence[Service] = (),
        tls: Tls | None = None,
    ) -> None:
        """`services` start after those of `inner`. The status reports the expiry of `tls`."""
        self._tls = tls
        self.inner = inner
        self._timing = timing
        self._services = services
        self.table = inner.table
        self.seal_delay_s = inner.seal_delay_s
        self.routes = inner.routes
        self.reports = inner.reports
        level = inner.node.format_level
        if isinstance(inner, StandaloneBackend) and level < NEWEST_LEVEL:
            self.reports += (
                f"the server stays at format level {level}, so that older workers and clients keep"
                f" working, and what needs level {NEWEST_LEVEL} is off. When all of them run this"
                " release, run `fusee cluster upgrade --finalize`",
            )
        self.directory = inner.directory
        self.device = inner.device
        self.yield_gil = inner.yield_gil
        self.measure = inner.measure
        self.is_disk_hung = inner.is_disk_hung
        self.is_drained = inner.is_drained
        self.status = inner.status
        self.note_failure = inner.note_failure
        self.release = inner.release

    @property
    def node(self) -> EngineNode:
        """See `Backend.node`."""
        return self.inner.node

    @property
    def archive_hold(self) -> ArchiveHold:
        """See `Backend.archive_hold`."""
        return self.inner.archive_hold

    @property
    def _stored(self) -> OpenedStore:
        assert self.inner.stored is not None, "a server has a run store"
        return self.inner.stored

    async def check_deploy(self, check: DeployCheck | None, files: GetDeployFiles) -> None:
        """Do nothing: only the workers have code to check."""

    def create_controller(self, parts: EngineParts) -> Controller:
        """See `Backend.create_controller`."""
        group_id, inner = self._stored.index.state.group_id, self.inner
        set_level = inner.set_format_level if isinstance(inner, StandaloneBackend) else None
        self.coordinator = Coordinator(
            parts, self._timing, group_id, set_level, self._count_servers
        )
        self._clock = parts.environment.clock
        controller: Controller
        if isinstance(inner, StandaloneBackend):
            controller = StandaloneServerController(parts, self.coordinator)
        else:
            make = partial(GroupServerController, self.coordinator)
            controller = inner.create_controller(parts, make)
            inner.thread.engine_monitor.has_workers = self.coordinator.has_workers
        self.coordinator.bind(controller.local)
        return controller

    def _count_servers(self) -> int:
        status = self.status()
        return 1 if status is None else 1 + sum(peer.is_connected for peer in status.peers)

    def create_services(self, parts: EngineParts, local: LocalDispatcher) -> list[Service]:
        """See `Backend.create_services`."""
        return [*self.inner.create_services(parts, local), *self._services]

    def start(self, parts: EngineParts) -> None:
        """Take workers: at once if standalone, and otherwise when this server is the primary."""
        if isinstance(self.inner, StandaloneBackend):
            self.inner.attach(parts)
            self.coordinator.begin_reign(self._stored.recovery, None)
        else:
            self.inner.start(parts)

    def worker_code(self) -> list[tuple[str, str]]:
        """See `WorkerHost.worker_code`."""
        reign = self.coordinator.reign
        return [] if reign is None else reign.worker_code

    def report_workers(self) -> WorkerReport | None:
        """See `WorkerHost.report_workers`."""
        coordinator = self.coordinator
        if coordinator.reign is None:
            return None
        leases = coordinator.reign.leases
        fleets = coordinator.reign.backlog.report()
        now_ns = self._clock.monotonic_ns()
        workers = sorted(
            leases.workers.values(), key=lambda session: (len(session.name), session.name)
        )
        return WorkerReport(
            [_info_of(session, now_ns, has_fleets=bool(fleets)) for session in workers],
            sum(not session.takes_shards for session in coordinator.sessions.values()),
            leases.count_states(leases.in_use()),
            coordinator.timing.lease_ns // 1_000_000,
            dict(coordinator.refused),
            coordinator.older_sessions(),
            missing_code=coordinator.reign.missing_code(),
            lost=coordinator.reign.outages.lost_workers(),
            unowned=coordinator.reign.outages.unowned_count(),
            key_refusal=coordinator.reign.outages.key_refusal,
            stored_calls=coordinator.reign.stored.count,
            refused_calls=coordinator.reign.stored.refused_count,
            certificates=coordinator.reign.checks.troubled(),
            expired_caller=coordinator.reign.outages.expired_caller(),
            stuck_calls=coordinator.reign.stored.stuck(),
            stranded=coordinator.reign.checks.stranded(),
            fleets=fleets,
        )

    def own_certificate(self) -> CertificateExpiry | None:
        """See `WorkerHost.own_certificate`."""
        return None if self._tls is None else self._tls.expiry(self._clock.wall_us() / 1e6)

    def finalize_upgrade(self) -> None:
        """See `WorkerHost.finalize_upgrade`."""
        if not isinstance(self.inner, StandaloneBackend):
            raise UpgradeRequired("this server is a replica, and only its group commits a level")
        self.coordinator.raise_level()


def _info_of(session: Session, now_ns: int, *, has_fleets: bool) -> WorkerInfo:
    return WorkerInfo(
        session.name,
        session.peer.address,
        session.version,
        [code for code in session.workflows if code[0] != SCHEDULE_WORKFLOW],
        dict(sorted(session.leases.items())),
        session.is_leaving,
        (now_ns - session.heard_ns) // 1_000_000,
        deploy_check=session.deploy_check,
        build=session.build,
        application=session.application,
        fleet=session.fleet.name if has_fleets else "",
    )
