"""Give each worker its fleet and its code, and change them as deploys and operators do.

adopt       workers that have all code and no fleet are restarted, one by one, into fleets
deploy      one fleet gets a workflow, and then the others lose it (FL-5)
move        one fleet gets a workflow, and an operator moves it there (FL-8)
retire      the workers of a fleet join another, and an operator retires it (FL-8)
vacate      all workers of a fleet stop for a while
hang        all workers of a fleet block for a while
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.api.requests import ChangeFleetRequest
from fusee.base.errors import ConfigError, RunStoreDamaged, StorageFull
from fusee.base.fleets import DEFAULT_FLEET
from fusee.client.actor import HOSTED_PROGRAM
from fusee.sdk.registry import Registry
from sim.fleets.application import NAMES, unused
from sim.workloads.clients import unchecked

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence
    from random import Random

    from sim.levels.cluster import Callers
    from sim.server.deployment import Deployment
    from sim.server.workers import WorkerMachine

ADOPT: Final = "fleet-adopt"
CHANGES: Final = ("fleet-deploy", "fleet-move", "fleet-retire", "fleet-vacate", "fleet-hang")
FAMILIES: Final = (ADOPT, *CHANGES)
LOOK_S: Final = 0.02


def assign(deployment: Deployment, machine: WorkerMachine, fleet: str, code: Iterable[str]) -> None:
    """Set the fleet and the workflows of a machine's next process."""
    machine.fleet = fleet
    machine.registry = Registry([*map(deployment.registry.newest, sorted(code)), unused])


async def redeploy(
    deployment: Deployment, machine: WorkerMachine, fleet: str, code: Iterable[str]
) -> None:
    """Close a worker, and wait until it has ended. Its next process has this fleet and code."""
    deployment.leases.has_mixed_code = True
    assign(deployment, machine, fleet, code)
    await stop(machine)


async def stop(machine: WorkerMachine) -> None:
    """Close the present process of a machine, and wait until it has ended."""
    process = machine.process
    if process is not None:
        process.close()
    while process is not None and process.is_alive:
        await machine.sleep(LOOK_S)


class FleetOperator:
    """Changes the fleets of one seed. At its end, each workflow has a fleet with a worker."""

    def __init__(
        self,
        random: Random,
        deployment: Deployment,
        callers: Callers,
        fleets: Sequence[str],
        without: frozenset[str],
    ) -> None:
        self._random = random
        self._deployment = deployment
        self._callers = callers
        self._world = deployment.world
        names = random.sample(NAMES, len(NAMES))
        self._code = {fleet: set(names[nth :: len(fleets)]) for nth, fleet in enumerate(fleets)}
        self._first = {one: fleets[nth % len(fleets)] for nth, one in enumerate(deployment.workers)}
        self._adopts = random.random() < 0.3 and ADOPT not in without
        drawn = random.choices(CHANGES, (3, 3, 1, 2, 1), k=random.choice([0, 1, 2, 3, 4]))
        self._changes = [kind for kind in drawn if kind not in without]
        if not self._adopts:
            for machine, fleet in self._first.items():
                assign(deployment, machine, fleet, self._code[fleet])

    async def work(self, calls: int) -> None:
        """Make the drawn changes. The last ones may come after the faults have ended."""
        for kind in [ADOPT] * self._adopts + self._changes:
            await self._world.sleep(self._random.choice([0.1, 0.4, 1.0]) * self._random.random())
            self._world.trace.add(self._world.now_us, kind)
            self._world.marks.hit(f"change:{kind}")
            await getattr(self, "_" + kind.removeprefix("fleet-"))()

    def _some_fleet(self) -> str:
        return self._random.choice(list(self._code))

    async def _restart(self, machine: WorkerMachine, fleet: str) -> None:
        await redeploy(self._deployment, machine, fleet, self._code[fleet])
        if self._callers.is_peace:
            self._deployment.staff_fleets()
        await self._world.sleep(self._random.choice([0.0, 0.05, 0.3]))

    async def _roll_out(self, fleet: str, code: set[str]) -> None:
        if code != self._code[fleet]:
            self._code[fleet] = code
            for machine in self._deployment.fleets()[fleet]:
                await self._restart(machine, fleet)

    async def _adopt(self) -> None:
        """The default fleet gives up its workflows last, as the manual says."""
        for machine, fleet in sorted(self._first.items(), key=lambda one: one[1] == DEFAULT_FLEET):
            await self._restart(machine, fleet)

    async def _add_somewhere(self) -> tuple[str, str]:
        target = self._some_fleet()
        name = self._random.choice([one for one in NAMES if one not in self._code[target]] or NAMES)
        await self._roll_out(target, self._code[target] | {name})
        return target, name

    async def _deploy(self) -> None:
        target, name = await self._add_somewhere()
        for fleet in [one for one in self._code if one != target]:
            await self._roll_out(fleet, self._code[fleet] - {name})

    async def _move(self) -> None:
        request = ChangeFleetRequest(*await self._add_somewhere(), by=HOSTED_PROGRAM)
        for _ in range(5):
            if await self._change(request):
                return

    async def _retire(self) -> None:
        if len(self._code) == 1:
            return
        fleet, heir = self._random.sample(list(self._code), 2)
        await self._roll_out(heir, self._code[heir] | self._code[fleet])
        for machine in self._deployment.fleets()[fleet]:
            await self._restart(machine, heir)
        del self._code[fleet]
        while not await self._change(ChangeFleetRequest(fleet, is_retry=True, by=HOSTED_PROGRAM)):
            pass

    async def _change(self, request: ChangeFleetRequest) -> bool:
        """Send a request, and return whether it has succeeded. If not, pause."""
        answer = await self._callers.attempt(
            lambda engine: engine.runtime.client.call(request), unchecked
        )
        if answer is None or isinstance(answer[1], ConfigError) or self._is_of_a_store(answer[1]):
            await self._world.sleep(0.2)
            return False
        if answer[1] is not None:
            raise answer[1]
        self._world.marks.hit("fleet:moved" if request.workflow else "fleet:retired")
        return True

    def _is_of_a_store(self, error: BaseException | None) -> bool:
        """Return whether a fault explains that the server cannot count the runs of a fleet."""
        faults = self._world.marks.counts
        if isinstance(error, StorageFull):
            return "fault:store-full" in faults
        return isinstance(error, RunStoreDamaged) and "fault:store-error" in faults

    async def _vacate(self) -> None:
        machines = [one for one in self._deployment.fleets()[self._some_fleet()] if not one.is_away]
        for machine in machines:
            machine.is_away = True
            await stop(machine)
        await self._world.sleep(self._random.choice([0.1, 1.0, 2.5]))
        for machine in machines:
            machine.begin()

    async def _hang(self) -> None:
        time_us = self._random.choice([200_000, 700_000, 2_500_000])
        for machine in self._deployment.fleets()[self._some_fleet()]:
            if machine.process is not None and machine.process.is_open:
                machine.process.pause(time_us, app=True, node=False)
