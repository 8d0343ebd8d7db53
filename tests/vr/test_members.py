"""Members are identified by their incarnation; non-members get numbers after all slots."""

from __future__ import annotations

from itertools import combinations

import pytest
from msgspec.structs import replace

from fusee.base.ids import OpNumber
from fusee.log.batch import BatchKind, build_batch, decode_batch
from fusee.log.superblock import BatchId, Member
from fusee.vr.reconfig.members import (
    NON_VOTERS_FROM,
    MemberTable,
    after_removing,
    sections_of,
    table_after,
)

OLD = tuple(Member(i, f"r{i}", f"r{i}:7001", bytes([i]) * 16) for i in range(3))
NEW = replace(OLD[1], incarnation=b"another disk....")


@pytest.mark.parametrize("level", [8, 9])
def test_the_last_batch_of_an_epoch_holds_the_next_table(level):
    members = (OLD[0], NEW, OLD[2])
    sections = sections_of(members, level)
    batch = build_batch(bytes(16), 3, 9, OpNumber(5), bytes(16), 4, 1, sections, BatchKind.EPOCH)

    table = table_after(decode_batch(batch.data))

    assert table == MemberTable(4, members, BatchId(5, batch.hash), format_level=level)
    assert (
        table_after(
            build_batch(bytes(16), 3, 9, 5, bytes(16), 4, 1, sections[:1], BatchKind.EPOCH)
        ).format_level
        == 1
    )


def test_who_takes_over_a_slot_is_somebody_else():
    before, after = MemberTable(1, OLD), MemberTable(2, (OLD[0], NEW, OLD[2]))

    assert before.place_of(OLD[1].incarnation, 1) == 1
    assert after.place_of(OLD[1].incarnation, 1) == NON_VOTERS_FROM + 1
    assert after.place_of(NEW.incarnation, 1) == 1
    assert before.without(after) == (replace(OLD[1], slot=NON_VOTERS_FROM + 1),)
    assert after.without(before) == (replace(NEW, slot=NON_VOTERS_FROM + 1),)


@pytest.mark.parametrize("removed", list(combinations(range(5), 2)))
def test_three_of_five_get_consecutive_slots_and_keep_those_that_remain(removed):
    five = [Member(slot, f"m{slot}", f"m{slot}:7001", bytes([slot]) * 16) for slot in range(5)]

    three = after_removing(five, [five[slot].incarnation for slot in removed])

    assert [one.slot for one in three] == [0, 1, 2]
    assert {one.name for one in three} == {one.name for one in five if one.slot not in removed}
    assert all(one in three for one in five[:3] if one.slot not in removed)
