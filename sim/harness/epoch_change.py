"""Harnesses of a group at format level 5, whose epoch an operator ends while steps run.

await play.start_step("a", time_ms=1_000)       a run whose step takes that long
command, grace = play.finalize(grace_s=2)       `fusee cluster upgrade --finalize`, once
await play.wait_for(command)
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from fusee.base.format_levels import OLDEST_LEVEL
from fusee.cli.cluster.grace import StepGrace
from fusee.cli.cluster.upgrade import _finalize
from fusee.testing.world.world import Settings
from sim.harness.cluster import STEP_S, STEPS_MAX, ClusterHarness
from sim.harness.server import ServerGroupHarness
from sim.scenarios import ScenarioFailed

if TYPE_CHECKING:
    import asyncio

TIMEOUT_S: Final = 0.5
"""Shorter than the steps of the scenarios, because the grace period must not count against it."""


class EpochChangeHarness(ClusterHarness):
    """Three replicas that run their steps themselves."""

    settings = (Settings(restart_us_max=50_000, format_level=OLDEST_LEVEL),) * 3

    async def start_step(self, workflow_id: str, time_ms: int) -> None:
        """Start a run of one step, and wait until its function runs."""
        calls = self.group.service.calls
        await self.start((await self.lead()).world, workflow_id, [["slow", time_ms]])
        await self.until(lambda: self.group.service.calls > calls, "the step is not called")

    def finalize(self, grace_s: float) -> tuple[asyncio.Task[Any], StepGrace]:
        """Begin to finalize the upgrade. Return the command, and what collects its report."""
        grace = StepGrace(grace_s, say=lambda line: None, by="")
        run = self.group.operator.run
        return run(lambda target, view: _finalize(target, view, TIMEOUT_S, grace)), grace

    async def wait_for(self, command: asyncio.Task[Any]) -> Any:
        """Return the result of a command, or raise its error."""
        for _ in range(STEPS_MAX):
            if command.done():
                return command.result()
            await self.sleep(STEP_S)
        raise ScenarioFailed(f"the command does not end: {self.group.describe()}")


class ServerEpochChangeHarness(ServerGroupHarness, EpochChangeHarness):
    """Three servers, whose workers run the steps."""

    settings = EpochChangeHarness.settings
