"""Every replica exports the same chunks, and they rebuild an identical store."""

from __future__ import annotations

from copy import deepcopy
from typing import TYPE_CHECKING

import pytest
from hypothesis import given, settings

from fusee.base.errors import RunStoreDamaged
from fusee.store.checkpoint.export import CHUNK_BYTES, StoreBuilder, content_id, read_chunks
from fusee.store.location import FileLocation
from fusee.store.validation import open_database
from fusee.testing.world.store_disk import StoreDisk
from sim.store.run_log import GROUP_ID, RunLog
from tests.store.test_laws import logs
from tests.support.stores import contents

if TYPE_CHECKING:
    from pathlib import Path


def stored(log: RunLog, batches_max: int = 1000) -> StoreDisk:
    """Return the store of a log that came in transactions of so many batches."""
    disk = StoreDisk()
    database = open_database(disk, GROUP_ID, base_op=0)
    for start in range(0, len(log.batches), batches_max):
        database.apply(log.batches[start : start + batches_max])
    return disk


def built(chunks: list[bytes]) -> StoreDisk:
    disk = StoreDisk()
    builder = StoreBuilder(disk)
    for chunk in chunks:
        builder.add(chunk)
    builder.finish()
    return disk


@pytest.fixture(scope="module")
def large() -> RunLog:
    log = RunLog()
    for n in range(40):
        log.start(f"{n}")
        log.work(f"{n}", b"x" * 60_000)
        log.seal()
    log.work("3", b"y" * (3 * CHUNK_BYTES))
    log.seal()
    return log


@settings(deadline=None, max_examples=30)
@given(logs())
def test_a_built_store_equals_the_one_it_was_built_from(log: RunLog) -> None:
    original = stored(log)

    copy = built(list(read_chunks(original.connect())))

    assert contents(copy.connect()) == contents(original.connect())


def test_replicas_cut_the_same_chunks(large: RunLog) -> None:
    chunks = [list(read_chunks(stored(large, size).connect())) for size in (1, 7, 1000)]

    assert chunks[0] == chunks[1] == chunks[2]
    assert len(chunks[0]) > 5
    assert max(map(len, chunks[0])) < 1.01 * CHUNK_BYTES


def test_a_built_store_follows_the_log_further(large: RunLog) -> None:
    copy = built(list(read_chunks(stored(large).connect())))
    log = deepcopy(large)
    log.work("3")
    log.close("4")
    batch = log.seal()

    database = open_database(copy, GROUP_ID, base_op=0)
    database.apply([batch])

    assert contents(copy.connect()) == contents(stored(log).connect())


@pytest.mark.parametrize("lost", [0, 1, 2, -1])
def test_a_missing_chunk_is_noticed(large: RunLog, lost: int) -> None:
    original = stored(large)
    chunks = list(read_chunks(original.connect()))
    wanted = content_id(open_database(original, GROUP_ID, base_op=0).state)
    del chunks[lost]

    try:
        found = content_id(open_database(built(chunks), GROUP_ID, base_op=0).state)
    except RunStoreDamaged:
        return

    assert found != wanted


def test_another_programs_bytes_are_refused() -> None:
    with pytest.raises(RunStoreDamaged, match="not a chunk of a run store"):
        StoreBuilder(StoreDisk()).add(b"order,amount")


def test_a_store_goes_on_while_chunks_of_it_are_read(tmp_path: Path, large: RunLog) -> None:
    place = FileLocation(tmp_path)
    database = open_database(place, GROUP_ID, base_op=0)
    database.apply(large.batches[:20])
    copying = place.connect()
    copying.execute("BEGIN")
    chunks = read_chunks(copying)
    first = next(chunks)

    database.apply(large.batches[20:])
    read = [first, *chunks]

    copying.close()
    database.close()
    then = StoreDisk()
    open_database(then, GROUP_ID, base_op=0).apply(large.batches[:20])
    assert contents(built(read).connect()) == contents(then.connect())
