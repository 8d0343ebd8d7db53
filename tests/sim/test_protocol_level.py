"""Groups of real replicas: seeds are clean, the same run each time, and reach what they should."""

from __future__ import annotations

import pytest

from fusee.testing.world.outcome import SeedVerdict
from sim.levels import group, protocol
from sim.protocol.plan import draw_plan

SEEDS = range(120)


@pytest.mark.slow
def test_seeds_of_groups_are_clean_and_reach_every_mark_but_the_rare_ones():
    outcomes = [protocol.run_seed(seed, protocol.Options()) for seed in SEEDS]
    assert [outcome for outcome in outcomes if outcome.verdict is not SeedVerdict.CLEAN] == []
    reached = {mark for outcome in outcomes for mark in outcome.marks}
    assert set(protocol.MARKS) - reached <= {"beyond:lost", "beyond:undecided"}


@pytest.mark.slow
def test_the_real_logs_of_members_do_what_the_modelled_disks_do():
    outcomes = [group.run_seed(seed, group.Options()) for seed in range(60)]
    assert [outcome for outcome in outcomes if outcome.verdict is not SeedVerdict.CLEAN] == []
    reached = {mark for outcome in outcomes for mark in outcome.marks}
    assert {"duty:Install", "duty:Stage", "duty:Rewrite", "start:unknown"} <= reached
    assert "rot:superblock" in reached
    assert sum(outcome.counters.get("trials", 0) for outcome in outcomes) > len(outcomes)


@pytest.mark.parametrize("level", [group, protocol])
def test_a_seed_is_the_same_run_twice(level):
    for seed in range(5):
        first, second = (level.run_seed(seed, level.Options()) for _ in range(2))
        assert first == second


def test_what_is_switched_off_does_not_happen_and_changes_no_other_draw():
    sound = protocol.Options(without=frozenset(protocol.FAMILIES))
    outcome = protocol.run_seed(1, sound)
    assert outcome.verdict is SeedVerdict.CLEAN
    assert not any(name.startswith(("fault:", "crash")) for name in outcome.counters)
    assert draw_plan(7, frozenset({"rot"})).members == draw_plan(7, frozenset()).members
