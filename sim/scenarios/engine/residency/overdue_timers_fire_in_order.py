"""Timers that became due without a primary fire in order, however slowly their runs load (LD-5)."""

from __future__ import annotations

from typing import TYPE_CHECKING

import fusee
from fusee import Context

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service
    from sim.harness.engine_group import InMemoryReplica

from sim.harness.roles import RoleHarness

COUNT = 20


class Sleepers:
    """Whoever is due first has the longest journal, and so the longest way back."""

    def workflows(self, service: Service) -> list:
        self.woken: list[int] = []

        async def work(done: int) -> None:
            service.call(done=done)

        async def wake(number: int) -> None:
            service.call(number=number)
            self.woken.append(number)

        @fusee.workflow
        async def sleeper(ctx: Context, number: int) -> None:
            for done in range(2 * (COUNT - number)):
                await ctx.step(work, done)
            await ctx.sleep(1000 + number)
            await ctx.step(wake, number)

        self.sleeper = sleeper
        return [sleeper]

    async def drive(self, client: Client) -> None:
        raise NotImplementedError


def play(play: RoleHarness) -> None:
    sleepers = Sleepers()
    play.app(sleepers)

    async def scene(play: RoleHarness, one: InMemoryReplica, two: InMemoryReplica) -> None:
        group = play.group
        group.elect(one)
        await group.settle()
        for number in reversed(range(COUNT)):
            await one.engine.start(sleepers.sleeper, f"sleeper {number}", number)
        await group.settle()
        group.depose()
        group.now_us += 2_000_000_000
        group.elect(two)
        await group.settle()
        play.expect(sleepers.woken, list(range(COUNT)), "they woke as")

    play.scene(scene)
