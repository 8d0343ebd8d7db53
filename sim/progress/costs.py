"""Machines on which reading the disk and handling a message take time.

At the other levels both are free, so no amount of repeated work can overload a thread. Here the
thread that does the work runs nothing else for its duration, and what it sends leaves afterwards.
"""

from __future__ import annotations

from asyncio import _get_running_loop  # pyright: ignore[reportPrivateUsage]
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from fusee.sdk.registry import Registry
from fusee.testing.world.process_device import ProcessDevice
from sim.cluster.group import SimCluster
from sim.cluster.loops import ThreadLoop
from sim.cluster.machine import Machine
from sim.cluster.networked_process import NetworkedProcess
from sim.cluster.process import ReplicaProcess
from sim.server.deployment import Deployment
from sim.server.servers import GroupServerProcess, ServerMachine
from sim.server.workers import WorkerMachine, WorkerProcess

if TYPE_CHECKING:
    from collections.abc import Callable
    from contextvars import Context

    from fusee.testing.world.threads import SimBackgroundJob
    from sim.cluster.sockets import Network

MESSAGE_US: Final = 50
BYTES_PER_US: Final = 100


@dataclass(frozen=True, slots=True)
class Costs:
    """The speed of one machine."""

    read_us: int = 100
    write_us: int = 0
    """Added to the duration of each write."""
    cpu_factor: int = 1
    """How many times as long as usual a message takes."""


class CostlyLoop(ThreadLoop):
    """The loop of a thread that pays for its messages and its reads."""

    process: CostlyProcess

    def spend(self, time_us: int) -> None:
        """Let the callback that is running take this much longer."""
        self.paused_until_us = max(self.paused_until_us, self._scheduler.now_us) + time_us
        self._soon.extendleft(reversed(self.ready))
        self.ready.clear()

    def on_received(self, size_bytes: int) -> None:
        """Pay for a message."""
        self.spend(self.process.costs.cpu_factor * (MESSAGE_US + size_bytes // BYTES_PER_US))

    def busy_us(self) -> int:
        """Return how long the work that has begun still takes."""
        return max(0, self.paused_until_us - self._scheduler.now_us)

    def call_soon_threadsafe(  # type: ignore[override]
        self, callback: Callable[..., object], *args: Any, context: Context | None = None
    ) -> None:
        """Queue a callback. That of a background job waits for the job's reads."""
        post = partial(super().call_soon_threadsafe, callback, *args, context=context)
        if self.process.job_us:
            self._scheduler.after(self.process.job_us, post)
        else:
            post()


class CostlyDevice(ProcessDevice):
    """A disk that blocks only the thread that uses it."""

    _process: CostlyProcess

    def write_us(self) -> int:
        """Draw the duration of a write."""
        return super().write_us() + self._process.costs.write_us

    def write(self, file: str, offset: int, data: bytes | memoryview) -> None:
        """Write durably on the calling thread."""
        process, took_us = self._process, self.write_us()
        self.complete(self.begin(file, offset, data))
        process.spend(took_us)
        if process.costs.write_us and process._submitter is not None:
            # The clock stands still within a callback, so the submitter cannot measure this.
            now_ns = process.engine._environment.clock.monotonic_ns()
            process._submitter.mode.on_slow_inline_write(now_ns + 1000 * took_us)

    def read(self, file: str, offset: int, size: int) -> bytes:
        """Read on the calling thread."""
        self._process.spend(self._process.costs.read_us)
        return super().read(file, offset, size)


class CostlyProcess(NetworkedProcess):
    """A process with such loops and such a disk."""

    def __init__(self, *args: Any) -> None:
        self.job_us: int | None = None
        """How long the background job that is running has taken so far."""
        super().__init__(*args)
        self.device = CostlyDevice(self)

    @property
    def costs(self) -> Costs:
        """The present speed of its machine."""
        machine: Any = self.world
        costs: Costs = machine.costs
        return costs

    def spend(self, time_us: int) -> None:
        """Charge the thread that is running. A checker pays nothing."""
        if self.job_us is not None:
            self.job_us += time_us
        elif isinstance(loop := _get_running_loop(), CostlyLoop):
            loop.spend(time_us)

    def _thread_loop(
        self, kind: type[ThreadLoop], on_iterated: Callable[[], None], network: Network
    ) -> ThreadLoop:
        loop = super()._thread_loop(CostlyLoop, on_iterated, network)
        assert isinstance(loop, CostlyLoop)
        loop.process = self
        return loop

    def _start_short_job(self, work: Callable[[], None], name: str) -> SimBackgroundJob:
        def charged() -> None:
            self.job_us = self.costs.write_us if name == "fusee-store" else 0
            try:
                work()
            finally:
                self.job_us = None

        return super()._start_short_job(charged, name)


class _Replica(CostlyProcess, ReplicaProcess):
    """The process of a replica."""


class _Server(CostlyProcess, GroupServerProcess):
    """The process of a server."""


class _Worker(CostlyProcess, WorkerProcess):  # type: ignore[misc]
    """The process of a worker or a client."""


class _ReplicaMachine(Machine):
    costs = Costs()

    def _make_process(self, registry: Registry) -> _Replica:
        return _Replica(self, self.lives, registry)


class _ServerMachine(ServerMachine):
    costs = Costs()

    def _make_process(self, registry: Registry) -> _Server:
        return _Server(self, self.lives, Registry(()))


class _WorkerMachine(WorkerMachine):
    costs = Costs()

    def _make_process(self, registry: Registry) -> _Worker:
        return _Worker(self, self.lives, registry)


class CostlyGroup(SimCluster):
    """A group of replicas. Each machine has the attribute `costs`."""

    machine_class = _ReplicaMachine


class CostlyServers(Deployment):
    """A group of servers with workers. Each machine has the attribute `costs`."""

    machine_class = _ServerMachine
    worker_class = _WorkerMachine
