"""Latency under load: the open loop, the bounds, the preloaded libraries, and real trials."""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
import sys
import threading
import time
from dataclasses import replace

import pytest

from bench import in_flight, store_bytes
from bench.harness.deployment import ROOT
from bench.harness.rounds import Plan
from bench.preload import preloading
from bench.tails import measures
from bench.tails.measures import MEASURES
from bench.tails.open_loop import Timings, floor_ms, offer
from bench.tails.trials import QUICK, Setup, Trials
from bench.tails.worker import segments_in

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the benchmark needs Linux")
needs_cc = pytest.mark.skipif(not shutil.which("cc"), reason="there is no C compiler")

ROUND = {"p50": 2, "p99": 6, "block": 5}
FACTS = {"cores": 0.5, "runs_per_s": 50, "floor_p99": 1, "full_collections": 0}


def rows_of(name, *changes):
    load, baseline = MEASURES[name], FACTS | {"p50": 2, "p99": 4.9, "block": 4}
    rounds = [(ROUND | FACTS | one, baseline) for one in changes]
    gains = [
        gain.median_row([(ours[figure], theirs[figure]) for ours, theirs in rounds])
        for gain, figure in load.gains(name).items()
    ]
    return load.rows(name, rounds, gains)


@pytest.mark.parametrize(
    ("name", "worse", "missed"),
    [
        ("local_5", {"p99": 6.1}, "local_5"),
        ("local_5", {"block": 5.1}, "local_5_block"),
        ("local_50", {"p99": 6.15}, "local_50_p99"),
        ("local_50", {"block": 5.1}, "local_50_block"),
        ("group_5", {"p50": 2.06, "p99": 6.15}, "group_5_p99"),
        ("group_50", {"p99": 6.15}, "group_50_p99"),
        ("server_50", {"p50": 2.07}, "server_50_p50"),
    ],
)
def test_one_good_round_does_not_hide_a_loss_and_one_bad_round_is_no_loss(name, worse, missed):
    def misses(*changes):
        return [row.name for row in rows_of(name, *changes) if row.missed]

    assert misses(*[worse] * 9, {}) == [missed]
    assert misses(*[{}] * 9, worse) == []


def test_all_rounds_of_a_load_have_the_same_rate_and_their_own_seed(tmp_path, monkeypatch):
    rates, calls = iter(range(50, 99)), []

    def trial(_self, tree, _setup, call):
        calls.append(call)
        return [ROUND | {"cores": 0.5, "full_collections": 0, "p99": 6 if tree == ROOT else 4}]

    monkeypatch.setattr(Trials, "rate", lambda *_: next(rates))
    monkeypatch.setattr(Trials, "_trial", trial)
    monkeypatch.setattr(measures, "floor_ms", lambda *_: [1])
    monkeypatch.setattr(measures, "disk_unrest", lambda _: 1)
    monkeypatch.setattr(os, "sync", lambda: None)

    rows = measures.measure(["local_50"], Plan(tmp_path, tmp_path))

    assert calls[::2] == calls[1::2] == [("open_loop", 50, 12, seed) for seed in range(5)]
    assert [row.verdict for row in rows] == ["reported", "reached", "NOT REACHED", "reached"]


@pytest.mark.parametrize(("p50", "verdict"), [(2, "reached"), (2.1, "NOT REACHED")])
def test_background_work_may_double_the_median(p50, verdict):
    figures = ROUND | FACTS | {"p50": p50, "p50_without": 1, "job_s": 1, "size": 10}

    (row,) = MEASURES["during_replay"].rows("during_replay", [(figures,)], [])

    assert row.verdict == verdict


def test_work_starts_without_waiting_for_earlier_work():
    assert len(asyncio.run(offer(asyncio.Barrier(3).wait, [0, 0.001, 0.01])).took_ms) == 3


def test_a_blocked_loop_is_seen_and_counts_against_the_work_that_it_delays():
    stalls_s = [0, 0.1]

    async def work():
        time.sleep(stalls_s.pop())  # noqa: ASYNC251

    timings = asyncio.run(offer(work, [0, 0.02]))

    assert timings.block_ms >= 90
    assert timings.took_ms[1] >= 80


def test_only_runs_that_were_due_during_the_background_work_count():
    timings = Timings()
    timings.planned_s.extend([1, 2, 3, 4])
    timings.took_ms.extend([10, 20, 30, 40])

    assert timings.during([(1.5, 2.5), (3.5, 9)]) == [20, 40]


def test_the_floor_has_a_latency_for_each_run(tmp_path):
    assert [took > 0 for took in floor_ms(tmp_path, [0, 0, 0.01])] == [True] * 3


def test_a_segment_that_is_being_made_does_not_count_as_an_earlier_use_of_its_file(tmp_path):
    (tmp_path / "segment-000000000001").touch()
    (tmp_path / "segment-000000000002.tmp").touch()

    assert [name for name, _ in segments_in(str(tmp_path))] == ["segment-000000000001"]


def test_records_that_have_arrived_share_a_write():
    writes = []

    assert len(in_flight.waits_us(lambda: writes.append(1), 2, [0, 0, 0])) == 3
    assert writes == [1]


def test_a_record_waits_for_an_earlier_write_that_is_still_in_flight():
    first = threading.Lock()

    def write():
        if first.acquire(blocking=False):
            time.sleep(0.1)

    assert in_flight.waits_us(write, 2, [0, 0.02])[1] >= 80_000


FASTEST_FLUSH = """
import os, timeit
fd = os.open("/dev/shm", os.O_RDWR | os.O_TMPFILE, 0o600)
synchronous = os.open(f"/proc/self/fd/{fd}", os.O_RDWR | os.O_DSYNC)
flushes = (
    lambda: os.fsync(fd),
    lambda: os.fdatasync(fd),
    lambda: os.pwrite(synchronous, b"x", 0),
    lambda: os.pwritev(synchronous, [b"x"], 0),
    lambda: os.pwritev(fd, [b"x"], 0, os.RWF_DSYNC) if hasattr(os, "RWF_DSYNC") else os.fsync(fd),
)
print(min(min(timeit.repeat(flush, number=1)) for flush in flushes))
"""


@needs_cc
@pytest.mark.real
@pytest.mark.skipif(not hasattr(os, "O_TMPFILE"), reason="only Linux has files without a name")
def test_the_slow_flush_delays_every_kind_of_durable_write(tmp_path):
    variables = os.environ | preloading("slow_flush", tmp_path)

    output = subprocess.check_output([sys.executable, "-c", FASTEST_FLUSH], env=variables)

    assert float(output) >= 0.001


@needs_cc
@pytest.mark.real
@pytest.mark.slow
def test_the_store_writes_each_page_to_its_wal_and_to_its_file(tmp_path):
    written, kept = store_bytes.bytes_per_step(ROOT, tmp_path, waves=1)

    assert written > 1.5 * kept > 0


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.parametrize(
    ("setup", "call", "figure"),
    [
        (Setup("server"), ("open_loop", 20, 0.2, 0), "p99"),
        (Setup(), ("closed_loop", 2, 0.5, 1000), "stored_per_s"),
        (Setup(), ("during_replay", 100, 0.5, 0, 300), "p50_without"),
        (Setup(has_stored_runs=True, has_backup=True), ("during_export", 50, 2, 0), "job_s"),
    ],
    ids=["open_loop", "closed_loop", "replay", "export"],
)
def test_every_load_gives_figures(tmp_path, setup, call, figure):
    if setup.has_backup:
        pytest.importorskip("obstore", reason="this extra is not installed")
    trials = Trials(ROOT, tmp_path, replace(QUICK, stored_runs=200))

    assert trials.current(setup, *call)[figure] > 0
