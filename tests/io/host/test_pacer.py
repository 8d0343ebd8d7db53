"""A background thread yields the GIL to the event loop, but cannot be starved by it."""

from __future__ import annotations

from fusee.io.host.pacer import WAIT_S_MAX, Pacer


class Neighbours:
    """A thread that works 300 µs between two pauses, and a loop that has the GIL meanwhile."""

    def __init__(self, loop_keeps_s: float) -> None:
        self.now_s = self.paused_s = 0.0
        self.pauses = 0
        self.loop_keeps_s = loop_keeps_s
        self.pacer = Pacer(self._sleep, lambda: self.now_s)

    def _sleep(self, time_s: float) -> None:
        self.pauses += 1
        self.now_s += time_s + self.loop_keeps_s
        self.paused_s += time_s + self.loop_keeps_s

    def work(self, pieces: int) -> None:
        for _ in range(pieces):
            self.now_s += 0.0003
            self.pacer.pause()


def test_a_loop_that_comes_back_from_its_disk_never_waits_long() -> None:
    beside = Neighbours(loop_keeps_s=0.0002)

    beside.work(pieces=1_000)

    assert beside.pauses == 1_000


def test_pauses_take_half_of_the_time_beside_a_loop_that_is_busy() -> None:
    beside = Neighbours(loop_keeps_s=0.002)

    beside.work(pieces=10_000)

    assert 0.45 < beside.paused_s / beside.now_s < 0.5


def test_pauses_take_a_tenth_of_the_time_beside_a_loop_that_computes() -> None:
    beside = Neighbours(loop_keeps_s=0.005)

    beside.work(pieces=10_000)

    assert 0.08 < beside.paused_s / beside.now_s < 0.1


def test_a_loop_that_has_computed_is_given_way_to_again_soon() -> None:
    beside = Neighbours(loop_keeps_s=0.005)
    beside.work(pieces=10)
    beside.loop_keeps_s = 0.0
    beside.work(pieces=200)
    beside.pauses = 0

    beside.work(pieces=100)

    assert beside.pauses == 100


def test_a_job_works_only_between_the_runs_of_a_lightly_loaded_engine() -> None:
    beside, overlaps = Neighbours(loop_keeps_s=0.0), 0
    beside.pacer.is_busy = lambda: beside.now_s % 0.01 > 0.006

    for _ in range(1_000):
        beside.work(pieces=1)
        overlaps += beside.pacer.is_busy()

    assert overlaps == 0


def test_a_job_waits_only_once_for_an_engine_that_is_never_idle() -> None:
    idle, busy = Neighbours(loop_keeps_s=0.0), Neighbours(loop_keeps_s=0.0)
    busy.pacer.is_busy = lambda: True

    idle.work(pieces=1_000)
    busy.work(pieces=1_000)

    assert 0 < busy.now_s - idle.now_s < 1.1 * WAIT_S_MAX


def test_rare_short_gaps_do_not_starve_a_job() -> None:
    beside = Neighbours(loop_keeps_s=0.0)
    beside.pacer.is_busy = lambda: beside.now_s % 0.019 > 0.001

    beside.work(pieces=10_000)

    assert beside.paused_s / beside.now_s < 0.5


def test_a_hurried_job_does_not_wait() -> None:
    beside = Neighbours(loop_keeps_s=0.0)
    beside.pacer.is_busy = lambda: True

    beside.pacer.pause(is_hurried=lambda: True)

    assert beside.pauses == 1


def test_a_hurried_job_pauses_less_often() -> None:
    beside = Neighbours(loop_keeps_s=0.0)

    for _ in range(1_000):
        beside.now_s += 0.00025
        beside.pacer.pause(is_hurried=lambda: True)

    assert beside.pauses == 334
