"""A step is reported as done exactly if its writes have committed, wherever a connection breaks."""

import asyncio
from itertools import cycle, repeat

from fusee import Engine
from tests.integrations.matrix.pairs import covering_pairs
from tests.integrations.matrix.proxy import AFTER, BEFORE, LATE, WAYS, Break, breaks_of
from tests.integrations.matrix.setups import (
    BY_OPTION,
    DRIVERS,
    LEVELS,
    NO_TIMEOUT,
    ROUTES,
    TIMEOUT_S,
    TIMEOUTS,
    site_of,
    with_setups,
)
from tests.integrations.matrix.workloads import Payments, reason_of
from tests.support import children
from tests.support.aio import in_loop, until

WRITES = ("INSERT INTO FUSEE_RESULTS", "INSERT INTO ENTRIES", "COMMIT")


async def pay(engine, payments, *breaks):
    """Run one payment to its end. Return its statements after the last break."""
    await finish(payments, await payments.start(engine, *breaks), breaks)
    return payments.site.proxy.statements


async def finish(payments, run, breaks):
    site = payments.site
    for one in breaks:
        if one.when == LATE:  # The statement arrives once the look-up has waited for it.
            await until(lambda: run.id in payments.outcomes or site.has_waiter(), every_s=0.01)
            if run.id not in payments.outcomes and site.setup.timeout != NO_TIMEOUT:
                await asyncio.sleep(1.5 * TIMEOUT_S)
            one.released.set()
    await run.result()
    unused = site.proxy.disarm()
    await until(lambda: all(one.is_over or one in unused for one in breaks), every_s=0.002)


async def violations_of_steps(cluster, setup):
    """Break each statement of a step in each way, and then each of the look-up after a commit."""
    async with site_of(cluster, setup) as site:
        payments, gaps = Payments(site), []
        async with Engine.open(":memory:", workflows=[payments.workflow]) as engine:
            await pay(engine, payments)
            statements = [*await pay(engine, payments)]
            for when in WAYS:
                for one in (breaks := breaks_of(statements, when)):
                    await pay(engine, payments, one)
                gaps += site.unbroken(breaks, *WRITES)
            look_up = [*await pay(engine, payments, Break(AFTER, "COMMIT"))]
            for one in (breaks := breaks_of(look_up, BEFORE)):
                await pay(engine, payments, Break(AFTER, "COMMIT"), one)
            gaps += site.unbroken(breaks, WRITES[0])
        return payments.violations() + gaps


@with_setups(covering_pairs(DRIVERS, TIMEOUTS, (*LEVELS, BY_OPTION), ROUTES))
@in_loop
async def test_a_step_is_done_once_whichever_statement_breaks(cluster, setup):
    assert await violations_of_steps(cluster, setup) == []


@with_setups(zip(DRIVERS))
@in_loop
async def test_the_first_step_of_a_process_is_done_once_whichever_statement_breaks(cluster, setup):
    async with site_of(cluster, setup) as site:
        payments = Payments(site)
        async with Engine.open(":memory:", workflows=[payments.workflow]) as engine:
            statements = await pay(engine, payments)
            until_the_function = statements[: statements.index("INSERT INTO ENTRIES VALUES")]
            for one in (breaks := breaks_of(until_the_function, AFTER)):
                await site.close_apps()
                payments.connect()
                await pay(engine, payments, one)

        assert payments.violations() + site.unbroken(breaks, "CONNECT", WRITES[0]) == []


@with_setups(zip(DRIVERS, cycle(["statement_timeout", "lock_timeout"])))
@in_loop
async def test_the_next_process_waits_for_a_commit_that_is_under_way(cluster, setup, tmp_path):
    async with site_of(cluster, setup) as site:
        payments, late = Payments(site), Break(LATE, "COMMIT")
        async with Engine.open(tmp_path, workflows=[payments.workflow], drain=0) as engine:
            await pay(engine, payments)
            while not late.is_reached:  # On a slow machine, a timeout may fail a step before that.
                name = (await payments.start(engine, late)).id
                await until(lambda n=name: late.is_reached or n in payments.outcomes, every_s=0.002)
        await until(lambda: not site.has_waiter(), every_s=0.01)

        payments.connect()
        async with Engine.open(tmp_path, workflows=[payments.workflow]) as engine:
            run = engine.get(payments.workflow, name)

            async def has_met_its_timeout():
                return name in payments.outcomes or "timeout" in await reason_of(run)

            if setup.timeout == "statement_timeout":  # The look-up has a `lock_timeout` of its own.
                await until(has_met_its_timeout, every_s=0.01)
            await finish(payments, run, [late])

        assert payments.violations() == []


@with_setups(zip(DRIVERS, repeat(NO_TIMEOUT), cycle(LEVELS), cycle(ROUTES), cycle([AFTER, BEFORE])))
@in_loop
async def test_a_step_stays_pending_and_says_why_while_its_commit_is_unknown(cluster, setup):
    async with site_of(cluster, setup) as site:
        payments, lost = Payments(site), Break(setup.when, "COMMIT", is_held=True)
        allow = f"ALTER DATABASE {site.name} ALLOW_CONNECTIONS"
        async with Engine.open(":memory:", workflows=[payments.workflow]) as engine:
            await pay(engine, payments)
            run = await payments.start(engine, lost)
            await until(lambda: lost.is_reached, every_s=0.002)
            cluster.primary.query(f"{allow} false")
            site.end_other_sessions()
            lost.released.set()

            await until(lambda: len(site.proxy.statements) > 1, every_s=0.01)  # It has tried twice.
            await until(lambda: reason_of(run), lambda text: "has committed" in text, every_s=0.01)
            cluster.primary.query(f"{allow} true")
            await run.result()

        assert payments.violations() == []


def test_django_on_psycopg2_passes_too():
    """Django chooses its driver once in a process."""
    plugin = ("-p", "tests.integrations.matrix.django_on_psycopg2")
    chosen = ("-k", "(django-no_timeout or django-statement_timeout) and not pending")

    done = children.run("pytest", "--tb=short", *plugin, *chosen, __file__)

    assert done.returncode == 0, done.stdout + done.stderr
