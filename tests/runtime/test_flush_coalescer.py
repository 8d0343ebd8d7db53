"""A primary under full load fills larger batches, and nothing waits long for that (GN-11)."""

from __future__ import annotations

import asyncio

from hypothesis import given
from hypothesis import strategies as st

from fusee.runtime.pump import COALESCE_NS, FlushCoalescer
from sim.harness.cluster import ClusterHarness
from tests.node.groups import Times

iterations = st.tuples(st.integers(1, 64), st.integers(0, 5_000), st.integers(0, 2 * COALESCE_NS))


@given(st.lists(iterations))
def test_groups_wait_only_for_turns_that_are_ready_and_not_for_long(each):
    times = Times()
    coalescer, flushed_ns = FlushCoalescer(times), times.now_ns
    for turns, turns_ahead, took_ns in each:
        times.now_ns += took_ns
        if coalescer.should_defer(turns, turns_ahead):
            assert turns_ahead > 2 * turns
            assert times.now_ns - flushed_ns < COALESCE_NS
        else:
            flushed_ns = times.now_ns


def test_a_queue_that_never_gets_shorter_is_flushed_though_no_time_passes():
    coalescer = FlushCoalescer(Times())

    assert [coalescer.should_defer(64, 400) for _ in range(8)] == [True, True, True, False] * 2


def test_the_turns_of_many_runs_share_fewer_units_than_they_take_iterations():
    play = ClusterHarness()
    runs, steps = 60, 4

    async def story() -> None:
        primary = await play.lead()
        runtime, workflow = primary.engine.runtime, play.group.registry.newest("perform")
        runtime.pump.turns_max = 4
        units = runtime.backend.node.batches_written

        async def run_all(engine) -> None:
            program = [["effect", 0]] * steps
            await asyncio.gather(*(engine.run(workflow, f"{n}", program) for n in range(runs)))

        await primary.world.call(run_all)

        assert runtime.backend.node.batches_written - units < runs * (steps + 1) / 4 * 0.75

    play.run(story())
    play.check()
