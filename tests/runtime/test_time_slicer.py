"""How much time background jobs get, alone and beside other work (BG-1, BG-2)."""

from __future__ import annotations

import asyncio
from collections import Counter

import pytest

from fusee.base.limits import TIME_SLICE_NS
from fusee.runtime.time_slicer import BACKLOG_JOBS, SHORT_SLICE_NS
from tests.support.aio import until
from tests.support.virtual_time import run_in_virtual_time

MS = 1_000_000


class Work:
    """A job whose pieces take virtual time."""

    def __init__(self, engine, piece_ns, pieces, *, is_awaited=False):
        self.clock, self.core = engine.runtime.environment.clock, engine.runtime.core
        self.piece_ns, self.left, self.done = piece_ns, pieces, asyncio.Event()
        self.passes, self.by_pass_ns = 0, Counter()
        self.core.background.add(self.piece, lambda: is_awaited)

    def piece(self):
        if self.passes not in self.by_pass_ns:
            asyncio.get_running_loop().call_soon(setattr, self, "passes", self.passes + 1)
        self.by_pass_ns[self.passes] += self.piece_ns
        self.clock.now_ns += self.piece_ns
        self.left -= 1
        if not self.left:
            self.done.set()
        return self.left > 0

    async def share_beside_turns(self, pass_ns):
        """Take a turn in each pass of the loop until the job ends, and return the job's share."""
        began_ns = self.clock.now_ns

        def take_turn():
            self.core.watch.number += 1
            self.clock.now_ns += pass_ns
            return self.done.is_set()

        await until(take_turn)
        return self.by_pass_ns.total() / (self.clock.now_ns - began_ns)


def test_a_job_of_an_idle_engine_gets_long_slices_and_nearly_all_the_time(tmp_path):
    async def check(engine):
        work = Work(engine, 50_000, 10_000)
        began_ns = work.clock.now_ns
        await work.done.wait()

        assert max(work.by_pass_ns.values()) == TIME_SLICE_NS
        assert 500 * MS < work.clock.now_ns - began_ns < 510 * MS

    run_in_virtual_time(check, tmp_path)


def test_slices_are_short_for_a_second_after_another_run_has_had_a_turn(tmp_path):
    async def check(engine):
        work = Work(engine, 50_000, 20_000)
        work.core.watch.number += 1
        await work.done.wait()

        slices_ns = list(work.by_pass_ns.values())
        assert max(slices_ns[:5_000]) < 2 * SHORT_SLICE_NS
        assert slices_ns[-2] == TIME_SLICE_NS

    run_in_virtual_time(check, tmp_path)


@pytest.mark.parametrize("pass_ns", [200_000, 10 * MS])
@pytest.mark.parametrize("piece_ns", [50_000, 2 * MS])
def test_a_job_gets_a_ninth_of_a_busy_engine_whatever_its_pieces_cost(tmp_path, pass_ns, piece_ns):
    async def share(engine):
        return await Work(engine, piece_ns, 60 * MS // piece_ns).share_beside_turns(pass_ns)

    assert run_in_virtual_time(share, tmp_path) == pytest.approx(1 / 9, rel=0.1)


@pytest.mark.parametrize("pass_ns", [200_000, 10 * MS])
def test_an_awaited_job_gets_a_third_of_a_busy_engine_but_less_than_half(tmp_path, pass_ns):
    async def share(engine):
        return await Work(engine, 50_000, 4_000, is_awaited=True).share_beside_turns(pass_ns)

    assert 1 / 3 < run_in_virtual_time(share, tmp_path) < 1 / 2


def test_a_very_long_awaited_job_falls_back_to_the_usual_share(tmp_path):
    async def share(engine):
        return await Work(engine, MS, 6_000, is_awaited=True).share_beside_turns(10 * MS)

    assert run_in_virtual_time(share, tmp_path) < 1 / 8


def test_an_awaited_job_overtakes_a_backlog_which_still_advances(tmp_path):
    async def check(engine):
        others = [Work(engine, 50_000, 6_000) for _ in range(20)]
        await Work(engine, 50_000, 6_000, is_awaited=True).done.wait()

        assert all(5_800 < other.left < 6_000 for other in others)

    run_in_virtual_time(check, tmp_path)


def test_many_jobs_take_turns_without_a_pause(tmp_path):
    async def share(engine):
        works = [Work(engine, 50_000, 1_200) for _ in range(BACKLOG_JOBS)]
        return await works[0].share_beside_turns(10_000)

    assert run_in_virtual_time(share, tmp_path) == pytest.approx(1 / BACKLOG_JOBS, rel=0.1)
