"""A run leaves memory only when the store has all its records."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import fusee
from fusee import Context, Query, Signal

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness

word = Signal[str]("word")
heard = Query[None, list[str]]("heard")
WORDS = [f"word {number}" for number in range(30)]


class Listener:
    def workflows(self, service: Service) -> list:
        def note(number: int) -> str:
            return service.call(number=number)

        @fusee.workflow
        async def listens(ctx: Context) -> list[str]:
            words: list[str] = []
            ctx.on_query(heard)(lambda: words)
            while len(words) < len(WORDS):
                words.append(await ctx.wait_for(word))
            return words

        @fusee.workflow
        async def ends(ctx: Context, number: int) -> str:
            return await ctx.step(note, number)

        self.listens, self.ends = listens, ends
        return [listens, ends]

    async def drive(self, client: Client) -> None:
        await client.start(self.listens, "one")
        for number, said in enumerate(WORDS):
            await client.signal("one", word, said, f"id {number}")
            # While a transaction of the store is under way, or was a moment ago.
            await asyncio.sleep(0.0037 * (number % 7))
            answer = await client.engine.get("any", "one").query(heard)
            client.expect(answer, WORDS[: number + 1], "what was heard")
            ordinal = await client.start(
                self.ends, "again", number, request=f"start {number}", reuse="allow"
            )
            client.expect(ordinal, number + 1, "the ordinal")
            await client.result("again", ordinal)
        client.expect(await client.result("one"), WORDS, "all words")


def play(play: EngineHarness) -> None:
    play.app(Listener(), park_after_s=0.001)
    play.finish()
