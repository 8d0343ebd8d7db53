"""A harness in which all clocks run ahead for a while, and an operator then corrects the time.

`episode` plays that once, with runs that are open, closed and scheduled meanwhile, and checks them
with `RealTimeChecker`. Scenarios choose its faults, and the level `clocks` draws them.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime
from typing import TYPE_CHECKING, Any, Final

from fusee import Context, Every, WorkflowFinished, workflow
from fusee.api.requests import CorrectClockRequest
from fusee.base.durations import instant, instant_us
from fusee.client.actor import attributed
from fusee.client.schedules import ScheduleClient
from fusee.server.leases import LeaseTiming
from sim.checkers.real_time import SLACK_US, RealTimeChecker
from sim.cluster.group import SimCluster
from sim.harness.cluster import STEP_S, ClusterHarness
from sim.harness.server import GRACE_MS, LEASE_MS
from sim.server.deployment import Deployment
from sim.server.faults import MS
from sim.workloads.interpreter import workflows

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from fusee import Engine
    from fusee.sdk.workflow import Workflow
    from sim.checkers.ledger import Ledger
    from sim.workloads.interpreter import Service

SECOND_US: Final = 1_000_000
HOUR_US: Final = 3_600 * SECOND_US
KEPT_S: Final = 600
"""The retention of `today`. It is longer than all episodes, and shorter than a jump."""
DATE_US: Final = 12 * SECOND_US
PERIOD_S: Final = 2


@workflow(retention=KEPT_S)
async def today(ctx: Context) -> int:
    """Return the time."""
    return instant_us(ctx.now())


@workflow
async def watch(ctx: Context) -> list[int]:
    """Read the time after each of some sleeps, until a signal comes."""
    times_us = [instant_us(ctx.now())]
    while not await ctx.wait_for("stop", timeout=1, default=False):
        await ctx.sleep_until(instant(times_us[-1] + SECOND_US))
        times_us.append(instant_us(ctx.now()))
    return times_us


@workflow
async def remind(ctx: Context, date: datetime) -> None:
    """Sleep until a date."""
    await ctx.sleep_until(date)


@workflow(retention=60)
async def tick(ctx: Context) -> None:
    """Do nothing for a schedule."""


async def _no_fault() -> None:
    """Let the episode go on."""


class ClockHarness(ClusterHarness):
    """Three replicas, or servers with two workers, whose clocks all go wrong together."""

    def __init__(self, seed: int = 0, servers: int = 0) -> None:
        one = self.settings[0]
        if servers:
            timing = LeaseTiming(LEASE_MS * MS, GRACE_MS * MS)
            self.group = Deployment(
                seed, (one,) * servers, (one, one), timing, make_workflows=self._workflows
            )
        else:
            self.group = SimCluster(seed, (one,) * 3, make_workflows=self._workflows)
        self.group.begin()
        self.checker = RealTimeChecker(self.group.ledger.blame)
        self.fault: Callable[[], Awaitable[None]] = _no_fault
        """Is called between the stages of an episode."""
        self._client = self.group.client if isinstance(self.group, Deployment) else self.group.world
        self._count = 0
        self._kept: list[str] = []

    @staticmethod
    def _workflows(service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        return [today, watch, remind, tick, *workflows(service)]

    @property
    def now_us(self) -> int:
        """The true time."""
        return self.group.world.now_us

    def _is_at_end(self) -> bool:
        # Runs expire at any moment here, and a store deletes them only when it reaches the mark.
        return self.group.is_stored() if len(self.group.machines) > 1 else self.group.is_over()

    async def _await_primary(self) -> None:
        while self.group.primary is None:
            await self.sleep(STEP_S)

    async def restart_all(self) -> None:
        """Crash every replica or server."""
        for machine in self.group.machines:
            machine.crash()
        await self._await_primary()

    async def fail_over(self) -> None:
        """Kill the primary."""
        await self._await_primary()
        assert self.group.primary is not None
        self.group.primary.die()
        await self._await_primary()

    async def episode(self, ahead_us: int, *, at_restart: bool = False, wrong_s: float = 2) -> None:
        """Put all clocks ahead, repair them, correct the time, and check the consequences."""
        await self._await_primary()
        name = f"episode-{self._count}"
        await self._call(lambda engine: engine.schedules.put(name, Every(PERIOD_S), tick))
        await self._call(lambda engine: engine.start(watch, name))
        await self._read_time()
        await self.sleep(2)  # The stores get the closed run.

        self.group.witness.allowed_lead_us += ahead_us
        await self._set_clocks(ahead_us, at_restart=at_restart)
        await self._read_time()
        await self._pass(wrong_s)
        await self._set_clocks(0, at_restart=at_restart)
        await self._pass(1)
        # These dates are ahead of the group's time. One run is parked by then, and one is not.
        dates_us = {f"{name}-{us}": self.now_us + ahead_us + us for us in (DATE_US, SECOND_US)}
        for run, date_us in dates_us.items():
            await self._start_reminder(run, date_us)

        await self._correct(name)
        known_us = self.now_us + SECOND_US // 10  # By then every worker knows the correction.
        await self._pass(1)
        await self._check_new_runs(name)
        await self._check_schedule(name)
        await self._pass(DATE_US / SECOND_US / 2)
        for run, date_us in dates_us.items():
            await self._check_reminder(run, date_us, known_us)
        await self._check_watch(name)
        await self._check_kept()

    async def check_correction(self) -> None:
        """After an episode, check that new runs have the real time and that retention holds."""
        await self._check_new_runs(f"later-{self._count}")
        await self._check_kept()

    async def _check_kept(self) -> None:
        found = await self._call(lambda engine: _ids_of(engine, "workflow = 'today'"))
        self.checker.on_kept(self._kept, found)

    async def _call(self, make: Callable[[Engine], Awaitable[Any]]) -> Any:
        return await self._client.call(make)

    async def _pass(self, time_s: float) -> None:
        await self.fault()
        await self.sleep(time_s)

    async def _set_clocks(self, ahead_us: int, *, at_restart: bool) -> None:
        for machine in self.group.machines:
            machine.wall_offset_us = ahead_us
        if at_restart:
            await self.restart_all()
        await self.sleep(1)  # The members exchange their clocks.

    async def _read_time(self) -> tuple[str, int]:
        self._count += 1
        name = f"today-{self._count}"
        time_us: int = await self._call(lambda engine: engine.run(today, name))
        self._kept.append(name)
        return name, time_us

    async def _correct(self, schedule: str) -> None:
        """Do what `fusee cluster correct-time --yes` does."""
        await self._call(
            lambda engine: engine._client().call(attributed(CorrectClockRequest(True)))
        )
        self.group.world.marks.hit("clock:corrected")
        await self._call(
            lambda engine: ScheduleClient(engine._client(), lambda: schedule).replan(schedule)
        )

    async def _check_new_runs(self, prefix: str) -> None:
        first_us = self.now_us
        name, time_us = await self._read_time()
        info = await self._call(lambda engine: engine.get(today, name).describe())
        for what, at_us in (("ctx.now()", time_us), ("the start", instant_us(info.started_at))):
            self.checker.on_corrected_time(f"{what} of {name}", at_us, first_us, self.now_us)
        near, date_us = f"{prefix}-near", self.now_us + 2 * SLACK_US
        await self._start_reminder(near, date_us)
        await self.fault()
        await self._call(lambda engine: engine.get(remind, near).result())
        self.checker.on_woken(near, date_us, self.now_us)

    async def _start_reminder(self, name: str, date_us: int) -> None:
        await self._call(lambda engine: engine.start(remind, name, instant(date_us)))

    async def _check_reminder(self, name: str, date_us: int, corrected_us: int) -> None:
        info = await self._call(lambda engine: engine.get(remind, name).describe())
        if info.closed_at is not None and instant_us(info.closed_at) > corrected_us:
            self.checker.on_woken(name, date_us, min(self.now_us, instant_us(info.closed_at)))
        with suppress(WorkflowFinished):
            await self._call(lambda engine: engine.get(remind, name).cancel())

    async def _check_schedule(self, name: str) -> None:
        info = await self._call(lambda engine: engine.schedules.describe(name))
        next_us, last_us = instant_us(info.next_at), self.now_us + PERIOD_S * SECOND_US
        self.checker.on_corrected_time(f"the next time of {name}", next_us, self.now_us, last_us)
        await self._call(lambda engine: engine.schedules.pause(name))
        await self.sleep(1)
        await self._call(lambda engine: engine.schedules.delete(name))
        ids = (run.rpartition("/")[0] for run in self.group.ledger.facts.started)
        times = (one.partition("@")[2] for one in ids if one.startswith(f"{name}@"))
        self.checker.on_scheduled([instant_us(datetime.fromisoformat(one)) for one in times])

    async def _check_watch(self, name: str) -> None:
        await self._call(lambda engine: engine.get(watch, name).signal("stop", True, signal_id="1"))
        times_us = await self._call(lambda engine: engine.get(watch, name).result())
        self.checker.on_readings(name, times_us)


class ServerClockHarness(ClockHarness):
    """The same with a standalone server."""

    def __init__(self) -> None:
        super().__init__(servers=1)


async def _ids_of(engine: Engine, query: str) -> list[str]:
    return [row.id async for row in engine.runs(query)]
