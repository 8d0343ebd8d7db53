"""Once the run after a reset is gone, no caller gets the end of its source (CN-4)."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING, Any

import pytest

from fusee import (
    Context,
    Engine,
    FuseeError,
    Run,
    RunNotFound,
    Signal,
    Stream,
    WorkflowFailed,
    WorkflowTerminated,
    workflow,
)
from fusee.server import Server
from fusee.testing import Simulator
from tests.across_workers.cluster import cluster_of
from tests.compat.level_4_runs import KEY
from tests.embed.group.test_calls import three
from tests.support.aio import in_loop
from tests.support.run_levels import started_at

if TYPE_CHECKING:
    from collections.abc import AsyncIterator
    from pathlib import Path

verdict = Signal[str]("verdict")
progress = Stream[str]("progress")
in_every_mode = pytest.mark.parametrize("mode", ["standalone", "group", "server"])
after_every_end = pytest.mark.parametrize("status", ["terminated", "failed", "completed"])


@workflow
async def payment(ctx: Context) -> str:
    said = await ctx.wait_for(verdict)
    if said == "declined":
        raise ValueError(said)
    return ctx.continue_as_new() if said == "later" else said


@workflow
async def order(ctx: Context, child_id: str) -> str:
    child = ctx.options(close_policy="abandon").child(payment, child_id)
    await child.started()
    await ctx.external("started").signal(verdict, "yes")
    try:
        return await child
    except FuseeError as error:
        return type(error).__name__


@asynccontextmanager
async def engine_in(mode: str, path: Path) -> AsyncIterator[tuple[Engine, str, str]]:
    """Yield an engine and two IDs, which are on different workers in server mode."""
    if mode == "standalone":
        async with Engine.open(path, workflows=[order, payment]) as engine:
            yield engine, "o", "p"
    elif mode == "group":
        async with three(order, payment) as (_, replicas):
            yield replicas[2].engine, "o", "p"
    else:
        async with cluster_of(path, [order, payment]) as cluster:
            yield cluster.workers[0], cluster.id_on(0), cluster.id_on(1)


async def end_with(run: Run[Any], said: str) -> None:
    await run.signal(verdict, said)
    with suppress(WorkflowFailed):
        await run.result()


async def pay_after_reset(run: Run[str], status: str) -> None:
    if status != "terminated":  # Otherwise the reset ends the run.
        await end_with(run, "declined" if status == "failed" else "too little")
    await run.reset(to=1, reapply="none")
    await run.signal(verdict, "paid")
    assert await run.result() == "paid"


async def items_of(run: Run[str]) -> list[object]:
    return [item async for item in run.read(progress)]


@in_every_mode
@after_every_end
@in_loop
async def test_a_handle_says_that_the_successor_is_gone(tmp_path, mode, status):
    async with engine_in(mode, tmp_path) as (engine, _, payment_id):
        run = await engine.start(payment, payment_id)
        await pay_after_reset(run, status)

        await engine.delete(payment_id)

        calls = run.result(), run.signal(verdict, ""), run.latest(progress), items_of(run)
        for error in await asyncio.gather(*calls, return_exceptions=True):
            assert isinstance(error, RunNotFound)
            assert f"run {payment_id}/2 is gone" in str(error)
        assert (await run.describe()).status == status


@in_every_mode
@after_every_end
@in_loop
async def test_a_parent_that_waits_again_is_told_that_its_child_is_gone(tmp_path, mode, status):
    async with engine_in(mode, tmp_path) as (engine, order_id, payment_id):
        started = await engine.start(payment, "started")
        parent = await engine.start(order, order_id, payment_id)
        await started.result()
        await parent.terminate()
        child = engine.get(payment, payment_id)
        await pay_after_reset(child, status)
        await engine.delete(payment_id)

        await parent.reset(to=max(entry.position or 0 for entry in await parent.journal()) + 1)

        assert await parent.result() == "RunNotFound"


@pytest.mark.parametrize("status", ["terminated", "failed"])
@pytest.mark.parametrize("key", [None, KEY], ids=["plain", "encrypted"])
@in_loop
async def test_the_run_store_keeps_the_source_superseded(tmp_path, status, key):
    async with cluster_of(tmp_path, [payment], key=key) as cluster:
        await pay_after_reset(await cluster.workers[0].start(payment, "p"), status)
        await cluster.workers[0].delete("p")

    # The worker answers for the result. The server, which has no key, answers for the stream.
    async with (
        Server.open(tmp_path) as server,
        Engine.open(server.url, workflows=[payment], key=key) as worker,
    ):
        run = worker.get(payment, "p")
        run.ordinal = 1
        for call in run.result, lambda: items_of(run):
            with pytest.raises(RunNotFound, match="run p/2 is gone"):
                await call()


@pytest.mark.parametrize("status", ["terminated", "failed"])
@in_loop
async def test_the_next_primary_knows_that_the_successor_of_an_old_run_was_deleted(status):
    async with three(payment) as (group, replicas):
        with started_at(5):
            run = await replicas[2].engine.start(payment, "p")
        await pay_after_reset(run, status)

        await replicas[2].engine.delete("p")
        group.elect(replicas[1])
        await group.settle()

        with pytest.raises(RunNotFound):
            await run.result()


@pytest.mark.parametrize("has_completed", [False, True])
@in_loop
async def test_the_successor_has_continued_as_a_run_that_is_gone(has_completed):
    async with Engine.open(":memory:", workflows=[payment]) as engine:
        run = await engine.start(payment, "p")
        if has_completed:
            await end_with(run, "too little")
        await run.reset(to=1, reapply="none")
        await run.signal(verdict, "later")
        await end_with(run, "paid")

        await engine.delete("p")

        with pytest.raises(RunNotFound, match="run p/3 is gone"):
            await run.result()


def test_the_retention_of_the_last_run_ends_first():
    @workflow(name="payment", version="2", retention="1h")
    async def brief(ctx: Context) -> str:
        said = await ctx.wait_for(verdict)
        return ctx.continue_as_new() if said == "later" else said

    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(payment, "p")
        await run.reset(to=1, version="2")
        await run.signal(verdict, "later")
        await end_with(run, "paid")

        await sim.advance("2h")
        await sim.crash()

        assert (await run.describe()).status == "terminated"
        with pytest.raises(RunNotFound, match="run p/3 is gone"):
            await run.result()

    Simulator([payment, brief], seed=1).run(scenario)


@in_loop
async def test_a_later_start_hides_no_value_and_while_it_is_kept_no_failure():
    async with Engine.open(":memory:", workflows=[payment]) as engine:
        runs: list[Run[str]] = []
        for said in ("declined", "paid", "paid again"):
            runs.append(await engine.options(reuse="allow").start(payment, "p"))
            await end_with(runs[-1], said)

        await engine.delete("p")

        assert await runs[1].result() == "paid"
        with pytest.raises(WorkflowFailed):
            await runs[0].result()


@in_every_mode
@pytest.mark.parametrize("end", [WorkflowFailed, WorkflowTerminated])
@in_loop
async def test_a_run_keeps_its_own_end_when_an_unrelated_later_run_is_deleted(tmp_path, mode, end):
    async with engine_in(mode, tmp_path) as (engine, _, payment_id):
        run = await engine.start(payment, payment_id)
        await (end_with(run, "declined") if end is WorkflowFailed else run.terminate())
        await end_with(await engine.options(reuse="allow").start(payment, payment_id), "paid")

        await engine.delete(payment_id)

        with pytest.raises(end):
            await run.result()
