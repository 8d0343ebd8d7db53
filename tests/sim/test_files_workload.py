"""Seeds of engines with stores in real files are clean, deterministic and inject faults."""

from __future__ import annotations

import gc
import os

import pytest

from sim.files import vfs
from sim.levels import cluster, full
from tests.support.unsupported import skipped_if_not_here

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def has_vfs():
    with skipped_if_not_here():
        vfs.check()


def descriptors_open() -> int:
    gc.collect()
    return len(os.listdir("/dev/fd"))


@pytest.mark.parametrize("level", [full, cluster], ids=["full", "cluster"])
@pytest.mark.usefixtures("without_collections")
def test_seeds_are_clean_and_die_and_fail_below_sqlite(level):
    """Which seed meets which fault changes with the engine, so seeds run until all were met."""
    options = level.Options(workload="files")
    descriptors = descriptors_open()
    unmet = {"death:file-sync", "failed:read", "failed:sync", "store:does-not-open"}

    for seed in range(60):
        outcome = level.run_seed(seed, options)
        assert outcome.is_clean, outcome.violations
        unmet -= set(outcome.marks)
        if not unmet:
            break

    assert not unmet
    assert level.run_seed(seed, options) == outcome
    assert descriptors_open() <= descriptors


def test_without_crashes_and_faults_of_the_store_nothing_happens_below_sqlite():
    options = full.Options(workload="files", without=frozenset({"crash", "store"}))

    outcome = full.run_seed(6, options)

    assert outcome.is_clean
    assert not [mark for mark in outcome.marks if mark.startswith(("death:", "failed:"))]


def test_what_a_disk_raises_below_sqlite_is_not_lost():
    seed = full.Seed(0, full.Options(workload="files"))
    seed.world.stores.volume.fails = lambda operation, name: 1 / 0

    seed.world.stores.place(0).connect().execute("CREATE TABLE written (one)")

    with pytest.raises(ZeroDivisionError):
        seed.world.dismantle()
