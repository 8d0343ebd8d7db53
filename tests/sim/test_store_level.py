"""The store level: seeds are clean, the same run each time, and reach what they should."""

from __future__ import annotations

from fusee.testing.world.outcome import SeedVerdict
from sim.levels import store

SEEDS = range(25)


def test_seeds_are_clean_and_reach_every_mark():
    outcomes = [store.run_seed(seed, store.Options()) for seed in SEEDS]

    assert [outcome for outcome in outcomes if outcome.verdict is not SeedVerdict.CLEAN] == []
    assert {mark for outcome in outcomes for mark in outcome.marks} >= set(store.MARKS)


def test_a_seed_is_the_same_run_twice():
    for seed in range(3):
        assert store.run_seed(seed, store.Options()) == store.run_seed(seed, store.Options())


def test_what_is_switched_off_does_not_happen():
    without = store.Options(without=frozenset(store.FAMILIES))
    outcomes = [store.run_seed(seed, without) for seed in range(5)]

    reached = {mark for outcome in outcomes for mark in outcome.marks}
    assert not [name for name in reached if name.startswith(("crash", "disk"))]
