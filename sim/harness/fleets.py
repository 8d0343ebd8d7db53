"""The harness of a server, with one worker in each of two fleets.

Fleet "east" has the workflow `perform`, and fleet "west" has `mail` and `bill`. The programs and
the checkers are those of the level `fleets`.
"""

from __future__ import annotations

import asyncio
from itertools import count
from typing import TYPE_CHECKING, Any

from fusee.api.requests import ChangeFleetRequest
from fusee.base.checksum import shard_of
from fusee.base.errors import FuseeError
from fusee.base.limits import SHARD_COUNT
from fusee.client.actor import HOSTED_PROGRAM
from fusee.testing.world.world import Settings
from sim.fleets import application, operator
from sim.harness.server import ServerGroupHarness, ServerHarness

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterator

    from fusee.embed.engine import Engine
    from fusee.sdk.workflow import Workflow
    from sim.checkers.ledger import Ledger
    from sim.server.workers import WorkerMachine
    from sim.workloads.interpreter import Service
    from sim.workloads.programs import Program


def ids_in_shard(shard: int) -> Iterator[str]:
    """Yield workflow IDs of one shard."""
    return (one for n in count() if shard_of(one := f"id-{n}", SHARD_COUNT) == shard)


class FleetHarness(ServerHarness):
    """A standalone server and two fleets. A closing worker lets its steps end."""

    worker_settings = (Settings(restart_us_max=20_000, park_after_s=0.05, drain_s=5.0),) * 2

    def prepare(self) -> None:
        """Give the workers their fleets."""
        self.east, self.west = self.group.workers[:2]
        operator.assign(self.group, self.east, "east", ["perform"])
        operator.assign(self.group, self.west, "west", ["mail", "bill"])

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        """Return the workflows of all fleets."""
        return application.workflows(service)

    async def deploy(self, machine: WorkerMachine, *code: str) -> None:
        """Restart a worker with other workflows, and wait until the shards have settled."""
        await operator.redeploy(self.group, machine, machine.fleet, code)
        await self.settle()

    async def vacate(self, machine: WorkerMachine) -> None:
        """Close a worker, and do not restart it."""
        machine.is_away = True
        await operator.stop(machine)

    async def ask(
        self, make: Callable[[Engine], Awaitable[object]], at: WorkerMachine | None = None
    ) -> Any:
        """Make a call, by default at the client. Return its result or its error."""
        try:
            return await (at or self.group.client).call(make)
        except FuseeError as error:
            return error

    async def begin(
        self, name: str, workflow_id: str, program: Program, at: WorkerMachine | None = None
    ) -> Any:
        """Start a run, also after an earlier one of its ID. Return its handle or the error."""
        workflow = self.group.registry.newest(name)
        return await self.ask(
            lambda engine: engine.options(reuse="allow").start(workflow, workflow_id, program), at
        )

    async def change(self, fleet: str, workflow: str | None = None) -> Any:
        """Move a workflow to a fleet, or retire the fleet. Return the result or the error."""
        request = ChangeFleetRequest(fleet, workflow, by=HOSTED_PROGRAM)
        return await self.ask(lambda engine: engine.runtime.client.call(request))

    async def ended(self, *runs: str, within_s: float = 10.0) -> None:
        """Wait until the ends of some runs, such as "a/1", are committed."""
        closed, world = self.group.ledger.facts.closed, self.group.world
        until_us = world.now_us + within_s * 1e6
        while still_open := [run for run in runs if run not in closed]:
            self.expect(world.now_us < until_us, f"{still_open} do not end within {within_s:g} s")
            await asyncio.sleep(0.005)

    def expect_home(self, workflow: str, fleet: str) -> None:
        """Fail unless the committed log gives a workflow to a fleet."""
        actual = self.group.leases.homes.by_workflow.get(workflow)
        self.expect(actual == fleet, f"{workflow} belongs to fleet {actual}, not {fleet}")


class FleetGroupHarness(FleetHarness, ServerGroupHarness):
    """The same with a group of three servers."""
