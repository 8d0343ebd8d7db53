"""The log of a standalone engine stays bounded however much work it does."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

import pytest

from fusee import Context, Engine, workflow
from fusee.base.errors import DirectoryRefused
from fusee.log.segment import SegmentSizes, segment_number
from fusee.runtime.backends.standalone import open_device_backend
from fusee.sdk.registry import Registry
from fusee.store.location import FILE, FileLocation
from tests.support.aio import in_loop
from tests.support.fakes.ram_device import RamDevice

if TYPE_CHECKING:
    from pathlib import Path

SIZES = SegmentSizes(32 * 1024, 64 * 1024, kept_bytes=128 * 1024)


@workflow
async def echoes(ctx: Context, text: str) -> str:
    return text


def engine_in(directory: Path, device: RamDevice, sizes: SegmentSizes = SIZES) -> Engine:
    place = FileLocation(directory)
    return Engine(
        partial(open_device_backend, device, None, place=place, sizes=sizes), Registry([echoes])
    )


async def work(
    directory: Path, device: RamDevice, lives: range, sizes: SegmentSizes = SIZES
) -> None:
    """Write two hundred kilobytes in each life."""
    for life in lives:
        async with engine_in(directory, device, sizes) as engine:
            for number in range(8):
                await engine.run(echoes, f"{life}-{number}", str(life) * 10_000)


def log_bytes(device: RamDevice) -> int:
    return sum(len(data) for name, data in device.content.items() if segment_number(name))


@in_loop
async def test_what_the_store_has_leaves_the_log_and_is_still_known(tmp_path: Path) -> None:
    device = RamDevice()
    await work(tmp_path, device, range(1, 3))
    early_bytes = log_bytes(device)
    await work(tmp_path, device, range(3, 7))
    assert log_bytes(device) <= early_bytes

    async with engine_in(tmp_path, device) as engine:
        assert await engine.get(echoes, "1-0").result() == "1" * 10_000
        assert (await engine.count()).total == 48


@in_loop
async def test_a_log_does_not_grow_with_the_lives_of_an_engine_that_writes_little_in_each(
    tmp_path: Path,
) -> None:
    sizes = SegmentSizes(32 * 1024, 64 * 1024, kept_bytes=512 * 1024)
    device = RamDevice()
    kept_bytes: list[int] = []
    for life in range(1, 16):
        await work(tmp_path, device, range(life, life + 1), sizes)
        kept_bytes.append(log_bytes(device))

    a_life_bytes = 256 * 1024
    assert max(kept_bytes) <= 2 * sizes.kept_bytes + a_life_bytes
    assert min(kept_bytes[4:]) >= sizes.kept_bytes, "the store may need to be built anew"
    async with engine_in(tmp_path, device, sizes) as engine:
        assert await engine.get(echoes, "1-0").result() == "1" * 10_000


@in_loop
async def test_a_store_that_is_needed_and_lost_is_told_with_what_to_do(tmp_path: Path) -> None:
    device = RamDevice()
    await work(tmp_path, device, range(1, 5))
    (tmp_path / FILE).unlink()
    with pytest.raises(DirectoryRefused, match="backup"):
        await engine_in(tmp_path, device).__aenter__()


@in_loop
async def test_a_store_that_ends_before_the_log_begins_is_told_with_what_to_do(
    tmp_path: Path,
) -> None:
    device = RamDevice()
    await work(tmp_path, device, range(1, 2))
    old = (tmp_path / FILE).read_bytes()
    await work(tmp_path, device, range(2, 6))
    (tmp_path / FILE).write_bytes(old)
    with pytest.raises(DirectoryRefused, match="older than the log.*backup"):
        await engine_in(tmp_path, device).__aenter__()
