"""Runs that share a backlog read each signal once and in order, also across a crash (CN-10)."""

import fusee
from fusee import Context, Signal
from sim.harness.engine import LARGE, EngineHarness
lazy from sim.harness.apps import Client, Service

begin = Signal[str]("begin")
word = Signal[str]("word")
WORDS = "abcdefghij"
READ_COUNT = 8


class Backlog:
    """Each run reads one word. The last one waits for another signal, and leaves two words."""

    def workflows(self, service: Service) -> list:
        async def note(text: str) -> str:
            return service.call(text=text)[:1]

        @fusee.workflow
        async def reader(ctx: Context, seen: str) -> str:
            if not seen or len(seen) == READ_COUNT:
                await ctx.wait_for(begin)
            if len(seen) == READ_COUNT:
                return seen
            return ctx.continue_as_new(seen + await ctx.step(note, (await ctx.wait_for(word))[0]))

        self.reader = reader
        return [reader]

    async def drive(self, client: Client) -> None:
        await client.start(self.reader, "one", "")
        for text in WORDS:
            await client.signal("one", word, text * 40_000, text)
        await client.signal("one", begin, "now", "first")
        await client.signal("one", begin, "now", "last")
        run = client.engine.get("reader", "one")
        run.ordinal = 1
        client.expect(await run.result(), WORDS[:READ_COUNT], "what the runs have read")


def play(play: EngineHarness) -> None:
    play.app(Backlog(), sizes=LARGE)
    play.at(record="Scheduled", position=2, of="one/4").crash("landed")
    play.live()
    play.finish()
