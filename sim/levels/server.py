"""The server level: a real server, alone or as a group of three, with real workers and a client.

Workers are killed, paused beyond their leases and cut off, and they join and leave. Servers crash,
restart and fail over. When the faults have stopped, every run must end, every caller must get a
reply, and the shards must be balanced. Disk damage and changes of membership are left to the
cluster level.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final, cast

from fusee.base.format_levels import NEWEST_LEVEL
from fusee.testing.world.fault_plan import RandomPlan
from fusee.testing.world.outcome import Stuck
from fusee.testing.world.seeds import stream
from sim.checkers.facts import TEST_KEY
from sim.cluster.fault_plan import FAULTS_S, draw_timing, draw_weather
from sim.cluster.growth import GROWTH
from sim.cluster.operator_errors import MISHAPS
from sim.cluster.starvation import STARVE
from sim.cluster.timed_faults import TimedFaults
from sim.full.coverage import HAPPENINGS
from sim.levels import cluster
from sim.server import faults, stored_calls
from sim.server.deployment import Deployment

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.outcome import SeedOutcome
    from fusee.testing.world.world import Settings
    from sim.checkers.ledger import Ledger
    from sim.workloads.interpreter import Service

NAME: Final = "server"
LEFT_OUT: Final = frozenset(
    {"corrupt", "evict", "garbage", "lose-disk", "rot", GROWTH, STARVE, *MISHAPS}
)
ONLY_IN_A_GROUP: Final = frozenset({"clock", "cut", "cut-one-way", "handover", "reset", "store"})
GROUP: Final = "group"
"""Without this family, every seed has a standalone server."""
ENCRYPTION: Final = "encryption"
FAMILIES: Final = (
    *(name for name in cluster.FAMILIES if name not in LEFT_OUT),
    *faults.FAMILIES, faults.WORKER_CRASH, GROUP, ENCRYPTION, stored_calls.FAMILY,
)  # fmt: skip
LEASE_MARKS: Final = (
    *(f"fault:{kind}" for kind in faults.FAMILIES),
    "lease:moved", "lease:reclaimed", "lease:revoked", "lease:stale-append", "worker:left",
    "session:not_primary", "session:replaced", "session:silent", "suspend:before-step",
    "server:group", "server:standalone", "check:deposed", "check:worker",
)  # fmt: skip
MARKS: Final = (*LEASE_MARKS, *HAPPENINGS)
WORK: Final = {"workflows": 8, "steps": 25, "grants": 5}
HEALED_S: Final = 90.0
"""How much virtual time the clients and the runs have after the last fault."""


@dataclass(frozen=True, slots=True)
class Options:
    """The parts of a seed that a campaign can turn off."""

    without: frozenset[str] = frozenset()
    events_max: int = cluster.EVENTS_MAX
    clients_max: int = 4


class Seed(cluster.Seed):
    """One seed of this level. Odd seeds have a group, and every fourth one encrypts."""

    group: Deployment

    def __init__(
        self,
        seed: int,
        options: Options,
        keys: tuple[bytes, ...] | None = None,
        format_level: int = NEWEST_LEVEL,
    ) -> None:
        self.seed = seed
        self.options = cluster.Options(options.without, options.events_max, options.clients_max)
        has_group = seed % 2 == 1 and GROUP not in options.without
        without = options.without | LEFT_OUT | (frozenset() if has_group else ONLY_IN_A_GROUP)
        weather = self.weather = draw_weather(stream(seed, "weather"), without, 1 + 2 * has_group)
        drawn = self.faults = self.draw_workers(without)
        if keys is None:
            keys = (TEST_KEY,) if seed % 8 in (3, 6) and ENCRYPTION not in without else ()
        workers = draw_weather(stream(seed, "worker settings"), LEFT_OUT, len(drawn.are_local))
        group = self.group = Deployment(
            seed,
            [replace(settings, format_level=format_level) for settings in weather.settings],
            [self.adjust(replace(settings, keys=keys)) for settings in workers.settings],
            drawn.timing,
            delay_us=weather.delay_us,
            stall=weather.stall,
            events_max=options.events_max,
            make_workflows=self.make_workflows,
        )
        self.world = group.world
        self.world.marks.hit("server:group" if has_group else "server:standalone")
        group.registry.newest("perform").retention_s = weather.retention_s
        timing = draw_timing(stream(seed, "timing"))
        for machine in group.machines:
            machine.kept_batches, machine.timing = weather.kept_batches, timing
        for number, worker in enumerate(group.workers):
            worker.is_away = number >= drawn.initial_count
            if drawn.are_local[number]:
                group.worker_network.local_slots.add(worker.slot)
        self.turmoil = TimedFaults(stream(seed, "turmoil"), weather, group)
        self.worker_faults = faults.WorkerFaultInjector(stream(seed, "worker faults"), drawn, group)
        called: list[Any] = [group.client, *group.workers]
        self.callers = cluster.Callers(called, group.ledger, seed)
        self.clients = self.make_clients()

    def draw_workers(self, without: frozenset[str]) -> faults.WorkerFaults:
        """Return the workers and their faults."""
        return faults.draw_worker_faults(stream(self.seed, "workers"), without)

    def adjust(self, settings: Settings) -> Settings:
        """Return the settings of a worker. Another workload may change the drawn ones."""
        return settings

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        """See `cluster.Seed.make_workflows`."""
        return [*super().make_workflows(service, ledger), stored_calls.collect]

    def make_clients(self) -> list[Any]:
        """Return the clients."""
        return [*super().make_clients(), *self.make_storing_clients()]

    def make_storing_clients(self) -> list[stored_calls.StoringClient]:
        """In one seed of three, return two clients that have their calls stored."""
        if self.seed % 3 or stored_calls.FAMILY in self.options.without:
            return []
        ledger, client = self.group.ledger, cast("Any", self.group.client)
        callers = cluster.Callers([client], ledger, self.seed)
        return [
            stored_calls.StoringClient(callers, ledger, stream(self.seed, name), name)
            for name in ("stored-0", "stored-1")
        ]

    async def story(self) -> None:
        """Let the clients work while faults happen, and then let all work finish."""
        group, weather = self.group, self.weather
        await group.client.serving()
        calls = cluster.CALLS // len(self.clients)
        work = [asyncio.ensure_future(client.work(calls)) for client in self.clients]
        for server in group.machines:
            random = stream(self.seed, f"plan {server.slot}")
            server.plan = RandomPlan(random, weather.chances, weather.flush_fail, deaths_max=4)
        for worker in group.workers:
            random = stream(self.seed, f"plan {worker.slot}")
            worker.plan = RandomPlan(random, self.faults.chances, 0.0, deaths_max=4)
        injectors = [asyncio.ensure_future(self.turmoil.rage())]
        injectors.append(asyncio.ensure_future(self.worker_faults.inject()))
        await self.world.sleep(FAULTS_S)
        for injector in injectors:
            if not injector.cancel():
                injector.result()  # Raise its exception, if it has one.
        self.turmoil.end()
        self.worker_faults.end()
        self._set_peace(True)
        self.world.trace.add(self.world.now_us, "peace")
        try:
            async with asyncio.timeout(HEALED_S):
                await self._come_to_the_end(work)
        except TimeoutError:
            raise Stuck(f"work remains {HEALED_S:g} s after the last fault") from None

    def run(self) -> SeedOutcome:
        """Run the seed, free it, and return its outcome."""
        outcome = super().run()
        counters = {
            "grants": self.group.leases.grant_count,
            "worker_crashes": sum(worker.crashes for worker in self.group.workers),
        }
        self.group.dismantle()
        return replace(outcome, counters=outcome.counters | counters)


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    return Seed(seed, options or Options()).run()
