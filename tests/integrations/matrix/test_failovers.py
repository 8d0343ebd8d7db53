"""What a workflow was told stays true through a crash of PostgreSQL, and through a promotion."""

import asyncio
import os
import signal
from contextlib import AsyncExitStack, suppress
from itertools import cycle

import pytest

from fusee import Engine
from tests.integrations.matrix.proxy import AFTER, breaks_of
from tests.integrations.matrix.setups import DRIVERS, Setup, site_of, with_setups
from tests.integrations.matrix.workloads import Orders, Payments, reason_of
from tests.support.aio import in_loop, until

WAITING_FOR_STANDBY = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep'"


def open_engine(payments, orders):
    workflows = [payments.workflow, *orders.workflows]
    return Engine.open(":memory:", workflows=workflows, sync_threads=200)


async def hold_each_statement(proxy, begin):
    """Leave one piece of work standing after each of its statements, and so before the next.

    `begin(*breaks)` arms the proxy, and returns a future of the work. Return the breaks, each with
    its future.
    """
    for _ in range(2):  # The first time has further statements.
        await (await begin())
    held = []
    for one in breaks_of([*proxy.statements], AFTER, is_held=True):
        work = await begin(one)
        await until(lambda one=one, work=work: one.is_reached or work.done(), every_s=0.002)
        held.append((one, work))
    proxy.disarm()
    return held


@pytest.mark.parametrize(("driver", "kind"), [*zip(DRIVERS, cycle(["switchover", "failover"]))])
@in_loop
async def test_steps_and_relays_at_each_statement_survive_a_promotion(cluster, driver, kind):
    is_planned = kind == "switchover"
    async with site_of(cluster, Setup(driver)) as site, AsyncExitStack() as stack:
        # Only a synchronous standby has every commit after a crash.
        await asyncio.to_thread(cluster.add_standby, is_synchronous=not is_planned)
        payments, orders, outboxes = Payments(site), Orders(site), []
        app, engine = payments.app, await stack.enter_async_context(open_engine(payments, orders))

        async def pay(*breaks):
            return asyncio.ensure_future((await payments.start(engine, *breaks)).result())

        async def relay(*breaks):
            # Each relay has an outbox of its own, so that none waits for the locks of another.
            outboxes.append(db := app.database(outbox=f"outbox{len(outboxes)}"))
            await orders.place(app, breaks, db)
            site.proxy.arm(*breaks)
            return asyncio.ensure_future(orders.first_relay(db, engine).drain())

        held = await hold_each_statement(site.proxy, pay)
        held += await hold_each_statement(site.proxy, relay)

        await asyncio.to_thread(cluster.primary.shut_down if is_planned else cluster.primary.crash)
        site.proxy.target = cluster.standby.port
        for one, _ in held:
            one.released.set()
        pending = await payments.start(engine)
        await until(lambda: reason_of(pending), lambda text: "read-only" in text, every_s=0.02)
        await asyncio.to_thread(cluster.promote)
        site.reconnect()

        await pending.result()
        await asyncio.gather(*(work for _, work in held), return_exceptions=True)
        for db in outboxes:
            await until(orders.next_relay(db, engine).drain, lambda _: True, retry_on=Exception)
        assert site.unbroken([one for one, _ in held], "COMMIT", "UPDATE FUSEE_OUTBOX") == []
        assert payments.violations() + await orders.violations(engine) == []


@pytest.mark.parametrize("event", ["sessions_end", "runs_are_cancelled"])
@in_loop
async def test_a_commit_that_the_standby_lacks_is_not_acted_on(cluster, event):
    """PostgreSQL shows a commit to others if its wait for the standby is ended or cancelled.

    An async driver cancels the statement when its task is cancelled.
    """
    async with site_of(cluster, Setup(DRIVERS[0])) as site:
        await asyncio.to_thread(cluster.add_standby, is_synchronous=True)
        payers, orders = [Payments(site, driver) for driver in DRIVERS], Orders(site)
        workflows = [*(one.workflow for one in payers), *orders.workflows]
        async with Engine.open(":memory:", workflows=workflows) as engine:
            for one in payers:
                await (await one.start(engine)).result()
            await orders.place(app := payers[0].app)
            await asyncio.to_thread(cluster.standby.shut_down)
            runs = [await one.start(engine) for one in payers]
            writer = asyncio.ensure_future(orders.place(app, "its commit has no standby"))
            sessions = await until(
                lambda: site.query(WAITING_FOR_STANDBY), lambda all: len(all) == len(runs) + 1
            )
            if event == "runs_are_cancelled":
                for one, run in zip(payers, runs, strict=True):
                    one.is_cancelled = True
                    await run.cancel()
                await asyncio.sleep(0.2)
            for pid in sessions:
                site.query(f"SELECT pg_terminate_backend({pid}, 60000)")
            await writer

            async with orders.next_relay(app.db, engine):

                def has_settled():
                    done = sum(
                        run.id in one.outcomes for one, run in zip(payers, runs, strict=True)
                    )
                    return done + len(site.query(WAITING_FOR_STANDBY)) > len(runs)

                await until(has_settled, every_s=0.01)
                await asyncio.to_thread(cluster.primary.crash)
                await asyncio.to_thread(cluster.standby.start)
                await asyncio.to_thread(cluster.promote)
                site.reconnect()
                await asyncio.gather(*(run.result() for run in runs), return_exceptions=True)
                await until(orders.is_delivered, every_s=0.01)

            assert [text for one in payers for text in one.violations()] == []
            assert await orders.violations(engine) == []


async def violations_after_a_crash(cluster, setup, work):
    async with site_of(cluster, setup) as site:
        site.configure("synchronous_commit", "off")
        payments, orders = Payments(site), Orders(site)
        async with open_engine(payments, orders) as engine:
            await (await payments.start(engine)).result()
            await orders.place(payments.app)
            await orders.next_relay(payments.app.db, engine).drain()
            site.query("CHECKPOINT")
            # Only this process would flush a commit that has not asked for it, within 0.6 s.
            (writer,) = site.query(
                "SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'"
            )
            os.kill(writer, signal.SIGSTOP)
            try:
                if work == "step":
                    await (await payments.start(engine)).result()
                else:
                    await orders.place(payments.app, "synchronous_commit=off")
                    await orders.next_relay(payments.app.db, engine).drain()
            finally:
                cluster.primary.process.send_signal(signal.SIGQUIT)
                with suppress(ProcessLookupError):
                    os.kill(writer, signal.SIGKILL)
                await asyncio.to_thread(cluster.primary.crash)
            await asyncio.to_thread(cluster.primary.start)
            site.reconnect()

            async with orders.next_relay(payments.app.db, engine):
                await until(orders.is_delivered, every_s=0.01)
            return payments.violations() + await orders.violations(engine)


@pytest.mark.parametrize("work", ["step", "relay"])
@with_setups(zip(DRIVERS[::2]))
@in_loop
async def test_a_crash_loses_nothing_although_commits_are_asynchronous(cluster, setup, work):
    assert await violations_after_a_crash(cluster, setup, work) == []
