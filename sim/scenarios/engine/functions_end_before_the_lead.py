"""A planned handover lets running steps finish, and reruns none that had a result (HO-2)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import fusee
from fusee import Context

if TYPE_CHECKING:
    from fusee.wire.admin_messages import InterruptedStep
    from sim.harness.apps import Client, Service
    from sim.harness.engine_group import InMemoryReplica

from sim.harness.roles import RoleHarness

GRACE_S = 5.0


class Worker:
    """One function, which returns when it is told to."""

    def workflows(self, service: Service) -> list:
        self.calls: list[str] = []
        self.may_end = asyncio.Event()

        async def work(run: str) -> str:
            self.calls.append(run)
            await self.may_end.wait()
            return run

        @fusee.workflow
        async def worker(ctx: Context, run: str) -> str:
            return await ctx.step(work, run)

        self.worker = worker
        return [worker]

    async def drive(self, client: Client) -> None:
        raise NotImplementedError


def play(play: RoleHarness) -> None:
    worker = Worker()
    play.app(worker)

    async def scene(play: RoleHarness, one: InMemoryReplica, two: InMemoryReplica) -> None:
        group = play.group
        group.elect(one)
        await group.settle()
        for old, new, name in ((one, two, "still runs"), (two, one, "has returned")):
            worker.may_end.clear()
            await old.engine.start(worker.worker, name, name)
            while name not in worker.calls:
                await play.turn()
            run = old.engine.runtime.core.table.find(name, 1)
            if name == "has returned":
                worker.may_end.set()
                while not run.inbox:
                    await play.turn()
            told: list[tuple[InterruptedStep, ...]] = []
            old.on_asked(new.slot, GRACE_S, told.append)
            play.expect(bool(run.inbox), False, f"{name}: an outcome that is not recorded")
            await group.settle()
            worker.may_end.set()
            while not told:
                await play.turn()
            play.expect(told, [()], f"{name}: what was cut off")
            await group.finish(new.engine.get(worker.worker, name).result())
            play.expect(worker.calls.count(name), 1, f"{name}: calls")

    play.scene(scene)
