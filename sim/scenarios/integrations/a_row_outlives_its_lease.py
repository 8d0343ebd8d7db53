"""Rows take effect once and in order, although their relay has died long before the next runs."""

from __future__ import annotations

import asyncio
from contextlib import closing
from dataclasses import replace
from typing import TYPE_CHECKING

import fusee
from fusee.base.format_levels import FormatLevel
from fusee.integrations.backlog import PAGE_ROWS
from sim.harness.engine import EngineHarness
from sim.workloads.database import Bank, Plan

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service


class Shop:
    def __init__(self) -> None:
        self.bank = Bank()
        self.seen: list[str] = []

        async def see(text: str) -> None:
            self.seen.append(text)

        @fusee.workflow(retention="1m")
        async def mail(ctx: fusee.Context, text: str) -> None:
            await ctx.step(see, text)

        @fusee.workflow
        async def index(ctx: fusee.Context, text: str) -> None:
            await ctx.step(see, text)

        self.mail, self.index = mail, index

    def workflows(self, service: Service) -> list:
        return [*self.bank.workflows, self.mail, self.index]

    async def drive(self, client: Client) -> None:
        await self._repeat_old_rows(client)
        await self._wait_behind_a_page(client)

    async def _repeat_old_rows(self, client: Client) -> None:
        bank, engine = self.bank, client.engine
        with bank.engine.begin() as connection:
            bank.db.start(connection, self.mail, "mail", "mail")
            for text in ("first", "second"):
                bank.db.options(debounce="5s").start(connection, self.index, "index", text)
        bank.query("CREATE TABLE copies AS SELECT * FROM fusee_outbox")
        await bank.db.relay(engine).drain()
        await asyncio.sleep(10)
        await engine.options(debounce="1s").run(self.index, "index", "newest")
        await asyncio.sleep(600)

        bank.query("UPDATE copies SET lease = 'a dead relay', attempts = 1, due_us = 20000000")
        bank.query("INSERT INTO fusee_outbox SELECT * FROM copies")
        await bank.db.relay(engine).drain()
        await asyncio.sleep(10)
        client.expect(self.seen, ["mail", "second", "newest"], "the inputs of the runs")
        bank.query("DELETE FROM fusee_outbox")

    async def _wait_behind_a_page(self, client: Client) -> None:
        bank = self.bank
        with bank.engine.begin() as connection:
            bank.db.options(version="next").start(connection, bank.transfer, "a", "a", Plan(), [])
        for number in range(PAGE_ROWS):
            bank.send("a", f"note {number}")
        await bank.db.relay(client.engine).drain()
        refused = bank.query("SELECT error FROM fusee_outbox WHERE is_refused")
        client.expect(refused, [], "the signals that have overtaken their start")


def play(play: EngineHarness) -> None:
    shop = Shop()
    play.app(shop)
    # From level 9 on, the engine itself would refuse a repeated start of a deleted run (ID-5).
    level = FormatLevel.REMEMBERED_STARTS - 1
    play.world.settings = replace(play.world.settings, format_level=level)
    with closing(shop.bank):
        play.finish()
