"""A run keeps its times and keys when deploys add and remove its reads of the time (J-21)."""

from __future__ import annotations

from typing import TYPE_CHECKING

import fusee
from fusee import Context

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness


class Stamps:
    """Each process runs another build. Every other one also reads the time before a pause."""

    def __init__(self) -> None:
        self.builds = 0
        self.times: dict[tuple[str, int], set[str]] = {}

    def workflows(self, service: Service) -> list:
        async def note(time: str) -> str:
            return service.call(time=time)

        @fusee.workflow
        async def stamps(ctx: Context) -> str:
            is_early, last = self.builds % 2 == 0, ""
            for number in range(4):
                pause = ctx.sleep("1s")
                if is_early:
                    self.times.setdefault(("early", number), set()).add(last := str(ctx.now()))
                await pause
                time = str(ctx.now())
                self.times.setdefault(("kept", number), set()).add(time)
                if time <= last:
                    return f"round {number} has taken no time"
                await ctx.step(note, time)
            return "done"

        self.stamps = stamps
        return [stamps]

    async def drive(self, client: Client) -> None:
        await client.start(self.stamps, "one")
        client.expect(await client.result("one"), "done", "the result")
        changed = [read for read, times in self.times.items() if len(times) > 1]
        client.expect(str(changed), "[]", "the reads that have had two times")


def play(play: EngineHarness) -> None:
    play.app(stamps := Stamps())
    for position in (4, 7, 11):
        play.at(record="Scheduled", position=position).crash("landed")
        play.live()
        stamps.builds += 1
    play.finish()
