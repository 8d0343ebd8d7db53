"""Give a minority of the machines faults that never heal, while the others keep calling."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final

from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.limits import HANDOVER_GRACE_S, LEASE_S
from fusee.sdk.registry import Registry
from fusee.server.leases import LeaseTiming
from fusee.testing.world.world import Settings
from sim.progress.costs import CostlyGroup, CostlyServers, Costs
from sim.progress.traffic import (
    LIMIT_S,
    POOL,
    Traffic,
    chore,
    errand,
    flood,
    pack,
    parcel,
    shipment,
)
from sim.workloads.pools import serving

if TYPE_CHECKING:
    from collections.abc import Iterable

    from fusee.testing.world.process import Process
    from sim.cluster.group import SimCluster
    from sim.cluster.sockets import Network

REPLICA_FAULTS: Final = ("slow-disk", "slow-cpu", "hang", "dead", "cut-peers", "cut-one-peer")
SERVER_FAULTS: Final = (*REPLICA_FAULTS, "cut-workers")
WORKER_FAULTS: Final = ("slow-cpu", "hang", "dead", "cut-primary")
FLEET_FAULTS: Final = ("fleet-empty", "fleet-dead", "fleet-hang", "fleet-flood")
WORKERS: Final = 3
SIDE_WORKERS: Final = 2
"""Those of the second fleet, in a plan that has one."""
KEPT_BATCHES: Final = 64
"""Fewer batches stay in memory than in production, so that a short backlog is read from disk."""
FOREVER_US: Final = 3_600_000_000


@dataclass(frozen=True, slots=True)
class Fault:
    """One lasting fault."""

    kind: str
    place: int = 0
    """The machine: 0 is the primary, 1 the next in line, and so on; -1 is a worker."""
    degree: int = 1
    """The milliseconds of a slow disk's reads and writes, or the factor of a slow CPU."""
    direction: str = "both"
    """Which packets a cut loses: those that go "in", those that go "out", or "both"."""
    delay_s: float = 0.0


@dataclass(frozen=True, slots=True)
class Plan:
    """The choices of one trial. All timeouts are the product's defaults."""

    faults: tuple[Fault, ...] = ()
    has_workers: bool = False
    size: int = 3
    read_us: int = 100
    """The duration of a read on the disks that are well."""
    backlog: int = 0
    """How many batches the last replica in line misses. It returns when the faults begin."""
    has_pool: bool = False
    """Each call needs a step of a pool that all replicas, or all workers and the client, serve."""
    fleet_fault: str = ""
    """If set, there is a second fleet with this fault. Each call starts a child there."""
    format_level: int = NEWEST_LEVEL
    traffic_s: float = 15.0
    limit_s: float = LIMIT_S


class ProgressTrial:
    """A group of replicas, or a group of servers with workers and a client."""

    def __init__(self, seed: int, plan: Plan) -> None:
        self._plan = plan
        members = [Settings(format_level=plan.format_level)] * plan.size
        is_placed = plan.has_pool or bool(plan.fleet_fault)
        workflows = [parcel, shipment, errand] if is_placed else [parcel]
        options: dict[str, Any] = {"make_workflows": lambda *_: workflows}
        self.group: SimCluster
        self._sessions: list[Any] = []
        """The client and the workers, without those of the second fleet."""
        self._side: list[Any] = []
        if plan.has_workers:
            timing = LeaseTiming(round(LEASE_S * 1e9), round(HANDOVER_GRACE_S * 1e9))
            workers = [Settings()] * (WORKERS + SIDE_WORKERS * bool(plan.fleet_fault))
            servers = self.group = CostlyServers(seed, members, workers, timing, **options)
            self._sessions = [servers.client, *servers.workers[:WORKERS]]
            self._side = servers.workers[WORKERS:]
            for worker in self._side:
                worker.fleet, worker.registry = "side", Registry([chore])
        else:
            self.group = CostlyGroup(seed, members, **options)
        self._line: list[Any] = list(self.group.machines)
        """The members in the order of succession, beginning with the first primary."""
        for machine in self._line:
            machine.kept_batches = KEPT_BATCHES
        self.world = self.group.world
        self.traffic = Traffic(self.world, self.group.ledger.blame)
        if is_placed:
            self.traffic.start = shipment, plan.has_pool, bool(plan.fleet_fault)
        self.first_view = 0
        self.group.begin()

    async def play(self) -> None:
        """Live through the plan. What goes wrong is in the ledger."""
        async with serving((self._sessions or self._line) * self._plan.has_pool, _serve):
            await self._play()

    async def _play(self) -> None:
        plan, world = self._plan, self.world
        while (primary := self.group.primary) is None or not self.group.is_over():
            await world.sleep(0.1)
        self.first_view = primary.node.status().view
        first = self._line.index(primary.world)
        line = self._line = [*self._line[first:], *self._line[:first]]
        if plan.backlog:
            await self._fall_behind(line[-1])
        for machine in line:
            machine.costs = Costs(plan.read_us)
        faulty = [self._machine_of(fault) for fault in plan.faults]
        self.traffic.callers = [one for one in self._sessions or line if one not in faulty]
        for fault in plan.faults:
            world.outside.call_later(fault.delay_s, self._strike, fault)
        if plan.fleet_fault:
            self._strike_fleet(plan.fleet_fault)
        await self.traffic.flow(plan.traffic_s, plan.limit_s)

    async def _fall_behind(self, machine: Any) -> None:
        machine.leave()
        caller, steps = (self._sessions or self._line)[0], self._plan.backlog
        await caller.call(lambda engine: engine.run(parcel, "backlog", steps))
        machine.begin()
        await machine.serving()
        self.world.marks.hit("lasting:backlog")

    def _machine_of(self, fault: Fault) -> Any:
        return (self._sessions if fault.place < 0 else self._line)[fault.place]

    def _strike_fleet(self, kind: str) -> None:
        self.world.marks.hit(f"lasting:{kind}")
        for machine in self._side:
            machine.is_away = kind in ("fleet-empty", "fleet-dead")
            if kind == "fleet-empty":
                machine.process.close()
            elif kind == "fleet-dead":
                machine.crash()
            elif kind == "fleet-hang":
                machine.process.pause(FOREVER_US, app=True, node=False)
        if kind == "fleet-flood":
            self._flooding = asyncio.ensure_future(self._side[0].call(flood))

    def _strike(self, fault: Fault) -> None:
        machine, world = self._machine_of(fault), self.world
        world.trace.add(world.now_us, fault.kind, machine.slot)
        world.marks.hit(f"lasting:{fault.kind}")
        peers = [one for one in self._line if one is not machine]
        match fault.kind:
            case "slow-disk":
                took_us = 1000 * fault.degree
                machine.costs = replace(machine.costs, read_us=took_us, write_us=took_us)
            case "slow-cpu":
                machine.costs = replace(machine.costs, cpu_factor=fault.degree)
            case "hang":
                if machine.process is not None:
                    machine.process.pause(FOREVER_US, app=True, node=False)
            case "dead":
                machine.is_away = True
                machine.crash()
            case "cut-peers":
                _cut(machine.network, machine, peers, fault.direction)
            case "cut-one-peer":
                _cut(machine.network, machine, [peers[fault.degree % len(peers)]], fault.direction)
            case "cut-workers":
                _cut(machine.worker_network, machine, self._sessions + self._side, fault.direction)
            case _:
                assert fault.kind == "cut-primary", fault
                _cut(machine.network, machine, self._line[:1], fault.direction)


def _serve(process: Process) -> None:
    process.world.marks.hit("lasting:pool")
    process.engine.serve(POOL, steps=[pack], slots=2)


def _cut(network: Network, machine: Any, others: Iterable[Any], direction: str) -> None:
    out = {(machine.slot, one.slot) for one in others}
    back = {(to, sender) for sender, to in out}
    network.change(network.cut | {"out": out, "in": back, "both": out | back}[direction])
