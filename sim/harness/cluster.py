"""A harness of three complete replicas, with real engines, nodes and logs, and scripted faults.

    async def story() -> None:
        primary = await play.lead()
        await play.start(play.backup(), "a", [["effect", 0], ["sleep", 500]])
        primary.die()
        await play.ended("a")
    play.run(story())

The programs (`sim/workloads`) and checkers are those of the cluster level. `check` lets all work
finish, and then compares the replicas.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from fusee.testing.world.outcome import Stuck
from fusee.testing.world.world import Settings
from sim.cluster.group import SimCluster
from sim.scenarios import ScenarioFailed

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

    from fusee.vr.state import ProtocolTiming
    from sim.cluster.machine import Machine
    from sim.cluster.process import ReplicaProcess
    from sim.workloads.programs import Program

STEP_S: Final = 0.005
STEPS_MAX: Final = 2_000
MOMENT_S: Final = 0.000_02
"""No message is faster."""
MOMENTS_MAX: Final = 100_000


class ClusterHarness:
    """Three replicas in virtual time."""

    settings: tuple[Settings, ...] = (Settings(restart_us_max=50_000),) * 3
    timing: ProtocolTiming | None = None

    def __init__(self) -> None:
        self.group = self._make_group()
        for machine in self.group.machines:
            machine.timing = self.timing
        self.group.begin()

    def _make_group(self) -> SimCluster:
        return SimCluster(0, self.settings)

    def run(self, story: Coroutine[Any, Any, None]) -> None:
        """Run a scenario's coroutine to its end, in virtual time."""
        self.group.world.run(story)

    # ------------------------------------------------------------ in a story

    async def sleep(self, time_s: float) -> None:
        """Wait in virtual time."""
        await self.group.world.sleep(time_s)

    async def lead(self) -> ReplicaProcess:
        """Wait until there is a primary and the replicas have converged. Return the primary."""
        for _ in range(STEPS_MAX):
            primary = self.group.primary
            if primary is not None and self.group.witness.has_converged():
                return primary
            await self.sleep(STEP_S)
        raise ScenarioFailed(f"no primary was elected: {self.group.describe()}")

    async def until(self, holds: Callable[[], bool], otherwise: str) -> None:
        """Wait until a condition holds, polling faster than any message can arrive."""
        for _ in range(MOMENTS_MAX):
            if holds():
                return
            await self.sleep(MOMENT_S)
        raise ScenarioFailed(f"{otherwise}: {self.group.describe()}")

    def backup(self) -> Machine:
        """Return a machine whose replica is not the primary."""
        primary = self.group.primary
        return next(m for m in self.group.machines if m.process is not primary)

    async def start(self, machine: Machine, workflow_id: str, program: Program) -> None:
        """Start a run through one of the replicas."""
        workflow = self.group.registry.newest("perform")
        await machine.call(lambda engine: engine.start(workflow, workflow_id, program))

    async def result(self, machine: Machine, workflow_id: str) -> str:
        """Wait for a run to end, at one of the replicas."""
        workflow = self.group.registry.newest("perform")
        said: str = await machine.call(lambda engine: engine.get(workflow, workflow_id).result())
        return said

    def expect(self, holds: bool, otherwise: str) -> None:
        """Raise `ScenarioFailed` with the text `otherwise` unless `holds` is true."""
        if not holds:
            raise ScenarioFailed(otherwise)

    # ------------------------------------------------------------ the end

    def check(self) -> None:
        """Let all runs finish, then check that the replicas agree and no guarantee was broken."""
        group = self.group
        try:
            self.run(self._come_to_the_end())
            group.check()
        except Stuck as stuck:
            raise ScenarioFailed(f"{stuck}: {group.describe()}") from stuck
        finally:
            group.end()
        if wrong := [*group.ledger.violations, *map(repr, group.world.bugs)]:
            raise ScenarioFailed("\n  ".join(dict.fromkeys(wrong)))

    def _is_at_end(self) -> bool:
        return self.group.is_over()

    async def _come_to_the_end(self) -> None:
        for _ in range(STEPS_MAX):
            if self._is_at_end():
                return
            await self.sleep(STEP_S)
        raise ScenarioFailed(f"some work does not finish: {self.group.describe()}")
