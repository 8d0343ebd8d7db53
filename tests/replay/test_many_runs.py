"""The deploy check has bounds, and still finds one run that waits elsewhere than 300,000 others."""

from __future__ import annotations

import asyncio

import pytest

from bench.harness import filled
from bench.parked import impatient, until_parked
from fusee.base.deploy_verdict import DeployState
from fusee.replay import sample
from tests.replay.releases import first, harmless, without_gifts
from tests.replay.test_standalone_check import refusal, verdict

PARKED = 300_000
GIFT = 123_456


def test_a_sample_is_bounded_and_has_both_ends_of_each_place():
    taken = sample.Sample()
    for nth in range(100_000):
        taken.add((f"order-{nth}", 1), "order", "1", nth % 50)
    for nth in range(2 * sample.PLACES_PER_VERSION_MAX):
        taken.add((f"batch-{nth}", 1), "batch", "1", f"computed name {nth}")

    orders = [place.runs for place in taken.places() if place.workflow == "order"]
    assert [runs[:2] for runs in orders] == [
        [(f"order-{nth}", 1), (f"order-{99_950 + nth}", 1)] for nth in range(50)
    ]
    assert sample.RUNS_MAX // 4 < sum(map(len, orders)) <= sample.RUNS_MAX
    assert len(taken.places()) == 50 + sample.PLACES_PER_VERSION_MAX + 1


def fill(directory):
    """Leave copies of a parked order, and among them one order that waits for another signal."""

    async def park():
        async with impatient(directory, [first]) as engine:
            for item in ("book", "gift"):
                await engine.start(first, item, item)
            await until_parked(engine)

    asyncio.run(park())
    state, runs = filled.read(directory)
    book, gift = runs["order"]
    copies = (
        filled.copy_of(gift if nth == GIFT else book, f"order-{nth}", nth, state.last_started_us)
        for nth in range(1, PARKED + 1)
    )
    filled.rebuild(directory, state, copies, PARKED)


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_the_check_of_300_000_parked_runs(tmp_path):
    fill(tmp_path)

    async def main():
        # The limit of the survey is out of reach, so that the machine's load decides nothing.
        text = await refusal(tmp_path, "two", without_gifts, deploy_check_timeout="10m")
        assert f"order-{GIFT}/1" in text
        assert "of 300,000 open runs, at 2 of 2 places" in text

        hurried = await verdict(tmp_path, "three", harmless, deploy_check_timeout="1s")
        assert (hurried.state, hurried.open_runs) == (DeployState.PASSED, PARKED)
        assert hurried.checked_runs <= sample.RUNS_MAX

    asyncio.run(main())
