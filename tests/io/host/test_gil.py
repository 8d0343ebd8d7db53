"""A background thread yields the GIL to the event loop, but cannot be starved by it."""

from __future__ import annotations

from fusee.io.host.gil import GilYielder


class Neighbours:
    """A thread that works 300 µs between two pauses, and a loop that has the GIL meanwhile."""

    def __init__(self, loop_keeps_s: float) -> None:
        self.now_s = self.paused_s = 0.0
        self.pauses = 0
        self.loop_keeps_s = loop_keeps_s
        self.yield_to_loop = GilYielder(self._sleep, lambda: self.now_s)

    def _sleep(self, time_s: float) -> None:
        self.pauses += 1
        self.now_s += time_s + self.loop_keeps_s
        self.paused_s += time_s + self.loop_keeps_s

    def work(self, pieces: int) -> None:
        for _ in range(pieces):
            self.now_s += 0.0003
            self.yield_to_loop()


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
