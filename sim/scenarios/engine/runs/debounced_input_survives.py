"""The last input of a debounced start gets its run, even after a continue-as-new (QU-10)."""

from __future__ import annotations

from typing import TYPE_CHECKING

import fusee
from fusee import Context
from sim.checkers.queues import broken_rules
from sim.harness.engine import EngineHarness

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service


@fusee.workflow
async def reindex(ctx: Context, number: int, rounds: int) -> int:
    await ctx.sleep(10)
    return ctx.continue_as_new(number, rounds - 1) if rounds else number


@fusee.workflow
async def edit(ctx: Context, number: int) -> int:
    return await ctx.options(debounce="1s").child(reindex, "doc", number, 0)


class Editor:
    def workflows(self, service: Service) -> list:
        return [reindex, edit]

    async def drive(self, client: Client) -> None:
        await client.start(reindex, "doc", 1, 1)
        await client.start(edit, "caller", 4)
        for number in (2, 3):
            debounced = client.engine.options(request_id=f"edit {number}", debounce="1s")
            await debounced.start(reindex, "doc", number, 0)
        if client.life == 1:
            client.die()
        for _ in range(2):  # The first chain, and the run that follows it.
            await client.engine.get(reindex, "doc").result()
        await client.engine.get(edit, "caller").result()
        for text in broken_rules(client.ledger.facts, {"doc": 3}, has_workers=False):
            client.blame(text)


def play(play: EngineHarness) -> None:
    play.app(Editor(), is_slow=True)
    play.live()
    play.finish()
