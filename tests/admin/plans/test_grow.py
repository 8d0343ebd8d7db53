"""A group grows by two blank replicas at once, or the plan explains why it cannot."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from fusee.admin.plans.add_learners import CannotJoin, make_learner
from fusee.admin.plans.grow import members_since, slots_of
from fusee.admin.status.evaluate import evaluate_group
from fusee.io.host.environment import Environment
from fusee.node.admin.bootstrap import ReplicaIdentity, UninitializedNode
from fusee.wire.admin_messages import GetStatus, ReplicaCondition
from tests.support.aio import in_loop
from tests.support.fakes.ram_device import RamDevice
from tests.support.fakes.replica_statuses import GROUP, blank, heard, standing, table


def group(size):
    view = evaluate_group([heard(standing(slot, size=size, view=size * 4)) for slot in range(size)])
    assert view is not None
    return view


def new(number, /, **changes):
    return replace(blank(0), name=f"r{number}", address=table(5)[number].address, **changes)


@pytest.mark.parametrize(("size", "slots"), [(1, [1, 2]), (3, [3, 4])])
def test_new_replicas_get_the_next_slots_in_the_order_in_which_they_are_named(size, slots):
    assert slots_of(group(size), [new(slot) for slot in slots]) == slots


def test_who_was_reserved_or_learns_already_keeps_its_slot():
    learner = new(1, status=ReplicaCondition.LEARNER, group_id=GROUP, slot=2)
    assert slots_of(group(1), [learner, new(2)]) == [2, 1]
    assert slots_of(group(1), [new(2), learner]) == [1, 2]


@pytest.mark.parametrize(
    ("size", "joining", "text"),
    [
        (1, [new(1)], "has 1 replica and grows to 3: name 2 new replicas"),
        (3, [new(3)], "has 3 replicas and grows to 5"),
        (5, [new(3), new(4)], "has 5 replicas, which is the maximum"),
        (1, [new(1), new(2, cluster="invoices")], "r2 belongs to cluster invoices, not to orders"),
        (1, [new(1), new(2, has_log=True)], "r2 already has data or another reservation"),
        (1, [new(1), new(2, group_id=b"another group!!!")], "start it on an empty directory"),
        (1, [new(1), replace(new(2), name="r0")], "two replicas would have the name r0"),
        (1, [new(1), replace(new(2), address=new(1).address)], "would have the address"),
        (
            1,
            [new(s, group_id=GROUP, slot=1) for s in (1, 2)],
            "r1 and r2 are reserved for the same slot",
        ),
        (1, [new(1), standing(2)], "its status is normal"),
    ],
)
def test_what_does_not_fit_is_refused_with_a_reason(size, joining, text):
    with pytest.raises(CannotJoin, match=text):
        slots_of(group(size), joining)


def test_a_growth_that_was_done_is_known_by_its_members():
    view = group(3)
    one, two = standing(1, epoch=2), standing(2, epoch=2)
    assert members_since(view, [one, two]) == table()[1:]
    assert members_since(view, [one, new(2)]) == ()
    assert members_since(view, [one, replace(two, group_id=b"another group!!!")]) == ()


@pytest.mark.parametrize(("slots", "epoch"), [((1, 2), 1), ((0, 1), 2), ((2,), 2)])
def test_members_that_no_growth_has_added_are_not_taken_for_one(slots, epoch):
    assert members_since(group(3), [standing(slot, epoch=epoch) for slot in slots]) == ()


@in_loop
async def test_a_blank_directory_learns_for_a_slot_that_nobody_had():
    device = RamDevice()
    node = UninitializedNode(
        device, ReplicaIdentity("orders", "r2", "r2:7001", "1.0.3"), Environment()
    )
    said = await node.answer(GetStatus())
    own = await make_learner(group(1), 2, said, node.answer)
    founded = await node.founded
    assert (own.slot, founded.own, founded.members) == (2, own, table(1))
