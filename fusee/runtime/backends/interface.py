"""The interfaces through which `Runtime` uses a standalone engine and a replica alike.

A `Backend` owns what lies below the engine's core: the directory, the log, the node and the run
store. It exists before the core does. Once the core exists, the backend creates a `Controller`,
which decides when runs execute here and where calls go.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from fusee.engine.commit_log import CommitLog

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from fusee.api.requests import Caller
    from fusee.base.errors import EngineStopped
    from fusee.base.ids import OpNumber, Ticket
    from fusee.base.measurements import Measurements
    from fusee.client.local import LocalDispatcher
    from fusee.engine.commit_log import Stopped
    from fusee.engine.run_table import RunTable
    from fusee.io.disk.directory import Directory
    from fusee.log.batch import Batch
    from fusee.log.device import Device
    from fusee.runtime.lifecycle import Runtime
    from fusee.runtime.service import Service
    from fusee.vr.status import NodeStatus


class Backend(Protocol):
    """The parts of an open engine below its core: `StandaloneBackend` or `ReplicatedBackend`."""

    @property
    def node(self) -> EngineNode:
        """The commit log to which the core appends."""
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

    def create_controller(self, runtime: Runtime) -> Controller:
        """Return the controller of a runtime whose core, step runner and pump exist."""
        ...

    def create_services(self, runtime: Runtime) -> list[Service]:
        """Return the services that this backend needs, in the order in which they start."""
        ...

    def start(self, runtime: Runtime) -> None:
        """Begin to report commits to the runtime. Called after the services have started."""
        ...

    def measure(self, measurements: Measurements) -> None:
        """Record metrics of the log and the connections from now on."""
        ...

    def status(self) -> NodeStatus | None:
        """Return the replica's status in its group, or None if standalone. Thread-safe."""
        ...

    def distrust(self, cause: BaseException | None) -> None:
        """The log has stopped: keep later engines from trusting state that may be wrong."""
        ...

    def release(self) -> None:
        """Close the device and unlock the directory, unless a write is still hanging."""
        ...


class Controller(Protocol):
    """Decides when an engine executes runs and calls: `StandaloneController` or `RoleController`.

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

    def stop(self, error: EngineStopped) -> None:
        """Fail every waiting call with `error`."""
        ...


class EngineNode(CommitLog, Protocol):
    """A commit log with its owner's duties. Lives on the application's loop."""

    @property
    def stopped(self) -> Stopped | None:
        """Why nothing will ever commit here again; None while it may."""
        ...

    @property
    def batches_written(self) -> int:
        """Grows with each flush."""
        ...

    @property
    def bytes_flushed(self) -> int:
        """How many bytes all flushes have carried."""
        ...

    @property
    def is_instant(self) -> bool:
        """Whether a flush completes at once and costs nothing."""
        ...

    @property
    def busy(self) -> bool:
        """Whether something is on its way that wants the GIL."""
        ...

    @property
    def can_flush(self) -> bool:
        """Whether `flush` would do something now."""
        ...

    @property
    def uncommitted(self) -> bool:
        """Whether something appended is not committed yet."""
        ...

    @property
    def needs_seal(self) -> bool:
        """Whether the last batch, written or in flight, has no witness yet (S-7)."""
        ...

    def listen(
        self,
        on_commit: Callable[[Ticket], None],
        on_room: Callable[[], None],
        on_stop: Callable[[Stopped], None],
    ) -> None:
        """Say who hears of commits, of room for more, and of the end."""
        ...

    def read(self, from_op: OpNumber, bytes_max: int) -> Sequence[Batch]:
        """Return committed batches from an op on, at least one if there is one in memory."""
        ...

    def slow(self, is_slowed: bool) -> None:
        """Let new work wait, or no more."""
        ...

    def flush(self) -> bool:
        """Send on what was appended; return whether there was anything to send and room for it."""
        ...

    def mark(self) -> bool:
        """Have the log marked, by which the run store deletes old runs (RS-9).

        False where that cannot be now: a write is in flight, or another replica leads.
        """
        ...

    def seal_if_idle(self) -> bool:
        """Write a seal when the last batch has no witness yet; return whether it did."""
        ...

    def stop(self, reason: BaseException | None) -> None:
        """Nothing will ever commit here again."""
        ...
