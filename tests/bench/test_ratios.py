"""The timed ratios: their arithmetic, the yardstick's work, and real deployments."""

from __future__ import annotations

import asyncio
from contextlib import closing
from pathlib import Path

import pytest

from bench import ratios
from bench.deployment import ROOT, BenchmarkError, Deployment
from bench.flat import BLOCK_BYTES, DATA_BYTES, TAG_BYTES, FlatEngine
from bench.worker import run_steps


def test_a_ratio_divides_the_medians_and_shows_the_range_of_the_rounds() -> None:
    row = ratios.LOCAL_CHAIN.row([[110, 120, 900], [120, 130, 140]], [[100] * 3, [100] * 3], 1.1)

    assert row.text == "1.25 [1.20-1.30]"
    assert row.verdict == "reached"


def test_throughput_has_a_lower_bound_and_latency_an_upper_bound() -> None:
    assert ratios.LOCAL_THROUGHPUT.row([[150]], [[100]], 1.1).verdict == "NOT REACHED"
    assert ratios.LOCAL_THROUGHPUT.row([[160]], [[100]], 1.1).verdict == "reached"
    assert ratios.LOCAL_CHAIN.row([[126]], [[100]], 1.1).verdict == "NOT REACHED"


def test_each_side_goes_first_equally_often() -> None:
    firsts = [ratios.alternate(number)[0] for number in range(ratios.FULL.rounds)]

    assert firsts.count(0) == firsts.count(1)


def test_the_yardstick_writes_a_frame_before_each_step_and_one_for_the_result(
    tmp_path: Path,
) -> None:
    async def main() -> list[bytes]:
        with closing(FlatEngine(tmp_path / "log")) as flat:
            assert await flat.run(run_steps, "run", 30) == 30
            return flat.frames

    frames = asyncio.run(main())

    assert len(frames) == 31
    log = (tmp_path / "log").read_bytes()
    for number, frame in enumerate(frames):
        block = log[number * BLOCK_BYTES :][: TAG_BYTES + DATA_BYTES]
        assert block == (number + 1).to_bytes(TAG_BYTES, "little") + frame.ljust(DATA_BYTES, b"\0")


@pytest.mark.real
def test_a_worker_that_cannot_start_is_reported_with_its_error(tmp_path: Path) -> None:
    (tmp_path / "fusee.py").write_text("raise SystemExit('this tree is broken')")

    with (
        closing(Deployment(tmp_path, tmp_path, is_replicated=False)) as deployment,
        pytest.raises(BenchmarkError, match="this tree is broken"),
    ):
        deployment.start()


@pytest.mark.real
@pytest.mark.slow
def test_every_replicated_measure_gives_a_figure(tmp_path: Path) -> None:
    with closing(Deployment(ROOT, tmp_path, is_replicated=True)) as deployment:
        deployment.start()
        first = {worker.pid for worker in deployment.workers}

        figures = [ratio.sample(deployment, ratios.QUICK) for ratio in ratios.REPLICATED]

        assert min(figures) > 0
        assert len(first - {worker.pid for worker in deployment.workers}) == 1, "one was killed"
