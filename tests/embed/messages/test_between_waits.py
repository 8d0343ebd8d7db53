"""A workflow that waits repeatedly for a signal misses none between the waits."""

from __future__ import annotations

import asyncio

import pytest

from fusee import EngineStopped
from sim.harness.engine_group import Group
from tests.embed.runs.test_delete import go, opened, relay
from tests.support.aio import in_loop, until


@in_loop
async def test_a_stop_right_behind_the_end_of_a_run_that_is_continued_reaches_who_waits() -> None:
    async with opened() as engine:
        runtime = engine.runtime
        run = await engine.start(relay, "a", 1)
        result = asyncio.ensure_future(run.result())
        await until(lambda: bool(runtime.core.table.awaited))
        runtime.core.table.awaited["a", 1].append(
            lambda _: runtime.backend.node.stop(OSError("disk"))
        )

        await run.signal(go, "on")

        with pytest.raises(EngineStopped):
            await result


@in_loop
async def test_a_close_between_the_commit_and_the_word_of_a_quorum_reaches_who_waits() -> None:
    group = Group(pace=lambda: False)
    async with group.joined(relay) as replica:
        engine, gate, committed = replica.engine, replica.engine.runtime.core.gate, asyncio.Event()
        group.elect(replica)
        starting = asyncio.ensure_future(engine.start(relay, "a", 1))
        await until(lambda: len(gate) == 1 and replica.busy)
        gate.when(
            replica.appended, asyncio.Event.set, committed
        )  # Who closes is the first to wake.
        asking = asyncio.ensure_future(engine.get(relay, "a").describe())
        await until(lambda: len(gate) == 3)
        group.pace = lambda: True
        await committed.wait()
        replica.has_quorum, replica.may_act_until_ns = False, 0

        await engine.close(drain=0)

        await starting
        await until(lambda: asking.done() or bool(replica.asked))
        assert not replica.asked, "a node that is closed never answers"
        assert isinstance(asking.exception(), EngineStopped)
