"""Each replica of a group serves a pool."""

import asyncio
import time
from collections import Counter

import pytest

import fusee
from fusee import Context, current_step, workflow
from fusee.admin.status.poll import ask
from fusee.engine.steps.broker import Broker
from fusee.wire.admin_messages import Drain
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import NAMES, replicas

calls = Counter()


def steps_of(name):
    """Return the steps of one replica, which return its name."""

    @fusee.step(pool="p")
    async def wait(seconds: float) -> str:
        calls[current_step().key] += 1
        await asyncio.sleep(seconds)
        return name

    @fusee.step(pool="p")
    def compute(seconds: float) -> str:
        until_s = time.monotonic() + seconds
        while time.monotonic() < until_s:
            pass
        return name

    return wait, compute


STEPS = steps_of("")


@workflow
async def spread(ctx: Context, count: int, seconds: float, computes: bool = False) -> list[str]:
    return await asyncio.gather(*(ctx.step(STEPS[computes], seconds) for _ in range(count)))


def serve(engine, name, slots=1):
    engine.serve("p", steps=steps_of(name), slots=slots)


@pytest.fixture(autouse=True)
def _no_calls():
    calls.clear()


@in_loop
async def test_the_steps_of_one_run_use_all_three_replicas(tmp_path):
    async with replicas(tmp_path, spread) as group:
        await group.until_connected()
        for name, engine in group.engines.items():
            serve(engine, name)

        names = await group.engines[NAMES[0]].run(spread, "r", 30, 0.05)

    assert set(names) == set(NAMES)
    assert set(calls.values()) == {1}


@in_loop
async def test_a_group_whose_replicas_all_compute_keeps_its_primary(tmp_path):
    async with replicas(tmp_path, spread) as group:
        await group.until_connected()
        primary = await group.primary()
        view = (await group.standing(primary)).view
        for name, engine in group.engines.items():
            serve(engine, name, slots=32)

        names = await group.engines[primary].run(spread, "r", 96, 0.2, True)

        assert len(names) == 96
        assert (await group.standing(primary)).view == view


@in_loop
async def test_a_drained_replica_takes_no_steps_until_it_is_undrained(tmp_path):
    async with replicas(tmp_path, spread) as group:
        await group.until_connected()
        primary = await group.primary()
        drained = next(name for name in NAMES if name != primary)
        for name, engine in group.engines.items():
            serve(engine, name)
        engine, group_id = group.engines[primary], (await group.standing(drained)).group_id
        await engine.run(spread, "before", 9, 0.02)

        await ask(group.addresses[drained], Drain(group_id), timeout_s=60)
        assert drained not in await engine.run(spread, "drained", 20, 0.02)

        await ask(group.addresses[drained], Drain(group_id, False), timeout_s=60)
        assert drained in await engine.run(spread, "after", 60, 0.05)


@pytest.mark.slow
@in_loop
async def test_a_rolling_deploy_repeats_no_step_that_ends_within_the_drain(tmp_path):
    lease = {"web": fusee.WebConfig(step_lease="2s")}
    async with replicas(tmp_path, spread) as group:
        await group.until_connected()
        for name, engine in group.engines.items():
            serve(engine, name, slots=2)
        await group.engines[NAMES[0]].start(spread, "r", 60, 0.3)
        primary = await group.primary()

        for name in sorted(NAMES, key=lambda one: one != primary):
            await until(calls.total, calls.total().__lt__, every_s=0.01)
            await group.close(name, drain=20)
            serve(await group.open(name, **lease), name, slots=2)
            await group.until_connected()

        assert len(await group.engines[NAMES[0]].get(spread, "r").result(90)) == 60
    assert set(calls.values()) == {1}


@pytest.mark.parametrize("closes", [False, True], ids=["goes on", "closes"])
@in_loop
async def test_an_outcome_that_no_owner_wants_blocks_no_slot_and_no_close(
    tmp_path, monkeypatch, caplog, closes
):
    """That is an outcome which the last primary has recorded, and not acknowledged."""
    take_outcome, is_lost = Broker._finish, asyncio.Event()

    def finish_as_unknown(broker, poll, token, outcome):
        if not is_lost.is_set():
            is_lost.token = token
            is_lost.set()
        take_outcome(broker, poll, "unknown.1" if token == is_lost.token else token, outcome)

    monkeypatch.setattr(Broker, "_finish", finish_as_unknown)
    monkeypatch.setattr("fusee.engine.steps.broker.ORPHAN_TICKS", 1_000)
    async with replicas(tmp_path, spread) as group:
        await group.until_connected()
        primary = await group.primary()
        backup = next(name for name in NAMES if name != primary)
        serve(group.engines[backup], backup)
        await group.engines[primary].start(spread, "lost", 1, 0)
        await is_lost.wait()

        if closes:
            await group.close(backup, drain=30)
        else:
            assert await (await group.engines[primary].start(spread, "next", 1, 0)).result(30)

    assert not (closes and "step-cut-off" in caplog.text)
