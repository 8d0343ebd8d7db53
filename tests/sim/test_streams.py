"""The levels of streams are clean, do real work, and repeat exactly."""

import pytest

from sim.levels import streams, streams_cluster, streams_server

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("level", [streams, streams_cluster, streams_server])
def test_a_seed_with_encryption_remote_steps_and_large_items_is_clean(level):
    outcome = level.run_seed(19)

    assert outcome.violations == ()
    assert all(outcome.counters[name] >= level.WORK[name] for name in ("items", "restarts", "read"))


@pytest.mark.usefixtures("without_collections")
def test_a_seed_with_an_upgrade_is_clean_and_repeats_exactly():
    outcome = streams.run_seed(7)

    assert outcome.violations == ()
    assert streams.run_seed(7) == outcome
