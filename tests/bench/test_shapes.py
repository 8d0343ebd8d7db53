"""The shapes: their bounds, their checks of results, and real rounds."""

import sys

import pytest

from bench import code_cache
from bench.engines.shapes import NAMES, count_row, shape_row
from bench.harness.deployment import ROOT
from bench.harness.rounds import Plan
from bench.shapes import measures
from bench.shapes.driver import Driver
from bench.shapes.program import Rounds, WrongResult
from tests.support.aio import in_loop


@pytest.mark.parametrize(
    ("name", "current_us", "verdict"),
    [
        ("parked-query", 100, "reached"),
        ("shared-frozen-100k", 104, "NOT REACHED"),
        ("cold-busy", 103, "reached"),
        ("cold-busy", 104, "NOT REACHED"),
    ],
)
def test_a_shape_needs_no_gain_and_may_lose_only_three_percent(name, current_us, verdict):
    assert measures.gain_of(name).median_row([(current_us, 100)] * 5).verdict == verdict


@pytest.mark.parametrize(
    ("behind", "tied", "verdict"),
    [(12, 40, "reached"), (13, 39, "NOT REACHED"), (0, 51, "reported")],
)
def test_only_a_count_of_all_comparisons_can_reach_its_bound(behind, tied, verdict):
    rows = [shape_row("local", "http", [(1, 100)], [(1, us)]) for us in [79] * behind + [80] * tied]

    assert len(set(NAMES)) == 52
    assert count_row(rows).verdict == verdict


def test_a_ratio_to_restate_is_the_median_of_the_rounds_ratios():
    ours, theirs = ([(us, us) for us in side] for side in ((50, 400, 300), (100, 200, 900)))

    assert shape_row("local", "http", ours, theirs).text == "CPU 2.00, elapsed 2.00"


@pytest.mark.parametrize("name", ["model-1m", "signal", "parked-query"])
@in_loop
async def test_a_wrong_result_fails_the_round(name):
    class Idle(Driver):
        pass

    rounds = Rounds(Idle())
    await rounds.prepare([name], 1)

    with pytest.RaisesGroup(WrongResult, allow_unwrapped=True):
        await rounds.round(name)


@pytest.mark.skipif(sys.platform != "linux", reason="the benchmark needs Linux")
@pytest.mark.real
@pytest.mark.slow
def test_shapes_and_the_cache_give_figures(tmp_path):
    names = ["http", "parked-update-1k", "cold-busy-1k"]

    rows = measures.measure(names, Plan(ROOT, tmp_path, is_quick=True))
    rows += code_cache.measure(tmp_path, quick=True)

    assert [row.problem for row in rows] == [""] * 5
