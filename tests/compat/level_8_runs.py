"""What format level 8 adds to a server's directory: how a fixture records it, and its check."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from typing import Any, ClassVar

import pydantic

import fusee
from fusee.api.requests import ListFleetsRequest
from fusee.runtime.admin_target import OwnerTarget
from fusee.server import Server
from tests.support.waiting import until

RECORDED_AFTER_S = 3


@fusee.workflow
async def waits(ctx: fusee.Context) -> str:
    return await ctx.wait_for("go")


@fusee.workflow(name="elsewhere")
async def takes_a_text(ctx: fusee.Context, input: str) -> None: ...


@fusee.workflow(name="elsewhere")
async def takes_a_number(ctx: fusee.Context, input: int) -> None: ...


@fusee.workflow(name="retyped")
async def took_a_text(ctx: fusee.Context, input: str) -> None: ...


@fusee.workflow
async def retyped(ctx: fusee.Context, input: int) -> None: ...


@fusee.workflow
async def delegates(ctx: fusee.Context) -> None:
    """Start a child whose code this worker lacks, so that its input is marked as unchecked."""
    later = ctx.options(delay="36500d", close_policy="abandon")
    await later.child(takes_a_text, "unchecked", "text").started()


def worker_of(directory, build, *others):
    url = f"fusee+unix://{directory}/server.sock"
    workflows = [waits, delegates, *others]
    return fusee.Engine.open(url, workflows=workflows, build=build, deploy_check=True)


async def record_served_build(directory):
    """Leave a server whose log alone says that the build "fixture" has served last.

    The log also says that this build cannot read the input of one delayed run.
    """
    async with Server.open(directory) as server:
        async with worker_of(directory, "earlier", took_a_text) as worker:
            await worker.options(delay="36500d").start(took_a_text, "unreadable", "text")
        OwnerTarget(server.engine.runtime).accept_build("fixture", "operator")
        async with worker_of(directory, "fixture", retyped) as worker:
            await worker.start(waits, "waits")
            await worker.run(delegates, "delegates")
            await asyncio.sleep(RECORDED_AFTER_S)
    for name in ("last-served.json", "accepted-builds.json"):
        (directory / name).unlink()


async def check_served_build(directory):
    async with Server.open(directory), worker_of(directory, "fixture", retyped) as worker:
        await until(lambda: not worker.runtime.deploy_verdict.rank)
        assert worker.runtime.deploy_verdict.state == "skipped"
        await worker.get(waits, "waits").signal("go", "done")
        assert await worker.get(waits, "waits").result() == "done"

        async with worker_of(directory, "next", retyped, takes_a_number) as other:
            await until(lambda: other.runtime.deploy_verdict.state != "checking")
            assert other.runtime.deploy_verdict.state == "passed"


def fleet_worker(directory, fleet, *workflows):
    url = f"fusee+unix://{directory}/server.sock"
    return fusee.Engine.open(url, workflows=workflows, fleet=fleet)


async def record_fleets(directory):
    """Leave a server with an open run in the fleet "mail", which has no worker."""
    async with Server.open(directory), fleet_worker(directory, "mail", waits) as worker:
        await worker.start(waits, "waits")


async def check_fleets(directory):
    async with Server.open(directory), fleet_worker(directory, "other", waits, retyped) as other:
        await other.run(retyped, "retyped", 1)
        mail, _ = await other.runtime.client.call(ListFleetsRequest())
        assert (mail.name, mail.workflows, mail.open_runs) == ("mail", ["waits"], 1)

        async with fleet_worker(directory, "mail", waits):
            await other.get(waits, "waits").signal("go", "done")
            assert await other.get(waits, "waits").result() == "done"


@dataclass
class Upload:
    size: int
    is_gone: ClassVar[bool] = False

    def __post_init__(self) -> None:
        if self.is_gone:
            raise FileNotFoundError("scan")


class Call(pydantic.BaseModel):
    context: Any


CONTEXT = ("x" * 2000, {1: "y" * 2000})


async def report(error: Exception) -> Call:
    return Call(context=(str(error), *CONTEXT))


@fusee.workflow
async def keeps_values(ctx: fusee.Context, upload: Upload) -> bool:
    call = await ctx.step(report, ValueError("no route"))
    await ctx.wait_for("go")
    return (upload.size, call.context) == (5, ("no route", *CONTEXT))


async def record_values(directory):
    """Leave an open run with the detail `whole`, the tag `error`, and a small patch."""
    async with fusee.Engine.open(directory, workflows=[keeps_values]) as engine:
        await engine.start(keeps_values, "values", Upload(5))
        await asyncio.sleep(1)


async def check_values(directory, monkeypatch):
    monkeypatch.setattr(Upload, "is_gone", True)
    async with fusee.Engine.open(directory, workflows=[keeps_values], strict=True) as engine:
        run = engine.get(keeps_values, "values")
        await run.signal("go")
        assert await run.result()


DAY = datetime(2024, 5, 1, tzinfo=UTC)
LONG_ID = "x" * 512


@fusee.workflow
async def exports(ctx: fusee.Context) -> str:
    await ctx.wait_for("go")
    return ctx.headers["tenant"]


@fusee.workflow
async def hands_over(ctx: fusee.Context, is_last: bool) -> str:
    if is_last:
        await ctx.wait_for("go")
        return ctx.info.id
    return (await ctx.options(close_policy="abandon").map(hands_over, [True]))[0]


async def record_schedules(directory):
    """Leave a schedule with headers and two repeats, and an abandoned child with a shortened ID."""
    async with fusee.Engine.open(directory, workflows=[exports, hands_over]) as engine:
        schedules = engine.schedules.options(headers={"tenant": "acme"}, paused=True)
        await schedules.put("s", fusee.Every("1d"), exports)
        for _ in range(2):
            await schedules.backfill("s", DAY, DAY, repeat=True)
        await engine.start(hands_over, LONG_ID, False)
        await asyncio.sleep(1)


async def has_started(engine, run_id):
    return run_id in (await engine.schedules.describe("s")).recent_ids


async def check_schedules(directory):
    async with fusee.Engine.open(directory, workflows=[exports, hands_over], strict=True) as engine:
        assert await engine.schedules.backfill("s", DAY, DAY) == 0
        assert await engine.schedules.backfill("s", DAY, DAY, repeat=True) == 1
        for number in (1, 2, 3):
            run = engine.get(exports, f"s@2024-05-01T00:00:00Z-repeat-{number}")
            await until(partial(has_started, engine, run.id), every_s=0.01)
            await run.signal("go")
            assert await run.result() == "acme"

        parent = engine.get(hands_over, LONG_ID)
        (child,) = (await parent.describe()).children
        await engine.get(hands_over, child.id).signal("go")
        assert await parent.result() == child.id


@fusee.step(at_most_once=True)
async def hangs() -> None:
    await asyncio.Event().wait()


@fusee.workflow
async def mails(ctx: fusee.Context) -> None:
    await ctx.step(hangs)


async def record_attempt(directory):
    """Leave an at-most-once attempt that has a begin and no outcome."""
    async with fusee.Engine.open(directory, workflows=[mails], drain=0) as engine:
        await engine.start(mails, "mails")
        await asyncio.sleep(1)


async def check_attempt(directory):
    async with fusee.Engine.open(directory, workflows=[mails], strict=True) as engine:
        (error,) = await asyncio.gather(engine.get(mails, "mails").result(), return_exceptions=True)
    assert isinstance(error.__cause__, fusee.StepInterrupted)


RECORDERS = {
    "server-8": record_served_build,
    "fleets-8": record_fleets,
    "values-8": record_values,
    "schedules-8": record_schedules,
    "attempt-8": record_attempt,
}
"""By the name of a directory in the fixture, the function that writes it."""
