"""The model levels: clean seeds, both winners of every race, and an independent model."""

from __future__ import annotations

import subprocess
import sys
from collections import Counter

import pytest

from sim.levels.model import group as model_group
from sim.levels.model import standalone as model
from sim.model import coverage, workload

SEEDS_MIN = 30
"""`.ci/run feature-seeds` continues from this seed."""
SEEDS_MAX = 150
"""About forty seeds reach every mark. The rest is a margin, because seeds change with the code."""


def test_the_model_imports_nothing_from_fusee():
    modules = "sim.model.semantics.system, sim.model.semantics.replies"
    code = f"import sys, {modules}; print(*sys.modules)"

    loaded = subprocess.check_output([sys.executable, "-c", code], text=True).split()

    assert "sim.model.semantics.run" in loaded
    assert [name for name in loaded if name.partition(".")[0] == "fusee"] == []


@pytest.mark.slow
def test_fixed_seeds_are_clean_and_see_both_winners_of_every_race():
    counts: Counter[str] = Counter()
    missing = list(workload.MARKS)

    for seed in range(SEEDS_MAX):
        outcome = model.run_seed(seed)
        assert outcome.violations == (), f"seed {seed}"
        counts.update(outcome.counters)
        missing = [mark for mark in workload.MARKS if not counts[mark]]
        if not missing and seed + 1 >= SEEDS_MIN:
            break

    assert missing == []
    assert len(coverage.RACES) == 2 * len(coverage.WINNERS)


@pytest.mark.slow
def test_a_group_matches_the_model_across_failovers():
    outcomes = [model_group.run_seed(seed) for seed in range(3)]

    assert [outcome.violations for outcome in outcomes] == [()] * 3
    assert sum(outcome.counters["reigns"] for outcome in outcomes) > len(outcomes)
    assert sum(outcome.counters.get("ended:completed", 0) for outcome in outcomes) > 0


@pytest.mark.usefixtures("without_collections")
def test_a_seed_repeats_exactly():
    assert model.run_seed(1) == model.run_seed(1)


def test_a_feature_that_is_left_out_is_not_used():
    without = frozenset(workload.FAMILIES)

    outcome = model.run_seed(3, model.Options(without))

    assert outcome.is_clean
    assert outcome.counters["workflows"] > 0
    assert [name for name in outcome.counters if name.startswith("used:")] == []


@pytest.mark.slow
@pytest.mark.parametrize(
    "seed",
    [528651953619, 528651954658],
    ids=["a step while the run waits for a child", "a timer that a discarded turn cancelled"],
)
def test_a_seed_that_found_a_bug_is_clean(seed):
    assert model.run_seed(seed, model.Options()).violations == ()
