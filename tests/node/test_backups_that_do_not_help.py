"""A backup may answer operators and be normal in its view, and still be of no use to a quorum."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from fusee.admin.health.checks import ProbeOptions, passes
from fusee.admin.plans.failover import FailoverRefused, plan_failover
from fusee.admin.plans.upgrade import upgrade_obstacles
from fusee.admin.status.candidates import candidates_of, loss_of
from fusee.admin.status.evaluate import evaluate_group
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.wire.admin_messages import PeerReport
from tests.admin.scrapes import scrape
from tests.node.groups import Group
from tests.node.status_views import look, vitals
from tests.support.fakes.replica_statuses import heard, standing


def may_be_lost(view):
    losses = {one.slot: loss_of(view, one.name) for one in view.replicas}
    return [slot for slot, loss in losses.items() if loss is not None and loss.keeps_quorum]


@pytest.mark.parametrize("is_deaf", [True, False])
def test_a_backup_that_is_cut_off_from_its_primary_either_way_is_none_to_spare(is_deaf):
    group = Group()
    group.connect()
    primary = group.primary().slot
    lonely, other = (primary + 1) % 3, (primary + 2) % 3
    group.cut.add((primary, lonely) if is_deaf else (lonely, primary))
    group.times.run(2_100)

    view = look(group)
    assert (view.state, view.spare) == ("degraded", 0)
    assert [reason.code for reason in view.reasons] == ["replica_cut_off"]
    assert may_be_lost(view) == [lonely]
    assert [one.replica.slot for one in candidates_of(view) if one.is_eligible] == [other]

    group.cut.clear()
    group.times.run(30)
    assert look(group).state == "healthy"


@pytest.mark.parametrize(
    ("field", "code", "text"),
    [
        ("is_full", "disk_full", "has a full disk"),
        ("is_store_stuck", "store_stuck", "cannot write its run store"),
        ("is_disk_hung", "disk_hung", "has a disk that hangs"),
    ],
)
def test_a_backup_that_cannot_keep_writing_counts_for_no_decision_and_is_not_ready(
    field, code, text
):
    group = Group()
    group.connect()
    primary = group.primary().slot
    group.times.run(30)
    sick = candidates_of(look(group))[0].replica
    state = group.desks[sick.slot].node.replica.state
    setattr(state, field, True)
    group.times.run(300)

    view = look(group)
    assert [reason.code for reason in view.reasons] == [code]
    assert (view.spare, may_be_lost(view)) == (0, [sick.slot])
    assert f"{sick.name} {text}" in loss_of(view, view.primary.replica).text
    assert plan_failover(view, None).to.slot != sick.slot
    with pytest.raises(FailoverRefused, match=text):
        plan_failover(view, sick.name)
    older = replace(view, format_level=NEWEST_LEVEL - 1)
    assert upgrade_obstacles(older, NEWEST_LEVEL) == [
        f"{sick.name} {text}: repair that, or replace it"
    ]
    assert scrape(vitals(group, primary)).get("fusee_quorum_margin_replicas") == 0
    assert passes("livez", vitals(group, sick.slot), ProbeOptions())
    assert not passes("readyz", vitals(group, sick.slot), ProbeOptions())

    setattr(state, field, False)
    group.times.run(300)
    assert (look(group).state, may_be_lost(look(group))) == ("healthy", [0, 1, 2])
    assert scrape(vitals(group, primary)).get("fusee_quorum_margin_replicas") == 1
    assert passes("readyz", vitals(group, sick.slot), ProbeOptions())


def test_a_primary_with_a_full_disk_does_not_count_either():
    view = evaluate_group([heard(standing(slot, is_full=slot == 0)) for slot in range(3)])

    assert (view.primary.slot, view.spare, may_be_lost(view)) == (0, 0, [0])


@pytest.mark.parametrize(
    ("lag_ops", "lag_ms", "is_far"),
    [(1, 60_000, True), (50_000, None, True), (500, 80, False), (2, None, False)],
)
def test_a_backup_that_is_far_behind_is_none_to_spare(lag_ops, lag_ms, is_far):
    peers = (PeerReport(1, lag_ops=0), PeerReport(2, lag_ops=lag_ops, lag_ms=lag_ms))

    view = evaluate_group([heard(standing(0, peers=peers)), heard(standing(1)), heard(standing(2))])

    assert view is not None
    assert [reason.code for reason in view.reasons] == ["replica_behind"] * is_far
    assert (view.spare, may_be_lost(view)) == ((0, [2]) if is_far else (1, [0, 1, 2]))
    assert not (is_far and candidates_of(view)[-1].is_eligible)


def walled(size, *walls):
    """A group that r0 leads. The first of each pair says that it misses the second."""

    def peers(slot):
        others = [other for other in range(size) if other != slot]
        return tuple(PeerReport(one, is_connected=(slot, one) not in walls) for one in others)

    return evaluate_group(
        [heard(standing(one, size=size, view=15, peers=peers(one))) for one in range(size)]
    )


def test_the_primary_is_none_to_spare_while_its_backups_are_not_connected():
    view = walled(3, (1, 2))
    assert (view.state, view.spare, may_be_lost(view)) == ("degraded", 0, [1, 2])
    assert [reason.text for reason in view.reasons] == ["r1 not connected to r2"]
    assert "(r1; r2 is not connected to r1)" in loss_of(view, "r0").text


def test_one_who_is_connected_to_a_quorum_of_the_others_is_enough():
    view = walled(5, (1, 2), (1, 3), (2, 3))
    assert (view.state, view.spare, may_be_lost(view)) == ("degraded", 1, [0, 1, 2, 3, 4])


@pytest.mark.parametrize(("repairing", "may_go"), [((1, 2), []), ((2,), [2])])
def test_who_repairs_its_log_is_none_to_spare(repairing, may_go):
    view = evaluate_group(
        [heard(standing(slot, is_repairing=slot in repairing)) for slot in range(3)]
    )
    assert (view.spare, may_be_lost(view)) == (0, may_go)
    assert "r2 is repairing its log" in loss_of(view, "r0").text


def five_in_which_r0_misses(*slots):
    peers = tuple(PeerReport(one, is_connected=one not in slots) for one in range(1, 5))
    others = [heard(standing(slot, size=5)) for slot in range(1, 5)]
    return evaluate_group([heard(standing(0, size=5, peers=peers)), *others])


def test_a_successor_must_reach_a_quorum_and_should_reach_all():
    assert plan_failover(five_in_which_r0_misses(), None).to.name == "r0"
    assert plan_failover(five_in_which_r0_misses(4), None).to.name == "r1"
    assert plan_failover(five_in_which_r0_misses(3, 4), "r0").to.name == "r0"
    with pytest.raises(FailoverRefused, match="no connection to r1 and r3 and r4"):
        plan_failover(five_in_which_r0_misses(1, 3, 4), "r0")
