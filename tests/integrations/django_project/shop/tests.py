"""One program, which must see the same in the simulator and on a real engine."""

import asyncio
import re
from unittest.mock import patch

from asgiref.sync import async_to_sync, sync_to_async
from django.db import connection
from django.test import AsyncClient, Client, TestCase, TransactionTestCase

from fusee import Engine
from fusee.testing import Faults, Simulator
from shop.models import Order
from shop.workflows import WORKFLOWS, annotate, checkout, db, packed, split_order

EXPECTED = [0, 1, {"parcels": 2}, "draft", {"parcels": 2, "note": "draft"}]


async def program(engine, deliver):
    post, get, seen = sync_to_async(Client().post), sync_to_async(Client().get), []
    order_id = (await AsyncClient().post("/split-orders")).json()["id"]
    seen.append((await Order.objects.aget(pk=order_id)).parcels)
    await deliver()
    async for _ in engine.get(split_order, f"order-{order_id}").read(packed, restarts=False):
        break
    seen.append((await Order.objects.aget(pk=order_id)).parcels)
    with patch("shop.views.engine", engine):
        seen.append((await post(f"/orders/{order_id}/approval")).json())
    await post(f"/orders/{order_id}/note", {"dra": "1h", "draf": "1h", "draft": "10ms"})
    await deliver()
    note = await engine.get(annotate, f"note-{order_id}").result()
    return [*seen, note, (await get(f"/orders/{order_id}")).json()]


class Simulated:
    def test_the_program(self):
        for seed in range(3):
            faults = Faults(crash=0.1 * seed, cold_process=seed == 2)
            sim = Simulator(WORKFLOWS, seed=seed, faults=faults)

            async def scenario(sim):
                return await program(sim.engine, lambda: sim.deliver(db))

            assert sim.run(scenario) == EXPECTED

    def test_a_scenario_that_waits_for_ever_in_a_view_fails(self):
        async def scenario(sim):
            run = await sim.engine.start(split_order, "a", (await Order.objects.acreate()).pk)
            await asyncio.to_thread(sim.engine.sync.get(split_order, run.id).result)

        with self.assertRaisesRegex(AssertionError, "approved"):  # noqa: PT027
            Simulator(WORKFLOWS).run(scenario)

    async def test_that_is_async_works_after_a_simulation(self):
        assert await Order.objects.acount() == 0


class InOneTransaction(Simulated, TestCase):
    pass


class WithCommits(Simulated, TransactionTestCase):
    pass


class OnARealEngine(TransactionTestCase):
    def test_the_program(self):
        async def main():
            async with Engine.open(":memory:", workflows=WORKFLOWS) as engine:
                return await program(engine, db.relay(engine).drain)

        assert async_to_sync(main)() == EXPECTED

    def test_a_relay_that_runs(self):
        if connection.vendor == "sqlite":  # In memory, the relay's threads would fail by chance.
            with connection.cursor() as cursor:
                (_, _, file), *_ = cursor.execute("PRAGMA database_list").fetchall()
            assert re.search(r"/test(_[12])?\.sqlite3$", file), file
        engine = self.enterContext(Engine.open(":memory:", workflows=WORKFLOWS))
        relay = self.enterContext(db.relay(engine))

        orders = [self.client.post("/orders").json()["id"] for _ in range(5)]
        relay.drain_sync()

        assert [engine.sync.get(checkout, f"order-{one}").result() for one in orders] == [1] * 5
