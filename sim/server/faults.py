"""Draw the workers of a seed, and inject their faults and those of their network."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from fusee.server.leases import LeaseTiming
from sim.clocks import OFF_US, set_clock
from sim.cluster.sockets import SILENT_US

if TYPE_CHECKING:
    from random import Random

    from sim.server.deployment import Deployment
    from sim.server.workers import WorkerProcess

FAMILIES: Final = (
    "late-hello", "worker-block", "worker-clock", "worker-close", "worker-cut", "worker-evict",
    "worker-join", "worker-kill", "worker-leave", "worker-reset", "worker-suspend",
)  # fmt: skip
"""The timed faults of workers."""
WORKER_CRASH: Final = "worker-crash"
"""Workers die at the points that they pass, such as after the call of a step."""
MS: Final = 1_000_000
PAUSES: Final = (0.1, 0.7, 1.0, 1.2, 1.5, 3.0)
"""How long pauses and partitions last, in lease periods."""


@dataclass(frozen=True, slots=True)
class WorkerFaults:
    """The workers of one seed, and the kinds and frequencies of their faults."""

    are_local: tuple[bool, ...]
    """For each worker, whether it shares the servers' host."""
    initial_count: int
    """How many of them are there at the start. The others may join."""
    timing: LeaseTiming
    kinds: tuple[str, ...]
    every_s: float
    chances: dict[str, float]
    """The chance of dying at each point."""


def draw_worker_faults(random: Random, without: frozenset[str]) -> WorkerFaults:
    """Draw the faults of a seed. Four of five seeds lack some kinds, and the fifth has all."""
    is_swarm = random.random() < 0.8
    drawn = [kind for kind in (*FAMILIES, WORKER_CRASH) if not is_swarm or random.random() < 0.5]
    kinds = [kind for kind in drawn if kind not in without]
    count, local_share = random.choice([2, 2, 3, 4]), random.choice([0.0, 0.0, 0.5, 1.0])
    strength = random.choice([0.001, 0.004, 0.015]) * (WORKER_CRASH in kinds)
    points = {"append": 0.5, "iteration": 0.03, "before-call": 1, "after-call": 3, "before-ack": 4}
    return WorkerFaults(
        are_local=tuple(random.random() < local_share for _ in range(count)),
        initial_count=random.randint(1, count),
        timing=LeaseTiming(random.choice([300, 500, 1000]) * MS, random.choice([0, 30, 400]) * MS),
        kinds=tuple(kind for kind in kinds if kind != WORKER_CRASH),
        every_s=random.choice([0.1, 0.3, 0.8]),
        chances={point: strength * share for point, share in points.items()},
    )


class WorkerFaultInjector:
    """Injects the timed faults. Each method returns whether its fault has happened."""

    def __init__(self, random: Random, faults: WorkerFaults, deployment: Deployment) -> None:
        self._random = random
        self._faults = faults
        self._deployment = deployment
        self._workers = deployment.workers
        self._network = deployment.worker_network
        self._world = deployment.world

    async def inject(self) -> None:
        """Inject one fault after another, until this is cancelled."""
        random, world = self._random, self._world
        while self._faults.kinds:
            await world.sleep(random.expovariate(1 / self._faults.every_s))
            kind = random.choice(self._faults.kinds)
            candidates = [*self._workers, *self._workers, self._deployment.client]
            machine = random.choice(candidates)
            if kind == "worker-join":
                has_happened = self._join()
            elif machine.process is not None and machine.process.is_open:
                method = getattr(self, "_" + kind.removeprefix("worker-").replace("-", "_"))
                has_happened = method(machine.process)
            else:
                continue
            if has_happened:
                world.marks.hit(f"fault:{kind}")
                world.trace.add(world.now_us, "fault", kind, machine.slot)

    def end(self) -> None:
        """Stop all faults, and make sure that each fleet has a worker."""
        self._network.change(set())
        self._network.late_hellos.clear()
        self._network.is_sound = True
        for machine in (*self._workers, self._deployment.client):
            machine.heal()
        self._deployment.staff_fleets()

    def _pause_us(self) -> int:
        return round(self._random.choice(PAUSES) * self._faults.timing.lease_ns / 1000)

    def _is_remote(self, process: WorkerProcess) -> bool:
        return process.world.slot not in self._network.local_slots

    def _kill(self, process: WorkerProcess) -> bool:
        process.die()
        return True

    def _close(self, process: WorkerProcess) -> bool:
        process.close()
        return True

    def _evict(self, process: WorkerProcess) -> bool:
        return bool(process.evict())

    def _join(self) -> bool:
        away = [machine for machine in self._workers if machine.is_away]
        if away:
            self._random.choice(away).begin()
        return bool(away)

    def _leave(self, process: WorkerProcess) -> bool:
        """Close or kill a worker, and do not restart it."""
        if process.world is self._deployment.client:
            return False
        process.world.is_away = True
        return self._close(process) if self._random.random() < 0.7 else self._kill(process)

    def _block(self, process: WorkerProcess) -> bool:
        """Block the worker's loop. Its threads go on."""
        process.pause(self._pause_us(), app=True, node=False)
        return True

    def _suspend(self, process: WorkerProcess) -> bool:
        """Stop the whole worker, at once or just before it would start a step function."""
        if process.is_paused:
            return False
        if self._random.random() < 0.5:
            process.suspend(self._pause_us())
        else:
            process.suspend_before_step(self._pause_us())
        return True

    def _clock(self, process: WorkerProcess) -> bool:
        machine = process.world
        set_clock(machine, self._random, self._random.choice(OFF_US), machine.wall_us())
        return True

    def _cut(self, process: WorkerProcess) -> bool:
        """Cut a worker off from one server or from all, in one direction or in both."""
        random, network, slot = self._random, self._network, process.world.slot
        servers = [machine.slot for machine in self._deployment.machines]
        if random.random() < 0.3:
            servers = [random.choice(servers)]
        outward, inward = {(slot, one) for one in servers}, {(one, slot) for one in servers}
        links = random.choice([outward, inward, outward | inward, outward | inward])
        if self._is_remote(process):
            network.change(network.cut | links)
            network.after(self._pause_us(), lambda: network.change(network.cut - links))
        return self._is_remote(process)

    def _reset(self, process: WorkerProcess) -> bool:
        if self._is_remote(process):
            self._network.reset(process.world.slot)
        return self._is_remote(process)

    def _late_hello(self, process: WorkerProcess) -> bool:
        """Make a worker connect again, and delay that hello, perhaps until it has given up."""
        if self._is_remote(process):
            self._network.late_hellos[process.world.slot] = self._random.randrange(2 * SILENT_US)
        return self._reset(process)
