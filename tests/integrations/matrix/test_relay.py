"""Exactly the committed rows of the outbox are delivered, once, wherever a connection breaks."""

from contextlib import suppress
from itertools import cycle

from fusee import Engine
from tests.integrations.matrix.pairs import covering_pairs
from tests.integrations.matrix.proxy import AFTER, BEFORE, LATE, Break, breaks_of
from tests.integrations.matrix.setups import (
    DRIVERS,
    LEVELS,
    ROUTES,
    TIMEOUTS,
    site_of,
    with_setups,
)
from tests.integrations.matrix.workloads import Orders
from tests.support.aio import in_loop, until

ROWS = covering_pairs(TIMEOUTS, LEVELS, ROUTES, (AFTER, BEFORE, LATE))
"""The drivers take turns. The tests of steps pair each driver with the other factors."""


async def let_arrive(one):
    """Let a late statement arrive, and wait until the server has executed it."""
    one.released.set()
    await until(lambda: one.is_over or not one.is_reached, every_s=0.002)


async def relay_with(one, engine, orders, app):
    """Let a relay meet a break. Another relay takes over, and then a late statement arrives."""
    site = orders.site
    site.proxy.arm(one)
    with suppress(Exception):
        await orders.first_relay(app.db, engine).drain()
    site.proxy.disarm()
    if not orders.is_delivered():
        async with orders.next_relay(app.db, engine):
            await until(lambda: orders.is_delivered() or site.has_waiter(), every_s=0.01)
            await let_arrive(one)
            await until(orders.is_delivered, every_s=0.01)
    await let_arrive(one)


async def violations_of_the_relay(cluster, setup):
    """Break the writer of an order, and then each statement that delivers one."""
    async with site_of(cluster, setup) as site:
        orders, app = Orders(site), site.open_app()
        async with Engine.open(":memory:", workflows=orders.workflows) as engine:
            for statement in ("INSERT INTO FUSEE_OUTBOX", "COMMIT"):
                site.proxy.arm(one := Break(setup.when, statement))
                await orders.place(app, one)
                await let_arrive(one)
            for _ in range(2):  # The first delivery has further statements.
                await orders.place_until_committed(app)
                await relay_with(Break(setup.when, "NO STATEMENT"), engine, orders, app)
            for one in (breaks := breaks_of([*site.proxy.statements], setup.when)):
                await orders.place(app, one)
                await relay_with(one, engine, orders, app)

            gaps = site.unbroken(breaks, "UPDATE FUSEE_OUTBOX", "DELETE FROM FUSEE_OUTBOX")
            return await orders.violations(engine) + gaps


@with_setups((driver, *row) for driver, row in zip(cycle(DRIVERS), ROWS))
@in_loop
async def test_a_committed_order_has_its_runs_whichever_statement_breaks(cluster, setup):
    assert await violations_of_the_relay(cluster, setup) == []


@with_setups([(driver, "statement_timeout") for driver in ("asyncpg", "pg8000", "django")])
@in_loop
async def test_a_relay_starts_although_a_migration_has_locked_its_table(cluster, setup):
    async with site_of(cluster, setup) as site:
        orders, app = Orders(site), site.open_app()
        async with Engine.open(":memory:", workflows=orders.workflows) as engine:
            site.query("BEGIN; LOCK fusee_outbox")
            async with orders.next_relay(app.db, engine):
                site.query("COMMIT")
                await orders.place_until_committed(app)
                await until(orders.is_delivered, every_s=0.01)

            assert await orders.violations(engine) == []
