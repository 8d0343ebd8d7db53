"""Deploy a build beside open runs, and stop or restart other processes during its check."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import count
from typing import TYPE_CHECKING, Any, Final

from fusee import Cron
from fusee.base.deploy_verdict import DeployState
from fusee.base.errors import FuseeError
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.log.segment import SegmentSizes
from fusee.server.leases import LeaseTiming
from fusee.testing.world.world import SMALL, Settings
from sim.cluster.growth import Growth
from sim.cluster.snapshots import Snapshot
from sim.deploys import pool
from sim.deploys.builds import (
    AGAIN,
    BAD_BUILDS,
    CHANGED_INPUTS,
    CHECK_LIMIT_S,
    OLD,
    RARE,
    DeployedGroup,
    DeployedServer,
    echo,
    invoice,
    order,
    payout,
    statement,
    workflows_of,
)
from sim.deploys.checker import HAND_BACK_S, PASS_S, WAIT_S, DeployChecker, has_runs

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from fusee.embed.engine import Engine
    from sim.cluster.group import SimCluster

MODES: Final = ("group", "server", "servers")
FAULTS: Final = ("crash", "stop", "handover", "restart", "last", "subset")
"""What happens during the check. The first three hit the primary, `restart` kills the process that
checks, `last` stops every good process for a while, and `subset` kills any processes together."""
ARRIVALS: Final = ("lag", "copy", "snapshot", "restore")
"""How the first replica with the new build comes by the runs, if it has not followed the group:

lag        it was away while the later orders were placed
copy       it has a new disk, and copies a run store
snapshot   its disk is restored from before the later orders, so it is barred and replaced
restore    the whole group is founded from one directory, as after `fusee restore`
"""
ENDINGS: Final = ("rollback", "accept")
KEY: Final = bytes(range(32))
SECRET: Final = "4242-4242"
ORDERS: Final = 12
EARLY_ORDERS: Final = 4
"""The rare order is not among them."""
WAITERS: Final = ("invoice-later", "invoice-soon", "payout")
"""The runs that no build may end."""
LOOK_S: Final = 0.005
ALONE_S: Final = 2.0
TINY: Final = SegmentSizes(128 * 1024, 128 * 1024, 32 * 1024)
FILLER_RUNS, FILLER, FILLER_S = 40, "x" * 25_000, 0.2
"""Their log is longer than the part that a simulated replica keeps."""
DEPLOY_S: Final = 60.0
"""By then the orders are placed, and the new processes are open."""
SLOW_DELAY_US, SLOW_US = 20_000, 1_500_000
CALL_S: Final = 6.0
"""A call may wait for an election, or for a lease to lapse."""
MS: Final = 1_000_000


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
    arrival: str = ""
    limit_s: float = CHECK_LIMIT_S
    """The `deploy_check_timeout` of the new build."""
    subset: tuple[tuple[int, float], ...] = ()
    """The machines that `subset` kills, each with the time for which it stays down. The first new
    one has the number 0, the other two that run code follow, and then come the servers."""
    uses_pool: bool = False
    """Whether both builds serve a pool, whose step the new one has changed."""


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
            sizes=TINY if plan.arrival else SMALL,
        )
        options: dict[str, Any] = {"make_workflows": lambda *_: workflows_of(OLD)}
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
        self._growth = Growth(self.group, ALONE_S) if plan.arrival == "restore" else None
        if self._growth is not None:
            for machine in self._runners[1 : 1 + plan.deployed]:
                machine.build, machine.check_limit_s = plan.build, plan.limit_s
        self.group.begin()

    async def play(self) -> None:
        """Live through the plan. What goes wrong is in the ledger."""
        watching = asyncio.ensure_future(self._watch())
        try:
            async with asyncio.timeout(DEPLOY_S):
                growth = self._growth
                new = await (self._deploy() if growth is None else self._restore(growth))
            await self.world.sleep(self._plan.delay_s)
            await self._strike(new)
            await self.world.sleep(PASS_S + 1)
            await self._require_service()
            if self._plan.uses_pool:
                await self._use_pool()
            await self._end(new)
            if watching.done():
                watching.result()  # A checker that has raised an error has seen nothing since.
        finally:
            watching.cancel()

    async def _watch(self) -> None:
        while True:
            self._checker.look(self.world.now_us / 1e6)
            await self.world.sleep(LOOK_S)

    async def _place_orders(self, machine: Any, numbers: range) -> None:
        for number in numbers:
            await machine.call(_start(f"order-{number}", self._items[number]))
        if numbers.stop == ORDERS:
            await machine.call(_store_inputs)
        self._checker.has_orders = True

    async def _deploy(self) -> list[Any]:
        """Place the orders, and restart some processes with the build, but not the primary."""
        plan, runners = self._plan, self._runners
        await self.world.sleep(1.0)
        await self._place_orders(runners[0], range(EARLY_ORDERS))
        first = next(nth for nth, one in enumerate(runners) if has_runs(one.process))
        others = [*runners[first + 1 :], *runners[:first]]
        new = others[:: 1 if plan.is_next else -1][: plan.deployed]
        snapshot = Snapshot(new[0]) if plan.arrival == "snapshot" else None
        if snapshot is not None:
            await self._restart(new[0], OLD)  # The others' disks note that (RM-1).
        elif plan.arrival:
            new[0].leave()
        for number in range(FILLER_RUNS if plan.arrival else 0):
            await runners[first].call(_run_echo(f"filler-{number}", FILLER))
            await self.world.sleep(0 if plan.arrival == "lag" else FILLER_S)
        await self._place_orders(runners[first], range(EARLY_ORDERS, ORDERS))
        await self.world.sleep(PASS_S + 1)  # The orders are parked by then.
        self._checker.remembers_old = plan.build in BAD_BUILDS
        for machine in new:
            machine.check_limit_s = plan.limit_s
            if machine is new[0] and plan.arrival:
                await self._arrive(machine, snapshot)
            else:
                await self._restart(machine, plan.build)
        return new

    async def _arrive(self, machine: Any, snapshot: Snapshot | None) -> None:
        """Start a replica with the new build that lacks the later orders."""
        machine.build, operator = self._plan.build, self.group.operator
        others = [one for one in self._runners if one is not machine]
        if self._plan.arrival != "lag" and all(one.platters.superblock.base.op for one in others):
            self.world.marks.hit("store-copied")  # No log reaches back to a new disk.
        if snapshot is not None and snapshot.would_be_noticed():
            snapshot.restore()
            operator.await_barring(machine)
        elif self._plan.arrival == "lag":
            self._slow_down_network()
            machine.begin()
        else:
            machine.is_away = False
            machine.lose_disk()
            if snapshot is None:
                machine.begin()
            operator.see_to(machine)
        await self._until_open([machine])
        self.world.marks.hit(f"arrival:{self._plan.arrival}")

    def _slow_down_network(self) -> None:
        """Let a replica take longer to catch up than a short check may take."""
        network = self.group.network
        usual_us, network.mean_us = network.mean_us, SLOW_DELAY_US
        network.after(SLOW_US, lambda: setattr(network, "mean_us", usual_us))

    async def _restore(self, growth: Growth) -> list[Any]:
        """Place the orders in a standalone directory, and found a group of both builds from it."""
        alone = asyncio.ensure_future(growth.live_alone())
        await self._place_orders(self._runners[0], range(ORDERS))
        await alone
        await self._until_open(self._runners)
        self.world.marks.hit("arrival:restore")
        return self._runners[1 : 1 + self._plan.deployed]

    async def _until_open(self, machines: list[Any]) -> None:
        while not (self.group.operator.is_done and all(one.is_serving for one in machines)):
            await self.world.sleep(LOOK_S / 10)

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
        elif fault == "subset":
            await self._restart_subset(new)
        elif fault and primary is not None:
            if fault == "crash":
                primary.world.crash()
            elif fault == "stop" or self._plan.mode == "server":
                primary.close()
            else:
                primary.node.hand_over(new[-1].slot if self._plan.mode == "group" else None)

    async def _restart_subset(self, new: list[Any]) -> None:
        machines = list(dict.fromkeys([*new, *self._runners, *self.group.machines]))

        async def restart(machine: Any, down_s: float) -> None:
            machine.is_away = True
            machine.crash()
            await self.world.sleep(down_s)
            machine.begin()

        chosen = [one for one in self._plan.subset if one[0] < len(machines)]
        await asyncio.gather(*(restart(machines[nth], down_s) for nth, down_s in chosen))
        await self.world.sleep(PASS_S)  # A server waits for the leases that it has inherited.

    async def _leave_it_alone(self, new: list[Any]) -> None:
        """Take the good processes away, as far as a quorum remains, and bring them back."""
        others = [one for one in self._runners if one not in new]
        for machine in (away := others[:1] if self._plan.mode == "group" else others):
            machine.is_away = True
            machine.crash()
        is_good_left = away != others or self._plan.build not in BAD_BUILDS
        await self.world.sleep(PASS_S + 1 + (0 if is_good_left else WAIT_S))
        await self._require_service()
        if self._checker.has_bad_served:
            self.world.marks.hit("served-as-last")
        for machine in away:
            machine.begin()
        await self.world.sleep(HAND_BACK_S)

    async def _require_service(self) -> None:
        for machine in [one for one in self._runners if one.is_serving]:
            name = f"echo-{next(self._numbers)}"
            if await self._call(machine, _run_echo(name, name)) != name:
                self._blame(f"a start at machine {machine.slot} fails during the deploy")

    async def _use_pool(self) -> None:
        for machine in self._runners:
            await machine.call(partial(pool.serve, is_new=machine.build != OLD))

        def count_calls() -> int:
            assert self.group.primary is not None
            return self.group.primary.engine.runtime.pool_usage()[pool.POOL].started

        check = partial(
            pool.check_hand_backs,
            has_new_process=self._plan.build not in BAD_BUILDS,  # A bad one gets no steps (RP-20).
            count_calls=count_calls,
            processes=len(self._runners),
            blame=self._blame,
        )
        await self._runners[0].call(check)
        self.world.marks.hit("mixed-pool")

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
        if (ended := await self._call(self._runners[0], _ended_waiters)) != "":
            self._blame(f"a changed type has ended runs with an accepted input: {ended}")

    async def _accept(self, new: list[Any]) -> None:
        self._checker.is_accepted = True
        for machine in self.group.machines:
            assert machine.process is not None, "no machine is away"
            machine.process.engine.runtime.deploy_files().accept(self._plan.build)
        new[0].crash()  # A simulated machine keeps no such file, so it must learn from the others.
        await self.world.sleep(PASS_S)
        if (states := set(map(_state_of, new))) != {DeployState.ACCEPTED}:
            self._blame(f"an accepted build has the verdicts {states}")
        if self._plan.build in CHANGED_INPUTS:
            await self._deploy_same_code(new)

    async def _deploy_same_code(self, new: list[Any]) -> None:
        """Finish the rollout. The inputs that it cannot read must not fail the next one (DC-16)."""
        for machine in [one for one in self._runners if one not in new]:
            await self._restart(machine, self._plan.build)
            await self.world.sleep(PASS_S)
        await self._restart(new[0], self._plan.build + AGAIN)
        await self.world.sleep(PASS_S)
        if (state := _state_of(new[0])) is not DeployState.PASSED:
            self._blame(f"the build after an accepted one has the verdict {state}")

    async def _finish_orders(self) -> None:
        """Every order ends as the old code would end it, so no check has changed a run."""
        self._checker.has_orders = False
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
    return lambda engine: engine.options(request_id=name).start(order, name, item)


async def _store_inputs(engine: Engine) -> None:
    """Leave inputs that a later build must decode. One run is due while the last build serves."""
    await engine.options(request_id="1", delay="1d").start(invoice, WAITERS[0], SECRET)
    await engine.options(request_id="2", delay=WAIT_S).start(invoice, WAITERS[1], SECRET)
    await engine.options(request_id="3").start(payout, WAITERS[2])
    await engine.schedules.put("yearly", Cron("0 0 1 1 *"), statement, SECRET)


async def _ended_waiters(engine: Engine) -> str:
    runs = (engine.get(one.partition("-")[0], one) for one in WAITERS)
    return " ".join([run.id for run in runs if (await run.describe()).closed_at])


def _run_echo(name: str, text: str) -> Callable[[Engine], Awaitable[str]]:
    return lambda engine: engine.options(request_id=name).run(echo, name, text)


def _finish(name: str, item: str) -> Callable[[Engine], Awaitable[str]]:
    async def finish(engine: Engine) -> str:
        run = engine.get(order, name)
        await run.signal("wrapped" if item.startswith(RARE) else "paid", signal_id=name)
        return await run.result()

    return finish
