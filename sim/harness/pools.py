"""Harnesses whose processes serve pools, with the workflow and the checkers of `workloads.pools`.

No process is lost unless a scenario says so, so a step that is called twice is a violation.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

from fusee.testing.world.world import Settings
from sim.cluster.group import SimCluster
from sim.harness.cluster import ClusterHarness
from sim.harness.server import ServerHarness
from sim.workloads.pools import BURST_MIN, CALM_DRAIN_S, PoolWorkload

if TYPE_CHECKING:
    from collections.abc import Iterable

    from fusee.embed.engine import Engine
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.world import World
    from sim.checkers.ledger import Ledger
    from sim.workloads.interpreter import Service

DRAINING: Settings = Settings(restart_us_max=20_000, drain_s=CALM_DRAIN_S)


class _Pools(ClusterHarness):
    interrupts: bool = False
    """Whether the scenario may interrupt an attempt of an at-most-once step."""

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        """Return the workflows that use pools."""
        self.workload = PoolWorkload(ledger, is_calm=True, interrupts=self.interrupts)
        return self.workload.workflows

    async def serve(self, machine: Any, slots: int = 1) -> None:
        """Have the present process of a machine serve the shared pool and its private one."""

        async def begin(engine: Engine) -> None:
            self.workload.serve(machine.process, slots)

        await machine.call(begin)

    def render(self, machine: World, workflow_id: str, *jobs: tuple[bool, int, int]) -> Any:
        """Run parallel jobs, as in `pools.Plan`. Return the task that gets their results."""
        return self._run_stage(machine, self.workload.workflow, workflow_id, jobs)

    async def warm_up(self, machine: World) -> None:
        """Let the step workers learn that the step of large stages is short."""
        await self.within(5.0, self.render(machine, "warm", *[(False, 0, 0)] * 4 * BURST_MIN))

    def campaign(self, machine: World, workflow_id: str, *steps: tuple[str, int, int]) -> Any:
        """Like `render`, for steps as in `at_most_once.Plan`."""
        return self._run_stage(machine, self.workload.once.workflow, workflow_id, steps)

    def _run_stage(
        self, machine: World, workflow: Workflow[Any, Any], workflow_id: str, stage: Iterable[Any]
    ) -> Any:
        plan = [list(stage)]
        return asyncio.ensure_future(
            machine.call(lambda one: one.options(request_id="1").run(workflow, workflow_id, plan))
        )

    async def called(self, key: str) -> Any:
        """Wait until a step is called, and return the machine that has called it."""
        await self.until(lambda: key in self.workload.calls, f"step {key} is not called")
        return self.workload.calls[key][-1].world

    async def within(self, time_s: float, task: asyncio.Future[Any]) -> Any:
        """Return the result of a task, which must end in time."""
        await asyncio.wait((task,), timeout=time_s)
        self.expect(task.done(), f"a run does not end within {time_s:g} s")
        return task.result()

    def check(self) -> None:
        """Also check the steps that have failed."""
        self.workload.check(self.group.world.marks.hit)
        super().check()


class PoolServerHarness(_Pools, ServerHarness):
    """A standalone server, two workers and a client."""

    worker_settings = (DRAINING,) * 2


class PoolGroupHarness(_Pools):
    """Three replicas."""

    settings = (DRAINING,) * 3

    def _make_group(self) -> SimCluster:
        return SimCluster(0, self.settings, make_workflows=self.make_workflows)
