"""The machines and processes of the servers: those of the cluster level, with a server's backend.

The real listener accepts the workers, on the application's loop and the workers' network.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, cast

from fusee.io.wal.files import NewGroup, format_directory
from fusee.runtime.shared_settings import settings_of_server
from fusee.sdk.registry import Registry
from fusee.server.backend import ServerBackend
from fusee.server.listener import WorkerListener
from fusee.server.session import Peer
from fusee.testing.world.device import SimDevice
from fusee.testing.world.scheduler import START_US
from sim.cluster.loops import ThreadLoop
from sim.cluster.machine import Machine
from sim.cluster.networked_process import NetworkedProcess
from sim.cluster.process import ReplicaProcess
from sim.cluster.sockets import PORT, host_of
from sim.protocol.disk import GROUP

if TYPE_CHECKING:
    import asyncio

    from fusee.base.clock import Clock
    from fusee.base.replica_settings import ReplicaSettings
    from fusee.io.host.wakeup import Wake
    from fusee.server.coordinator import Coordinator
    from fusee.server.leases import LeaseTiming
    from fusee.testing.world.process import Process
    from sim.server.sockets import StreamSocket, WorkerNetwork


class SimListener(WorkerListener):
    """The real listener. The simulated network says which peers are local."""

    def __init__(self, process: ServerProcess) -> None:
        super().__init__(lambda: process.coordinator, None, is_shared=False)
        self._network = process.world.worker_network

    def peer_of(self, transport: asyncio.Transport) -> Peer:
        """Identify a worker by its machine."""
        slot = cast("StreamSocket", transport).to
        return Peer(host_of(slot), slot in self._network.local_slots)


class ServerProcess(NetworkedProcess):
    """What a standalone server and a server of a group have in common."""

    world: ServerMachine

    @property
    def coordinator(self) -> Coordinator | None:
        """The server's sessions; None until it has opened."""
        if not self.has_opened:
            return None
        return cast("ServerBackend", self.engine.runtime.backend).coordinator

    def _make_loop(self) -> ThreadLoop:
        return self._thread_loop(ThreadLoop, self._iterated, self.world.worker_network)

    def _make_permit_checker(self) -> None:
        """Return nothing: a server runs no step functions."""

    async def _serve(self, inner: Any) -> ServerBackend:
        await SimListener(self).listen_tcp(host_of(self.world.slot), PORT)
        return ServerBackend(inner, self.world.lease_timing)

    def tear_down(self) -> None:
        """Also close the workers' connections, after an orderly exit."""
        super().tear_down()
        self.world.worker_network.die(self.world.slot, is_heard=True)


class StandaloneServerProcess(ServerProcess):
    """One process of a server without a group."""

    @property
    def leads(self) -> bool:
        """Whether it takes workers."""
        return self.is_open

    async def _assemble(self, clock: Clock, wake: Wake) -> Any:  # type: ignore[override]
        return await self._serve(super()._assemble(clock, wake))


class GroupServerProcess(ServerProcess, ReplicaProcess):
    """One process of one server of a group."""

    def announced_settings(self) -> ReplicaSettings:
        """See `ReplicaProcess.announced_settings`."""
        return settings_of_server(self.engine.config)

    async def _assemble(self, clock: Clock, wake: Wake) -> Any:  # type: ignore[override]
        return await self._serve(await super()._assemble(clock, wake))


class ServerMachine(Machine):
    """The machine of one server. It is standalone if `is_alone`."""

    worker_network: WorkerNetwork
    lease_timing: LeaseTiming

    def found(self) -> None:
        """Format the directory, for a standalone server if it is the only member."""
        self.is_alone = len(self.members) == 1
        if self.is_alone:
            lone = NewGroup(group_id=GROUP, incarnation=self.members[0].incarnation)
            format_directory(SimDevice(self.disk), lone, now_us=START_US)
        else:
            super().found()

    def _make_process(self, registry: Registry) -> Process:
        kind = StandaloneServerProcess if self.is_alone else GroupServerProcess
        return kind(self, self.lives, Registry(()))

    def leave_network(self) -> None:
        """The process has crashed. The workers may not learn of it."""
        super().leave_network()
        self.worker_network.die(self.slot, is_heard=self.random.random() < self.hears_of_death)
