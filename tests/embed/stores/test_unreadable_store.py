"""A temporary read failure of the run store is reported, and not treated as corruption."""

from __future__ import annotations

import asyncio
import shutil
import sqlite3
from contextlib import closing
from functools import partial
from itertools import count
from pathlib import Path
from random import Random
from typing import Any

import pytest

from fusee import DirectoryRefused, Engine, EngineError, RunStoreDamaged
from fusee.io.disk.directory import Directory
from fusee.log.segment import SegmentSizes
from fusee.runtime.backends.standalone import StandaloneBackend, open_device_backend
from fusee.sdk.registry import Registry
from fusee.store.location import FILE, OLD
from sim.files.locations import VfsLocation
from sim.files.volume import NEW, SurvivingFiles, Volume
from tests.support.aio import in_loop
from tests.support.apps.counter_app import count_up
from tests.support.descriptors import no_descriptors_left
from tests.support.devices import open_device
from tests.support.unsupported import skipped_if_not_here

SIZES = SegmentSizes(first_bytes=128 * 1024, next_bytes=128 * 1024)


def volume_of(remains: SurvivingFiles) -> Volume:
    with skipped_if_not_here():
        return Volume(Random(0), remains)


def engine_on(log: Path, volume: Volume) -> Engine:
    def assemble(clock: Any, wake: Any) -> StandaloneBackend:
        directory, place = Directory.acquire(log), VfsLocation(volume.directory, FILE)
        return open_device_backend(
            open_device(log), directory, clock, wake, sizes=SIZES, place=place
        )

    return Engine(assemble, Registry([count_up]), has_admin=False)


async def killed(log: Path, copy: Path) -> SurvivingFiles:
    """Leave a store that has one run, and a log that has another."""
    volume = volume_of(NEW)
    async with engine_on(log, volume) as engine:
        await engine.run(count_up, "stored", 1)
        assert len([row async for row in engine.runs()]) == 1
        remains = volume.left_by(None)
        await engine.run(count_up, "logged", 1)
        shutil.copytree(log, copy, ignore=shutil.ignore_patterns("*.new"))
    return remains


def is_read(number: int, reads: count[int], operation: str, name: str) -> bool:
    return operation == "read" and next(reads) == number


@in_loop
async def test_whichever_read_of_an_opening_fails_the_store_is_kept(tmp_path):
    remains = await killed(tmp_path / "first", tmp_path / "killed")
    refusals: list[Exception] = []
    for number in count():
        volume, reads = volume_of(remains), count()
        volume.fails = partial(is_read, number, reads)
        log = shutil.copytree(tmp_path / "killed", tmp_path / f"log-{number}")
        try:
            async with engine_on(log, volume):
                volume.heal()
        except (DirectoryRefused, RunStoreDamaged) as refusal:
            refusals.append(refusal)
        assert not (volume.directory / (FILE + OLD)).exists()
        if next(reads) <= number:
            break

    assert refusals
    assert all("disk I/O error" in str(refusal) for refusal in refusals)


@pytest.mark.real
def test_a_list_that_finds_no_descriptor_says_so_and_the_next_one_is_answered(tmp_path):
    async def main() -> None:
        async with Engine.open(tmp_path, workflows=[count_up]) as engine:
            await engine.run(count_up, "one", 1)
            with no_descriptors_left(), pytest.raises(EngineError, match="cannot be read"):
                await anext(aiter(engine.runs()))
            assert [row.id async for row in engine.runs()] == ["one"]

    asyncio.run(main())


@pytest.mark.real
@in_loop
async def test_an_opening_that_finds_no_descriptor_lets_go_of_the_store(tmp_path):
    """RS-29: else the next one would not write its WAL anew, and refuse one with a mark."""
    async with Engine.open(tmp_path, workflows=[count_up]) as engine:
        await engine.run(count_up, "one", 1)
    refusals: list[Exception] = []  # They keep whatever their frames have.
    for left in count(4):
        try:
            with no_descriptors_left(but=left):
                await (engine := Engine.open(tmp_path, workflows=[count_up])).__aenter__()
        except DirectoryRefused as refusal:
            refusals.append(refusal)
            with closing(sqlite3.connect(tmp_path / FILE, timeout=0)) as alone:
                alone.execute("PRAGMA locking_mode = EXCLUSIVE")
                assert alone.execute("SELECT count(*) FROM runs").fetchall() == [(1,)]
        else:
            await engine.close()
            break

    assert refusals
