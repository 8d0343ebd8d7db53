"""A new start does its work although a forgotten run has stored results under its keys."""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING

from sim.harness.engine import EngineHarness
from sim.workloads.database import Bank, Plan

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service


class Shop:
    def __init__(self) -> None:
        self.bank = Bank()

    def workflows(self, service: Service) -> list:
        return self.bank.workflows

    async def drive(self, client: Client) -> None:
        bank = self.bank
        for name in ("forgotten", "new"):
            await client.start(bank.transfer, name, "anna", Plan(), [])
            await client.result(name)
            # The results are now those that a restore would have left behind.
            bank.query("UPDATE fusee_results SET step_key = replace(step_key, 'forgotten', 'new')")

        legs = [leg for (leg,) in bank.query("SELECT leg FROM entries")]
        client.expect(legs, 2 * ["debit", "credit"], "the entries")


def play(play: EngineHarness) -> None:
    shop = Shop()
    play.app(shop)
    with closing(shop.bank):
        play.at(record="Completed", of="new/1", position=1).crash("lost")
        play.live()
        play.finish()
