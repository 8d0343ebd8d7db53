"""A stream does not end before a reset that the server has appended before the read (IT-7)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from sim.harness.streams import StreamServerHarness
from sim.scenarios import ScenarioFailed

if TYPE_CHECKING:
    from fusee import Run


def play(play: StreamServerHarness) -> None:
    async def read_during_reset(run: Run[None]) -> None:
        await run.result()
        await asyncio.sleep(0.3)  # The next append must be that of the reset.
        core = play.group.primary.engine.runtime.core
        before = core.log.appended
        reset = asyncio.ensure_future(run.reset(to=1, repeat_effects=True))
        while core.log.appended == before:  # noqa: ASYNC110 - an append has no event
            await asyncio.sleep(0.0001)
        ordinals = {item.ordinal async for item in run.read("tokens", restarts=False)}
        await reset
        if ordinals != {1, 2}:
            raise ScenarioFailed(f"the reader got the items of the runs {ordinals}")

    async def story() -> None:
        await play.start("a", play.step(writes=[[0]]))
        if error := await play.workload.call("a", read_during_reset):
            raise error

    play.run(story())
