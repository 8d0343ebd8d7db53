"""What an engine keeps while it is paused after a restore (AR-8)."""

from __future__ import annotations

import time

from fusee import Context, Engine, Every, workflow
from fusee.io.host.environment import Environment
from fusee.runtime.store_sync.retention_guard import PAUSE_US
from fusee.server import Server
from tests.archive.helpers import beside, document, open_engine
from tests.archive.shop import order
from tests.server.scripted import LoopClock, with_manual_time
from tests.support.aio import advance, in_loop, until


@workflow(retention="10m")
async def brief(ctx: Context) -> None:
    pass


class ClockAhead(LoopClock):
    def wall_us(self):
        return int((time.time() + self._loop.ahead_s) * 1e6)


async def outlast_retention():
    for _ in range(4):
        await advance(PAUSE_US / 1e6, 50)


@with_manual_time
async def test_closed_runs_expire_only_after_the_resume(url):
    async with Engine.open("data", workflows=[brief], backup=url) as engine:
        await engine.run(brief, "a")
    document("backup", "restore", "new", "--url", url)

    async with Server.open("new", environment=Environment(clock=ClockAhead())) as server:
        engine = server.engine
        await outlast_retention()
        assert await engine.count() == 1

        await beside(document, "backup", "resume", "--dir", "new")
        await outlast_retention()
        await until(engine.count, lambda count: count == 0, every_s=0.01)


@in_loop
async def test_a_put_warns_if_too_many_bytes_wait_for_its_schedule(url, caplog):
    async with open_engine("data", url) as engine:
        await engine.schedules.put("yearly", Every("365d"), order, 0)
    document("backup", "restore", "new", "--url", url)

    warned = []
    async with open_engine("new") as engine:
        for amount in range(10):
            await engine.schedules.put("yearly", Every("365d"), order, amount, "x" * 250_000)
            warned.append("put it again" in caplog.text)

    assert (warned[0], warned[-1]) == (False, True)
