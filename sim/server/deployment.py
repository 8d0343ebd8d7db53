"""One or three servers, their workers and a client, shared by random seeds and scenarios."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from fusee.base.limits import SHARD_COUNT
from fusee.sdk.registry import Registry
from fusee.testing.world.seeds import stream
from sim.cluster.group import SimCluster
from sim.server.homes import Homes
from sim.server.lease_checker import LeaseChecker
from sim.server.observer import ServerObserver, StandaloneServerObserver
from sim.server.servers import ServerMachine
from sim.server.service import ServerLedger
from sim.server.sockets import WorkerNetwork
from sim.server.worker_observer import WorkerObserver
from sim.server.workers import WorkerMachine

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.server.leases import LeaseTiming
    from fusee.testing.world.world import Settings
    from sim.protocol.convergence import StableViewChecker
    from sim.server.sockets import StreamSocket

CLIENT_SLOT: Final = 9
FIRST_WORKER_SLOT: Final = 10


class Deployment(SimCluster):
    """`machines` are the servers. A single one is standalone."""

    ledger_class = ServerLedger
    observer_class = ServerObserver
    machine_class = ServerMachine
    worker_class = WorkerMachine
    ledger: ServerLedger
    witness: ServerObserver

    def __init__(
        self,
        seed: int,
        servers: Sequence[Settings],
        workers: Sequence[Settings],
        timing: LeaseTiming,
        *,
        delay_us: int = 100,
        stall: float = 0.0,
        **options: Any,
    ) -> None:
        """The client has the settings of the first worker. `options` are those of `SimCluster`."""
        servers = [replace(settings, keys=()) for settings in servers]
        super().__init__(seed, servers, delay_us=delay_us, stall=stall, **options)
        world = self.world
        self.leases = self.ledger.leases = LeaseChecker(
            Homes(self.ledger),
            self.ledger.blame,
            world.marks.hit,
            lambda *event: world.trace.add(world.now_us, *event),
        )
        random = stream(seed, "worker network")
        self.worker_network = WorkerNetwork(
            world.scheduler, random, delay_us, stall, self._on_write
        )
        machines: list[Any] = self.machines
        for machine in machines:
            machine.worker_network, machine.lease_timing = self.worker_network, timing
        self._standalone: StandaloneServerObserver | None = None
        if world.is_alone:
            self._standalone = world.watcher = StandaloneServerObserver(self.witness, self.ledger)
        self._observer = WorkerObserver(self.witness, self.ledger, stream(seed, "worker checks"))
        self.workers = [
            self._add_worker(FIRST_WORKER_SLOT + number, settings, self.registry)
            for number, settings in enumerate(workers)
        ]
        self.client = self._add_worker(CLIENT_SLOT, workers[0], Registry(()))

    def _add_worker(self, slot: int, settings: Settings, registry: Registry) -> WorkerMachine:
        machine: WorkerMachine = self.worker_class(
            self._seed,
            slot,
            self.worker_network,
            tuple(server.address for server in self.machines),
            make_registry=lambda: machine.registry or registry,
            settings=settings,
            watcher=self._observer,
            beside=self.world,
        )
        machine.function_of = self.service.function_of  # type: ignore[assignment]
        return machine

    def _on_write(self, end: StreamSocket, data: bytes) -> None:
        self.leases.on_write(end, data, is_from_worker=end.slot >= CLIENT_SLOT)

    def begin(self) -> None:
        """Switch on the servers, the client, and the workers that are not away."""
        super().begin()
        for machine in (*self.workers, self.client):
            if not machine.is_away:
                machine.begin()

    @property
    def primary(self) -> Any:
        """The process of the server that takes workers; None while there is none, or two."""
        return super().primary

    def fleets(self) -> dict[str, list[WorkerMachine]]:
        """Return the machines of each fleet."""
        found: dict[str, list[WorkerMachine]] = {}
        for machine in self.workers:
            found.setdefault(machine.fleet, []).append(machine)
        return found

    def staff_fleets(self) -> None:
        """Switch on a worker in each fleet whose workers are all away."""
        for machines in self.fleets().values():
            if all(machine.is_away for machine in machines):
                machines[0].begin()

    def is_balanced(self) -> bool:
        """Whether the workers of each fleet own all shards, in nearly equal parts (SV-6)."""
        return all(map(_is_balanced, self.fleets().values()))

    def is_over(self) -> bool:
        """Whether every run has ended, its messages are delivered, and all shards have settled."""
        primary = self.primary
        if primary is None or not self.is_balanced():
            return False
        table = primary.engine.runtime.core.table
        if table.open_count or table.sending:
            return False
        if any(machine.process and not machine.process.is_settled for machine in self.workers):
            return False
        if self._standalone is not None:
            return self._standalone.is_stored(primary)
        return self.witness.has_converged()

    def has_settled(self, calm: StableViewChecker) -> bool:
        """Whether that is so, and a group has been in one view for a while."""
        return self.is_over() if self._standalone is not None else super().has_settled(calm)

    def _check_processes(self) -> None:
        if self._standalone is not None:
            self._standalone.check_end(self.primary)
        else:
            super()._check_processes()
        self._observer.check_end([machine.process for machine in self.workers if machine.process])

    def end(self) -> None:
        """Switch all machines off."""
        super().end()
        for machine in (*self.workers, self.client):
            machine.abandon()

    def dismantle(self) -> None:
        """Free everything."""
        super().dismantle()
        for machine in (*self.workers, self.client):
            machine.dismantle()

    def describe(self) -> str:
        """Describe the servers, the workers and the open runs."""
        facts = self.ledger.facts
        said = [] if self._standalone is not None else [super().describe()]
        for machine in self.workers:
            if machine.is_serving:
                said.append(
                    f"worker {machine.slot} of {machine.fleet} has {len(machine.shards)} shards"
                )
            else:
                said.append(f"worker {machine.slot} is {'away' if machine.is_away else 'not open'}")
        return "; ".join(
            [*said, f"open runs: {sorted(facts.started.keys() - facts.closed.keys())}"]
        )


def _is_balanced(workers: Sequence[WorkerMachine]) -> bool:
    present = [machine for machine in workers if not machine.is_away]
    if not all(machine.is_serving for machine in present):
        return False
    counts = [len(machine.shards) for machine in present]
    return sum(counts) == SHARD_COUNT and max(counts) - min(counts) <= 1
