"""A deposed primary asks its steps to stop, and drops what they return after that (LD-3)."""

from __future__ import annotations

import asyncio
import threading
from typing import TYPE_CHECKING

import fusee
from fusee import Context, current_step

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service
    from sim.harness.engine_group import InMemoryReplica

from sim.harness.roles import RoleHarness

STOPPED_S_MAX = 5.0


class Holder:
    """A function that waits and one that blocks; both end only when asked to, and bring a value."""

    def workflows(self, service: Service) -> list:
        self.begun: list[str] = []
        self.stopped: list[str] = []
        self.may_end = False
        self.waits = threading.Event()

        async def turns() -> str:
            self.begun.append("task")
            try:
                await asyncio.sleep(0 if self.may_end else 3600)
            except asyncio.CancelledError:
                self.stopped.append("task")
            return "late"

        def blocks() -> str:
            step = current_step()
            self.begun.append("thread")
            while not (step.cancelled or self.may_end):
                self.waits.wait(0.001)
            if step.cancelled:
                self.stopped.append("thread")
            return "late"

        @fusee.workflow
        async def holder(ctx: Context) -> list[str]:
            return [*await asyncio.gather(ctx.step(turns), ctx.step(blocks))]

        self.holder = holder
        return [holder]

    async def drive(self, client: Client) -> None:
        raise NotImplementedError


def play(play: RoleHarness) -> None:
    holder = Holder()
    play.app(holder)

    async def scene(play: RoleHarness, one: InMemoryReplica, two: InMemoryReplica) -> None:
        group = play.group
        group.elect(one)
        await group.settle()
        await one.engine.start(holder.holder, "run")
        runner = one.engine.runtime.runner
        while len(holder.begun) < 2:
            await play.turn()
        group.depose()
        play.compare(one, "while its functions still run")
        play.expect(await runner.idle(STOPPED_S_MAX), True, "all functions end")
        play.expect(sorted(holder.stopped), ["task", "thread"], "asked to stop")
        play.compare(one, "after its functions have ended")
        holder.may_end = True
        group.elect(one)
        await group.settle()
        await group.finish(one.engine.get(holder.holder, "run").result())

    play.scene(scene)
