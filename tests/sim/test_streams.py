"""The levels of streams are clean, do real work, and repeat exactly."""

import pytest

from sim.levels.streams import group as streams_group
from sim.levels.streams import server as streams_server
from sim.levels.streams import standalone as streams

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("level", [streams, streams_group, streams_server])
def test_a_seed_with_encryption_remote_steps_and_large_items_is_clean(level):
    outcome = level.run_seed(19)

    assert outcome.violations == ()
    assert all(outcome.counters[name] >= level.WORK[name] for name in ("items", "restarts", "read"))


def test_the_large_items_of_several_workers_fit_a_simulated_segment():
    outcome = streams_server.run_seed(438414273694)

    assert outcome.violations == ()


def test_the_observer_learns_decided_batches_from_a_primary_with_a_gap():
    assert streams_group.run_seed(719460912597).violations == ()


@pytest.mark.usefixtures("without_collections")
def test_a_seed_with_an_upgrade_is_clean_and_repeats_exactly():
    outcome = streams.run_seed(7)

    assert outcome.violations == ()
    assert streams.run_seed(7) == outcome
