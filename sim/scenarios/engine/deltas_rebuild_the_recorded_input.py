"""A step whose input is stored as a delta gets exactly that input after a crash (J-11, ST-2)."""

from __future__ import annotations

from hashlib import shake_128
from typing import TYPE_CHECKING

import fusee
from fusee import Context

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness

TURNS = 4


def message(topic: str, number: int) -> str:
    return shake_128(f"{topic}/{number}".encode()).hexdigest(300)


class Chats:
    """Two conversations take turns, so the base of a delta is never the newest input."""

    def workflows(self, service: Service) -> list:
        async def ask(history: list[str]) -> None:
            service.call(history=history)

        @fusee.workflow
        async def chats(ctx: Context) -> None:
            for turn in range(TURNS):
                await ctx.step(ask, [message("grows", n) for n in range(5 + turn)])
                await ctx.step(ask, [message("slides", n) for n in range(turn, 5 + turn)])

        self.chats = chats
        return [chats]

    async def drive(self, client: Client) -> None:
        await client.start(self.chats, "one")
        await client.result("one")
        client.expect(client.ledger.facts.input_deltas, 2 * (TURNS - 1), "inputs stored as deltas")


def play(play: EngineHarness) -> None:
    play.app(Chats())
    play.at(record="Scheduled", position=5).crash("landed")
    play.live()
    play.at(record="Scheduled", position=6).crash("told")
    play.live()
    play.finish()
