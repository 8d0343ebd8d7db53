"""A run that kills its process five times in a row is held, and the other runs are not."""

from __future__ import annotations

import asyncio
import subprocess
import sys

import pytest

from fusee import Context, Limit, Signal, step, workflow
from fusee.engine.residency.crash_loop import SUSPECTS_MAX
from fusee.record.kinds import Resumed
from tests.support.aio import in_loop, until
from tests.support.children import ROOT, environment
from tests.support.memory_worlds import opened

go: Signal[None] = Signal[None]("go")
door = Limit("door", 1)


class Host:
    """Restarts a process until it survives. A kill keeps the log as it is at that moment."""

    def __init__(self) -> None:
        self.log: list[list[bytes]] = []
        self.kills = 0
        self.is_fixed = False
        self.slow_calls = 0
        self._world = None
        self._is_dead = False

        async def slow() -> None:
            self.slow_calls += 1
            await asyncio.Event().wait()

        async def poison() -> None:
            await asyncio.sleep(0)
            self.kill()

        @workflow
        async def innocent(ctx: Context) -> None:
            await ctx.step(slow)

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

    async def live(self, act=None, *, seconds: float = 3_600):
        """Run one process for some time. Return the held runs, or None if it was killed."""
        self._is_dead = False
        async with opened(*self.workflows.values(), log=self.log) as self._world:
            world = self._world
            until_us = world.clock.now_us + seconds * 1e6
            if act is not None:
                await act(world.engine)
            await world.settle()
            while not self._is_dead and (world.core.timers.next_due_us() or until_us) < until_us:
                world.skip()
                await world.settle()
            if self._is_dead:
                return None
            self.log = list(world.log)
            return {run.workflow_id: run.held for run in world.core.table.open_runs() if run.held}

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
