"""The levels of the application's database are clean, do real work, and repeat exactly."""

import pytest

from sim.levels.database import group as database_group
from sim.levels.database import server as database_server
from sim.levels.database import standalone as database


@pytest.mark.parametrize("level", [database, database_group, database_server])
@pytest.mark.parametrize("seed", [2, 3], ids=["upgraded", "encrypted"])
def test_a_seed_is_clean(level, seed):
    outcome = level.run_seed(seed)

    assert outcome.violations == ()
    assert outcome.counters["steps"] >= level.WORK["steps"]


@pytest.mark.usefixtures("without_collections")
@pytest.mark.parametrize("level", [database, database_group])
def test_a_seed_repeats_exactly(level):
    """Only a group's trace has the checksums of the batches, and so shows a random ID."""
    assert level.run_seed(3) == level.run_seed(3)
