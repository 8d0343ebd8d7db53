"""Continue-as-new loses nothing between runs, and callers see one run (CN-1 to CN-4)."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import fusee
from fusee import Context, Query, Signal

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import LARGE, EngineHarness

begin = Signal[str]("begin")
word = Signal[str]("word")
heard = Query[None, list[str]]("heard")
LONG = "x" * 700_000
"""Two of them do not share a batch."""


class Relay:
    """The first run reads one word of three and leaves the others, and a long text, to the next."""

    def __init__(self, long: str = LONG) -> None:
        self.long = long

    def workflows(self, service: Service) -> list:
        async def note(text: str) -> str:
            return service.call(text=text)[:1]

        async def write(text: str) -> str:
            service.call(text=text)
            return self.long

        @fusee.workflow
        async def relay(ctx: Context, seen: list[str], text: str) -> list[str]:
            ctx.on_query(heard)(lambda: seen)
            if not text:
                await ctx.wait_for(begin)
                seen.append(await ctx.step(note, await ctx.wait_for(word)))
                return ctx.continue_as_new(seen, await ctx.step(write, "long"))
            for _ in range(2):
                seen.append(await ctx.step(note, await ctx.wait_for(word)))
            return seen

        self.relay = relay
        return [relay]

    async def drive(self, client: Client) -> None:
        await client.start(self.relay, "one", [], "")
        for text in ("a", "b"):
            await client.signal("one", word, text, text)
        await client.signal("one", begin, "now", "begin")
        while not await client.engine.get("relay", "one").query(heard):  # noqa: ASYNC110 - see `until`
            await asyncio.sleep(0.001)
        await client.signal("one", word, "a", "a")  # As a client does that has lost the answer.
        await client.signal("one", word, "c", "c")
        run = client.engine.get("relay", "one")
        run.ordinal = 1
        client.expect(await run.result(), ["a", "b", "c"], "what the runs have heard")


def play(play: EngineHarness) -> None:
    play.app(Relay(), sizes=LARGE)
    play.at(record="Closed", of="one/1").crash("told")
    play.live()
    play.finish()
