"""Seeds of the cluster level are clean, and its simulated world behaves correctly."""

from __future__ import annotations

import os
import subprocess
import sys
from itertools import count
from pathlib import Path
from random import Random

import pytest

from fusee.testing.world.outcome import SeedVerdict
from fusee.testing.world.scheduler import START_US, Scheduler
from sim.cluster.loops import ThreadLoop
from sim.cluster.primary_checker import PrimaryChecker
from sim.cluster.sockets import PORT, SILENT_US, Network, host_of
from sim.cluster.uptime import Uptime
from sim.levels import cluster, members

ROOT = Path(__file__).parents[2]
TRACES = """
import gc
from sim.levels import cluster
gc.disable()  # As in a campaign: a collection may make a run log an error that nothing awaited.
print([cluster.run_seed(seed).trace_hash for seed in range(4)])
"""


@pytest.mark.slow
def test_seeds_of_whole_groups_are_clean_and_do_some_work():
    outcomes = [cluster.run_seed(seed) for seed in range(8)]

    assert [outcome for outcome in outcomes if outcome.verdict is not SeedVerdict.CLEAN] == []
    assert sum(outcome.counters["steps"] for outcome in outcomes) > 40 * len(outcomes)
    assert sum(outcome.counters["reigns"] for outcome in outcomes) > 2 * len(outcomes)


@pytest.mark.slow
def test_groups_shrink_and_change_their_addresses_under_faults():
    outcomes = [members.run_seed(seed) for seed in range(4)]

    assert [outcome for outcome in outcomes if outcome.verdict is not SeedVerdict.CLEAN] == []
    assert {"shrink:done", "address:done"} <= {mark for one in outcomes for mark in one.marks}


def test_a_group_that_began_alone_ends_what_was_begun_then():
    seeds = (cluster.Seed(seed, cluster.Options()) for seed in count())
    outcome = next(seed for seed in seeds if seed.growth is not None).run()

    assert outcome.verdict is SeedVerdict.CLEAN
    assert {"growth:by-log", "growth:by-store"} & set(outcome.marks)


def test_a_seed_without_faults_counts_no_crash():
    options = cluster.Options(without=frozenset(cluster.FAMILIES), events_max=200)

    assert cluster.run_seed(0, options).counters["crashes"] == 0


@pytest.mark.slow
@pytest.mark.real
def test_a_seed_leaves_the_same_trace_under_another_hash_seed_and_checkout_path(tmp_path):
    for package in ("fusee", "sim"):
        (tmp_path / package).symlink_to(ROOT / package)

    def traces(hash_seed: str, checkout: Path) -> bytes:
        around = os.environ | {"PYTHONHASHSEED": hash_seed}
        code = f"import sys; sys.path.insert(0, {str(checkout)!r})\n{TRACES}"
        return subprocess.check_output([sys.executable, "-B", "-c", code], env=around)

    assert traces("1", ROOT) == traces("2", tmp_path)


# ---------------------------------------------------------------- the network


class Side:
    """One side of a connection: notes what it is told."""

    def __init__(self) -> None:
        self.told: list[object] = []

    def connection_made(self, transport) -> None:
        self.transport = transport

    def data_received(self, data) -> None:
        self.told.append(data)

    def connection_lost(self, error) -> None:
        self.told.append(None)


class Pair:
    """Two nodes that are connected."""

    def __init__(self) -> None:
        self.scheduler = Scheduler()
        self.network = Network(self.scheduler, Random(1), mean_us=100, stall=0.5)
        self.here, self.there = Side(), Side()
        loops = [
            ThreadLoop(self.network, slot, self.fail, lambda: None, delay_us=lambda: 0)
            for slot in (0, 1)
        ]
        self.network.listen(host_of(1), loops[1], lambda: self.there)
        loops[0].create_task(loops[0].create_connection(lambda: self.here, host_of(1), PORT))
        self.run(1_000_000)

    def fail(self, context) -> None:
        raise AssertionError(context)

    def run(self, time_us: int) -> None:
        end_us = self.scheduler.now_us + time_us
        self.scheduler.at(end_us, lambda: None)
        while self.scheduler.now_us < end_us:
            self.scheduler.run_next()


def test_bytes_arrive_in_order_and_a_cut_only_holds_them_back():
    pair = Pair()
    said = [b"%d" % number for number in range(50)]
    for data in said[:25]:
        pair.here.transport.write(data)
    pair.run(1_000_000)
    pair.network.change({(0, 1)})
    for data in said[25:]:
        pair.here.transport.write(data)
    pair.there.transport.write(b"the other way")
    pair.run(1_000_000)
    assert pair.there.told == said[:25]
    assert pair.here.told == [b"the other way"]

    pair.network.change(set())
    pair.run(1_000_000)
    assert pair.there.told == said


@pytest.mark.parametrize("is_heard", [True, False])
def test_the_end_of_a_process_is_heard_at_once_or_found_out(is_heard):
    pair = Pair()
    pair.network.die(1, is_heard=is_heard)
    pair.run(SILENT_US // 2)
    assert pair.here.told == [None] * is_heard

    pair.run(SILENT_US)
    assert pair.here.told == [None]


def test_both_sides_lose_a_connection_on_which_nothing_passes():
    pair = Pair()
    pair.network.change({(0, 1)})
    pair.run(3 * SILENT_US)

    assert (pair.here.told, pair.there.told) == ([None], [None])


def test_nothing_reaches_a_suspended_machine_before_it_wakes():
    pair = Pair()
    pair.network.suspend(1, pair.scheduler.now_us + 1_000_000)
    pair.here.transport.write(b"late")
    pair.run(900_000)
    assert pair.there.told == []

    pair.run(200_000)
    assert pair.there.told == [b"late"]


def test_the_timers_of_a_suspended_machine_are_late_by_as_much_and_no_others():
    scheduler, rung = Scheduler(), []
    uptime = Uptime(scheduler)
    uptime.after(100, lambda: rung.append((scheduler.now_us - START_US, uptime.now_us - START_US)))
    scheduler.after(50, lambda: uptime.stop(1_000))
    scheduler.after(200, lambda: rung.append(scheduler.now_us - START_US))
    while scheduler.run_next():
        pass

    assert rung == [200, (1_100, 100)]


# ---------------------------------------------------------------- who leads


def test_two_primaries_of_one_view_are_a_violation():
    reigns = PrimaryChecker()

    assert reigns.begins(4, slot=1, life=1, now_us=10) is None
    assert reigns.begins(4, slot=1, life=1, now_us=20) is None
    assert "is led by replica 1, life 2" in (reigns.begins(4, slot=1, life=2, now_us=30) or "")


def test_a_reign_is_over_when_a_later_view_is_led():
    reigns = PrimaryChecker()
    reigns.begins(4, slot=1, life=1, now_us=10)
    assert reigns.deposed_us(4) is None
    reigns.begins(6, slot=0, life=1, now_us=50)
    reigns.begins(5, slot=2, life=1, now_us=30)

    assert reigns.deposed_us(4) == 30
    assert reigns.deposed_us(6) is None


def test_an_attempt_is_called_once_in_a_reign():
    reigns = PrimaryChecker()

    assert reigns.calls("a/1/1", 1, view=4) is None
    assert reigns.calls("a/1/1", 2, view=4) is None
    assert reigns.calls("a/1/1", 1, view=5) is None
    assert "called twice" in (reigns.calls("a/1/1", 1, view=5) or "")
