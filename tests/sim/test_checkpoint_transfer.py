"""Checkpoint transfers interrupted at each write, and the checker of run stores."""

from __future__ import annotations

from collections import Counter

import pytest
from msgspec.structs import replace

from fusee.base.limits import KIB
from fusee.log.segment import SegmentSizes
from fusee.store.checkpoint.export import checkpoint_at
from fusee.testing.world.fault_plan import NoFaults
from fusee.testing.world.world import Settings
from sim.cluster.stores import STORE_POINTS
from sim.harness.unreadable_batch import UnreadableBatchHarness, log_of
from sim.scenarios import ScenarioFailed

pytestmark = pytest.mark.slow
TINY = SegmentSizes(64 * KIB, 64 * KIB, kept_bytes=2 * KIB)
ON_THE_WAY = STORE_POINTS.keys() - {"applied", "saved"}


class EverLater(NoFaults):
    """Each try to take a store ends one write later than the one before."""

    def __init__(self) -> None:
        self.deaths: Counter[str] = Counter()
        self.passed: Counter[str] = Counter()

    def dies(self, life: int, point: str, passed: int) -> bool:
        self.passed[point] += point in ON_THE_WAY
        if self.passed[point] <= self.deaths[point]:
            return False
        self.deaths[point] += 1
        self.passed.clear()
        return True


async def fall_behind_all_logs(play: UnreadableBatchHarness, machine) -> None:
    others = [other.process for other in play.group.machines if other is not machine]
    head_op = log_of(machine.process).head.op
    machine.leave()
    while min(log_of(other).superblock.base.op for other in others) <= head_op:
        await play.work(others[0])
    machine.begin()


class ForgetfulPlay(UnreadableBatchHarness):
    settings = (Settings(restart_us_max=50_000, sizes=TINY),) * 3


@pytest.mark.parametrize("need_a_store", [UnreadableBatchHarness.fail_store, fall_behind_all_logs])
def test_a_store_arrives_whichever_write_on_its_way_is_the_last_of_a_process(need_a_store):
    play, plan = ForgetfulPlay(), EverLater()

    async def story() -> None:
        await play.work(await play.lead(), 25)  # No log can make up for a store any more.
        deaths = -1
        while deaths < plan.deaths.total():
            deaths, taker = plan.deaths.total(), play.backup()
            plan.passed.clear()
            before_op = log_of(taker.process).superblock.store_op
            for machine in play.group.machines:
                machine.plan, machine.was_store_hurt = plan, False
            await need_a_store(play, taker)
            await play.level()
            assert log_of(taker.process).superblock.store_op > before_op

    play.run(story())
    play.check()
    assert plan.deaths.keys() == ON_THE_WAY


def make_another_checkpoint(process) -> None:
    sound = checkpoint_at(process.engine.runtime.core.table.index.state)
    process.node.report_checkpoint(0, replace(sound, content_id=bytes(16)))


def add_a_row(process) -> None:
    process.world.stores.place(0).connect().execute("INSERT INTO attributes VALUES (1, 'A', 1, 1)")


@pytest.mark.parametrize(
    ("mistake", "blame"),
    [
        (make_another_checkpoint, "checkpoint .* is not what the log says"),
        (add_a_row, "run store .* is not what the log says"),
        (lambda process: process.node.report_store_damaged(0), "an undamaged run store"),
    ],
)
def test_a_mistake_in_one_store_is_blamed_though_its_group_would_get_over_it(mistake, blame):
    play = UnreadableBatchHarness()

    async def story() -> None:
        await play.work(await play.lead())
        await play.level()
        mistake(play.backup().process)

    play.run(story())
    with pytest.raises(ScenarioFailed, match=blame):
        play.check()
