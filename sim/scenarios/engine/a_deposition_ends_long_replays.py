"""A deposed primary runs no more code of a replay that it had begun in slices (BG-3)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import fusee
from fusee import Context, Query

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service
    from sim.harness.engine_group import InMemoryReplica

from sim.harness.roles import RoleHarness

STEPS = 300
progress = Query[None, int]("progress")


class Long:
    """A run with a long journal, which a query replays after its end."""

    def workflows(self, service: Service) -> list:
        async def work() -> None:
            service.call()

        @fusee.workflow
        async def long(ctx: Context) -> None:
            ctx.on_query(progress)(lambda: self.reached)
            for self.reached in range(STEPS):
                await ctx.step(work)

        self.long, self.reached = long, 0
        return [long]

    async def drive(self, client: Client) -> None:
        raise NotImplementedError


def play(play: RoleHarness) -> None:
    app = Long()
    play.app(app)

    async def scene(play: RoleHarness, one: InMemoryReplica, two: InMemoryReplica) -> None:
        group, core = play.group, one.engine.runtime.core
        group.elect(one)
        await group.settle()
        await one.engine.run(app.long, "long")
        asked = asyncio.ensure_future(one.engine.get(app.long, "long").query(progress))
        while not any(run.program for run in core.replaying):
            await play.turn()
        group.depose()
        while not core.draining:
            await play.turn()
        reached = app.reached
        while core.background.jobs:
            await play.turn()
        play.expect(app.reached, reached, "the steps that the deposed primary has replayed")
        group.elect(two)
        play.expect(await asked, STEPS - 1, "the answer of the next primary")

    play.scene(scene)
