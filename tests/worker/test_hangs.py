"""A run that blocks the loops of workers is found and held, and the other runs go on."""

from __future__ import annotations

import asyncio
import contextvars
import io
import pdb
import re
import sys
import threading
import traceback

import pytest

from fusee import Context, workflow
from fusee.base.limits import CRASHES_MAX
from fusee.worker.hang_monitor import BLAME_SAMPLES, SAMPLES_PER_LEASE, HangMonitor
from tests.server.scripted import with_manual_time
from tests.support.aio import spin, until
from tests.worker.deployment import deployed, pass_time

LEASE_S = 6.0
"""Short, so that a run with a long step does not survive its trial between two hangs."""


class Hangs:
    """Hangs workers. They share one loop, so a hang is a short block and a lost connection."""

    def __init__(self):
        self.workers = []
        self.count = 0
        self.is_fixed = False

    def sample(self, worker, samples):
        """Block the loop while the worker's monitor takes samples."""
        (monitor,) = (one for one in worker.runtime.services if isinstance(one, HangMonitor))
        thread = threading.Thread(
            target=lambda: [monitor._sampler.sample() for _ in range(samples + 1)]
        )
        thread.start()
        thread.join()

    def block(self):
        """Hang the newest worker: nothing that it does from now on reaches the server."""
        if self.is_fixed:
            return
        worker = self.workers[-1]
        pipe = self.site.pipe(worker)
        # A heartbeat in transit would arrive after the report, and so withdraw it (HG-2).
        pipe.to_server.mute()
        pipe.to_worker.hold()
        self.sample(worker, SAMPLES_PER_LEASE)
        self.site._pipes[worker].last = pipe
        # In a turn the running loop is the workflow's, which must not deliver the pipe's events.
        worker.runtime.loop.call_soon(self.site.isolate, worker, context=contextvars.Context())
        self.count += 1

    async def add_worker(self, site, *workflows):
        """Add a worker, and let it take over from the one that has hung."""
        self.site = site
        self.workers.append(await site.join(*workflows, blocked_after=None))
        await pass_time(LEASE_S + 2 if self.count else 1)
        return self.workers[-1]


def blocking(hangs, place):
    async def helper():
        hangs.block()

    async def call_bank() -> None:
        if place == "after an await":
            await asyncio.sleep(0)
        if place == "a task of the step":
            await asyncio.gather(helper())
        elif place != "a later turn":
            hangs.block()

    @workflow(name="pay")
    async def pay(ctx: Context) -> str:
        if place == "the first turn":
            hangs.block()
            return "paid"
        await ctx.step(call_bank)
        if place == "a later turn":
            hangs.block()
        return "paid"

    return pay


@pytest.mark.parametrize(
    "place", ["a step", "after an await", "a task of the step", "the first turn", "a later turn"]
)
@with_manual_time
async def test_a_run_is_held_after_two_hangs_until_it_is_retried(tmp_path, caplog, place):
    pay = blocking(hangs := Hangs(), place)
    async with deployed(tmp_path, lease_s=LEASE_S) as site:
        await hangs.add_worker(site, pay)
        client = await site.join()

        starting = asyncio.ensure_future(client.start(pay, "bad"))
        for count in (1, 2):
            await until(lambda count=count: hangs.count == count)
            await hangs.add_worker(site, pay)
        run = await starting
        await until(run.describe, lambda info: info.held is not None or hangs.count != 2)
        assert hangs.count == 2
        await hangs.workers[-1].close()
        await site.stop_server()
        await site.start_server()
        await hangs.add_worker(site, pay)

        info = await until(run.describe, lambda info: info.held is not None or hangs.count != 2)
        assert (hangs.count, info.held) == (2, "blocked-loop")
        what = "the workflow's code" if "turn" in place else "step '.*call_bank'"
        assert re.search(f"{what} at tests/worker/test_hangs.py:", info.held_text)
        assert re.search(f"this worker hangs.* by run bad/1 in {what}", caplog.text)
        hangs.is_fixed = True
        await run.retry()
        assert await run.result() == "paid"
        assert not any(worker.runtime.stopped for worker in hangs.workers[:2])


@with_manual_time
async def test_a_run_that_is_active_at_many_hangs_of_others_is_not_held(tmp_path):
    pay, calls = blocking(hangs := Hangs(), "a step"), []

    async def long_step() -> None:
        calls.append(hangs.count)
        if not hangs.is_fixed:
            await asyncio.Event().wait()

    @workflow
    async def innocent(ctx: Context) -> None:
        await ctx.step(long_step)

    async with deployed(tmp_path, lease_s=LEASE_S) as site:
        await hangs.add_worker(site, pay, innocent)
        client = await site.join()
        run = await client.start(innocent, "innocent")

        for number in range(CRASHES_MAX // 2 + 1):
            starting = asyncio.ensure_future(client.start(pay, f"bad-{number}"))
            for count in (2 * number + 1, 2 * number + 2):
                await until(lambda count=count: hangs.count == count)
                await hangs.add_worker(site, pay, innocent)
            await starting

        async def only_the_others_are_held():
            assert (await run.describe()).held is None
            return (
                calls[-1] >= hangs.count and (await client.count("held IS NOT NULL")).total > number
            )

        await until(only_the_others_are_held)
        assert hangs.count > CRASHES_MAX


async def lose_session(site, worker):
    site.isolate(worker)
    await pass_time(1)
    site.rejoin(worker)
    await pass_time(2)


@with_manual_time
async def test_a_block_that_ends_in_time_is_no_hang_even_if_the_session_ends_later(tmp_path):
    hangs, reports = Hangs(), []

    async def slow() -> None:
        pipe = site.pipe(worker)
        hangs.sample(worker, BLAME_SAMPLES)
        site._pipes[worker].last = pipe
        reports.extend(one.blockage for one in site.server.coordinator.sessions.values())

    @workflow
    async def slowly(ctx: Context) -> None:
        while await ctx.wait_for("go"):
            await ctx.step(slow)

    async with deployed(tmp_path, lease_s=LEASE_S) as site:
        worker = await hangs.add_worker(site, slowly)
        run = await worker.start(slowly, "slow")

        for count in (1, 2, 3):
            await run.signal("go", True)
            info = await until(
                run.describe, lambda info, count=count: info.held or len(reports) >= count
            )
            assert info.held is None
            await pass_time(LEASE_S / 2)
            await lose_session(site, worker)

        assert [report.workflow_id for report in reports] == ["slow"] * 3


@with_manual_time
async def test_no_run_is_blamed_for_other_code_or_for_a_task_that_outlives_its_step(
    tmp_path, caplog
):
    hangs, go, tasks = Hangs(), asyncio.Event(), []

    async def background():
        await go.wait()
        hangs.sample(worker, SAMPLES_PER_LEASE)

    async def spawn() -> None:
        tasks.append(asyncio.create_task(background()))

    @workflow
    async def spawns(ctx: Context) -> None:
        await ctx.step(spawn)
        await ctx.wait_for("never")

    async with deployed(tmp_path, lease_s=LEASE_S) as site:
        worker = await hangs.add_worker(site, spawns)
        await worker.start(spawns, "innocent")
        await until(lambda: tasks)

        go.set()
        await tasks[0]
        await spin(5)
        hangs.sample(worker, SAMPLES_PER_LEASE)

    assert caplog.text.count("by code outside any run at tests/worker/test_hangs.py:") == 2


@with_manual_time
async def test_a_pause_at_a_breakpoint_is_no_hang(tmp_path, caplog):
    hangs = Hangs()

    class SlowUser(io.StringIO):
        def readline(self, size=-1):
            hangs.sample(worker, 3 * SAMPLES_PER_LEASE)
            blockages.extend(one.blockage for one in site.server.coordinator.sessions.values())
            return "continue\n"

    async def pauses() -> None:
        tracer = sys.gettrace()
        pdb.Pdb(stdin=SlowUser(), stdout=io.StringIO(), nosigint=True, readrc=False).set_trace()
        for frame, _ in traceback.walk_stack(sys._getframe()):
            frame.f_trace = None  # Later tests would otherwise count as debugged.
        sys.settrace(tracer)

    @workflow
    async def debugged(ctx: Context) -> None:
        await ctx.step(pauses)

    async with deployed(tmp_path, lease_s=LEASE_S) as site:
        worker, blockages = await hangs.add_worker(site, debugged), []

        await worker.run(debugged, "a")

    assert blockages == [None]
    assert "hangs" not in caplog.text
