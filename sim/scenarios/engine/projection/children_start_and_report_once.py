"""A child starts with its receipt, and its result survives a crash between two batches (OB-2)."""

from __future__ import annotations

from typing import TYPE_CHECKING

import fusee
from fusee import Context, Signal

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import LARGE, EngineHarness

word = Signal[str]("word")
LONG = "x" * 700_000
"""Two of them do not share a batch."""


class Echoes:
    """A parent signals one child and awaits it, cancels another, and leaves a third open."""

    def __init__(self, text: str) -> None:
        self.text = text

    def workflows(self, service: Service) -> list:
        async def note(size: int) -> int:
            service.call(size=size)
            return size

        @fusee.workflow
        async def echo(ctx: Context) -> str:
            text = await ctx.wait_for(word)
            await ctx.step(note, len(text))
            return text

        @fusee.workflow
        async def caller(ctx: Context) -> int:
            first, second = ctx.child(echo, "first"), ctx.child(echo, "second")
            ctx.options(close_policy="terminate").child(echo, "third")
            second.cancel()
            await first.signal(word, self.text)
            return len(await first)

        self.caller = caller
        return [caller, echo]

    async def drive(self, client: Client) -> None:
        await client.start(self.caller, "caller")
        client.expect(await client.result("caller"), len(self.text), "the child's result")
        await client.result("third")
        facts = client.ledger.facts
        client.expect(len(facts.started), 4, "the number of runs")
        client.expect(len(facts.signals), 1, "the number of signals")


def play(play: EngineHarness) -> None:
    play.app(Echoes(LONG), sizes=LARGE)
    play.at(record="SignalReceived", of="first/1").crash("told")
    play.live()
    play.at(record="Closed", of="first/1").crash("told")
    play.live()
    assert "caller/1/1" not in play.ledger.facts.completed, "the result must still be in the outbox"
    play.finish()
