"""The coverage marks of the full level show what happened, not what was planned."""

from __future__ import annotations

from typing import Any

import pytest

from fusee.base.errors import DirectoryRefused
from fusee.io.disk.submit_mode import SubmitMode
from fusee.log.segment import DATA_START, segment_number
from fusee.sdk.registry import Registry
from fusee.testing.client import SimEngine
from fusee.testing.world.device import SimDevice
from fusee.testing.world.outcome import SeedVerdict
from fusee.testing.world.world import World, WorldWatcher
from sim.checkers.facts import batches_of
from sim.checkers.ledger import Ledger
from sim.checkers.rebuilt_state import compare, table_of
from sim.checkers.unread_signals import misread_signals
from sim.full.coverage import HAPPENINGS, happened
from sim.levels import cluster, full
from sim.levels.full import Options
from tests.testing.test_findings import go, waits

ONE_LIFE = frozenset({"crash", "flush-fail", "close", "damage", "garbage", "store"})


@pytest.mark.slow
@pytest.mark.parametrize(("uses_thread", "mark"), [(True, "mode:thread"), (False, "mode:inline")])
def test_how_writes_went_is_marked_as_it_was(monkeypatch, uses_thread, mark):
    monkeypatch.setattr(SubmitMode, "uses_thread", lambda self, now_ns: uses_thread)

    for seed in range(8):  # Of disks that are fast, and of some that are slow.
        marks = full.run_seed(seed).marks
        assert [name for name in marks if name in ("mode:thread", "mode:inline")] == [mark]


@pytest.mark.slow
def test_a_clock_has_jumped_only_if_a_process_had_seen_it_before():
    for seed in range(12):
        lived = full.Seed(seed, Options(without=ONE_LIFE))
        lived.weather.clock_us = 3_600_000_000
        counters = lived.run().counters
        assert counters.get("fault:clock") == counters.get("fault:clock-at-work")
        assert lived.world.lives == 1
        lived.world.dismantle()


class Rots(WorldWatcher):
    """Lets one bit rot between two lives, and hears who meets it."""

    def __init__(self, is_it, place: int) -> None:
        self.met: list[tuple[int, int]] = []
        self.rotten: tuple[int, int] | None = None
        self._is_it = is_it
        self._place = place

    def on_boot(self, process) -> None:
        disk = process.world.disk
        if process.number == 2:
            name = next(filter(self._is_it, sorted(disk.names)))
            disk.flip_bit(name, self._place, 0)
            self.rotten = (disk.names[name].number, self._place // 512)

    def on_damage_read(self, process, file: int, unit: int) -> None:
        self.met.append((file, unit))


def is_segment(name: str) -> bool:
    return segment_number(name) is not None


@pytest.mark.parametrize(
    ("is_it", "place", "is_met"),
    [
        (lambda name: name == "superblock", 100, True),
        (is_segment, 40_000, True),
        (lambda name: name == "unrelated", 100, False),
    ],
)
def test_damage_is_heard_of_when_a_process_asks_for_it(is_it, place, is_met):
    rots = Rots(is_it, place)
    world = World(1, lambda: Registry([waits]), watcher=rots)
    world.disk.add("unrelated", bytearray(4096))

    async def story() -> None:
        await SimEngine(world).start(waits, "w-1")
        world.crash()
        await world.sleep(2.0)

    world.run(story())
    world.abandon()

    assert rots.rotten is not None
    assert set(rots.met) == ({rots.rotten} if is_met else set())


def test_damage_that_was_done_is_not_yet_damage_that_was_met():
    lived = full.Seed(1, Options())
    witness, marks = lived.witness, lived.world.marks
    lived.world.disk.add("segment-000000000001", bytearray(65536))
    witness._newest_frame = ("segment-000000000001", 65536)
    process: Any = None

    witness._damage()
    assert not marks.counts
    for name, unit, _ in lived.world.disk.damaged():
        witness.on_damage_read(process, lived.world.disk.names[name].number, unit)
    assert marks.names() == ("fault:damage",)
    witness.on_damage_read(process, 99, 1)
    assert marks.names() == ("fault:damage", "fault:garbage")


def test_checkers_that_had_nothing_to_compare_say_so():
    counts: list[tuple[int, int]] = []
    world = World(1, lambda: Registry([waits]))

    def look() -> None:
        assert world.process is not None
        core = world.process.engine.runtime.core
        logged = table_of(batches_of(SimDevice(world.disk), {}))
        rebuilt, unread = compare(core.table, logged), misread_signals(core)
        assert [*rebuilt.wrong, *unread.wrong] == []
        counts.append((rebuilt.count, unread.count))

    async def story() -> None:
        await world.serving()
        look()
        run = await SimEngine(world).start(waits, "w-1")
        await SimEngine(world).start(waits, "w-2")
        await world.sleep(1.0)
        look()
        for number in (1, 2):
            await run.signal("unheard", number)
        await world.sleep(1.0)
        look()
        await run.signal(go, 1)
        await run.result()
        await world.sleep(1.0)
        look()

    world.run(story())
    world.shut()

    assert counts == [(0, 0), (2, 0), (2, 1), (2, 0)]


def test_an_empty_seed_has_no_happenings_and_a_few_seeds_have_all():
    assert not [*happened(Ledger())]

    found = {mark for seed in range(6) for mark in full.run_seed(seed).marks}
    assert {*HAPPENINGS, "step:timed-out"} <= found


@pytest.mark.slow
def test_most_crashes_come_when_there_is_something_to_lose():
    counters = [full.run_seed(seed).counters for seed in range(8)]

    late, crashes = (sum(one[name] for one in counters) for name in ("late_crashes", "crashes"))
    assert late > crashes / 2


def test_the_engine_is_held_against_its_log_after_each_recovery_and_at_the_end():
    for seed in range(3):
        counters = full.run_seed(seed).counters
        assert counters["rebuilds"] > counters["recoveries"]


@pytest.mark.parametrize(("offset", "is_cause"), [(0, False), (DATA_START, True)])
def test_not_each_damage_is_a_cause_to_refuse(offset, is_cause):
    lived = full.Seed(1, Options(without=ONE_LIFE))
    world = lived.world
    world.run(lived.clients[0].work(5))
    process = world.run(world.serving())
    world.disk.flip_bit(min(filter(is_segment, world.disk.names)), offset + 20, 0)
    process.refusal = DirectoryRefused("it is damaged")

    world.abandon()

    assert ("without cause" in str(lived.ledger.violations)) != is_cause


def test_a_store_that_is_there_is_no_cause_to_refuse():
    lived = full.Seed(1, Options(without=ONE_LIFE))
    process = lived.world.run(lived.world.serving())
    process.refusal = DirectoryRefused("runs.db cannot be used: it is missing")

    lived.world.abandon()

    assert "refused a sound disk" in str(lived.ledger.violations)


@pytest.mark.parametrize("level", [full, cluster])
def test_a_seed_that_is_cut_short_is_not_stuck(level):
    assert level.run_seed(1, level.Options(events_max=50)).verdict is SeedVerdict.CLEAN
