"""Steps in pools that the engines themselves serve, and the checkers of those steps.

Each process serves the shared pool and a private one with `Engine.serve`. A run sends steps to the
shared pool, or asks there for a private pool and sends its next step to that process. Other
runs have the steps of `at_most_once.py`.
"""

from __future__ import annotations

import asyncio
import json
import logging
from contextlib import asynccontextmanager
from functools import partial
from typing import TYPE_CHECKING, Any, Final, cast

import fusee
from fusee import Context, PoolTimeout, current_step
from fusee.testing.world.seeds import stream
from fusee.testing.world.world import LOGGERS
from sim.workloads import at_most_once
from sim.workloads.clients import unchecked

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable
    from random import Random

    from fusee.embed.engine import Engine
    from fusee.sdk.workflow import Workflow
    from fusee.step_worker.worker_job import WorkerJob
    from fusee.testing.world.process import Process
    from fusee.testing.world.world import World
    from sim.checkers.ledger import Ledger
    from sim.levels.cluster import Callers

POOL: Final = "shared"
TIMED_OUT: Final = "timed out"
MARKS: Final = (
    *("pool:timed-out", "pool:private", "pool:private-lost", "pool:repeated", "pool:calm"),
    "pool:extra",
    *at_most_once.MARKS,
)
BURST_MIN: Final = 10
"""A stage of so many jobs has a step of its own, which is usually short (RP-22, RP-24)."""
CALM_DRAIN_S: Final = 5.0
"""Long enough for every step of this workload."""

LOGGERS.append(logging.getLogger("fusee.work"))  # A world then keeps the lines of served pools.

Plan = list[list[tuple[bool, int, int]]]
"""Stages of parallel jobs. Each says whether it is private, and has its time and its
`pool_timeout` in milliseconds."""


def is_calm(seed: int) -> bool:
    """Return whether the only faults of a seed are orderly closes."""
    return seed % 3 == 2


def private_pool(process: Process) -> str:
    """Return the name of the pool that only one process serves."""
    return f"private:{getattr(process.world, 'slot', 0)}-{process.number}"


@asynccontextmanager
async def serving(
    machines: Iterable[World], serve: Callable[[Process], None]
) -> AsyncGenerator[None]:
    """Call `serve` inside each process of the machines, soon after it has opened."""

    async def serve_until_the_end(machine: World, engine: Engine) -> None:
        assert machine.process is not None
        serve(machine.process)
        await asyncio.Event().wait()

    async def follow(machine: World) -> None:
        while True:
            answer = await machine.attempt(partial(serve_until_the_end, machine), unchecked)
            if answer is not None:
                machine.on_error("an engine cannot serve", answer[1])
                return
            await machine.sleep(0.001)

    tasks = [asyncio.ensure_future(follow(machine)) for machine in machines]
    try:
        yield
    finally:
        for task in tasks:
            task.cancel()


class PoolWorkload:
    """The workflow `render`, its steps, and the record of their calls."""

    def __init__(self, ledger: Ledger, *, is_calm: bool, interrupts: bool = False) -> None:
        """With `is_calm` no process is lost, so no step may be called twice.

        With `interrupts`, an attempt of an at-most-once step may still be interrupted, as when a
        primary ends its reign at once.
        """
        self.calls: dict[str, list[Process]] = {}
        """By key, the processes that have called a step."""
        self._ledger = ledger
        self._is_calm = is_calm
        self._processes: dict[asyncio.AbstractEventLoop, Process] = {}

        async def locate() -> str:
            return private_pool(self._begin(""))

        async def crunch(pool: str, time_ms: int) -> str:
            process, key = self._begin(pool), current_step().key
            await asyncio.sleep(time_ms / 1000)
            process.point("after-call")
            return key

        async def stamp(pool: str, time_ms: int) -> str:
            return await crunch(pool, time_ms)

        async def job(
            ctx: Context, step: Any, is_private: bool, time_ms: int, timeout_ms: int
        ) -> str:
            pool = await ctx.options(pool=POOL).step(locate) if is_private else POOL
            await ctx.sleep(time_ms / 1000 * is_private)  # That process may end meanwhile.
            options = ctx.options(pool=pool, pool_timeout=timeout_ms / 1000 or None)
            try:
                key: str = await options.step(step, pool, time_ms)
            except PoolTimeout:
                return TIMED_OUT
            return key

        @fusee.workflow
        async def render(ctx: Context, plan: Plan) -> list[str]:
            ends: list[str] = []
            for stage in plan:
                step = stamp if len(stage) >= BURST_MIN else crunch
                ends += await asyncio.gather(*(job(ctx, step, *one) for one in stage))
            return ends

        self.workflow: Workflow[Any, Any] = render
        self.once = at_most_once.AtMostOnceWorkload(
            ledger, POOL, is_calm=is_calm and not interrupts
        )
        self.workflows = [self.workflow, self.once.workflow]
        self._steps = [locate, crunch, stamp, self.once.served]

    def serve(self, process: Process, slots: int | None = None) -> None:
        """Have a process serve both of its pools."""
        self._processes[process.loop] = process
        slots = process.random.choice([1, 1, 4]) if slots is None else slots
        process.engine.serve(POOL, private_pool(process), steps=self._steps, slots=slots)

    def _begin(self, pool: str) -> Process:
        """Check and record a call, and return the process that makes it."""
        process, key = self._processes[asyncio.get_running_loop()], current_step().key
        process.point("before-call")
        world, blame = process.world, self._ledger.blame
        world.trace.add(world.now_us, "served", key, private_pool(process))
        if key not in self._ledger.facts.scheduled:
            blame(f"step {key} was served before it was durable (RP-1)")
        if pool not in ("", POOL):
            world.marks.hit("pool:private")
            if pool != private_pool(process):
                blame(f"step {key} of {pool} runs in {private_pool(process)}")
        if not cast("WorkerJob", current_step()).is_counted:
            world.marks.hit("pool:extra")
        if key in self.calls:
            world.marks.hit("pool:repeated")
            if self._is_calm:
                blame(f"step {key} is repeated, although every process has drained (RP-15)")
        self.calls.setdefault(key, []).append(process)
        return process

    def check(self, mark: Callable[[str], None]) -> None:
        """Check the steps that have failed, once all runs have ended."""
        facts = self._ledger.facts
        for key, completed in facts.completed.items():
            if b"PoolTimeout" not in completed.payload:
                continue
            pool = json.loads(facts.scheduled[key].input)["pool"]
            mark("pool:timed-out")
            if any(
                private_pool(one) == pool and not one.is_alive for one in self._processes.values()
            ):
                mark("pool:private-lost")
            if self._is_calm and key in self.calls:
                self._ledger.blame(f"step {key} has timed out, although it had a lease (RP-19)")
        self.once.check(mark)
        if self._is_calm:
            mark("pool:calm")

    def clients(self, callers: Callers | World, seed: int) -> list[Any]:
        """Return the clients."""
        render, campaign = (self.workflow, _draw_plan), (self.once.workflow, at_most_once.draw_plan)
        work = {"anna": render, "ben": render, "cleo": render, "dora": campaign}
        return [
            PoolClient(callers, self._ledger, workflow, draw, stream(seed, name), name)
            for name, (workflow, draw) in work.items()
        ]


def _draw_plan(random: Random) -> Plan:
    def draw_job() -> tuple[bool, int, int]:
        is_private = random.random() < 0.3
        timeouts_ms = [5, 100, 1_500] if is_private else [0, 0, 5, 100]
        return is_private, random.choice([0, 0, 20, 200, 200, 1_300]), random.choice(timeouts_ms)

    if random.random() < 0.2:
        times_ms = [[0] * 2 * BURST_MIN, [*[0] * BURST_MIN, random.choice([0, 200]), 0, 0]]
        return [[(False, time_ms, 0) for time_ms in stage] for stage in times_ms]
    sizes = [random.randint(1, 3) for _ in range(random.randint(1, 2))]
    return [[draw_job() for _ in range(size)] for size in sizes]


class PoolClient:
    """Starts runs, and checks their results."""

    def __init__(
        self,
        callers: Callers | World,
        ledger: Ledger,
        workflow: Workflow[Any, Any],
        draw_plan: Callable[[Random], object],
        random: Random,
        name: str,
    ) -> None:
        self._callers = callers
        self._ledger = ledger
        self._workflow = workflow
        self._draw_plan = draw_plan
        self._random = random
        self._name = name
        self._count = 0

    async def work(self, calls: int) -> None:
        """Start a run for every four calls, and wait for all of them."""
        runs: list[asyncio.Task[None]] = []
        for _ in range(calls // 4):
            self._count += 1
            runs.append(asyncio.ensure_future(self._run(f"{self._name}-{self._count}")))
            await self._callers.sleep(self._random.random())
        for run in runs:
            await run

    async def _run(self, workflow_id: str) -> None:
        plan = self._draw_plan(self._random)

        def make(engine: Engine) -> Awaitable[Any]:
            return engine.options(request_id=workflow_id).run(self._workflow, workflow_id, plan)

        def seen(process: Process, value: Any, error: BaseException | None) -> None:
            said = value if error is None else f"{type(error).__name__}: {error}"
            self._ledger.on_result(f"{workflow_id}/1", said)
            if error is not None and "step workers of pool" not in said:
                self._ledger.blame(f"{workflow_id} fails with {said}")

        while await self._callers.attempt(make, seen) is None:
            pass
