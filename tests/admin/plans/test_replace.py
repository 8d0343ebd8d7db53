"""Only a blank replica can replace a member, and the command can be repeated."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from fusee.admin.plans.add_learners import CannotJoin, JoinTimeout, epoch_of, make_learner
from fusee.admin.plans.replace import check_old, election_warning
from fusee.admin.status.evaluate import evaluate_group
from fusee.io.host.environment import Environment
from fusee.io.wal.files import load_superblock
from fusee.log.superblock import Role
from fusee.node.admin.bootstrap import ReplicaIdentity, UninitializedNode
from fusee.wire.admin_messages import (
    GetStatus,
    GroupCreated,
    OperationStarted,
    Replaced,
    ReplicaCondition,
    RequestRefusal,
    Reserve,
    Reserved,
)
from tests.support.aio import in_loop
from tests.support.fakes.ram_device import RamDevice
from tests.support.fakes.replica_statuses import (
    GROUP,
    blank,
    dead,
    heard,
    learner_request,
    standing,
    table,
)


def without(slot):
    """The group as it is seen when one replica is dead."""
    left = [heard(standing(one, view=13 + (slot == 1))) for one in range(3) if one != slot]
    view = evaluate_group([dead(slot), *left])
    assert view is not None
    return view, view.replicas[slot]


def learner(slot, **changes):
    said = replace(blank(slot), status=ReplicaCondition.LEARNER, group_id=GROUP, slot=slot)
    return replace(said, **changes)


@pytest.mark.parametrize(
    "new",
    [
        blank(1),
        replace(blank(1), group_id=GROUP, slot=1),
        learner(1),
    ],
)
def test_a_blank_replica_or_one_that_learns_already_may_come(new):
    check_old(*without(1), new, is_sure=False)


@pytest.mark.parametrize(
    "new",
    [
        replace(blank(1), cluster="invoices"),
        replace(blank(1), group_id=GROUP, slot=2),
        replace(blank(1), has_log=True),
        learner(1, group_id=b"another group!!!"),
        learner(2),
        standing(2),
    ],
)
def test_whoever_else_it_is_may_not(new):
    with pytest.raises(CannotJoin):
        check_old(*without(1), new, is_sure=True)


@pytest.mark.parametrize("what", ["name", "address"])
def test_the_name_or_address_of_another_member_is_refused_before_anybody_is_reserved(what):
    new = replace(blank(1), **{what: getattr(blank(2), what)})
    with pytest.raises(CannotJoin, match=f"two replicas would have the {what}"):
        check_old(*without(1), new, is_sure=True)


def test_a_member_that_does_its_part_is_replaced_only_if_the_operator_is_sure():
    view = evaluate_group([heard(standing(slot)) for slot in range(3)])
    assert view is not None
    with pytest.raises(CannotJoin, match="--yes"):
        check_old(view, view.replicas[1], blank(1), is_sure=False)
    check_old(view, view.replicas[1], blank(1), is_sure=True)


def test_replacing_the_primary_gets_a_warning_if_the_others_could_not_elect_one():
    view, lost = without(0)
    full = evaluate_group([heard(standing(slot, is_full=True)) for slot in range(3)])

    assert election_warning(view, view.replicas[view.primary.slot]).endswith("reconnect r0")
    assert election_warning(view, lost) == ""
    assert election_warning(full, full.replicas[full.primary.slot]) == ""


def test_the_only_replica_is_not_replaced_for_nobody_else_has_its_log():
    view = evaluate_group([heard(standing(0, size=1))])
    assert view is not None
    with pytest.raises(CannotJoin, match="the only replica.*fusee cluster grow"):
        check_old(view, view.replicas[0], blank(0), is_sure=True)


def test_what_another_look_may_answer_is_no_refusal():
    assert epoch_of(Replaced(4)) == 4
    assert epoch_of(RequestRefusal("not_leading", "it does not lead")) is None
    assert epoch_of(RequestRefusal("other_epoch", "look again")) is None
    for answer in (RequestRefusal("changing", "others are on their way"), OperationStarted()):
        with pytest.raises(CannotJoin):
            epoch_of(answer)
    with pytest.raises(JoinTimeout, match="r1 does not answer"):
        epoch_of(RequestRefusal("not_near", "r1 does not answer"))


@in_loop
async def test_a_blank_directory_becomes_that_of_a_learner():
    device = RamDevice()
    node = UninitializedNode(
        device, ReplicaIdentity("orders", "r1", "elsewhere:7001", "1.0.3"), Environment()
    )
    view, old = without(1)

    own = await make_learner(view, old.slot, await node.answer(GetStatus()), node.answer)

    loaded = load_superblock(device)
    assert loaded is not None
    superblock = loaded[0].superblock
    assert (own.slot, own.name, own.address) == (1, "r1", "elsewhere:7001")
    assert (superblock.role, superblock.epoch, superblock.own) == (Role.LEARNER, 1, own)
    assert superblock.members == table()
    assert await node.founded == superblock


@in_loop
async def test_a_blank_directory_learns_only_as_what_it_is_reserved_for():
    device = RamDevice()
    node = UninitializedNode(
        device, ReplicaIdentity("orders", "r1", "r1:7001", "1.0.3"), Environment()
    )
    own = table(life=1)[1]
    assert await refusal(node, learner_request(GROUP, 1, table(), own)) == "not_reserved"
    reserved = await node.answer(Reserve(GROUP, 1))
    assert isinstance(reserved, Reserved)
    own = replace(own, incarnation=reserved.incarnation)
    assert await refusal(node, learner_request(b"another group!!!", 1, table(), own)) == "reserved"
    assert (
        await refusal(node, learner_request(GROUP, 1, table(), replace(own, slot=2))) == "reserved"
    )
    assert await refusal(node, learner_request(GROUP, 1, table(), table(life=1)[1])) == "bad_table"
    assert await refusal(node, learner_request(GROUP, 1, table()[:2], own)) == "bad_table"
    assert load_superblock(device) is None
    assert await node.answer(learner_request(GROUP, 1, table(), own)) == GroupCreated()


async def refusal(node, question):
    answer = await node.answer(question)
    assert isinstance(answer, RequestRefusal)
    return answer.reason


@in_loop
async def test_a_replica_with_a_full_disk_replaces_no_member():
    device = RamDevice()
    device.free = 1 << 20
    node = UninitializedNode(
        device, ReplicaIdentity("orders", "r1", "r1:7001", "1.0.3"), Environment()
    )
    view, old = without(1)

    with pytest.raises(CannotJoin, match="r1 cannot keep writing"):
        check_old(view, old, await node.answer(GetStatus()), is_sure=True)
