"""A harness of a real server, two workers and a client, with scripted faults.

    async def story() -> None:
        first, second = await play.settle()
        workflow_id = await play.start_on(first, [["slow", 100], ["effect", 0]])
        play.cut(first)
        await play.result(play.group.client, workflow_id)
    play.run(story())

The programs and the checkers are those of the server level. The workers are remote, and run one
async step function at a time.
"""

from __future__ import annotations

from itertools import count
from typing import TYPE_CHECKING, Any, Final

from fusee.base.checksum import shard_of
from fusee.base.limits import SHARD_COUNT
from fusee.server.leases import LeaseTiming
from fusee.testing.world.world import Settings
from fusee.vr.state import ProtocolTiming
from sim.harness.cluster import STEP_S, STEPS_MAX, ClusterHarness
from sim.scenarios import ScenarioFailed
from sim.server.deployment import Deployment
from sim.server.faults import MS
from sim.server.stored_calls import collect
from sim.workloads.interpreter import workflows

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from sim.checkers.ledger import Ledger
    from sim.server.workers import WorkerMachine
    from sim.workloads.interpreter import Service
    from sim.workloads.programs import Program

LEASE_MS: Final = 500
GRACE_MS: Final = 200


def step_after(time_ms: int) -> Program:
    """Return a program whose second step waits that long for a slot, and needs no commit then."""
    return [["gather", [[["slow", time_ms]], [["effect", 0]]]]]


class ServerHarness(ClusterHarness):
    """A standalone server and its workers in virtual time."""

    settings = (Settings(restart_us_max=20_000),)
    worker_settings: tuple[Settings, ...] = (Settings(restart_us_max=20_000, async_steps=1),) * 2
    group: Deployment

    def __init__(self) -> None:
        self.group = Deployment(
            0,
            self.settings,
            self.worker_settings,
            LeaseTiming(LEASE_MS * MS, GRACE_MS * MS),
            make_workflows=self.make_workflows,
        )
        for machine in self.group.machines:
            machine.timing = self.timing
        self.prepare()
        self.group.begin()
        self._ids = (f"order-{number}" for number in count())

    def prepare(self) -> None:
        """Set the machines up before they are switched on. A scenario may override this."""

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        """Return the application. A scenario may override this."""
        return [*workflows(service), collect]

    async def settle(self) -> list[WorkerMachine]:
        """Wait until the shards are balanced, and return the workers."""
        for _ in range(STEPS_MAX):
            if self.group.primary is not None and self.group.is_balanced():
                return self.group.workers
            await self.sleep(STEP_S)
        raise ScenarioFailed(f"the shards do not settle: {self.group.describe()}")

    async def start_on(
        self, worker: WorkerMachine, program: Program, shard: int | None = None
    ) -> str:
        """Start a run in one of a worker's shards, wait for its first step, and return its ID."""
        shards = worker.shards if shard is None else (shard,)
        workflow_id = next(one for one in self._ids if shard_of(one, SHARD_COUNT) in shards)
        calls = self.group.service.calls
        await self.start(self.group.client, workflow_id, program)
        await self.until(lambda: self.group.service.calls > calls, "the first step is not called")
        return workflow_id

    def cut(self, worker: WorkerMachine, *, is_inward_only: bool = False) -> None:
        """Cut a worker off from all servers."""
        inward = {(server.slot, worker.slot) for server in self.group.machines}
        outward = set() if is_inward_only else {(to, sender) for sender, to in inward}
        self.group.worker_network.change(inward | outward)

    def mend(self) -> None:
        """End all partitions."""
        self.group.network.change(set())
        self.group.worker_network.change(set())

    def expect(self, holds: bool, otherwise: str) -> None:
        """Raise `ScenarioFailed` unless `holds` is true. It begins with what the checkers found."""
        super().expect(holds, "\n  ".join([*self.group.ledger.violations[:3], otherwise]))

    def expect_calls(self, calls: int) -> None:
        """Fail unless the service was called exactly that often."""
        actual = self.group.service.calls
        self.expect(actual == calls, f"step functions were called {actual} times, not {calls}")


class ServerGroupHarness(ServerHarness):
    """The same with a group of three servers, which replaces a silent primary after 150 ms."""

    settings = ServerHarness.settings * 3
    timing = ProtocolTiming(silence_ns=150 * MS, quorum_ns=100 * MS)
