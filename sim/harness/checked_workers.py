"""A harness of a server with three workers that have the deploy check, and code of their own.

The builds are those of the deploys level. All workers are away until a scenario starts them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from fusee.base.deploy_verdict import DeployState
from fusee.base.fleets import DEFAULT_FLEET
from fusee.sdk.registry import Registry
from sim.deploys.builds import BUILDS, order
from sim.deploys.checker import PASS_S
from sim.harness.pools import DRAINING, PoolServerHarness

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.sdk.workflow import Workflow
    from sim.server.workers import WorkerMachine


class CheckedWorkersHarness(PoolServerHarness):
    """Its workers may also serve pools."""

    worker_settings = (DRAINING,) * 3

    def prepare(self) -> None:
        """Keep all workers away."""
        for machine in self.group.workers:
            machine.is_away = True

    async def join(
        self,
        build: str,
        fleet: str = DEFAULT_FLEET,
        code: Sequence[Workflow[Any, Any]] = (),
    ) -> WorkerMachine:
        """Start a worker, and wait for its check. By default it has the build's `order`."""
        machine = next(one for one in self.group.workers if one.is_away)
        machine.fleet, machine.config = fleet, {"build": build, "deploy_check": True}
        machine.registry = Registry(code or [BUILDS[build], self.workload.workflow])
        machine.begin()
        await self.sleep(PASS_S)
        return machine

    def expect_verdict(self, machine: WorkerMachine, state: DeployState) -> None:
        """Fail unless a worker's check has ended in this way."""
        assert machine.process is not None
        verdict = machine.process.engine.runtime.deploy_verdict
        is_expected = verdict is not None and verdict.state is state
        self.expect(is_expected, f"worker {machine.slot} has the verdict {verdict}")

    async def place_order(self) -> None:
        """Start the run on which a bad build fails its check."""
        await self.group.client.call(lambda engine: engine.start(order, "order", "book"))
        await self.sleep(0.1)

    async def end_order(self) -> None:
        """End that run."""
        await self.group.client.call(lambda engine: engine.get(order, "order").terminate())

    def _is_at_end(self) -> bool:
        """A worker that has failed its check gets no shards, so they are never balanced."""
        facts = self.group.ledger.facts
        is_ended = facts.started.keys() == facts.closed.keys()
        return is_ended and all(one.process.is_settled for one in self.group.workers if one.process)
