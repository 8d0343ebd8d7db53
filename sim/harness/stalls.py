"""A harness of three replicas whose steps can stall their primary, long after they have begun.

    await play.work("a", stalls_at_s=11.0)      a step that stalls every primary that runs it
    await play.work("b", lasts_s=200.0)         a long step that does no harm
    await play.until_held("a")

Unlike other simulated engines, these hold a run that they find guilty (CL-3, CL-7).
"""

from __future__ import annotations

import asyncio
from collections import Counter
from typing import TYPE_CHECKING, Any, Final

from fusee import Context, Retry, Stream, current_step, step, workflow
from fusee.vr.state import MS, ProtocolTiming
from sim.cluster.group import SimCluster
from sim.harness.cluster import ClusterHarness

if TYPE_CHECKING:
    from fusee import Workflow
    from sim.cluster.process import ReplicaProcess

STALL_US: Final = 2_000_000
PATIENCE_S: Final = 260
CALLS_MAX: Final = 8
"""A step that is called more often than this will not be held in time."""
PROGRESS: Final = Stream[str]("progress")


class StallHarness(ClusterHarness):
    """Back-off is off, as if each stall were longer than `max_silence_timeout`."""

    timing = ProtocolTiming(
        heartbeat_ns=100 * MS, silence_ns=900 * MS, quorum_ns=600 * MS, silence_max_ns=900 * MS
    )

    def _make_group(self) -> SimCluster:
        self.calls: Counter[str] = Counter()
        """How often the step of each run was called."""
        self.is_fixed = False
        """Whether a deploy has removed the cause of the stalls."""

        @step(retry=Retry(attempts=1_000))
        async def convert(stalls_at_s: float, lasts_s: float, fails: bool) -> None:
            self.calls[current_step().key.partition("/")[0]] += 1
            process: Any = self.group.ledger.caller
            if not lasts_s:
                await PROGRESS.write("begun")
            if stalls_at_s and not self.is_fixed:
                await asyncio.sleep(stalls_at_s)
                self.stall(process)
                if fails:
                    raise OSError("the conversion has failed")
            if lasts_s:
                await asyncio.sleep(lasts_s)

        @workflow(name="job")
        async def job(ctx: Context, stalls_at_s: float, lasts_s: float, fails: bool) -> str:
            await ctx.step(convert, stalls_at_s, lasts_s, fails)
            return "done"

        self.job: Workflow[Any, Any] = job
        return SimCluster(0, self.settings, make_workflows=lambda *_: [job], events_max=5_000_000)

    def stall(self, process: ReplicaProcess) -> None:
        """Stop both threads of a process for longer than the others wait."""
        process.pause(STALL_US, app=True, node=True)

    async def lead(self) -> ReplicaProcess:
        """Wait for a primary, and let every engine blame runs from its next reign on."""
        primary = await super().lead()
        self.let_engines_blame()
        return primary

    def let_engines_blame(self) -> None:
        """Let every running engine blame runs from its next reign on."""
        for machine in self.group.machines:
            if machine.process is not None:
                machine.process.engine.runtime.scheduler.has_injected_crashes = False

    async def work(
        self, name: str, *, stalls_at_s: float = 0.0, lasts_s: float = 5.0, fails: bool = False
    ) -> None:
        """Start a run of one step. Without `lasts_s` it writes an item, and ends in its stall."""
        await self.lead()
        given = stalls_at_s, lasts_s, fails
        await self.backup().call(lambda engine: engine.start(self.job, name, *given))

    def holds(self) -> dict[str, str]:
        """Return the reason of each hold on the primary."""
        primary = self.group.primary
        runs = primary.engine.runtime.core.table.open_runs() if primary else ()
        return {run.workflow_id: run.held.reason for run in runs if run.held is not None}

    async def until_held(self, name: str, reason: str = "stalled-primary") -> None:
        """Wait until this run is held, and no other is."""
        for _ in range(PATIENCE_S):
            if self.holds() or self.calls[name] > CALLS_MAX:
                break
            await self.sleep(1.0)
        holds = self.holds()
        self.expect(holds == {name: reason}, f"held: {holds}; calls: {self.calls}")

    async def finish(self, name: str) -> None:
        """Wait until a run has ended without being held."""
        for _ in range(PATIENCE_S):
            self.expect(name not in self.holds(), f"run {name} is held")
            info = await self.backup().call(lambda engine: engine.get(self.job, name).describe())
            if info.closed_at is not None:
                return
            await self.sleep(1.0)
        self.expect(False, f"run {name} does not end; calls: {self.calls}")

    async def retry(self, name: str) -> None:
        """Deploy a fix, and retry a held run."""
        self.is_fixed = True
        await self.backup().call(lambda engine: engine.get(self.job, name).retry())
        await self.finish(name)
