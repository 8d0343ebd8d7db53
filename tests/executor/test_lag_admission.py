"""Sync steps start a few at a time, and only while the node's thread is on time."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable

import fusee
from fusee import Context
from fusee.executor.lag_admission import BURST, CPU_NS_MAX, LAG_NS_MAX, LagAdmission
from sim.harness.engine_group import Group
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import replicas

LATE_NS = LAG_NS_MAX + 1


class Node:
    """A node's thread and its clock, both moved by the test."""

    def __init__(self) -> None:
        self.now_ns = self.cpu_ns = 0
        self.asked: list[Callable[[int], None]] = []
        self.admission = LagAdmission(
            self.asked.append, lambda: self.cpu_ns, asyncio.get_running_loop(), self, lambda: None
        )

    def monotonic_ns(self) -> int:
        return self.now_ns

    def admitted(self, name: str = "step") -> int:
        """Ask for forty steps beside one that runs; return how many may start."""
        return sum(self.admission.admit(name, is_alone=False) for _ in range(40))

    async def answer(self, lag_ns: int, cpu_ns: int = LATE_NS) -> None:
        await until(lambda: bool(self.asked))
        self.cpu_ns += cpu_ns
        (on_lag,), self.asked[:] = self.asked, []
        on_lag(lag_ns)


@in_loop
async def test_each_measurement_that_is_on_time_admits_one_burst():
    node = Node()
    assert node.admitted() == BURST

    await node.answer(LAG_NS_MAX)
    assert node.admitted() == BURST
    await node.answer(LATE_NS)
    assert node.admitted() == 0
    await node.answer(0)
    assert node.admitted() == 0, "one good measurement after a late one may be luck"
    await node.answer(0)
    assert node.admitted() == BURST


@in_loop
async def test_the_lag_of_a_busy_machine_stops_only_steps_that_use_the_cpu():
    node = Node()
    node.admitted()

    for _ in range(3):
        await node.answer(50 * LATE_NS, cpu_ns=CPU_NS_MAX)
        assert node.admitted() == BURST
    await node.answer(50 * LATE_NS, cpu_ns=CPU_NS_MAX + 1)
    assert node.admitted() == 0


@in_loop
async def test_a_step_that_ends_passes_its_place_only_to_the_same_function():
    node = Node()
    node.admitted("waits")

    for _ in range(3):
        node.admission.ended("waits", others_wait=True)

    assert (node.admitted("computes"), node.admitted("waits")) == (0, 3)


@in_loop
async def test_places_are_not_saved_up_for_a_later_storm():
    node = Node()
    node.admitted()

    for others_wait in (True, True, False):
        node.admission.ended("step", others_wait=others_wait)

    assert node.admitted() == 0


@in_loop
async def test_a_measurement_that_does_not_return_counts_as_late():
    node = Node()
    node.admitted()
    node.admission.ended("step", others_wait=True)

    node.now_ns += LATE_NS
    node.cpu_ns += LATE_NS

    assert node.admitted() == 0


@in_loop
async def test_beside_a_node_that_never_answers_steps_still_run_and_a_hung_one_stops_none():
    released = threading.Event()

    @fusee.step(timeout=0.01)
    def hangs() -> None:
        released.wait()

    def quick() -> int:
        return 1

    @fusee.workflow
    async def flow(ctx: Context) -> int:
        await asyncio.gather(ctx.step(hangs), return_exceptions=True)
        return sum(await asyncio.gather(*(ctx.step(quick) for _ in range(12))))

    group = Group()
    async with group.joined(flow) as one:
        one.engine.runtime.runner.admit_by_lag(lambda on_lag: None)
        group.elect(one)
        try:
            assert await one.engine.run(flow, "a") == 12
        finally:
            released.set()


@in_loop
async def test_thirty_two_steps_that_wait_run_side_by_side_in_a_real_group(tmp_path):
    all_there = threading.Barrier(32, timeout=240)

    def meets() -> int:
        return all_there.wait()

    @fusee.workflow
    async def flow(ctx: Context) -> list[int]:
        return await asyncio.gather(*(ctx.step(meets) for _ in range(32)))

    async with replicas(tmp_path, flow) as group:
        assert sorted(await group.engines["a"].run(flow, "a")) == list(range(32))
