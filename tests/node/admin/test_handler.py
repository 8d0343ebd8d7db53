"""Operators' status requests and actions on the members of a real group."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from fusee.admin.plans.failover import outcome_of
from fusee.admin.status.evaluate import evaluate_group
from fusee.admin.status.group_view import State
from fusee.admin.status.poll import ask
from fusee.admin.status.replies import Reply
from fusee.vr.status import Condition
from fusee.wire.admin_messages import (
    BecomeLearner,
    CreateGroup,
    Drain,
    GetStatus,
    GetViewHistory,
    GiveUp,
    GroupCreated,
    Grow,
    HandOver,
    InterruptedStep,
    LeaveView,
    OperationStarted,
    Redirect,
    Release,
    Replace,
    Replaced,
    ReplicaCondition,
    RequestRefusal,
    Reserve,
    Reserved,
    SetAddresses,
    Shrink,
    StatusReply,
    ViewHistoryReply,
)
from tests.support.aio import in_loop, until
from tests.support.groups.node_threads import group, primary
from tests.wire.groups import GROUP, incarnation, members


async def said(member, question):
    return await ask(f"127.0.0.1:{member.port}", question, timeout_s=60)


async def look(replicas):
    """The group as `fusee cluster status` sees it."""
    answers = await asyncio.gather(*(said(replica, GetStatus()) for replica in replicas))
    assert all(isinstance(answer, StatusReply) for answer in answers)
    asked = [
        Reply(f"{answer.name}:7001", answer, 1, answer.at_us)
        for answer in answers
        if isinstance(answer, StatusReply)
    ]
    view = evaluate_group(asked)
    assert view is not None
    return view


async def after(replicas, view):
    """Who leads once a view is over."""
    later = await until(lambda: look(replicas), lambda now: outcome_of(now, view, 0) is not None)
    return outcome_of(later, view, 0)


def test_what_a_node_can_be_in_has_a_word_on_the_wire():
    assert set(Condition) <= {str(status) for status in ReplicaCondition}


@in_loop
async def test_a_group_is_healthy_once_every_member_follows():
    async with group() as replicas:
        leader = await primary(replicas)
        await leader.commit(b"first")
        view = await until(lambda: look(replicas), lambda view: view.state is State.HEALTHY)
        assert view.primary is not None
        assert view.primary.slot == leader.slot
        assert view.primary.since_us > 0
        assert view.commit_op == 1
        await until(
            lambda: look(replicas), lambda view: {one.lag_ops for one in view.replicas} == {None, 0}
        )


@in_loop
async def test_two_failovers_at_once_end_in_one_outcome_that_both_can_name():
    async with group() as replicas:
        old = await primary(replicas)
        view = old.thread.status().view
        others = [replica for replica in replicas if replica is not old]
        answers = await asyncio.gather(
            *(said(old, HandOver(GROUP, view, other.slot, by="anna")) for other in others)
        )
        assert OperationStarted() in answers
        outcomes = await asyncio.gather(*(after(replicas, view) for _ in others))
        assert outcomes[0] == outcomes[1]
        assert outcomes[0].slot != old.slot

        late = await said(old, HandOver(GROUP, view, others[0].slot))
        assert isinstance(late, RequestRefusal)
        assert late.reason == "other_view"
        history = await said(replicas[outcomes[0].slot], GetViewHistory())
        assert isinstance(history, ViewHistoryReply)
        assert history.views[-1].view == outcomes[0].view
        # The old primary is the last to hear of the next view.
        history = await until(
            lambda: said(old, GetViewHistory()), lambda told: "handover" in told.views[-1].cause
        )
        assert history.views[-1].by == "anna"


@in_loop
async def test_a_group_that_goes_on_gives_nothing_up():
    async with group() as replicas:
        leader = await primary(replicas)
        await leader.commit(b"first")
        refused = await said(leader, GiveUp(GROUP, 1))
        assert isinstance(refused, RequestRefusal)
        assert refused.reason == "not_open"
        refused = await said(leader, GiveUp(b"another group...", 1))
        assert isinstance(refused, RequestRefusal)
        assert refused.reason == "other_group"


@in_loop
async def test_a_node_hands_over_though_its_engine_does_not_answer():
    async with group() as replicas:
        old = await primary(replicas)
        asked = []
        old.thread.handovers.listen(lambda *question: asked.append(question[:2]))
        view, target = old.thread.status().view, (old.slot + 1) % 3
        answer = await said(old, HandOver(GROUP, view, target, grace_ms=1))

        assert isinstance(answer, OperationStarted)
        assert "did not answer in time" in answer.note
        assert asked == [(target, 0.001)]
        assert (await after(replicas, view)).slot == target


@in_loop
async def test_what_the_engine_cut_off_is_told_to_all_who_asked():
    async with group() as replicas:
        old = await primary(replicas)
        cut_off = (InterruptedStep("order-1/1", "charge"),)
        asked = []
        old.thread.handovers.listen(lambda slot, grace_s, tell: asked.append(tell))
        view, answers = old.thread.status().view, []
        for name in ("anna", "ben"):
            question = HandOver(GROUP, view, (old.slot + 1) % 3, 60_000, by=name)
            answers.append(asyncio.ensure_future(said(old, question)))
            await until(lambda name=name: old.thread.node.tracker.asked_by == name)
        await until(lambda: bool(asked))
        asked[0](cut_off)

        assert await asyncio.gather(*answers) == [OperationStarted(cut_off)] * 2
        assert len(asked) == 1


@in_loop
async def test_a_drained_replica_says_so_until_it_may_lead_again():
    async with group() as replicas:
        for is_drained in (True, False):
            assert await said(replicas[1], Drain(GROUP, is_drained)) == OperationStarted()
            standing = await said(replicas[1], GetStatus())
            assert isinstance(standing, StatusReply)
            assert standing.is_drained is is_drained


@in_loop
async def test_a_quorum_of_backups_leaves_a_view_when_operators_ask_for_it():
    async with group() as replicas:
        old = await primary(replicas)
        await until(lambda: look(replicas), lambda view: view.state is State.HEALTHY)
        view = old.thread.status().view
        for replica in replicas:
            answer = await said(replica, LeaveView(GROUP, view))
            if replica is old:
                assert isinstance(answer, RequestRefusal)
                assert answer.reason in ("leading", "other_view")
            else:
                assert answer == OperationStarted()
        assert (await after(replicas, view)).slot != old.slot


@pytest.mark.parametrize(
    ("question", "reason"),
    [
        (HandOver(b"another group!!!", 1, 1), "other_group"),
        (HandOver(GROUP, 999, 1), "other_view"),
        (LeaveView(GROUP, 999), "other_view"),
        (Drain(b"another group!!!"), "other_group"),
        (Reserve(b"another group!!!", 0), "not_blank"),
        (Reserve(GROUP, 2), "not_blank"),
        (CreateGroup(GROUP, ()), "not_blank"),
        (Release(GROUP), "not_blank"),
        (BecomeLearner(GROUP, 1, members(), members(a=1)[0]), "not_blank"),
        (Replace(b"another group!!!", 1, members(b=1)[1]), "other_group"),
        (Replace(GROUP, 2, members(b=1)[1]), "other_epoch"),
        (Replace(GROUP, 1, replace(members(b=1)[1], name="a")), "bad_table"),
        (Grow(GROUP, 1, ()), "bad_table"),
        (Grow(GROUP, 1, members(b=1)[:2]), "bad_table"),
        (Grow(GROUP, 2, members(b=1)[:2]), "other_epoch"),
        (SetAddresses(GROUP, 1, members(b=1)[1:2]), "bad_table"),
        (
            SetAddresses(GROUP, 1, (replace(members()[1], address=members()[0].address),)),
            "bad_table",
        ),
        (Redirect(b"another group!!!", members()), "other_group"),
        (Redirect(GROUP, members()[:2]), "bad_table"),
        (Shrink(GROUP, 1, (incarnation(1), incarnation(2))), "bad_table"),
    ],
)
@in_loop
async def test_a_member_refuses_what_was_decided_on_another_state(question, reason):
    async with group() as replicas:
        answer = await said(replicas[0], question)
        assert isinstance(answer, RequestRefusal)
        assert answer.reason == reason


@in_loop
async def test_what_is_so_already_needs_no_decision():
    async with group() as replicas:
        for replica in replicas:
            assert await said(replica, Replace(GROUP, 1, members()[1])) == Replaced(1)


@in_loop
async def test_a_member_answers_a_founding_that_goes_on_as_it_did_before():
    async with group() as replicas:
        assert await said(replicas[0], Reserve(GROUP, 0)) == Reserved(incarnation(0))
        assert await said(replicas[0], CreateGroup(GROUP, members())) == GroupCreated()


@in_loop
async def test_a_learner_that_does_not_come_is_waited_for_as_long_as_the_operator_does():
    async with group() as replicas:
        leader = await primary(replicas)
        new = replace(members(b=1)[1], address="127.0.0.1:1")
        answer = await said(leader, Replace(GROUP, 1, new, within_ms=50))
        assert isinstance(answer, RequestRefusal)
        assert (answer.reason, answer.text) == ("not_near", "b at 127.0.0.1:1 does not answer")
        standing = await said(leader, GetStatus())
        assert isinstance(standing, StatusReply)
        assert standing.coming == ()

        # Hence nothing is in the way of another change.
        other = replace(members(c=1)[2], address="127.0.0.1:1")
        asking = asyncio.ensure_future(said(leader, Replace(GROUP, 1, other, within_ms=60_000)))
        standing = await until(lambda: said(leader, GetStatus()), lambda standing: standing.coming)
        assert standing.coming == (other,)
        refused = await said(leader, Replace(GROUP, 1, new))
        assert isinstance(refused, RequestRefusal)
        assert refused.reason == "changing"
        asking.cancel()


@in_loop
async def test_a_member_tells_whom_it_has_refused_and_how_long_it_waits():
    async with group() as replicas:
        reader, writer = await asyncio.open_connection("127.0.0.1", replicas[0].port)
        writer.write(b"GET / HTTP/1.0\r\n\r\n")
        await reader.read()
        writer.close()

        told = (await look(replicas)).replicas[0]
        assert told.refused["not a frame"] == 1
        assert 0 < (told.quorum_ms or 0) < (told.silence_ms or 0)
