"""Replicas repair their damaged logs by themselves, on real files, threads and sockets."""

from __future__ import annotations

import asyncio
import json
import os
from pathlib import Path

import pytest

from fusee import Context, workflow
from fusee.log.frame import ENVELOPE_SIZE, BadFrame, FrameKind, decode_envelope
from fusee.log.segment import DATA_START, segment_name
from fusee.offline.inspect_log import inspect_log
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import NAMES, Replicas, replicas
from tests.support.groups.lost_groups import fusee

pytestmark = pytest.mark.real

BLOCK = 4096
RUNS = 12


async def double(number: int) -> int:
    return 2 * number


@workflow
async def doubled(ctx: Context, number: int) -> int:
    return await ctx.step(double, number)


async def work(group: Replicas, mark: str, runs: int = RUNS) -> None:
    engine = group.engines[await group.primary()]
    for number in range(runs):
        run = await engine.start(doubled, f"{mark}-{number}", number)
        assert await run.result() == 2 * number
    await group.until_equal()


async def assert_results(group: Replicas, mark: str) -> None:
    engine = group.engines[await group.primary()]
    for number in range(RUNS):
        assert await engine.get(doubled, f"{mark}-{number}").result() == 2 * number


def offset_of(segment: Path, op: int) -> int:
    data = segment.read_bytes()
    for offset in range(DATA_START, len(data), BLOCK):
        try:
            envelope = decode_envelope(data[offset : offset + ENVELOPE_SIZE])
        except BadFrame:
            continue
        if (envelope.kind, envelope.op) == (FrameKind.BATCH, op):
            return offset
    raise AssertionError(f"{segment} has no batch {op}")


def overwrite(segment: Path, offset: int, data: bytes) -> None:
    with segment.open("r+b") as file:
        file.seek(offset)
        file.write(data)
        file.flush()
        os.fsync(file.fileno())


def flip_batch_header(segment: Path, op: int) -> None:
    offset = offset_of(segment, op) + ENVELOPE_SIZE + 50
    overwrite(segment, offset, bytes([segment.read_bytes()[offset] ^ 1]))


def garble_blocks(segment: Path, op: int) -> None:
    start, end = offset_of(segment, op), offset_of(segment, op + 1) + BLOCK
    overwrite(segment, start, b"\xa5" * (end - start))


def garble_header_and_blocks(segment: Path, op: int) -> None:
    garble_blocks(segment, op)
    overwrite(segment, 0, bytes(DATA_START))


def truncate(segment: Path, op: int) -> None:
    os.truncate(segment, offset_of(segment, op) + 100)


def remove(segment: Path, op: int) -> None:
    segment.unlink()


@pytest.mark.parametrize("damage", [flip_batch_header, garble_blocks, truncate, remove])
@in_loop
async def test_a_replica_with_a_damaged_log_rejoins_and_can_carry_the_group(
    tmp_path, caplog, damage
):
    async with replicas(tmp_path, doubled) as group:
        await work(group, "before")
        leader = await group.primary()
        name, other = (NAMES[(NAMES.index(leader) + step) % 3] for step in (1, 2))
        await group.close(name)
        damage(tmp_path / name / segment_name(1), 8)

        await group.open(name)
        await group.until_equal()
        await group.close(other)
        await work(group, "after", runs=2)  # No quorum without the repaired replica.
        await group.hand_over(leader)
        assert await group.primary(but=leader) == name
        await assert_results(group, "before")

    assert ("was rebuilt" in caplog.text) == (damage is not garble_blocks)
    assert inspect_log(tmp_path / name).damaged_ops == []


@in_loop
async def test_a_group_recovers_with_every_log_damaged_in_another_place(tmp_path, caplog):
    async with replicas(tmp_path, doubled) as group:
        await work(group, "before")
        await asyncio.gather(*(group.close(name) for name in NAMES))
        flip_batch_header(tmp_path / "a" / segment_name(1), 4)
        garble_blocks(tmp_path / "b" / segment_name(1), 8)
        garble_header_and_blocks(tmp_path / "c" / segment_name(1), 12)
        for store in tmp_path.glob("*/runs.db*"):
            store.unlink()  # So that the runs can come from nowhere but the logs.

        await asyncio.gather(*(group.open(name) for name in NAMES))
        await work(group, "after", runs=2)
        await assert_results(group, "before")
        await until(lambda: caplog.text.count("the log is whole again") >= 3, every_s=0.02)

    assert "fetched from the other replicas: 8 to 9" in caplog.text
    assert caplog.text.count("the log is whole again") == 3
    assert [inspect_log(tmp_path / name).damaged_ops for name in NAMES] == [[], [], []]


@in_loop
async def test_a_running_replica_reports_a_log_that_it_must_rebuild(tmp_path, caplog):
    async with replicas(tmp_path, doubled) as group:
        await work(group, "before")
        leader = await group.primary()
        name = NAMES[(NAMES.index(leader) + 1) % 3]

        async def reasons() -> list[tuple[str, int]]:
            shown = await fusee("status", "--seed", group.addresses[leader], "-o", "json")
            return [(one["code"], one["replica"]) for one in json.loads(shown.stdout)["reasons"]]

        overwrite(tmp_path / name / segment_name(1), 0, bytes(DATA_START + 4 * BLOCK))
        damaged = [("log_damaged", NAMES.index(name))]
        await until(reasons, lambda found: found == damaged, every_s=0.05)
        assert "the log is whole again" not in caplog.text
        await group.close(name)
        await group.open(name)
        await until(reasons, lambda found: not found, every_s=0.05)

    assert "was rebuilt" in caplog.text
    assert inspect_log(tmp_path / name).damaged_ops == []
