"""Start functions of completions go on while the servers change the epoch (HO-6, SV-7)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

from fusee import Completion, Context, workflow
from sim.harness.epoch_change import ServerEpochChangeHarness

if TYPE_CHECKING:
    from fusee import Workflow
    from sim.checkers.ledger import Ledger
    from sim.workloads.interpreter import Service


class Play(ServerEpochChangeHarness):
    """The workers have a workflow whose start function takes two seconds."""

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        """Add that workflow to the application."""
        self.tokens: list[str] = []

        async def submit(completion: Completion[int]) -> None:
            self.tokens.append(completion.token)
            await asyncio.sleep(2)

        @workflow(name="job")
        async def job(ctx: Context) -> int:
            return await ctx.await_completion("job", int, submit)

        self.job = job
        return [job, *super().make_workflows(service, ledger)]


def play(play: Play) -> None:
    async def story() -> None:
        await play.settle()
        client = play.group.client
        await client.call(lambda engine: engine.start(play.job, "a"))
        await play.until(lambda: bool(play.tokens), "the start function is not called")
        await play.wait_for(play.finalize(grace_s=0)[0])
        await play.sleep(3)
        await client.call(lambda engine: engine.complete(play.tokens[0], 7))
        await client.call(lambda engine: engine.get(play.job, "a").result())

        play.expect(len(play.tokens) == 1, "the start function was called again")

    play.run(story())
