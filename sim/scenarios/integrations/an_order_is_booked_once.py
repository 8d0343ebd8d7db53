"""An order is booked once, across crashes of its relay and its step, retries and a deletion."""

from __future__ import annotations

from contextlib import closing, suppress
from typing import TYPE_CHECKING

from fusee import WorkflowFailed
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
        bank, engine = self.bank, client.engine
        if client.life == 1:
            bank.place("plain", Plan(notes=1))
        elif client.life == 2:
            bank.send("plain", "note")  # The start is still leased to the relay that has died.
        await bank.db.relay(engine, lease="10s").drain()
        client.expect(bank.query("SELECT error FROM fusee_outbox"), [], "the outbox")
        client.expect((await engine.count()).total, 1, "the number of runs")
        await engine.get(bank.transfer, "plain").result()

        await engine.start(bank.transfer, "retried", "retried", Plan(fails=True), [])
        for ordinal in (1, 2):
            with suppress(WorkflowFailed):
                await engine.get(bank.transfer, "retried").result()
            if ordinal == 2:
                await engine.delete("retried", 1)
                for _ in range(2):
                    bank.query("UPDATE fusee_results SET check_us = 0")
                    await bank.relay(engine)
            await engine.get(bank.transfer, "retried").retry()
        await engine.get(bank.transfer, "retried").result()

        booked = [" ".join(row) for row in bank.query("SELECT name, leg FROM entries")]
        plain = ["plain debit", "plain note", "plain credit"]
        client.expect(booked, [*plain, "retried debit", "retried credit"], "the entries")


def play(play: EngineHarness) -> None:
    shop = Shop()
    play.app(shop)
    with closing(shop.bank):
        play.at(record="Started", nth=2).crash("lost")  # The first is that of the namespace.
        play.live()
        play.at(record="Completed", position=1).crash("lost")
        play.live()
        play.finish()
