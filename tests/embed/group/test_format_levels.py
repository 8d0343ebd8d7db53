"""The format level of groups, of standalone engines, and of copies of their directories (K-4)."""

from __future__ import annotations

import asyncio
import os
from datetime import datetime
from functools import partial
from http import HTTPStatus
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest
from msgspec.structs import replace

from fusee import Context, EncodeError, Engine, Signal, workflow
from fusee.admin.plans.init import InitRefused, plan_init
from fusee.admin.status.poll import ask
from fusee.base.format_levels import INITIAL_LEVEL, NEWEST_LEVEL, OLDEST_LEVEL, level_needed
from fusee.io.disk.new_directory import create_directory
from fusee.io.wal.bootstrap import BootstrapPoint, new_member
from fusee.io.wal.clone import write_log
from fusee.io.wal.files import NewGroup
from fusee.log.superblock import Member
from fusee.offline.directory import read_superblock
from fusee.wire.admin_messages import RaiseLevel, Replaced, RequestRefusal, RequestRefusalReason
from tests.offline.test_clone import copy
from tests.support.aio import in_loop, until
from tests.support.fakes.replica_statuses import GROUP, blank, heard, standing, table
from tests.support.groups.clusters import Replicas, free_addresses, make_directory
from tests.support.payload_models import Job


@workflow
async def echo(ctx: Context, text: str) -> str:
    return text


ZONED = datetime(2027, 3, 27, 9, tzinfo=ZoneInfo("Europe/Berlin"))
moment = Signal[datetime]("moment")


class Late(Exception):
    def __init__(self) -> None:
        super().__init__("late")
        self.status = HTTPStatus.GONE


async def zoned(padding: str) -> datetime:
    return ZONED


async def late() -> None:
    raise Late


@workflow
async def level_3_features(ctx: Context, given: datetime) -> dict[str, bool]:
    """Return which of the values that only level 3 stores have come through."""
    signalled = await ctx.wait_for(moment)
    await ctx.step(zoned, "x" * 5_000)
    returned = await ctx.step(zoned, "x" * 5_001)
    times = {"input": given, "signal": signalled, "result": returned}
    kept = {name: isinstance(at.tzinfo, ZoneInfo) for name, at in times.items()}
    try:
        await ctx.step(late)
    except Late as error:
        kept["failure"] = error.status is HTTPStatus.GONE
    return kept


async def features_of(run) -> set[str]:
    await run.signal(moment, ZONED)
    kept = await run.result()
    kept["delta"] = any(entry.input_base for entry in await run.journal(full_inputs=False))
    return {name for name, is_kept in kept.items() if is_kept}


@workflow
async def target_of(ctx: Context, job: Job) -> str:
    return job.target


def group_at_level_1(
    directory: Path, names: str, workflows=(echo, level_3_features, target_of)
) -> Replicas:
    addresses = {name: address for name, address in free_addresses().items() if name in names}
    members = tuple(
        Member(slot, name, addresses[name], os.urandom(16)) for slot, name in enumerate(names)
    )
    for member in members:
        new = new_member(BootstrapPoint(GROUP, format_level=OLDEST_LEVEL), members, member.slot)
        make_directory(directory / member.name, new)
    return Replicas(directory, workflows, addresses)


def engine_levels(group: Replicas) -> set[int]:
    return {engine.runtime.backend.node.format_level for engine in group.engines.values()}


async def ask_to_raise(group: Replicas, level: int) -> object:
    """Ask whichever replica leads."""
    while True:
        question = RaiseLevel(GROUP, 1, level)
        answer = await ask(group.addresses[await group.primary()], question, timeout_s=120)
        if not (
            isinstance(answer, RequestRefusal) and answer.reason == RequestRefusalReason.NOT_LEADING
        ):
            return answer


@pytest.mark.real
@pytest.mark.parametrize("names", ["a", "abc"])
@in_loop
async def test_engines_see_the_level_that_their_group_has_committed(tmp_path, names):
    group = group_at_level_1(tmp_path, names)
    try:
        await asyncio.gather(*(group.open(name) for name in names))
        assert await group.engines["a"].run(echo, "before", "1") == "1"
        lossy = Job(target="prod", dry_run=True)  # Only level 3 refuses the excluded field.
        assert await group.engines["a"].run(target_of, "lossy", lossy) == "prod"
        too_new = await ask_to_raise(group, NEWEST_LEVEL + 1)
        assert isinstance(too_new, RequestRefusal)
        assert f"reads only format level {NEWEST_LEVEL}" in too_new.text
        assert engine_levels(group) == {INITIAL_LEVEL}

        # The third replica may not have connected yet.
        await until(
            lambda: ask_to_raise(group, NEWEST_LEVEL),
            lambda answer: answer == Replaced(2),
            every_s=0.01,
        )
        await until(lambda: engine_levels(group) == {NEWEST_LEVEL})
        assert await group.engines["a"].run(echo, "after", "2") == "2"
        with pytest.raises(EncodeError, match="dry_run"):
            await group.engines["a"].start(target_of, "refused", lossy)

        await group.close("a")
        await group.open("a")
        assert await group.engines["a"].get(echo, "before").result() == "1"
        await until(lambda: engine_levels(group) == {NEWEST_LEVEL})
    finally:
        await asyncio.gather(*(group.close(name) for name in list(group.engines)))


@pytest.mark.real
@in_loop
async def test_only_runs_that_start_after_the_raise_write_the_new_encodings(tmp_path):
    group = group_at_level_1(tmp_path, "abc")
    try:
        await asyncio.gather(*(group.open(name) for name in "abc"))
        for name, engine in group.engines.items():
            assert await features_of(await engine.start(level_3_features, name, ZONED)) == set()
        engine = group.engines["a"]
        older = await engine.start(level_3_features, "older", ZONED)

        await until(
            lambda: ask_to_raise(group, NEWEST_LEVEL),
            lambda answer: answer == Replaced(2),
            every_s=0.01,
        )
        await until(lambda: engine_levels(group) == {NEWEST_LEVEL})
        newer = await engine.start(level_3_features, "newer", ZONED)

        assert await features_of(older) == {"signal"}  # Its sender follows the group's level.
        assert await features_of(newer) == {"input", "signal", "result", "failure", "delta"}
    finally:
        await asyncio.gather(*(group.close(name) for name in list(group.engines)))


@pytest.mark.real
@in_loop
async def test_the_primary_raises_no_level_while_a_member_is_away(tmp_path):
    group = group_at_level_1(tmp_path, "abc")
    try:
        await asyncio.gather(group.open("a"), group.open("b"))

        answer = await ask_to_raise(group, NEWEST_LEVEL)

        assert answer == RequestRefusal(
            RequestRefusalReason.LEVEL_NOT_READ, "c is not connected to the primary"
        )
        assert engine_levels(group) == {INITIAL_LEVEL}
    finally:
        await asyncio.gather(*(group.close(name) for name in list(group.engines)))


def test_a_copy_keeps_its_level_and_a_standalone_engine_takes_the_newest(tmp_path):
    source = tmp_path / "source"
    new = NewGroup(GROUP, bytes(16), format_level=OLDEST_LEVEL)
    create_directory(source, partial(write_log, new=new, batches=()))

    async def use() -> None:
        async with Engine.open(source, workflows=[echo]) as engine:
            assert engine.runtime.backend.node.format_level == NEWEST_LEVEL

    copy(source, tmp_path / "before")
    asyncio.run(use())
    copy(source, tmp_path / "after")

    levels = [read_superblock(tmp_path / name).format_level for name in ("before", "after")]
    assert levels == [OLDEST_LEVEL, NEWEST_LEVEL]


def planned_level(*standings, log_of=None, level_max=None) -> int:
    seeds = [row.address for row in table()]
    asked = [heard(one) for one in standings]
    return plan_init(seeds, asked, GROUP, log_of, level_max).format_level


def test_a_new_group_takes_the_newest_level_that_all_its_replicas_read():
    new = [blank(slot, readable_level=9) for slot in range(3)]

    assert planned_level(*new) == 9
    assert planned_level(*new[:2], blank(2, readable_level=8)) == 8
    with pytest.raises(InitRefused, match=r"r2 runs release .*: upgrade Fusee on it"):
        planned_level(*new[:2], blank(2, readable_level=7))


def test_an_operator_can_found_a_group_at_a_lower_level_but_not_below_its_log():
    new = [blank(slot, readable_level=9) for slot in range(3)]
    first = blank(0, has_log=True, group_id=GROUP, readable_level=9, format_level=9)

    assert [planned_level(*new, level_max=level) for level in (8, 10)] == [8, 9]
    with pytest.raises(InitRefused, match="r0 is already at format level 9"):
        planned_level(first, *new[1:], log_of="r0", level_max=8)


def test_a_founding_that_was_cut_off_goes_on_at_its_level():
    new = blank(0, group_id=GROUP, readable_level=9)
    reserved = [
        replace(new, slot=row.slot, name=row.name, address=row.address, incarnation=row.incarnation)
        for row in table()[1:]
    ]

    assert planned_level(standing(0, readable_level=9, format_level=8), *reserved) == 8


def test_no_group_is_founded_below_the_level_of_its_first_log():
    first = blank(0, has_log=True, group_id=GROUP, readable_level=9, format_level=9)

    with pytest.raises(InitRefused, match="r1 reads only level 8: upgrade Fusee on it"):
        planned_level(first, *(blank(slot, readable_level=8) for slot in (1, 2)), log_of="r0")


def test_a_feature_that_needs_a_level_names_the_command():
    assert "run `fusee cluster upgrade --finalize`" in level_needed("this feature", 2)
