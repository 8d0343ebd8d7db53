"""A clone of a directory with a trimmed log has all its runs and a new identity."""

from __future__ import annotations

import asyncio
import os
import resource
import sqlite3
from contextlib import closing

import pytest

from fusee import Engine
from fusee.base.errors import DirectoryRefused
from fusee.base.ids import OpNumber
from fusee.base.limits import BLOCK_SIZE, MIB, SEGMENT_SIZE_FIRST, SHARD_COUNT
from fusee.engine.projection.retention import NOTHING_EXPIRED
from fusee.io.disk.file_device import FileDevice
from fusee.io.disk.write_methods import candidate_methods
from fusee.io.wal.read_only import WholeLog, read_replica_log, read_whole
from fusee.log.batch import Batch, BatchKind, build_batch
from fusee.log.segment import segment_name
from fusee.log.superblock import Checkpoint, Origin
from fusee.offline.clone import copy_directory, copy_store, cover
from fusee.offline.directory import closed_directory
from fusee.offline.runs import read_runs
from fusee.store.checkpoint.export import checkpoint_at
from fusee.store.location import FILE, FileLocation
from fusee.store.validation import open_database
from fusee.vr.ready import Write
from tests.offline.test_directory import echo, fill
from tests.offline.test_runs import damage, ids
from tests.support.groups.members import MemberLog
from tests.support.trimmed_directories import files_of, founded, trim


@pytest.fixture
def source(tmp_path):
    """A directory with three runs and a log that begins behind them."""
    directory = tmp_path / "source"
    fill(directory, 3)
    trim(directory)
    return directory


def copy(source, to):
    with closed_directory(source) as device:
        log = read_whole(device)
        return copy_directory(to, source, log, Origin("copied", 5, log.superblock.group_id))


def test_a_copy_has_the_same_runs_under_another_group_and_goes_on(source, tmp_path):
    before = files_of(source)

    copied = copy(source, tmp_path / "copy")

    assert files_of(source) == before
    old, new = read_runs(source), read_runs(tmp_path / "copy")
    assert ids(new) == ids(old)
    assert new.store.state.content == old.store.state.content
    assert new.store.state.group_id == new.superblock.group_id == copied.group_id
    assert copied.group_id != old.superblock.group_id
    assert new.store.state.applied_hash != old.store.state.applied_hash
    assert new.superblock.checkpoint == checkpoint_at(new.store.state)

    async def go_on() -> None:
        async with Engine.open(tmp_path / "copy", workflows=[echo]) as engine:
            assert await engine.get(echo, "echo-1").result() == "1"
            await engine.run(echo, "new", "4")

    asyncio.run(go_on())
    assert ids(read_runs(tmp_path / "copy")) == ["echo-0", "echo-1", "echo-2", "new"]


def test_a_disk_that_takes_no_more_is_not_taken_for_damage(tmp_path):
    async def fill_much():
        async with Engine.open(tmp_path / "source", workflows=[echo]) as engine:
            for name in "ab":
                await engine.run(echo, name, "x" * (SEGMENT_SIZE_FIRST - 1000))

    asyncio.run(fill_much())
    found = read_runs(tmp_path / "source")
    before = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (SEGMENT_SIZE_FIRST + MIB, before[1]))
    try:
        with pytest.raises(DirectoryRefused, match="copy cannot be created: disk I/O error"):
            copy_store(tmp_path / "copy", found.store, Origin("copied", 5, bytes(16)), SHARD_COUNT)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, before)

    assert [path.name for path in tmp_path.iterdir()] == ["source"]


@pytest.mark.parametrize("how", ["missing", "a row is damaged", "a row is missing"])
def test_without_a_sound_store_nothing_is_made(source, tmp_path, how):
    match how:
        case "missing":
            (source / FILE).unlink()
        case "a row is damaged":
            damage(source)
        case _:
            connection = sqlite3.connect(source / FILE, isolation_level=None)
            connection.execute("DELETE FROM runs WHERE id = 'echo-1'")
            connection.close()

    with pytest.raises(
        DirectoryRefused, match="directory of another replica|fusee cluster replace"
    ):
        copy(source, tmp_path / "copy")

    assert os.listdir(tmp_path) == ["source"]


def test_a_group_begins_with_the_store_as_its_checkpoint(source):
    superblock = founded(source)
    with closed_directory(source) as closed:
        log = read_whole(closed)
        head = [batch.op for batch in log.batches][-1]
    assert 0 < superblock.base.op < superblock.checkpoint.op == head
    assert superblock.checkpoint.content_id != bytes(16)


def test_a_group_on_a_log_that_reaches_back_begins_without_a_checkpoint(tmp_path):
    fill(tmp_path, 3)
    assert founded(tmp_path).checkpoint == Checkpoint()


def test_a_group_is_not_founded_on_a_log_whose_store_is_missing(source):
    (source / FILE).unlink()
    before = files_of(source)
    with pytest.raises(DirectoryRefused, match="it is missing"):
        founded(source)
    assert files_of(source) == before


def test_what_is_left_of_a_group_is_copied_with_its_store(source, tmp_path):
    founded(source)
    copy(source, tmp_path / "copy")
    assert ids(read_runs(tmp_path / "copy")) == ["echo-0", "echo-1", "echo-2"]


def test_damage_in_a_log_that_its_run_store_makes_up_for_costs_nothing(source, tmp_path):
    group_id = founded(source).group_id
    device = FileDevice(source, candidate_methods()[-1], 0)
    log = MemberLog(device)
    marks: list[Batch] = []
    for _ in range(3):
        op, prev = log.log.head.op, log.log.head.hash
        content = [(0, NOTHING_EXPIRED.encode()), (1, bytes(5_000))]
        kind = BatchKind.CHECKPOINT_MARK
        marks.append(build_batch(group_id, 1, 3, OpNumber(op + 1), prev, op, 9, content, kind))
        log.do(Write((marks[-1],), 0, op))
    log.seal()
    place = log.log._content.log.place_of(marks[1].op)
    device.write(segment_name(place.segment), place.offset + BLOCK_SIZE, bytes(BLOCK_SIZE))
    device.close()
    with closing(open_database(FileLocation(source), group_id, base_op=1)) as store:
        store.apply(marks)

    with closed_directory(source) as device:
        remains = read_replica_log(device)
        assert remains.last_op() == marks[0].op
        assert cover(source, remains).last_op() == marks[2].op
        log = WholeLog(remains.superblock, remains.begin, remains.batches())
        copy_directory(tmp_path / "copy", source, log, Origin("recovered", 5, group_id))

    copied = read_runs(tmp_path / "copy")
    assert ids(copied) == ["echo-0", "echo-1", "echo-2"]
    assert copied.store.state.applied_op == marks[2].op
