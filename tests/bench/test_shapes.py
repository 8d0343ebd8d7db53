"""The shapes: their bounds, their checks of results, and real rounds."""

import sys

import pytest

from bench import code_cache
from bench.deployment import ROOT
from bench.engines.shapes import NAMES, count_row, shape_row
from bench.shapes import measures
from bench.shapes.driver import Driver
from bench.shapes.program import Rounds, WrongResult
from tests.support.aio import in_loop


@pytest.mark.parametrize(
    ("name", "is_reference", "bound"),
    [("parked-query", True, 20), ("parked-query", False, 0.9), ("encrypted-model-1k", True, 0.9)],
)
def test_a_gain_is_required_only_over_the_reference(name, is_reference, bound):
    assert measures.gain_of(name, is_reference=is_reference).bound == bound
    assert set(measures.TARGETS) < set(measures.NAMES)


@pytest.mark.parametrize(
    ("behind", "tied", "verdict"),
    [(12, 40, "reached"), (13, 39, "NOT REACHED"), (0, 51, "reported")],
)
def test_only_a_count_of_all_comparisons_can_reach_its_bound(behind, tied, verdict):
    rows = [shape_row("local", "http", (1, 100), (1, us)) for us in [79] * behind + [80] * tied]

    assert len(set(NAMES)) == 52
    assert count_row(rows).verdict == verdict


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

    rows = measures.measure(names, ROOT, tmp_path, is_reference=False, quick=False)
    rows += code_cache.measure(tmp_path, quick=True)

    assert [row.problem for row in rows] == [""] * 5
