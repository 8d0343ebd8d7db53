"""The format level of groups, of standalone engines, and of copies of their directories (K-4)."""

from __future__ import annotations

import asyncio
import os
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from fusee import Context, EncodeError, Engine, workflow
from fusee.admin.plans.init import InitRefused, plan_init
from fusee.admin.status.poll import ask
from fusee.base.format_levels import NEWEST_LEVEL, OLDEST_LEVEL, level_needed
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


@workflow
async def echo(ctx: Context, text: str) -> str:
    return text


@workflow
async def is_frozen(ctx: Context, given: Any) -> list[bool]:
    """Return whether two values have come through as only level 9 stores them."""
    return [type(one) is frozendict for one in (given, await ctx.wait_for("more"))]


def group_of_the_previous_level(
    directory: Path, names: str, workflows=(echo, is_frozen)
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
    group = group_of_the_previous_level(tmp_path, names)
    try:
        await asyncio.gather(*(group.open(name) for name in names))
        assert await group.engines["a"].run(echo, "before", "1") == "1"
        too_new = await ask_to_raise(group, NEWEST_LEVEL + 1)
        assert isinstance(too_new, RequestRefusal)
        assert f"reads only format level {NEWEST_LEVEL}" in too_new.text
        assert engine_levels(group) == {OLDEST_LEVEL}

        # The third replica may not have connected yet.
        await until(
            lambda: ask_to_raise(group, NEWEST_LEVEL),
            lambda answer: answer == Replaced(2),
            every_s=0.01,
        )
        await until(lambda: engine_levels(group) == {NEWEST_LEVEL})
        assert await group.engines["a"].run(echo, "after", "2") == "2"

        await group.close("a")
        await group.open("a")
        assert await group.engines["a"].get(echo, "before").result() == "1"
        await until(lambda: engine_levels(group) == {NEWEST_LEVEL})
    finally:
        await asyncio.gather(*(group.close(name) for name in list(group.engines)))


@pytest.mark.real
@in_loop
async def test_only_runs_that_start_after_the_raise_write_the_new_encodings(tmp_path):
    group = group_of_the_previous_level(tmp_path, "abc")
    try:
        await asyncio.gather(*(group.open(name) for name in "abc"))
        engine = group.engines["a"]
        with pytest.raises(EncodeError, match="frozendict"):
            await engine.start(is_frozen, "refused", frozendict(a=1))
        older = await engine.start(is_frozen, "older", {})

        await until(
            lambda: ask_to_raise(group, NEWEST_LEVEL),
            lambda answer: answer == Replaced(2),
            every_s=0.01,
        )
        await until(lambda: engine_levels(group) == {NEWEST_LEVEL})
        newer = await engine.start(is_frozen, "newer", frozendict(a=1))
        for run in (older, newer):
            await run.signal("more", frozendict(a=1))

        assert await older.result() == [False, True]  # Its sender follows the group's level.
        assert await newer.result() == [True, True]
    finally:
        await asyncio.gather(*(group.close(name) for name in list(group.engines)))


@pytest.mark.real
@in_loop
async def test_the_primary_raises_no_level_while_a_member_is_away(tmp_path):
    group = group_of_the_previous_level(tmp_path, "abc")
    try:
        await asyncio.gather(group.open("a"), group.open("b"))

        answer = await ask_to_raise(group, NEWEST_LEVEL)

        assert answer == RequestRefusal(
            RequestRefusalReason.LEVEL_NOT_READ, "c is not connected to the primary"
        )
        assert engine_levels(group) == {OLDEST_LEVEL}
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
