"""Steps commit despite timeouts, errors, a missing flush, and a cancellation after a crash."""

from __future__ import annotations

import asyncio
from contextlib import closing
from typing import TYPE_CHECKING

from sim.harness.engine import EngineHarness
from sim.workloads.database import Bank

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service


class Till:
    def __init__(self) -> None:
        self.bank = Bank()

    def workflows(self, service: Service) -> list:
        return self.bank.workflows

    async def drive(self, client: Client) -> None:
        payments, engine = self.bank.payments, client.engine
        run = engine.get(payments.workflow, "cancelled")
        if client.life == 1:
            await engine.start(payments.workflow, "cancelled", "cancelled")
            await asyncio.sleep(0.1)  # Its step has committed, and waits for its second attempt.
        await run.cancel()
        payments.reported["cancelled"] = await run.result()

        for name in ("refused", "unflushed", *(f"hurried-{n}" for n in range(60))):
            payments.reported[name] = await engine.run(payments.workflow, name, name)

        faults: list[str] = []
        payments.check(faults.append)
        client.expect(faults, [], "the faults of the payments")
        client.expect(payments.reported["cancelled"], True, "the cancelled payment")


def play(play: EngineHarness) -> None:
    till = Till()
    play.app(till)
    with closing(till.bank):
        play.at(record="Completed", position=1).crash("lost")
        play.live()
        play.finish()
