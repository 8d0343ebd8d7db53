"""`cluster init` formats no replica too early, and can finish after an interruption."""

from __future__ import annotations

import asyncio
import errno
from functools import partial

import msgspec
import pytest

from fusee.admin.plans.init import InitRefused, carry_out, plan_abort, plan_init
from fusee.admin.status.replies import NoReply, PollFailure, Reply
from fusee.base.errors import DirectoryRefused
from fusee.base.format_levels import OLDEST_LEVEL
from fusee.base.replica_settings import MODE, ReplicaSettings
from fusee.io.host.environment import Environment
from fusee.io.wal.files import load_superblock
from fusee.io.wal.replica_open import open_replica_log
from fusee.log import superblock as sb
from fusee.log.superblock import BatchId
from fusee.node.admin.bootstrap import ReplicaIdentity, UninitializedNode
from fusee.wire.admin_messages import (
    CreateGroup,
    GetStatus,
    GroupCreated,
    HandOver,
    Release,
    Released,
    ReplicaCondition,
    RequestRefusal,
    Reserve,
    Reserved,
    StatusReply,
)
from tests.support.aio import in_loop
from tests.support.fakes.crash_device import CrashDevice, Death, Failure
from tests.support.fakes.ram_device import PowerLost
from tests.support.fakes.replica_statuses import GROUP, learner_request, standing, table
from tests.support.fakes.submitters import InlineSubmitter
from tests.support.logs import INCARNATION, filled, open_log

SEEDS = tuple(f"r{slot}:7001" for slot in range(3))
FRESH = b"a fresh identity"


class Blanks:
    """Three machines with empty disks, and the processes on them."""

    def __init__(self):
        self.devices = [CrashDevice() for _ in SEEDS]
        self.nodes = {}
        self.heads = {}
        self.restart()

    def restart(self):
        """Every process begins anew on what its disk holds."""
        self.devices = [device.survivor() for device in self.devices]
        self.nodes = {}
        for seed, device in zip(SEEDS, self.devices, strict=True):
            loaded = load_superblock(device)
            if loaded is None or not loaded[0].superblock.is_of_group:
                me = ReplicaIdentity("orders", seed[:2], seed, "1.0.3")
                self.nodes[seed] = UninitializedNode(device, me, Environment())

    async def ask(self, address, question):
        await asyncio.sleep(0)  # Others may ask meanwhile.
        if address in self.nodes and not self.nodes[address].founded.done():
            answer = await self.nodes[address].answer(question)
            if isinstance(answer, GroupCreated):
                self.heads[address] = answer.head
            return answer
        superblock = self.superblock(address)  # As `MemberDesk` does it.
        if isinstance(question, Reserve):
            if (question.group_id, question.slot) != (superblock.group_id, superblock.slot):
                return RequestRefusal("not_blank", "it belongs to a group already")
            return Reserved(superblock.incarnation)
        if isinstance(question, CreateGroup):
            assert question.members == superblock.members
            return GroupCreated(self.heads.get(address, BatchId()))
        return standing(
            superblock.slot,
            address=address,
            incarnation=superblock.incarnation,
            group_id=superblock.group_id,
            members=superblock.members,
        )

    def superblock(self, address):
        loaded = load_superblock(self.devices[SEEDS.index(address)])
        assert loaded is not None
        return loaded[0].superblock

    async def look(self):
        said = [(seed, await self.ask(seed, GetStatus())) for seed in SEEDS]
        return [Reply(seed, one, 1, 1) for seed, one in said if isinstance(one, StatusReply)]

    async def found(self, fresh_id=FRESH, log_of=None):
        plan = plan_init(SEEDS, await self.look(), fresh_id, log_of)
        return await carry_out(plan, self.ask)


@in_loop
async def test_blank_replicas_become_members_of_one_table():
    blanks = Blanks()
    members = await blanks.found()
    assert [(one.slot, one.name, one.address) for one in members] == [
        (slot, f"r{slot}", f"r{slot}:7001") for slot in range(3)
    ]
    for slot, seed in enumerate(SEEDS):
        superblock = blanks.superblock(seed)
        assert (superblock.group_id, superblock.slot, superblock.epoch) == (FRESH, slot, 1)
        assert superblock.members == members
        assert superblock.incarnation == members[slot].incarnation


@in_loop
async def test_a_member_whose_log_was_removed_by_hand_has_no_identity_left():
    blanks = Blanks()
    await blanks.found()
    del blanks.devices[1].content[sb.FILE]
    blanks.restart()
    said = await blanks.ask(SEEDS[1], GetStatus())
    assert (said.group_id, said.incarnation) == (b"", b"")
    with pytest.raises(InitRefused, match="rejoins with fusee cluster replace"):
        await blanks.found()


@in_loop
async def test_a_learner_whose_log_was_removed_by_hand_has_no_identity_left():
    blanks = Blanks()
    reserved = await blanks.ask(SEEDS[1], Reserve(GROUP, 1))
    own = msgspec.structs.replace(table()[1], incarnation=reserved.incarnation)
    assert await blanks.ask(SEEDS[1], learner_request(GROUP, 1, table(), own)) == GroupCreated()
    del blanks.devices[1].content[sb.FILE]
    blanks.restart()
    said = await blanks.ask(SEEDS[1], GetStatus())
    assert (said.group_id, said.incarnation) == (b"", b"")


@in_loop
async def test_a_log_without_its_superblock_is_refused_and_waits_for_no_group():
    device = CrashDevice()
    device.create("segment-000000000001", (bytes(4096),))
    with pytest.raises(DirectoryRefused, match="log files but no superblock"):
        UninitializedNode(device, ReplicaIdentity("orders", "r0", SEEDS[0], "1.0.3"), Environment())


@pytest.mark.parametrize("fate", ["lost", "landed"])
@pytest.mark.parametrize("call", [1, 2], ids=["reserve", "format"])
@pytest.mark.parametrize("victim", range(3))
@in_loop
async def test_a_founding_that_power_cut_off_is_finished_by_the_same_command(victim, call, fate):
    blanks = Blanks()
    blanks.devices[victim].death = Death(call, fate)
    with pytest.raises(PowerLost):
        await blanks.found()
    blanks.restart()
    begun = {one.report.group_id for one in await blanks.look()} - {b""}
    members = await blanks.found(fresh_id=b"another identity")
    assert {blanks.superblock(seed).members for seed in SEEDS} == {members}
    (group_id,) = {blanks.superblock(seed).group_id for seed in SEEDS}
    assert group_id == (begun.pop() if begun else b"another identity")
    assert await blanks.found() == members  # And once more changes nothing.


@pytest.mark.parametrize("calls", range(7))
@in_loop
async def test_a_command_that_ended_anywhere_is_finished_or_undone(calls):
    """`calls` questions were answered when the operator's machine went away."""

    class Gone(Exception):
        pass

    blanks, answered = Blanks(), 0

    async def ask(address, question):
        nonlocal answered
        if answered == calls:
            raise Gone
        answered += 1
        return await blanks.ask(address, question)

    plan = plan_init(SEEDS, await blanks.look(), FRESH)
    if calls < 6:
        with pytest.raises(Gone):
            await carry_out(plan, ask)
    else:
        await carry_out(plan, ask)
    formatted = [device.size(sb.FILE) >= 0 for device in blanks.devices]
    assert sum(formatted) == max(0, calls - 3), "nobody is formatted before all are reserved"
    if any(formatted):
        with pytest.raises(InitRefused, match="finish it with fusee cluster init"):
            plan_abort(SEEDS, await blanks.look())
    else:
        for one in plan_abort(SEEDS, await blanks.look()):
            assert await blanks.ask(one.address, Release(FRESH)) == Released()
        assert [one.report.group_id for one in await blanks.look()] == [b""] * 3
    blanks.restart()
    await blanks.found(fresh_id=b"another identity")
    expected = FRESH if any(formatted) else b"another identity"
    assert {blanks.superblock(seed).group_id for seed in SEEDS} == {expected}


@in_loop
async def test_of_two_founders_at_once_one_is_stopped_at_the_first_replica():
    blanks = Blanks()
    look = await blanks.look()
    one = plan_init(SEEDS, look, FRESH)
    other = plan_init(tuple(reversed(SEEDS)), look, b"another identity")
    outcomes = await asyncio.gather(
        carry_out(one, blanks.ask), carry_out(other, blanks.ask), return_exceptions=True
    )
    assert sorted(type(outcome).__name__ for outcome in outcomes) == ["InitRefused", "tuple"]
    assert len({blanks.superblock(seed).group_id for seed in SEEDS}) == 1


@in_loop
async def test_a_blank_replica_takes_only_the_table_it_was_reserved_for():
    blanks = Blanks()
    node = blanks.nodes[SEEDS[0]]
    create = partial(CreateGroup, format_level=OLDEST_LEVEL)
    refused = [create(GROUP, table()), HandOver(GROUP, 1, 2)]
    assert [(await node.answer(one)).reason for one in refused] == ["not_reserved", "not_leading"]
    assert isinstance(await node.answer(Reserve(GROUP, 0)), Reserved)
    for question, reason in (
        (create(GROUP, table()), "bad_table"),
        (create(FRESH, table()), "reserved"),
        (Reserve(FRESH, 0), "reserved"),
        (Reserve(GROUP, 1), "reserved"),
        (Release(FRESH), "reserved"),
    ):
        answer = await node.answer(question)
        assert isinstance(answer, RequestRefusal)
        assert answer.reason == reason
    assert blanks.devices[0].size(sb.FILE) < 0


@in_loop
async def test_who_is_in_the_table_already_does_not_learn_and_names_init():
    blanks = Blanks()
    reserved = await blanks.ask(SEEDS[2], Reserve(GROUP, 2))
    own = msgspec.structs.replace(table()[2], incarnation=reserved.incarnation)
    answer = await blanks.ask(SEEDS[2], learner_request(GROUP, 1, (*table()[:2], own), own))
    assert isinstance(answer, RequestRefusal)
    assert "fusee cluster init" in answer.text
    assert blanks.devices[2].size(sb.FILE) < 0


@in_loop
async def test_a_disk_that_fails_ends_the_blank_node():
    blanks = Blanks()
    blanks.devices[0].failure = Failure(1, errno.EIO)
    answer = await blanks.nodes[SEEDS[0]].answer(Reserve(GROUP, 0))
    assert isinstance(answer, RequestRefusal)
    assert answer.reason == "failed"
    with pytest.raises(OSError, match="injected"):
        await blanks.nodes[SEEDS[0]].founded


# ---------------------------------------------------------------- what cannot be founded


def blank(slot, /, **changes):
    seed = SEEDS[slot]
    said = StatusReply("orders", f"r{slot}", seed, "1.0.3", ReplicaCondition.BLANK)
    return Reply(seed, msgspec.structs.replace(said, **changes), 1, 1)


def reserved_for(slot, **changes):
    return blank(slot, group_id=GROUP, slot=slot, incarnation=table()[slot].incarnation, **changes)


@pytest.mark.parametrize(
    ("asked", "text"),
    [
        ([blank(0), blank(1)], "one, three or five replicas, not 2"),
        (
            [blank(0), blank(1), blank(2, cluster="payments")],
            "different clusters: orders, payments",
        ),
        (
            [
                blank(0),
                blank(1, settings=ReplicaSettings({MODE: "embedded"})),
                blank(2, settings=ReplicaSettings({MODE: "server"})),
            ],
            "r1 is an engine, but r2 is a server",
        ),
        ([blank(0), blank(1), blank(2, name="r1")], "two replicas have the name r1"),
        (
            [blank(0), blank(1), blank(2, address="r1:7001")],
            "two replicas have the address r1:7001",
        ),
        ([blank(0, group_id=GROUP), blank(1, group_id=FRESH), blank(2)], "more than one group"),
        ([blank(0, group_id=GROUP), blank(1, group_id=GROUP), blank(2)], "conflicting slots"),
        (
            [
                blank(0),
                blank(1),
                NoReply(SEEDS[2], PollFailure.NO_ANSWER, "no answer from r2", 1000),
            ],
            "every replica must answer: no answer from r2",
        ),
        (
            [blank(0), *(Reply(SEEDS[slot], standing(slot), 1, 1) for slot in (1, 2))],
            "a replica that lost its directory rejoins with fusee cluster replace",
        ),
    ],
)
def test_what_cannot_be_one_group_is_refused_with_a_reason(asked, text):
    with pytest.raises(InitRefused, match=text):
        plan_init([one.address for one in asked], asked, FRESH)


@pytest.mark.parametrize(("slot", "epoch"), [(1, 2), (0, 1)], ids=["later_epoch", "slot_0"])
def test_a_reservation_that_may_have_been_a_member_is_not_founded_again(slot, epoch):
    asked = [Reply(seed, standing(at, epoch=epoch), 1, 1) for at, seed in enumerate(SEEDS)]
    asked[slot] = reserved_for(slot)
    with pytest.raises(InitRefused, match=f"r{slot} may be a former member"):
        plan_init(SEEDS, asked, FRESH)


def test_an_abort_is_refused_for_a_founded_member_that_is_no_seed():
    asked = [Reply(SEEDS[0], standing(0), 1, 1), reserved_for(1), reserved_for(2)]
    with pytest.raises(InitRefused, match="r0 has already joined the group"):
        plan_abort(SEEDS[1:], asked)
    asked[0] = Reply(SEEDS[0], standing(0, group_id=FRESH), 1, 1)
    assert plan_abort(SEEDS[1:], asked) == asked[1:]


def test_an_abort_needs_the_answer_of_every_replica_that_the_code_names():
    silent = NoReply(SEEDS[0], PollFailure.NO_ANSWER, "no answer from r0", 1000)
    with pytest.raises(InitRefused, match="every replica must answer: no answer from r0"):
        plan_abort(SEEDS[1:2], [silent, reserved_for(1, named=SEEDS), reserved_for(2)])


# ---------------------------------------------------------------- the log of a lone engine


@in_loop
async def test_a_group_may_begin_with_the_log_of_an_engine_that_ran_alone():
    blanks, log = with_log(2)
    with pytest.raises(InitRefused, match="fusee cluster init --from r2"):
        await blanks.found()
    with pytest.raises(InitRefused, match="r1 has no log"):
        plan_init(SEEDS, [blank(0), blank(1), blank(2)], FRESH, "r1")
    members = await blanks.found(log_of="r2")
    assert [member.name for member in members] == ["r2", "r0", "r1"]
    assert members[0].incarnation == INCARNATION
    opened = open_replica_log(blanks.devices[2], submitter=InlineSubmitter(blanks.devices[2]))
    assert opened.log.batches(1, 12, 1 << 20) == log
    for seed in SEEDS[:2]:
        unknown = blanks.superblock(seed).unknown
        assert unknown is not None
        assert (unknown.op, unknown.last_op) == (1, 12)


@in_loop
async def test_an_abort_leaves_the_log_of_a_lone_engine_alone():
    blanks, _ = with_log(0)
    before = dict(blanks.devices[0].content)
    plan = plan_init(SEEDS, await blanks.look(), FRESH, "r0")
    for place in plan.in_order[:2]:
        await blanks.ask(place.asked_at, Reserve(plan.group_id, place.slot))
    released = plan_abort(SEEDS, await blanks.look())
    assert [one.report.name for one in released] == ["r1"]
    assert blanks.devices[0].content == before


def with_log(slot):
    """Three replicas, one of them on the directory of an engine that ran alone."""
    blanks = Blanks()
    lone = filled(12)
    batches = open_log(lone.device).batches
    blanks.devices[slot].content = lone.device.content
    blanks.restart()
    return blanks, batches
