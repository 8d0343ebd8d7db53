"""Who waits for a chain of runs waits several times, and may miss nothing in between."""

from __future__ import annotations

import asyncio

import pytest

from fusee import EngineStopped
from tests.embed.test_deleting import go, opened, relay
from tests.support.aio import in_loop, until


@in_loop
async def test_a_stop_right_behind_the_end_of_a_run_that_is_continued_reaches_who_waits() -> None:
    async with opened() as engine:
        life = engine.life
        run = await engine.start(relay, "a", 1)
        result = asyncio.ensure_future(run.result())
        await until(lambda: bool(life.core.table.awaited))
        life.core.table.awaited["a", 1].append(lambda _: life.assembly.node.stop(OSError("disk")))

        await run.signal(go, "on")

        with pytest.raises(EngineStopped):
            await result
