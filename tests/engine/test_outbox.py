"""The outbox completes its work across batches, crashes, failovers, retention and deletion."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

import pytest

import fusee
from fusee import Context, Engine
from fusee.base.limits import PAYLOAD_BYTES_MAX
from fusee.engine.commands.delete import delete
from fusee.engine.commands.terminate import terminate
from fusee.store.location import MemoryLocation
from fusee.store.validation import open_database
from fusee.testing import Simulator
from sim.harness.roles import RoleHarness
from sim.scenarios.engine.outbox.close_policies_reach_every_child import Family
from sim.scenarios.engine.projection.children_start_and_report_once import Echoes
from sim.store.run_log import GROUP_ID, RunLog
from tests.embed.children.flows import FLOWS, go, spawner, status_of, waiter
from tests.support.engines import engine_of, formatted
from tests.support.facts import facts_of
from tests.support.fakes.crash_device import CrashDevice
from tests.support.waiting import until

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize(("surviving", "seed"), [(0, 1), (1, 2), (3, 3)])
def test_a_deposition_at_any_append_loses_and_repeats_no_message(surviving: int, seed: int) -> None:
    play = RoleHarness()
    play.app(Echoes("short"))

    assert play.everywhere(surviving=surviving, seed=seed, comes_back=seed == 2) > 15


@pytest.mark.parametrize("surviving", [0, 7])
@pytest.mark.parametrize("nth", [90, 330, 420])
def test_the_next_primary_completes_a_long_outbox(nth: int, surviving: int) -> None:
    play = RoleHarness()
    play.app(Family(150))  # 150 starts, 150 first turns, and then 150 terminations.

    assert play.depose(nth, surviving=surviving, seed=1, comes_back=bool(surviving))


@pytest.mark.stays("how many batches a run needs")
def test_a_start_and_a_result_share_the_batch_of_their_cause() -> None:
    @fusee.workflow
    async def child(ctx: Context) -> int:
        return 1

    @fusee.workflow
    async def parent(ctx: Context) -> int:
        return await ctx.child(child, "c")

    async def batches_of(workflow: fusee.Workflow[[], int]) -> int:
        device = formatted(CrashDevice())
        async with engine_of(device, [parent, child]) as engine:
            assert await engine.run(workflow, "p") == 1
            return facts_of(device.survivor()).batch_count

    assert asyncio.run(batches_of(parent)) == asyncio.run(batches_of(child))


def test_the_largest_payload_goes_to_a_child_and_back() -> None:
    @fusee.workflow
    async def echo(ctx: Context, text: str) -> str:
        return text

    @fusee.workflow
    async def parent(ctx: Context, size: int) -> int:
        return len(await ctx.child(echo, "c", "x" * size))

    async def main() -> None:
        async with Engine.open(":memory:", workflows=[parent, echo]) as engine:
            assert await engine.run(parent, "p", PAYLOAD_BYTES_MAX - 99) == PAYLOAD_BYTES_MAX - 99

    asyncio.run(main())


@pytest.mark.stays("which turns have run when the engine drains")
@pytest.mark.parametrize("is_deleted", [False, True])
def test_an_outbox_that_only_the_run_store_knows_is_completed(
    tmp_path: Path, is_deleted: bool
) -> None:
    async def main() -> None:
        async with Engine.open(tmp_path, workflows=FLOWS) as engine:
            run = await engine.start(spawner, "p", "terminate", 40)
            await until(run.describe, lambda info: info.open_children >= 40)
            core = engine.runtime.core
            parent = core.table.latest_open("p")
            assert parent is not None
            core.drain()  # As a close does: the outbox gets no turn.
            terminate(core, parent, "")
        async with Engine.open(tmp_path, workflows=FLOWS) as engine:
            core = engine.runtime.core
            row = core.table.index.row("p", 1)
            assert row is not None
            assert (row.status, row.awake) == (4, 1)
            if is_deleted:
                delete(core, "p", 1)
                assert core.table.open_count == 0
            with pytest.raises(fusee.WorkflowTerminated):
                await engine.get(waiter, "p-39").result()
            assert core.table.open_count == 0
        async with Engine.open(tmp_path, workflows=FLOWS) as engine:
            assert "p" not in [name for _, name, _ in engine.runtime.core.table.index.awake(0, 99)]

    asyncio.run(main())


def test_rows_do_not_depend_on_where_transactions_end() -> None:
    log = RunLog()
    for name in "abc":
        log.start(name)
        log.work(name, b"1" * 2_000)
        log.close(name, is_sending=True)
    log.seal()
    for action in (log.end_outbox, log.end_outbox, log.delete, log.end_outbox):
        action("a", 1)
        log.end_outbox("b", 1)
        log.seal()
    states: list[Any] = []
    for size in range(1, len(log.batches) + 1):
        database = open_database(MemoryLocation(), GROUP_ID, base_op=0)
        for first in range(0, len(log.batches), size):
            database.apply(log.batches[first : first + size])
        rows = database.connection.execute("SELECT id, awake FROM runs ORDER BY id").fetchall()
        assert rows == [("b", 0), ("c", 1)]
        states.append(database.state)
        database.close()

    assert states == [states[0]] * len(states)


def test_a_parent_is_not_replayed_for_each_of_many_slow_children() -> None:
    loads: list[None] = []

    @fusee.workflow
    async def slow(ctx: Context, hours: int) -> None:
        await ctx.sleep(hours * 3600)

    @fusee.workflow
    async def parent(ctx: Context) -> None:
        loads.append(None)
        await asyncio.gather(*(ctx.child(slow, f"c{n}", n + 1) for n in range(110)))

    async def scenario(sim: Simulator) -> int:
        await sim.engine.run(parent, "p")
        return len(loads)

    assert 2 <= Simulator([parent, slow], seed=0).run(scenario) <= 3


def test_a_held_parent_keeps_the_result_of_a_child_that_has_been_deleted(tmp_path: Path) -> None:
    @fusee.workflow
    async def parent(ctx: Context) -> int:
        return await ctx.child(waiter, "c")

    async def main() -> None:
        async with Engine.open(tmp_path, workflows=[parent, waiter]) as engine:
            await engine.start(parent, "p")
            assert await status_of(engine, "c") == "running"
        async with Engine.open(tmp_path, workflows=[waiter]) as engine:
            await engine.get(waiter, "c").signal(go, 5)
            await engine.get(waiter, "c").result()
            assert await engine.delete("c")
        async with Engine.open(tmp_path, workflows=[parent]) as engine:
            assert await engine.get(parent, "p").result() == 5

    asyncio.run(main())
