"""The interfaces through which `Runtime` uses an engine, a server and a worker alike.

A `Backend` owns what lies below the engine's core: the directory, the log, the node and the run
store. It exists before the core does. Once the core exists, the backend creates a `Controller`,
which decides when runs execute here and where calls go.
"""

from collections.abc import Callable, Sequence
from enum import Enum, auto
from typing import Protocol, runtime_checkable

lazy from fusee.api.requests import Caller
lazy from fusee.base.certificate_expiry import CertificateExpiry
lazy from fusee.base.errors import EngineStopped
lazy from fusee.base.measurements import Measurements
lazy from fusee.base.worker_report import WorkerReport
lazy from fusee.client.local import LocalDispatcher
lazy from fusee.engine.runs.run_table import RunTable
lazy from fusee.io.disk.directory import Directory
lazy from fusee.log.archive_hold import ArchiveHold
lazy from fusee.log.device import Device
lazy from fusee.replay.deploy_check import DeployCheck
lazy from fusee.replay.deploy_files import DeployFiles
lazy from fusee.runtime.engine_node import EngineNode
lazy from fusee.runtime.parts import EngineParts
lazy from fusee.runtime.service import Service
lazy from fusee.step_worker.renewer_process import Route
lazy from fusee.vr.status import NodeStatus

type GetDeployFiles = Callable[[], DeployFiles]
"""Reads the files at its first call. Most standalone engines never need them."""


class BackendKind(Enum):
    """What an open engine is."""

    ENGINE = auto()
    """It has the data and runs the workflows, alone or as a replica."""
    SERVER = auto()
    """It has the data, alone or as a replica, and its workers run the workflows."""
    WORKER = auto()
    """It runs workflows, and its server has the data."""
    CLIENT = auto()
    """It only sends calls to a server."""

    @property
    def runs_workflows(self) -> bool:
        """Whether it has workflow code. Otherwise the worker that gets a start checks it."""
        return self in (BackendKind.ENGINE, BackendKind.WORKER)

    @property
    def uses_server(self) -> bool:
        """Whether a server has its data."""
        return self in (BackendKind.WORKER, BackendKind.CLIENT)


class Backend(Protocol):
    """The parts of an open engine below its core."""

    @property
    def kind(self) -> BackendKind:
        """What this engine is."""
        ...

    @property
    def node(self) -> EngineNode:
        """The commit log to which the core appends."""
        ...

    @property
    def archive_hold(self) -> ArchiveHold:
        """Keeps the log from being trimmed past what is archived."""
        ...

    @property
    def routes(self) -> Sequence[Route]:
        """How a renewer reaches the broker (RP-31). Empty if that is always in this process."""
        ...

    table: RunTable
    """The recovered runs."""
    seal_delay_s: float
    """How long the log must be idle before its last batch is sealed."""
    reports: tuple[str, ...]
    """Warnings from recovery, which the runtime logs."""
    directory: Directory | None
    """The locked data directory; None in memory and in the simulator."""
    device: Device | None
    yield_gil: Callable[[], None] | None
    """Lets a busy writer thread run; the pump calls it after each turn. None without one."""

    async def check_deploy(self, check: DeployCheck | None, files: GetDeployFiles) -> None:
        """Raise `DirectoryRefused` if a failed deploy check must keep this engine from opening.

        The core does not exist yet. A replica and a worker open, and check in a service.
        """
        ...

    def create_controller(self, parts: EngineParts) -> Controller:
        """Return the controller of an engine whose core, step runner and pump exist."""
        ...

    def create_services(self, parts: EngineParts, local: LocalDispatcher) -> list[Service]:
        """Return the services that this backend needs, in the order in which they start."""
        ...

    def start(self, parts: EngineParts) -> None:
        """Begin to report commits to the runtime. Called after the services have started."""
        ...

    def measure(self, measurements: Measurements) -> None:
        """Record metrics of the log and the connections from now on."""
        ...

    def is_disk_hung(self) -> bool:
        """Return whether a write to the log has not returned for seconds. Thread-safe."""
        ...

    def is_drained(self) -> bool:
        """Return whether this is a replica that an operator has drained. Thread-safe."""
        ...

    def status(self) -> NodeStatus | None:
        """Return the replica's status in its group, or None if standalone. Thread-safe."""
        ...

    def note_failure(self, cause: BaseException | None) -> None:
        """The log has stopped: keep later engines from trusting state that may be wrong."""
        ...

    def release(self) -> None:
        """Close the device and unlock the directory, unless a write is still hanging."""
        ...


@runtime_checkable
class WorkerHost(Protocol):
    """The backend of a server. It keeps its format level until an operator raises it."""

    def worker_code(self) -> list[tuple[str, str]]:
        """Return the workflow versions that the connected workers have, sorted."""
        ...

    def report_workers(self) -> WorkerReport | None:
        """Return a snapshot that other threads may read; None unless this is the primary."""
        ...

    def own_certificate(self) -> CertificateExpiry | None:
        """Any thread: judge the certificate that workers are shown, unless it is the replica's."""
        ...

    def finalize_upgrade(self) -> None:
        """Commit the newest format level. Raises `UpgradeRequired` if that is not possible now."""
        ...


class Controller(Protocol):
    """Decides when an engine executes runs and calls. Each backend has its own.

    Use it on the application's loop. Other threads may read `leads` and `folded_op`.
    """

    local: LocalDispatcher
    """Executes requests on this engine."""

    @property
    def router(self) -> Caller:
        """Takes each request to the engine that executes it."""
        ...

    @property
    def leads(self) -> bool:
        """Whether this engine executes runs: it is standalone, or the primary."""
        ...

    @property
    def folded_op(self) -> int:
        """The last committed batch that the run table reflects, if this engine does not lead."""
        ...

    def after_iteration(self) -> None:
        """Do the work that follows each iteration of the pump."""
        ...

    async def drain(self, drain_s: float) -> None:
        """Wait up to `drain_s` for the running step functions, because the engine is closing."""
        ...

    async def send_outcomes(self, timeout_s: float) -> None:
        """After the drain, wait until other engines have committed the outcomes that they need."""
        ...

    def stop(self, error: EngineStopped) -> None:
        """Fail every waiting call with `error`."""
        ...
