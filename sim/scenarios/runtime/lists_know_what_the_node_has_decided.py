"""A list includes a batch that the node has committed and the engine has not yet seen (FR-2).

Seed 750000962 of the cluster level: a run was listed as running whose end was decided.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from sim.harness.cluster import ClusterHarness

if TYPE_CHECKING:
    from fusee import Engine


def play(play: ClusterHarness) -> None:
    async def start_and_list(engine: Engine) -> list[str]:
        log, workflow = engine.runtime.core.log, play.group.registry.newest("perform")
        starting = asyncio.ensure_future(engine.start(workflow, "a", [["effect", 0]]))
        for _ in range(3):  # The call, its turn and the flush. No time passes.
            await asyncio.sleep(0)
        play.expect(log.appended > log.committed, "the start is not on its way")
        listed = [row.id async for row in engine.runs()]
        await starting
        return listed

    async def story() -> None:
        primary = await play.lead()
        listed = await primary.world.call(start_and_list)
        play.expect(listed == ["a"], "the list is of what the engine had heard")

    play.run(story())
