"""A journal names the build that made each call, across crashes, deploys and a rollback (J-18)."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import fusee
from fusee import Context
from fusee.journal.history import build_history

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness


class Chain:
    def workflows(self, service: Service) -> list:
        async def work(number: int) -> str:
            return service.call(number=number)

        @fusee.workflow
        async def chain(ctx: Context) -> str:
            for number in range(6):
                await ctx.step(work, number)
            return "done"

        self.chain = chain
        return [chain]

    async def drive(self, client: Client) -> None:
        await client.start(self.chain, "one")
        client.expect(await client.result("one"), "done", "the result")


def play(play: EngineHarness) -> None:
    play.app(Chain())
    for position, build in enumerate(("a", "a", "b", None, "a"), start=1):
        play.world.settings = replace(play.world.settings, builds=(build,))
        play.at(record="Scheduled", position=position).crash("landed")
        play.live()
    play.finish()
    batches = play.ledger.facts.batches
    history = build_history([record for run, record in one if run == "one/1"] for one in batches)
    builds = [history.build_at(position) for position in range(1, 7)]
    assert builds == ["a", "a", "b", None, "a", "a"], f"the calls have the builds {builds}"
