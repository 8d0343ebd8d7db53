"""The state of a group is never better or older than its replicas' replies show."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from fusee.admin.status.evaluate import evaluate_group
from fusee.admin.status.group_view import ReasonCode, ReplicaRole, State
from fusee.admin.status.replies import NoReply, PollFailure, Reply
from fusee.base.deploy_verdict import DeployState, DeployVerdict
from fusee.wire.admin_messages import PeerReport, ReplicaCondition
from tests.support.fakes.replica_statuses import blank, dead, heard, standing, table


def look(*asked, earlier=()):
    view = evaluate_group(asked, earlier)
    assert view is not None
    return view


def codes(view):
    return [(reason.code, reason.replica) for reason in view.reasons]


def test_a_whole_group_is_healthy():
    view = look(*(heard(standing(slot)) for slot in range(3)))
    assert (view.state, view.reasons, view.foreign_replicas) == (State.HEALTHY, (), ())
    assert (view.quorum, view.answering, view.spare) == (2, 3, 1)
    assert view.primary is not None
    assert (view.primary.replica, view.primary.view) == ("r0", 12)
    assert [replica.role for replica in view.replicas] == ["primary", "backup", "backup"]
    assert [replica.lag_ops for replica in view.replicas] == [None, 0, 0]


def test_one_dead_replica_degrades_and_its_past_is_marked():
    before = [heard(standing(slot, view=12), age_s=134) for slot in range(3)]
    view = look(dead(0), *(heard(standing(slot, view=13)) for slot in (1, 2)), earlier=before)
    assert view.state is State.DEGRADED
    assert codes(view) == [(ReasonCode.REPLICA_UNREACHABLE, "r0")]
    assert view.spare == 0
    gone = view.replicas[0]
    assert (gone.role, gone.status, gone.view, gone.durable_op) == (
        ReplicaRole.UNKNOWN,
        None,
        None,
        None,
    )
    assert gone.trouble == "connection_refused"
    assert gone.last_known is not None
    assert gone.last_known.view == 12


def test_a_replica_that_was_set_back_is_named_by_those_that_it_has_told():
    told = PeerReport(0, fault="this directory is behind")
    view = look(dead(0), heard(standing(1, view=13)), heard(standing(2, view=13, peers=(told,))))
    assert codes(view) == [(ReasonCode.REPLICA_SET_BACK, "r0")]
    assert (view.replicas[0].trouble, view.replicas[0].text) == ("set_back", told.fault)


def test_who_learns_to_replace_a_member_is_not_yet_one():
    learner = standing(0, status=ReplicaCondition.LEARNER, incarnation=b"another disk....")
    view = look(heard(learner), *(heard(standing(slot, view=13)) for slot in (1, 2)))
    assert view.state is State.DEGRADED
    assert codes(view) == [(ReasonCode.REPLICA_NOT_NORMAL, "r0")]
    assert (view.replicas[0].status, view.answering) == ("learner", 2)


def test_a_table_that_only_the_replaced_know_comes_with_its_epoch_and_without_a_primary():
    members = (*table()[:2], table(life=1)[2])
    replaced = standing(2, status=ReplicaCondition.BARRED, epoch=2, members=members)
    view = look(heard(standing(0)), heard(standing(1)), heard(replaced))
    assert (view.epoch, view.replicas[2].incarnation) == (2, members[2].incarnation)
    assert view.primary is None
    assert "was replaced" in view.replicas[2].text


def test_without_a_quorum_nobody_leads_and_the_last_primary_is_of_the_past():
    alone = standing(
        2,
        view=14,
        log_view=13,
        status=ReplicaCondition.VIEW_CHANGE,
        peers=(PeerReport(0, heard_ms=134_000), PeerReport(1, heard_ms=21_000)),
    )
    view = look(dead(0), dead(1), heard(alone))
    assert view.state is State.UNAVAILABLE
    assert view.primary is None
    assert view.reasons[0].code is ReasonCode.NO_QUORUM
    assert view.reasons[0].text == "no quorum (1 of 3 answers, 2 needed)"
    assert view.last_primary is not None
    assert (view.last_primary.replica, view.last_primary.silent_ms) == ("r1", 21_000)


def test_a_deposed_primary_that_has_not_noticed_is_not_shown_as_one():
    old = heard(standing(0, view=12))
    view = look(old, heard(standing(1, view=13)), heard(standing(2, view=13)))
    assert view.primary is not None
    assert view.primary.replica == "r1"
    assert view.replicas[0].role is ReplicaRole.NONE
    assert codes(view) == [(ReasonCode.REPLICA_IN_OTHER_VIEW, "r0")]


def test_a_primary_that_hears_no_quorum_leads_nobody():
    view = look(heard(standing(0, is_abdicated=True)), heard(standing(1)), heard(standing(2)))
    assert (view.state, view.primary) == (State.UNAVAILABLE, None)
    assert view.replicas[0].flags == ("abdicated",)


def test_two_primaries_of_one_view_are_a_broken_invariant():
    view = look(heard(standing(0)), heard(standing(1, is_leading=True)), heard(standing(2)))
    assert view.state is State.UNAVAILABLE
    assert view.reasons[0].code is ReasonCode.TWO_PRIMARIES
    assert "r0 and r1" in view.reasons[0].text


def test_blank_replicas_are_a_group_to_be_founded():
    view = look(heard(blank(0)), heard(blank(1)), dead(2))
    assert not view.is_initialised
    assert codes(view) == [(ReasonCode.NOT_INITIALISED, None)]
    assert [replica.status for replica in view.replicas] == ["blank", "blank"]
    assert [foreign.address for foreign in view.foreign_replicas] == [table()[2].address]


def test_a_member_whose_directory_is_gone_is_blank_and_no_member():
    view = look(heard(standing(0)), heard(blank(1)), heard(standing(2)))
    assert codes(view) == [(ReasonCode.REPLICA_BLANK, "r1")]
    assert (view.replicas[1].role, view.replicas[1].status) == (ReplicaRole.NONE, "blank")
    assert view.answering == 2


def test_an_address_that_is_no_member_s_does_not_change_the_verdict():
    stale = NoReply("10.0.9.9:7001", PollFailure.NO_ANSWER, "no answer", 1000)
    other = standing(
        0, group_id=bytes(16), members=table(life=9), incarnation=bytes([9] * 15 + [0])
    )
    sound = [heard(standing(slot)) for slot in range(3)]
    view = look(stale, heard(other, "10.0.9.8:7001"), *sound)
    assert view.state is State.HEALTHY
    assert [foreign.address for foreign in view.foreign_replicas] == [
        "10.0.9.9:7001",
        "10.0.9.8:7001",
    ]


def test_a_member_that_was_asked_under_two_addresses_counts_once():
    view = look(dead(1), dead(2), heard(standing(0)), heard(standing(0), "localhost:7001"))
    assert view.answering == 1
    assert view.state is State.UNAVAILABLE
    assert view.foreign_replicas == ()


def test_nobody_who_answers_is_no_view_at_all():
    assert evaluate_group([dead(0), dead(1)]) is None


# ---------------------------------------------------------------- laws

numbers = st.integers(0, 200)
peers = st.builds(
    PeerReport,
    slot=st.integers(0, 4),
    heard_ms=st.none() | numbers,
    durable_op=st.none() | numbers,
    lag_ops=st.none() | numbers,
    lag_ms=st.none() | numbers,
)


@st.composite
def answers(draw):
    """Whatever replicas may say, each for itself: not only what sound ones would."""
    size = draw(st.sampled_from((3, 5)))
    asked = []
    for slot in range(size):
        kind = draw(st.sampled_from(("sound", "sound", "odd", "dead", "blank")))
        view = draw(st.integers(10, 13))
        if kind == "dead":
            asked.append(dead(slot))
        elif kind == "blank":
            asked.append(heard(blank(0, name=f"r{slot}", address=table(5)[slot].address)))
        elif kind == "sound":
            asked.append(heard(standing(slot, view=view, size=size, op=draw(numbers))))
        else:
            said = standing(
                slot,
                view=view,
                size=size,
                status=draw(st.sampled_from([*ReplicaCondition, "since_2_0"])),
                is_leading=draw(st.booleans()),
                is_abdicated=draw(st.booleans()),
                is_repairing=draw(st.booleans()),
                head_op=draw(numbers),
                durable_op=draw(numbers),
                peers=tuple(draw(st.lists(peers, max_size=4))),
            )
            asked.append(heard(said))
    return draw(st.permutations(asked))


@given(answers())
def test_laws_of_every_verdict(asked):
    view = evaluate_group(asked)
    if view is None:
        assert not any(isinstance(one, Reply) for one in asked)
        return
    said = {one.report.name: one.report for one in asked if isinstance(one, Reply)}
    primaries = [replica for replica in view.replicas if replica.role is ReplicaRole.PRIMARY]
    assert len(primaries) == (view.primary is not None)
    assert (view.state is State.UNAVAILABLE) == (view.primary is None)
    assert (view.state is State.HEALTHY) == (not view.reasons)
    for replica in view.replicas:
        if not replica.is_reachable:  # Nothing of the past is shown as of now.
            assert replica.role is ReplicaRole.UNKNOWN
            assert (replica.view, replica.durable_op, replica.commit_op) == (None, None, None)
            assert replica.lag_ops is None
            assert replica.trouble
            assert replica.text
        if replica.role is ReplicaRole.BACKUP:
            assert replica.lag_ops is not None
            assert replica.lag_ops >= 0
    for primary in primaries:
        with_it = [
            one
            for one in said.values()
            if one.members and one.status == ReplicaCondition.NORMAL and one.view == primary.view
        ]
        assert said[primary.name].is_leading
        assert len(with_it) >= view.quorum
    if view.state is State.HEALTHY:
        assert len(said) == len(view.replicas) == len(asked)
        assert {one.status for one in said.values()} == {ReplicaCondition.NORMAL}
        assert len({one.view for one in said.values()}) == 1


@given(answers(), st.randoms())
def test_the_order_of_answers_does_not_matter(asked, random):
    shuffled = list(asked)
    random.shuffle(shuffled)
    one, other = evaluate_group(asked), evaluate_group(shuffled)
    assert (one is None) == (other is None)
    if one is not None and other is not None and one.is_initialised:
        assert (one.state, one.primary, one.replicas) == (
            other.state,
            other.primary,
            other.replicas,
        )
        assert set(one.reasons) == set(other.reasons)


@given(answers(), st.integers(0, 4))
def test_a_replica_that_falls_silent_never_makes_a_group_look_better(asked, which):
    order = [State.HEALTHY, State.DEGRADED, State.UNAVAILABLE]
    lost = asked[which % len(asked)]
    silent = [
        NoReply(one.address, PollFailure.NO_ANSWER, "no answer", 1000) if one is lost else one
        for one in asked
    ]
    before, after = evaluate_group(asked), evaluate_group(silent)
    if before is None or after is None or not (before.is_initialised and after.is_initialised):
        return
    # Of two that lead one view, one may be who falls silent.
    if ReasonCode.TWO_PRIMARIES not in {reason.code for reason in before.reasons}:
        assert order.index(after.state) >= order.index(before.state)


@pytest.mark.parametrize("size", [3, 5])
def test_spare_is_how_many_more_may_be_lost(size):
    whole = [heard(standing(slot, size=size, view=10)) for slot in range(size)]
    spare = look(*whole).spare
    assert spare == size // 2
    assert (
        look(*whole[: size - spare], *(dead(slot) for slot in range(size - spare, size))).spare == 0
    )


def test_a_clock_that_is_apart_is_something_to_be_done():
    apart = standing(0, clock_ms=7_200_000)
    view = look(heard(apart), *(heard(standing(slot)) for slot in (1, 2)))
    assert view.state is State.DEGRADED
    assert codes(view) == [(ReasonCode.CLOCK_APART, "r0")]
    assert view.reasons[0].text == "clock of r0 7,200 s ahead"


def test_a_full_disk_is_something_to_be_done():
    view = look(*(heard(standing(slot, is_full=slot == 1)) for slot in range(3)))
    assert codes(view) == [(ReasonCode.DISK_FULL, "r1")]
    assert view.replicas[1].flags == ("full",)


@pytest.mark.parametrize("fault", ["is_full", "is_store_stuck"])
def test_the_only_replica_is_not_told_to_replace_itself(fault):
    (reason,) = look(heard(standing(0, size=1, **{fault: True}))).reasons
    assert "move its directory" in reason.remedy


def test_run_stores_that_differ_are_something_to_be_done():
    view = look(*(heard(standing(slot, is_disputed=slot == 0)) for slot in range(3)))
    assert codes(view) == [(ReasonCode.STORES_DIFFER, "r0")]
    assert view.replicas[0].flags == ("disputed",)


def after_damage(**behind):
    """r0 has the only copy of op 40, which is damaged; r1 is behind; r2 has lost its disk."""
    damaged = standing(0, is_leading=False, is_repairing=True, damaged_ops=(40,))
    changes = {"op": 39, "status": ReplicaCondition.VIEW_CHANGE} | behind
    return look(heard(damaged), heard(standing(1, **changes)), heard(blank(2)))


@pytest.mark.parametrize("behind", [{}, {"head_op": 41, "views_failed": 3}])
def test_a_committed_batch_that_no_replica_can_read_leads_to_a_recovery(behind):
    view = after_damage(**behind)

    assert codes(view) == [(ReasonCode.UNDECIDED, None), (ReasonCode.REPLICA_BLANK, "r2")]
    assert view.reasons[0].text == "no replica can read op 40, which is committed"
    assert "fusee cluster recover" in view.reasons[0].remedy
    assert "replace" not in view.reasons[1].remedy


@pytest.mark.parametrize(
    "behind", [{"op": 40}, {"head_op": 41, "views_failed": 1}, {"op": 40, "damaged_ops": (40,)}]
)
def test_no_recovery_is_advised_while_the_replicas_may_still_elect_a_primary(behind):
    assert codes(after_damage(**behind))[0] == (ReasonCode.NO_PRIMARY, None)


@pytest.mark.parametrize(
    ("status", "echo_ms", "from_it_ms", "from_primary_ms", "code"),
    [
        (ReplicaCondition.NORMAL, 9_000, 4, 9_000, ReasonCode.REPLICA_CUT_OFF),
        (ReplicaCondition.NORMAL, 9_000, None, 4, ReasonCode.REPLICA_CUT_OFF),
        (ReplicaCondition.VIEW_CHANGE, 9_000, 9_000, 9_000, ReasonCode.REPLICA_CUT_OFF),
        (ReplicaCondition.SYNCING, 9_000, 4, 9_000, ReasonCode.REPLICA_CUT_OFF),
        (ReplicaCondition.SYNCING, 9_000, 9_000, 4, ReasonCode.REPLICA_NOT_NORMAL),
        (ReplicaCondition.STOPPED, 9_000, 9_000, 9_000, ReasonCode.REPLICA_NOT_NORMAL),
        (ReplicaCondition.NORMAL, 9_000, 4, 4, ReasonCode.REPLICA_IN_OTHER_VIEW),
        (ReplicaCondition.NORMAL, 100, None, None, ReasonCode.REPLICA_IN_OTHER_VIEW),
    ],
)
def test_a_replica_outside_the_view_is_cut_off_if_its_link_to_the_primary_is_silent(
    status, echo_ms, from_it_ms, from_primary_ms, code
):
    outsider = standing(0, view=12, status=status, peers=(PeerReport(1, heard_ms=from_primary_ms),))
    primary = standing(1, view=13, peers=(PeerReport(0, heard_ms=from_it_ms, echo_ms=echo_ms),))

    view = look(heard(outsider), heard(primary), heard(standing(2, view=13)))

    assert codes(view) == [(code, "r0")]


@pytest.mark.parametrize("is_connected", [False, True])
def test_a_group_without_a_primary_names_the_network_if_no_quorum_is_connected(is_connected):
    def backup(slot):
        return heard(standing(slot, peers=(PeerReport(0), PeerReport(3 - slot, is_connected))))

    first = look(dead(0), backup(1), backup(2)).reasons[0]

    assert first.code is ReasonCode.NO_PRIMARY
    assert ("repair the network" in first.remedy) is not is_connected


def test_a_group_says_that_its_elected_replica_waits_for_a_better_build():
    failed = DeployVerdict(DeployState.FAILED, "two", failures=3)

    view = look(heard(standing(0, is_leading=False, deploy_check=failed)), heard(standing(1)))

    assert (view.state, view.reasons[0].code) == (State.UNAVAILABLE, ReasonCode.NO_PRIMARY)
    assert "r0 has failed its deploy check for 3 runs" in view.reasons[0].text
    assert "accept-build" in view.reasons[0].remedy
