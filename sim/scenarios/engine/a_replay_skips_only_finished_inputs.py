"""A replay that skips a growing history gives each call its own input and result (J-16)."""

from __future__ import annotations

import asyncio
from hashlib import shake_128
from typing import TYPE_CHECKING, Any

import fusee
from fusee import Context

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness

MESSAGES = [shake_128(bytes([number])).hexdigest(1100) for number in range(9)]


class Chat:
    """One call is refused, two are unfinished together, and the last repeats a skipped input."""

    def workflows(self, service: Service) -> list:
        async def ask(history: list[str] | None = None) -> int:
            service.call(history=history)
            return len(history or ())

        @fusee.workflow
        async def chat(ctx: Context) -> str:
            answers = [await ctx.step(ask, MESSAGES[:length]) for length in range(1, 6)]
            try:
                unstorable: Any = [object()]
                await ctx.step(ask, unstorable)
            except fusee.EncodeError:
                answers.append(await ctx.step(ask, MESSAGES[:6]))
            answers += await asyncio.gather(*(ctx.step(ask, MESSAGES[:n]) for n in (7, 8)))
            answers.append(await ctx.step(ask, MESSAGES[:4]))
            return "".join(map(str, answers))

        self.chat = chat
        return [chat]

    async def drive(self, client: Client) -> None:
        await client.start(self.chat, "one")
        client.expect(await client.result("one"), "123456784", "the answers")


def play(play: EngineHarness) -> None:
    play.app(Chat())
    play.at(record="Scheduled", position=8).crash("landed")
    play.live()
    play.at(record="Scheduled", position=9).crash("told")
    play.live()
    play.finish()
