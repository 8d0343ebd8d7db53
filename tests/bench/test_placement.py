"""The benchmarks of served pools and fleets. The tests install nothing, so none runs Celery."""

import json
import sys
from pathlib import Path

import pytest

from bench.placement.measures import busy
from bench.placement.tasks import Trial, comparison
from tests.support.children import run


def test_busy_counts_the_gaps_between_steps() -> None:
    assert busy([(0, 4), (0, 2), (2, 4)]) == 2
    assert busy([(0, 1), (3, 4)]) == 0.5


def test_each_figure_is_compared_with_the_better_pool_of_celery() -> None:
    trials = {
        "fusee-served": Trial(600, 1, [4, 4, 8]),
        "fusee-unpooled": Trial(9000, 1, [1, 1, 1]),
        "celery-prefork": Trial(200, 1, [2, 2, 32]),
        "celery-solo": Trial(300, 1, [3, 3, 16]),
    }
    rounds = {name: [trial] for name, trial in trials.items()}

    rate, wait, unpooled, _ = comparison(rounds)

    assert (rate.figures, wait.figures) == ({"ratio": 2}, {"p50_ratio": 2, "p99_ratio": 0.5})
    assert (unpooled.figures, wait.verdict) == ({"ratio": 30}, "NOT REACHED")
    del rounds["celery-prefork"], rounds["celery-solo"]
    assert comparison(rounds) == []


def test_the_rate_is_compared_round_by_round() -> None:
    rates = {"fusee-served": (100, 200, 900), "celery-solo": (50, 400, 300)}

    rate, _ = comparison({name: [Trial(n, 1, [1]) for n in found] for name, found in rates.items()})

    assert rate.figures == {"ratio": 2}


@pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")
@pytest.mark.real
@pytest.mark.slow
def test_a_smoke_test_measures_each_kind_of_row(tmp_path: Path) -> None:
    names = ["queue_4", "one_run", "replicas", "cpu", "fleets", "fusee-served", "fusee-group"]
    options = [f"--dir={tmp_path}", f"--json={tmp_path}/out.json"]

    done = run("bench.placement", "--quick", *options, *(f"--only={name}" for name in names))

    assert done.returncode in (0, 1), done.stderr  # Such short rounds may miss a bound.
    rows = {row["name"]: row for row in json.loads((tmp_path / "out.json").read_text())["rows"]}
    assert [row["problem"] for row in rows.values()] == [""] * 14
    for name in ("one_run", "replicas"):  # Without a pool, one run has only its owner's slot.
        assert rows[f"{name}_local"]["figures"]["busy"] <= 1 < rows[name]["figures"]["busy"]
    assert [path.name for path in tmp_path.iterdir()] == ["out.json"]
