"""Runs that wait for each other's slots are a problem on every surface (QU-16)."""

from __future__ import annotations

import pytest

from cluster.local.ports import free_ports
from fusee import Context, Engine, Queue, workflow
from fusee.testing import Simulator
from tests.support.aio import in_loop
from tests.support.problems import Surfaces

ACCOUNTS = Queue("accounts", concurrency_per_key=1)
MEMBERS = (
    "'credit-a/1' waits in queue 'accounts' for the slot of 'from-a/1', which awaits 'credit-b/1',"
    " which waits in queue 'accounts' for the slot of 'from-b/1', which awaits 'credit-a/1'"
)


@workflow
async def credit(ctx: Context) -> None: ...


@workflow
async def transfer(ctx: Context, target: str) -> None:
    await ctx.wait_for("go")
    await ctx.options(queue=ACCOUNTS.key(target)).child(credit, f"credit-{target}")


async def pay_each_other(engine):
    runs = [
        await engine.options(queue=ACCOUNTS.key(source)).start(transfer, f"from-{source}", target)
        for source, target in ("ab", "ba")
    ]
    for run in runs:
        await run.signal("go")
    return runs


@pytest.mark.slow
@in_loop
async def test_a_deadlock_is_a_problem_until_one_of_its_runs_is_cancelled(tmp_path, caplog):
    (port,) = free_ports(1)
    health = f"127.0.0.1:{port}"
    async with Engine.open(tmp_path, workflows=[transfer, credit], health=health) as engine:
        surfaces = Surfaces(engine, port, "--dir", tmp_path)
        runs = await pay_each_other(engine)

        assert MEMBERS in " ".join((await surfaces.agree_on("queue_deadlock")).split())
        assert caplog.text.count(MEMBERS) == 1

        await runs[0].cancel()
        await surfaces.agree_on()


def test_a_deadlock_of_stored_runs_is_found_after_a_crash_without_loading_them():
    async def scenario(sim):
        await pay_each_other(sim.engine)
        await sim.advance("1d")

        await sim.crash()
        await sim.advance("1m")

        core = sim.world.process.engine.runtime.core
        assert core.queues.deadlocks() == [MEMBERS]
        assert core.table.remembered("from-a") is None

    Simulator([transfer, credit], seed=1).run(scenario)
