"""No step function starts without proof of a quorum; it starts when there is one again (E-2)."""

from __future__ import annotations

from typing import TYPE_CHECKING

import fusee
from fusee import Context
from fusee.base.clock import FOREVER_NS

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service
    from sim.harness.engine_group import InMemoryReplica

from sim.harness.roles import RoleHarness


class Caller:
    """Calls a function, and one that runs in a thread."""

    def workflows(self, service: Service) -> list:
        async def turns() -> str:
            return service.call(a=1)

        def blocks() -> str:
            return service.call(b=2)

        @fusee.workflow
        async def caller(ctx: Context, in_thread: bool) -> str:
            return await ctx.step(blocks if in_thread else turns)

        self.caller = caller
        return [caller]

    async def drive(self, client: Client) -> None:
        raise NotImplementedError


def play(play: RoleHarness) -> None:
    caller = Caller()
    play.app(caller)

    async def scene(play: RoleHarness, one: InMemoryReplica, two: InMemoryReplica) -> None:
        group = play.group
        group.elect(one)
        await group.settle()
        one.may_act_until_ns = 0
        runs = [
            await one.engine.start(caller.caller, f"run {kind}", kind) for kind in (False, True)
        ]
        await group.settle()
        while one.engine.runtime.runner.running:
            await play.turn()
        play.expect(play.service.calls, [], "calls without a quorum")
        one.may_act_until_ns = FOREVER_NS - 1
        one.engine.runtime.pump.wake()
        for run in runs:
            await group.finish(run.result())
        play.expect(len(play.service.calls), 2, "calls with a quorum")

    play.scene(scene)
