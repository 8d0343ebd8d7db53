"""A new primary takes new work at once; its old runs come back a few at a time (LD-4)."""

from __future__ import annotations

from typing import TYPE_CHECKING

import fusee
from fusee import Context, Signal

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service
    from sim.harness.engine_group import InMemoryReplica

from sim.harness.roles import RoleHarness

COUNT = 60
go = Signal[None]("go")


class Waiters:
    """Runs that have done much, and wait."""

    def workflows(self, service: Service) -> list:
        async def work(number: int) -> None:
            service.call(number=number)

        @fusee.workflow
        async def waiter(ctx: Context, length: int) -> str:
            for number in range(length):
                await ctx.step(work, number)
            await ctx.wait_for(go)
            return "gone"

        @fusee.workflow
        async def quick(ctx: Context) -> str:
            await ctx.step(work, 0)
            return "done"

        self.waiter, self.quick = waiter, quick
        return [waiter, quick]

    async def drive(self, client: Client) -> None:
        raise NotImplementedError


def play(play: RoleHarness) -> None:
    waiters = Waiters()
    play.app(waiters)

    async def scene(play: RoleHarness, one: InMemoryReplica, two: InMemoryReplica) -> None:
        group = play.group
        group.elect(one)
        await group.settle()
        for number in range(COUNT):
            await one.engine.start(waiters.waiter, f"waiter {number}", 10)
        await group.settle()
        group.elect(two)
        core = two.engine.runtime.core
        while core.draining:
            await play.turn()
        play.expect(await two.engine.run(waiters.quick, "new"), "done", "new work")
        back = [run.key for run in core.table.open_runs() if run.program is not None]
        play.expect(len(back) < COUNT / 2, True, f"few of {COUNT} are back, not {len(back)}")
        await group.settle()
        back = [run.key for run in core.table.open_runs() if run.program is not None]
        play.expect(len(back), COUNT, "then all come back")

    play.scene(scene)
