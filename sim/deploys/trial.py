"""Deploy a build beside open runs, and end the reign of the primary during its check."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import dataclass
from itertools import count
from typing import TYPE_CHECKING, Any, Final

from fusee.base.deploy_verdict import DeployState
from fusee.base.errors import FuseeError
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.server.leases import LeaseTiming
from fusee.testing.world.world import Settings
from sim.deploys.builds import (
    BAD_BUILDS,
    BUILDS,
    OLD,
    RARE,
    DeployedGroup,
    DeployedServer,
    echo,
    order,
)
from sim.deploys.checker import HAND_BACK_S, PASS_S, DeployChecker, has_runs

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from fusee.embed.engine import Engine
    from sim.cluster.group import SimCluster

MODES: Final = ("group", "server", "servers")
FAULTS: Final = ("crash", "stop", "handover", "restart", "last")
"""What happens during the check. The first three hit the primary, `restart` kills the process that
checks, and `last` stops every good process for a while."""
ENDINGS: Final = ("rollback", "accept")
KEY: Final = bytes(range(32))
SECRET: Final = "4242-4242"
ORDERS: Final = 12
LOOK_S: Final = 0.005
CALL_S: Final = 6.0
"""A call may wait for an election, or for a lease to lapse."""
MS: Final = 1_000_000


def _workflows(*_: object) -> list[Any]:
    return [echo, order]


@dataclass(frozen=True, slots=True)
class Plan:
    """The choices of one trial."""

    mode: str = "group"
    build: str = "reordered"
    fault: str = ""
    delay_s: float = 0.0
    """How long after the new process has opened the fault comes."""
    deployed: int = 1
    """How many processes get the build. One good process always stays."""
    is_next: bool = True
    """Whether the first of them is the replica that the next view would elect."""
    is_encrypted: bool = False
    format_level: int = NEWEST_LEVEL
    ending: str = "rollback"


class DeployTrial:
    """Three replicas, or servers with three workers, of the old build."""

    def __init__(self, seed: int, plan: Plan) -> None:
        self._plan = plan
        settings = Settings(
            restart_us_max=50_000,
            park_after_s=0.5,
            turns_max=1,  # The check then takes many slices.
            keys=(KEY,) if plan.is_encrypted else (),
            format_level=plan.format_level,
        )
        options: dict[str, Any] = {"make_workflows": _workflows}
        self.group: SimCluster
        self._runners: list[Any]
        """The machines that run workflow code."""
        if plan.mode == "group":
            self.group = DeployedGroup(seed, [settings] * 3, **options)
            self._runners = list(self.group.machines)
        else:
            servers = [settings] * (1 if plan.mode == "server" else 3)
            timing = LeaseTiming(2_000 * MS, 200 * MS)
            self.group = deployment = DeployedServer(
                seed, servers, [settings] * 3, timing, **options
            )
            self._runners = list(deployment.workers)
        self.world, self._blame = self.group.world, self.group.ledger.blame
        self._checker = DeployChecker(self._runners, self._blame, SECRET * plan.is_encrypted)
        self._items = [f"{RARE if n == ORDERS // 2 else 'book'} {SECRET}" for n in range(ORDERS)]
        self._numbers = count()
        self.group.begin()

    async def play(self) -> None:
        """Live through the plan. What goes wrong is in the ledger."""
        watching = asyncio.ensure_future(self._watch())
        try:
            await self._place_orders()
            new = await self._deploy()
            await self.world.sleep(self._plan.delay_s)
            await self._strike(new)
            await self.world.sleep(PASS_S + 1)
            await self._require_service()
            await self._end(new)
        finally:
            watching.cancel()

    async def _watch(self) -> None:
        while True:
            self._checker.look(self.world.now_us / 1e6)
            await self.world.sleep(LOOK_S)

    async def _place_orders(self) -> None:
        await self.world.sleep(1.0)
        for number, item in enumerate(self._items):
            await self._runners[0].call(_start(f"order-{number}", item))
        await self.world.sleep(PASS_S + 1)  # They are parked by then.

    async def _deploy(self) -> list[Any]:
        """Restart some processes with the build, but not the primary."""
        first = next(nth for nth, one in enumerate(self._runners) if has_runs(one.process))
        others = [*self._runners[first + 1 :], *self._runners[:first]]
        new = others[:: 1 if self._plan.is_next else -1][: self._plan.deployed]
        for machine in new:
            await self._restart(machine, self._plan.build)
        return new

    async def _restart(self, machine: Any, build: str) -> None:
        machine.build, before = build, machine.process
        if before is not None:
            before.close()
        while machine.process is before or not machine.is_serving:
            await self.world.sleep(LOOK_S / 10)

    async def _strike(self, new: list[Any]) -> None:
        fault, primary = self._plan.fault, self.group.primary
        if fault and DeployState.CHECKING in map(_state_of, new):
            self.world.marks.hit(f"checking:{fault}")
        if fault == "restart":
            new[-1].crash()
        elif fault == "last":
            await self._leave_it_alone(new)
        elif fault and primary is not None:
            if fault == "crash":
                primary.world.crash()
            elif fault == "stop" or self._plan.mode == "server":
                primary.close()
            else:
                primary.node.hand_over(new[-1].slot if self._plan.mode == "group" else None)

    async def _leave_it_alone(self, new: list[Any]) -> None:
        """Take the good processes away, as far as a quorum remains, and bring them back."""
        others = [one for one in self._runners if one not in new]
        for machine in (away := others[:1] if self._plan.mode == "group" else others):
            machine.is_away = True
            machine.crash()
        await self.world.sleep(PASS_S + 1)
        await self._require_service()
        if self._checker.has_bad_served:
            self.world.marks.hit("served-as-last")
        for machine in away:
            machine.begin()
        await self.world.sleep(HAND_BACK_S)

    async def _require_service(self) -> None:
        for machine in [one for one in self._runners if one.is_serving]:
            name = f"echo-{next(self._numbers)}"
            if await self._call(machine, _run_echo(name)) != name:
                self._blame(f"a start at machine {machine.slot} fails during the deploy")

    async def _end(self, new: list[Any]) -> None:
        is_bad = self._plan.build in BAD_BUILDS
        wanted = (DeployState.FAILED,) if is_bad else (DeployState.PASSED, DeployState.SKIPPED)
        for state in map(_state_of, new):
            if state not in wanted:
                self._blame(f"the check of {self._plan.build} ends with the verdict {state}")
        if is_bad and self._plan.ending == "accept":
            await self._accept(new)
        elif is_bad:
            for machine in new:
                await self._restart(machine, OLD)
            await self.world.sleep(PASS_S)
        if not self._checker.is_accepted:
            await self._finish_orders()

    async def _accept(self, new: list[Any]) -> None:
        self._checker.is_accepted = True
        for machine in self.group.machines:
            assert machine.process is not None, "no machine is away"
            machine.process.engine.runtime.deploy_files().accept(self._plan.build)
        new[0].crash()  # A simulated machine keeps no such file, so it must learn from the others.
        await self.world.sleep(PASS_S)
        if (states := set(map(_state_of, new))) != {DeployState.ACCEPTED}:
            self._blame(f"an accepted build has the verdicts {states}")

    async def _finish_orders(self) -> None:
        """Every order ends as the old code would end it, so no check has changed a run."""
        for number, item in enumerate(self._items):
            if await self._call(self._runners[0], _finish(f"order-{number}", item)) != item:
                self._blame(f"order-{number} does not complete after the deploy")

    async def _call(self, machine: Any, make: Callable[[Engine], Awaitable[str]]) -> str | None:
        with suppress(FuseeError, TimeoutError):
            async with asyncio.timeout(CALL_S):
                result: str = await machine.call(make)
                return result
        return None


def _state_of(machine: Any) -> DeployState | None:
    return machine.process.engine.runtime.deploy_verdict.state if machine.is_serving else None


def _start(name: str, item: str) -> Callable[[Engine], Awaitable[object]]:
    return lambda engine: engine.options(request_id=name).start(BUILDS[OLD], name, item)


def _run_echo(name: str) -> Callable[[Engine], Awaitable[str]]:
    return lambda engine: engine.options(request_id=name).run(echo, name, name)


def _finish(name: str, item: str) -> Callable[[Engine], Awaitable[str]]:
    async def finish(engine: Engine) -> str:
        run = engine.get(order, name)
        await run.signal("wrapped" if item.startswith(RARE) else "paid", signal_id=name)
        return await run.result()

    return finish
