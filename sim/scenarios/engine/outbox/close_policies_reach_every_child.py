"""A close policy that needs several batches is completed despite a crash or retention (OB-4)."""

from __future__ import annotations

from typing import TYPE_CHECKING

import fusee
from fusee import Context

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

from sim.harness.engine import EngineHarness


class Family:
    """A parent with a retention of a minute ends while all its children wait."""

    def __init__(self, count: int) -> None:
        self.count = count

    def workflows(self, service: Service) -> list:
        @fusee.workflow(retention=None)
        async def member(ctx: Context) -> None:
            await ctx.wait_for("never")

        @fusee.workflow(retention="1m")
        async def head(ctx: Context, count: int) -> None:
            view = ctx.options(close_policy="terminate")
            children = [view.child(member, f"m{n}") for n in range(count)]
            await children[-1].started()

        self.head = head
        return [head, member]

    async def drive(self, client: Client) -> None:
        if not client.ledger.facts.started:
            await client.start(self.head, "head", self.count)
        await client.until(lambda: "head/1" in client.ledger.facts.closed)
        for n in reversed(range(self.count)):
            outcome = await client.result(f"m{n}")
            client.expect(outcome, f"run m{n}/1 was terminated: its parent head/1 has ended", "end")


def play(play: EngineHarness) -> None:
    play.app(Family(300))
    play.at(record="Closed", of="m0/1").crash("told")
    play.live()
    ended = len(play.ledger.facts.closed) - 1
    assert 0 < ended < 300, "the crash must come in the middle of the close policy"
    play.sleep(3600)
    play.finish()
