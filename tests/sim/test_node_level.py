"""Groups driven by the product's node, with an engine above each: all seeds are clean."""

from __future__ import annotations

from fusee.testing.world.outcome import SeedVerdict
from sim.levels import node

SEEDS = range(40)


def test_seeds_of_nodes_are_clean_and_do_some_work():
    outcomes = [node.run_seed(seed, node.Options()) for seed in SEEDS]

    assert [outcome for outcome in outcomes if outcome.verdict is not SeedVerdict.CLEAN] == []
    assert sum(outcome.counters["decided"] for outcome in outcomes) > 10 * len(SEEDS)


def test_a_seed_is_the_same_run_twice():
    first, second = (node.run_seed(3, node.Options()) for _ in range(2))

    assert first == second
