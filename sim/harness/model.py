"""A harness that checks a scripted story against the model of the workflow semantics.

    async def story() -> None:
        await play.start("a", play.do("wait", signal="paid", us=50_000))
        await play.send(play.calls.signal("a", 1, "paid"))
        await play.restart()
    play.run(story())

The machine and the checkers are those of the model level, without random faults. `check` lets all
runs end and queries them, and then compares every record and reply with the model.
"""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager, contextmanager
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from sim.levels import full, server
from sim.levels.model import server as model_server
from sim.levels.model import standalone as model
from sim.model.programs import IDLE_US, WAKE
from sim.scenarios import ScenarioFailed

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Coroutine, Iterator

    from sim.model.caller import Call
    from sim.model.programs import Instruction, Program
    from sim.model.schedules import ScheduleClient
    from sim.model.semantics.events import Result
    from sim.model.step_workers import StepWorkers

STEP_PLAN: Final = {
    "kind": "async", "time_us": 0, "attempts": 1, "failures": 0, "is_stubborn": False,
    "on_cancel": "wait", "timeout_us": 0, "heartbeat_us": 0, "limit": "",
}  # fmt: skip
CHILD_OPTIONS: Final = {
    "message": "", "on_conflict": "fail", "reuse": "allow", "close_policy": "terminate",
    "on_cancel": "wait", "delay_us": 0, "timeout_us": 0,
}  # fmt: skip


class _ScriptedSeed(model.Seed):
    script: Coroutine[Any, Any, None]

    async def story(self) -> None:
        await self.script
        await self.clients[0].work(0)


class _ScriptedServerSeed(model_server.Seed):
    script: Coroutine[Any, Any, None]

    async def story(self) -> None:
        await self.group.client.serving()
        self.callers.is_peace = True
        await self.script
        await self._come_to_the_end([asyncio.ensure_future(self.clients[0].work(0))])


class ModelHarness:
    """One machine that runs the programs of `sim/model`."""

    seed_number = 0

    def __init__(self) -> None:
        self._seed = self._make_seed()
        self.world = self._seed.world
        self.calls = self._seed.workload.caller
        self._label = 0
        self._violations: tuple[str, ...] = ("the scenario has not run a story",)

    def _make_seed(self) -> Any:
        seed = _ScriptedSeed(self.seed_number, model.Options(frozenset(full.FAMILIES)))
        seed.world.settings = replace(
            seed.world.settings, restart_us_max=1_000, async_steps=2, park_after_s=5.0
        )
        return seed

    def run(self, story: Coroutine[Any, Any, None]) -> None:
        """Run a scenario's coroutine in virtual time, and then all remaining work."""
        self._seed.script = story
        self._violations = self._seed.run().violations
        self._dismantle()

    def _dismantle(self) -> None:
        self.world.dismantle()

    def check(self) -> None:
        """Raise `ScenarioFailed` if the model or another checker has found a violation."""
        if self._violations:
            raise ScenarioFailed(self._violations[0])

    def add_schedule(self) -> ScheduleClient:
        """Return the client of a schedule, whose runs the model then checks too."""
        return self._seed.workload.add_schedule()

    def add_step_workers(self) -> StepWorkers:
        """Return the step workers that run the steps of the kind "remote"."""
        return self._seed.workload.add_step_workers(pause_s_max=0.1)

    # ------------------------------------------------------------ programs

    def do(self, name: str, **arguments: Any) -> Instruction:
        """Return an instruction. `sim/model/interpreter.py` has their names and arguments."""
        self._label += 1
        return {"do": name, "n": self._label, "strict": False, **arguments}

    def step(self, name: str = "step", **plan: Any) -> Instruction:
        """Return an instruction that calls a step: "step" awaits it, and "background" does not."""
        return self.do(name, plan=STEP_PLAN | plan)

    def child(self, workflow_id: str, program: Program, then: str, **options: Any) -> Instruction:
        """Return an instruction that starts a child."""
        options = CHILD_OPTIONS | {"id": workflow_id, "program": program, **options}
        return self.do("child", options=options, signal="", then=then)

    def idle(self) -> Instruction:
        """Return an instruction that waits until the run is stopped, or woken at the very end."""
        return self.do("wait", signal=WAKE, us=IDLE_US)

    def guarded(
        self, body: Instruction, *cleanup: Instruction, swallows: bool = False
    ) -> Instruction:
        """Return an instruction that cleans up after an error or a cancellation of another."""
        return self.do("try", body=[body], cleanup=list(cleanup), swallows=swallows)

    # ------------------------------------------------------------ in a story

    async def send(self, call: Call) -> Result | None:
        """Make a call, and return its reply."""
        return await self.calls.send(call)

    def send_later(self, call: Call) -> None:
        """Make a call without waiting for its reply."""
        asyncio.ensure_future(self.calls.send(call))  # noqa: RUF006 - the world keeps its tasks

    async def start(self, workflow_id: str, *program: Instruction, **options: Any) -> None:
        """Start a run, and give it a moment for its first turn."""
        await self.send(self.calls.start(workflow_id, list(program), **options))
        await self.world.sleep(0.005)

    async def restart(self) -> None:
        """Crash the process, and wait for the next one."""
        self.world.crash()
        await self.world.serving()

    @contextmanager
    def turns_withheld(self) -> Iterator[None]:
        """Let calls and timers arrive, but let no run take a turn, as on a busy engine."""
        assert self.world.process is not None
        runtime = self.world.process.engine.runtime
        runtime.core.draining = True
        yield
        runtime.core.draining = False
        for run in runtime.core.table.open_runs():
            runtime.core.queue(run)
        runtime.pump.wake()


class ModelQueueHarness(ModelHarness):
    """The same with the queue of `sim/model/queues.py`."""

    seed_number = 6


class ModelServerHarness(ModelHarness):
    """The same with a standalone server and its workers. `turns_withheld` is not available."""

    def _make_seed(self) -> Any:
        options = model_server.Options(frozenset(server.FAMILIES) - {server.ENCRYPTION})
        seed = _ScriptedServerSeed(self.seed_number, options)
        for worker in seed.group.workers:
            worker.settings = replace(worker.settings, restart_us_max=1_000, async_steps=2)
        return seed

    def _dismantle(self) -> None:
        """Do nothing: a seed of this level frees itself."""

    async def restart(self) -> None:
        """Kill all workers, and wait until the next ones have the shards."""
        self._kill_workers()
        await self.world.sleep(0.005)
        await self._recover()

    @asynccontextmanager
    async def without_workers(self) -> AsyncIterator[None]:
        """Kill all workers, and start the next ones only at the end of the block.

        The block begins when their sessions have ended. They are remote, so their leases have not.
        """
        group = self._seed.group
        group.worker_network.local_slots.clear()
        await self.restart()
        workers = [worker for worker in group.workers if not worker.is_away]
        for worker in workers:
            worker.is_away, worker.hears_of_death = True, 1.0
        self._kill_workers()
        while group.primary.engine.runtime.backend.report_workers().workers:
            await self.world.sleep(0.001)
        yield
        for worker in workers:
            worker.begin()
        await self._recover()

    def _kill_workers(self) -> None:
        self._seed.callers.is_peace = False
        for worker in self._seed.group.workers:
            if worker.process is not None:
                worker.process.die()

    async def _recover(self) -> None:
        group, callers = self._seed.group, self._seed.callers
        while not group.is_balanced():
            await self.world.sleep(0.005)
        await self.send(self.calls.describe("a", None))  # A call marks the time of a fault.
        callers.is_peace = True


class ModelEncryptedServerHarness(ModelServerHarness):
    """The same with a key, which only the workers and the client have."""

    seed_number = 3
