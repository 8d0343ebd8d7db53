"""Seeds of the files level are clean and deterministic, and its disk injects its faults."""

from __future__ import annotations

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sim.files import vfs
from sim.files.page_cache import EVERYTHING, NOTHING, SECTOR_BYTES, CachedFile, Loss
from sim.levels import files
from tests.support.unsupported import skipped_if_not_here

CHANGES = st.lists(st.tuples(st.integers(0, 2000), st.none() | st.binary(min_size=1)), max_size=8)


@pytest.fixture
def has_vfs():
    with skipped_if_not_here():
        vfs.check()


@pytest.mark.usefixtures("has_vfs")
def test_seeds_are_clean_and_meet_each_family_of_faults():
    outcomes = [files.run_seed(seed, files.Options()) for seed in range(10)]

    assert [outcome for outcome in outcomes if not outcome.is_clean] == []
    reached = {mark for outcome in outcomes for mark in outcome.marks}
    assert reached >= {"kill:write", "power:sync", "failed:write", "failed:sync", "disk:full"}
    assert files.run_seed(0, files.Options()) == outcomes[0]


@pytest.mark.usefixtures("has_vfs")
def test_what_is_switched_off_does_not_happen():
    outcome = files.run_seed(0, files.Options(without=frozenset(files.FAMILIES)))

    assert outcome.is_clean
    assert not [mark for mark in outcome.marks if mark.startswith(("hit", "disk"))]


@given(st.binary(), CHANGES)
def test_a_flush_keeps_all_changes_and_the_worst_power_cut_none(tmp_path_factory, old, changes):
    path, file = tmp_path_factory.getbasetemp() / "cached", CachedFile(old)
    path.write_bytes(old)
    with path.open("r+b", buffering=0) as real:
        for offset, data in changes:
            real.seek(offset)
            real.write(data) if data else real.truncate()
            file = file.written(offset, data) if data else file.truncated(offset)

    assert file.flushed(NOTHING, Random(0)).durable == path.read_bytes()
    assert file.flushed(EVERYTHING, Random(0)).durable == old


def test_a_write_is_torn_at_sectors_and_leaves_its_neighbours():
    file = CachedFile(b"o" * 100 * SECTOR_BYTES).written(10, b"n" * 98 * SECTOR_BYTES)

    left = file.flushed(Loss(0.0, 0.5), Random(0)).durable

    starts = range(SECTOR_BYTES, 98 * SECTOR_BYTES, SECTOR_BYTES)
    sectors = {left[start : start + SECTOR_BYTES] for start in starts}
    assert sectors == {b"o" * SECTOR_BYTES, b"n" * SECTOR_BYTES}
    assert set(left[:10] + left[10 + 98 * SECTOR_BYTES :]) == {ord("o")}
