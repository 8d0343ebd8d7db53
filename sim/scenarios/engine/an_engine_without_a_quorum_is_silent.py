"""A deposed primary that does not know it yet answers no reads (Q-1)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sim.harness.engine_group import InMemoryReplica

from sim.harness.roles import RoleHarness
from sim.scenarios.engine.calls_survive_their_primary import Counting


def play(play: RoleHarness) -> None:
    app = Counting()
    play.app(app)

    async def scene(play: RoleHarness, one: InMemoryReplica, two: InMemoryReplica) -> None:
        group = play.group
        group.elect(one)
        await group.settle()
        await one.engine.start(app.adds, "a", 1)
        one.has_quorum = False
        known, unknown = one.engine.get(app.adds, "a"), one.engine.get(app.adds, "b")
        asked = [asyncio.ensure_future(run.describe()) for run in (known, unknown)]
        asked.append(asyncio.ensure_future(two.engine.get(app.adds, "a").describe()))
        await group.settle()
        play.expect([task.done() for task in asked], [False] * 3, "answers without a quorum")
        group.elect(two)
        answers = await asyncio.gather(*asked, return_exceptions=True)
        kinds = [type(answer).__name__ for answer in answers]
        play.expect(kinds, ["RunInfo", "RunNotFound", "RunInfo"], "answers of the next primary")

    play.scene(scene)
