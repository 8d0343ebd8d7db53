"""A run that kills its process five times in a row is held, and the other runs are not."""

from __future__ import annotations

import asyncio
import random
import subprocess
import sys

import pytest

from fusee import Context, Limit, Signal, current_step, step, workflow
from fusee.engine.residency.crash_loop import SUSPECTS_MAX
from fusee.record.kinds import Resumed
from tests.support.aio import in_loop, until
from tests.support.children import ROOT, environment
from tests.support.memory_worlds import ManualClock, opened

go: Signal[None] = Signal[None]("go")
door = Limit("door", 1)


class Host:
    """Restarts a process until it survives. A kill keeps the log as it is at that moment."""

    def __init__(self) -> None:
        self.log: list[list[bytes]] = []
        self.kills = 0
        self.is_fixed = False
        self.slow_calls = 0
        self.began_us: dict[str, int] = {}
        """When the last process called the slow step of each run."""
        self.downtime_s = 0
        self.has_guard = False
        self._ended_us = 0
        self._world = None
        self._is_dead = False

        async def slow() -> None:
            self.slow_calls += 1
            if self._world is not None:
                self.began_us[current_step().key.partition("/")[0]] = self._world.clock.now_us
            await asyncio.Event().wait()

        async def poison() -> None:
            await asyncio.sleep(0)
            self.kill()

        @workflow
        async def innocent(ctx: Context) -> None:
            await ctx.step("slow", slow)

        @workflow
        async def in_step(ctx: Context) -> None:
            await ctx.wait_for(go)
            await ctx.step("resize", poison)

        @workflow
        async def in_code(ctx: Context) -> None:
            await ctx.wait_for(go)
            self.kill()

        @workflow
        async def in_handler(ctx: Context) -> None:
            ctx.on_signal(go)(self.kill)
            await ctx.wait_for("close")

        @step(limit=door)
        async def limited() -> None:
            await poison()

        @workflow
        async def in_limited(ctx: Context) -> None:
            await ctx.wait_for(go)
            await ctx.step(limited)

        workflows = innocent, in_step, in_code, in_handler, in_limited
        self.workflows = {one.name: one for one in workflows}

    def kill(self) -> None:
        if not (self.is_fixed or self._is_dead):
            self.log, self._is_dead = list(self._world.log), True
            self.kills += 1

    async def live(self, act=None, *, seconds: float = 3_600, fuses=None, closes=False):
        """Run one process for some time. Return the held runs, or None if it was killed.

        `fuses` says, by run, after how many seconds the slow step kills the process.
        """
        self._is_dead, self.began_us = False, {}
        clock = ManualClock()
        clock.now_us = max(clock.now_us, self._ended_us + self.downtime_s * 1_000_000)
        async with opened(*self.workflows.values(), log=self.log, clock=clock) as self._world:
            world = self._world
            until_us = clock.now_us + int(seconds * 1e6)
            if act is not None:
                await act(world.engine)
            await world.settle()
            while not self._is_dead and clock.now_us < until_us:
                began = self.began_us.items()
                kills_us = [
                    at_us + fuses[run] * 10**6 for run, at_us in began if run in (fuses or ())
                ]
                next_us = min(world.core.timers.next_due_us() or until_us, until_us, *kills_us)
                world.advance(max(0, next_us - clock.now_us) / 1e6)
                if next_us in kills_us:
                    self.kill()
                await world.settle()
            self._ended_us, self.has_guard = clock.now_us, world.core.crash_guard is not None
            if self._is_dead:
                return None
            self.log = list(world.log)
            held = {run.workflow_id: run.held for run in world.core.table.open_runs() if run.held}
        if closes:
            self.log = list(world.log)
        return held

    def begin(self, guilty: str | None, innocent_count: int):
        async def act(engine) -> None:
            for number in range(innocent_count):
                await engine.start(self.workflows["innocent"], f"i{number}")
            if guilty is not None:
                await (await engine.start(self.workflows[guilty], "guilty")).signal(go)

        return act


@pytest.mark.parametrize(
    ("guilty", "what"), [("in_step", "step 'resize'"), ("in_code", "the workflow's code")]
)
@pytest.mark.parametrize("innocent_count", [0, 3, SUSPECTS_MAX + 5])
@pytest.mark.stays("which records precede a kill")
@in_loop
async def test_only_the_guilty_run_is_held_after_its_fifth_kill(guilty, what, innocent_count):
    host = Host()

    held = await host.live(host.begin(guilty, innocent_count))
    while held is None:
        assert host.kills <= 5
        host.slow_calls = 0
        held = await host.live()

    assert (host.kills, list(held), held["guilty"].reason) == (5, ["guilty"], "crash-loop")
    assert f"5 times in a row while it ran {what}" in held["guilty"].text
    assert host.slow_calls == innocent_count, "every other run has resumed"
    assert list(await host.live()) == ["guilty"], "the hold outlasts a restart"


@pytest.mark.stays("which records precede a kill")
@in_loop
async def test_a_run_whose_signal_handler_kills_the_process_is_held():
    host = Host()
    await host.live(lambda engine: engine.start(host.workflows["in_handler"], "guilty"))

    held = await host.live(lambda engine: engine.get("in_handler", "guilty").signal(go))
    while held is None:
        assert host.kills <= 5
        held = await host.live()

    assert held["guilty"].reason == "crash-loop"


@in_loop
async def test_a_retry_releases_the_run():
    host = Host()
    await host.live(host.begin("in_step", 0))
    while await host.live() is None:
        pass
    host.is_fixed = True

    async def retry(engine) -> None:
        run = engine.get("in_step", "guilty")
        await until(run.describe, lambda info: info.held is not None)
        await (await run.retry()).result()

    assert await host.live(retry) == {}


@pytest.mark.parametrize("seconds", [1, 9, 11, 15])
@in_loop
async def test_a_process_that_dies_for_another_reason_holds_no_run(seconds):
    host = Host()
    await host.live(host.begin(None, 2))

    for _ in range(12):
        assert await host.live(seconds=seconds) == {}

    host.slow_calls = 0
    await host.live()
    assert host.slow_calls == 2


async def until_held_for_late_kills(host, guilty, *, lives_max, downtimes=(0,)):
    """Kill each process in which a guilty step has run for its seconds; return the held runs."""
    for life in range(lives_max):
        host.downtime_s = downtimes[min(life, len(downtimes) - 1)]
        if (held := await host.live(seconds=30_000, fuses=guilty)) is not None:
            return held
    raise AssertionError("the process is still being killed")


@pytest.mark.parametrize("seconds", [11, 300, 2_000])
@pytest.mark.parametrize("innocent_count", [0, 3])
@in_loop
async def test_a_step_that_kills_its_process_late_is_held(seconds, innocent_count):
    host = Host()
    await host.live(host.begin(None, innocent_count + 1), seconds=seconds)

    held = await until_held_for_late_kills(host, {"i0": seconds}, lives_max=8)

    assert (list(held), held["i0"].reason) == (["i0"], "crash-loop")
    assert "8 times in a row while it ran step 'slow'" in held["i0"].text
    assert len(host.began_us) == innocent_count, "every other run has resumed"
    assert list(await host.live()) == ["i0"], "the hold outlasts a restart"

    async def retry(engine) -> None:
        run = engine.get("innocent", "i0")
        await until(run.describe, lambda info: info.held is not None)
        await run.retry()

    assert await host.live(retry) == await host.live() == {}


@in_loop
async def test_a_late_kill_is_found_although_the_restarts_back_off():
    host = Host()
    await host.live(host.begin(None, 1), seconds=20)
    downtimes = (0, 10, 20, 40, 80, 160, 300, 300, 300, 300, 10)

    assert list(
        await until_held_for_late_kills(host, {"i0": 20}, lives_max=14, downtimes=downtimes)
    ) == ["i0"]


@pytest.mark.parametrize("head_start", [0, 1, 3, 5])
@in_loop
async def test_two_steps_that_kill_their_process_late_are_both_held(head_start):
    host = Host()
    await host.live(host.begin(None, 2), seconds=20)
    for _ in range(head_start):
        await host.live(fuses={"i0": 20})
    await host.live(lambda engine: engine.start(host.workflows["innocent"], "second"), seconds=20)

    held = await until_held_for_late_kills(host, {"i0": 20, "second": 20}, lives_max=25)

    assert sorted(held) == ["i0", "second"]


@pytest.mark.parametrize("bounds", [(60, 60), (20, 60), (11, 100), (600, 7_200)])
@in_loop
async def test_kills_from_outside_under_a_long_step_hold_no_run(bounds):
    host, draw = Host(), random.Random(1)
    await host.live(host.begin(None, 1))

    for _ in range(40):
        assert await host.live(seconds=draw.uniform(*bounds)) == {}

    assert host.slow_calls >= 16


@pytest.mark.parametrize("kills", [0, 4])
@in_loop
async def test_orderly_restarts_neither_hold_nor_delay_a_long_step(kills):
    host = Host()
    await host.live(host.begin(None, 1))

    for _ in range(4):
        for _ in range(kills):
            await host.live(seconds=60)
        for _ in range(1 if kills else 5):
            assert await host.live(seconds=60, closes=True) == {}

    assert host.slow_calls == 21


@in_loop
async def test_the_guard_leaves_once_a_late_crash_would_no_longer_count():
    host = Host()
    await host.live(host.begin(None, 1))

    for seconds, is_there in ((2_000, True), (2_500, False)):
        await host.live(seconds=seconds)
        assert host.has_guard == is_there


@in_loop
async def test_a_run_that_only_waits_for_a_permit_is_not_blamed():
    host = Host()

    async def begin(engine) -> None:
        await engine.limits.set(door, 0)
        await host.begin("in_limited", 0)(engine)

    await host.live(begin)

    for seconds in (1, 1, 1, 15, 1):
        assert await host.live(seconds=seconds) == {}


@in_loop
async def test_a_step_that_kills_its_process_after_a_long_wait_for_a_permit_is_held():
    host = Host()

    async def begin(engine) -> None:
        await engine.limits.set(door, 0)
        await host.begin("in_limited", 0)(engine)

    async def open_door_later(engine) -> None:
        world = host._world
        for seconds in (11, 11, 11):
            await world.settle()
            world.advance(seconds)
        await world.settle()
        await engine.limits.set(door, 1)
        await engine.limits.set(door, 0)
        await world.settle()

    await host.live(begin)
    while (held := await host.live(open_door_later)) is None:
        assert host.kills <= 5

    assert held["guilty"].reason == "crash-loop"


@in_loop
async def test_an_orderly_close_is_no_crash_and_an_idle_run_gets_no_record():
    host = Host()
    async with opened(*host.workflows.values()) as world:
        await world.engine.start(host.workflows["innocent"], "busy")
        await world.engine.start(host.workflows["in_step"], "idle")
        await world.settle()

    for _ in range(6):
        async with opened(*host.workflows.values(), log=world.log) as world:
            await world.settle()

    assert host.slow_calls == 7
    assert [record.crashes for record in world.records(Resumed)] == [1, 0] * 6


PROGRAM = """
import asyncio, os, sys
from fusee import Engine, workflow

async def resize() -> None:
    os.kill(os.getpid(), 9)

@workflow
async def thumbnail(ctx) -> None:
    await ctx.step(resize)

async def main():
    async with Engine.open(sys.argv[1], workflows=[thumbnail]) as engine:
        run = await engine.options(on_conflict="use_existing").start(thumbnail, "t")
        while not (held := (await run.describe()).held):
            await asyncio.sleep(0.05)
        print(held)

asyncio.run(main())
"""


@pytest.mark.slow
@pytest.mark.real
def test_a_real_process_is_killed_five_times_and_then_stays_up(tmp_path):
    command = [sys.executable, "-c", PROGRAM, str(tmp_path / "data")]

    ends = [
        subprocess.run(
            command, cwd=ROOT, env=environment(), capture_output=True, timeout=300, check=False
        )
        for _ in range(6)
    ]

    assert [end.returncode for end in ends] == [-9] * 5 + [0]
    assert ends[-1].stdout == b"crash-loop\n"
