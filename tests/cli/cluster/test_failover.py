"""`fusee cluster failover` and `fusee node` distinguish done, refused and unknown outcomes."""

from __future__ import annotations

import json
import os

import pytest
from msgspec.structs import replace

from fusee.wire.admin_messages import (
    Drain,
    HandOver,
    InterruptedStep,
    LeaveView,
    OperationStarted,
    PeerReport,
    ReplicaCondition,
    RequestRefusal,
)
from tests.support.fakes.fake_replicas import staged
from tests.support.fakes.replica_statuses import GROUP


def run(fusee, group, *command, slot=1):
    return fusee(*command, "--seed", group.addresses[slot])


def begin_view(group, view, *, op=100):
    """Let the replicas that are up be in a later view, as they are after a handover."""
    leader = view % 3
    acked = tuple(
        PeerReport(slot, is_connected=True, durable_op=op) for slot in range(3) if slot != leader
    )
    group.change(
        range(3), view=view, log_view=view, is_leading=False, status=ReplicaCondition.NORMAL
    )
    group.change([leader], is_leading=True, peers=acked)


def handing_over(group, *, to_view=None, cut_off=()):
    """A primary that does what it is asked, or something else comes first."""

    def answer(slot, question):
        if isinstance(question, Drain):
            group.change([slot], is_drained=question.is_drained)
            return OperationStarted()
        assert isinstance(question, HandOver)
        assert (slot, question.group_id) == (0, GROUP)
        ahead = (question.to - question.view) % 3
        begin_view(group, to_view or question.view + ahead)
        return OperationStarted(cut_off)

    return answer


def test_a_planned_failover_is_done_when_a_quorum_has_everything(fusee):
    with staged() as group:
        group.on_question = handing_over(group)
        result = run(fusee, group, "cluster", "failover", "--to", "r2", "--yes")
    assert result.exit_code == 0
    assert result.stdout.startswith("done in ")
    assert result.stdout.endswith("primary r2, view 14, was r0\n")
    assert "r2 is the primary in view 14; a quorum has op 100" in result.stderr


def test_functions_that_were_cut_off_are_named_by_run_and_step(fusee):
    cut_off = (InterruptedStep("order-1/1", "charge"),)
    told = []
    for options in (["-o", "json"], ["--grace", "0.5"]):
        with staged() as group:
            group.on_question = handing_over(group, cut_off=cut_off)
            told.append(run(fusee, group, "cluster", "failover", "--yes", *options))
            graces = [one.grace_ms for _, one in group.asked if isinstance(one, HandOver)]
    assert json.loads(told[0].stdout)["cut_off"] == [{"run": "order-1/1", "step": "charge"}]
    assert "step 'charge' of run order-1/1 was interrupted and will run again\n" in told[1].stderr
    assert graces == [500]


def test_the_replica_that_is_least_behind_is_the_default(fusee):
    with staged() as group:
        lags = (PeerReport(1, durable_op=90, lag_ops=10), PeerReport(2, durable_op=100))
        group.change([0], peers=lags)
        group.on_question = handing_over(group)
        result = run(fusee, group, "cluster", "failover", "--yes", "-o", "json")
    assert result.exit_code == 0
    assert json.loads(result.stdout)["primary"] == "r2"


def test_a_new_primary_without_a_quorum_for_the_old_log_is_not_done(fusee):
    with staged() as group:

        def answer(slot, question):
            begin_view(group, 14, op=99)
            return OperationStarted()

        group.on_question = answer
        result = run(fusee, group, "cluster", "failover", "--yes", "--timeout", "0.1")
    assert (result.exit_code, result.stdout) == (6, "")
    assert "follow: fusee cluster failover --follow 12" in result.stderr


def test_who_wanted_another_one_is_told_who_leads(fusee):
    with staged() as group:
        group.on_question = handing_over(group, to_view=13)
        result = run(fusee, group, "cluster", "failover", "--to", "r2", "--yes")
        followed = run(fusee, group, "cluster", "failover", "--follow", "12")
    assert result.exit_code == 1
    assert "r1 is the primary, not r2: another failover came first" in result.stderr
    assert followed.exit_code == 0
    assert "primary r1, view 13" in followed.stdout


def test_a_refusal_names_every_candidate_with_its_reason(fusee):
    with staged() as group:
        group.change([1], is_repairing=True)
        result = run(fusee, group, "cluster", "failover", "--to", "r1", "--yes")
        asked = [question for _, question in group.asked if isinstance(question, HandOver)]
    assert (result.exit_code, result.stdout, asked) == (5, "", [])
    assert "refused: r1 cannot become primary\n" in result.stderr
    assert "r1  it is repairing its log  (not eligible)\n" in result.stderr
    assert "r2  normal, 0 ops behind, version 1.0.3  (eligible)\n" in result.stderr
    assert result.stderr.endswith("Try: fusee cluster failover --to r2\n")


def test_a_primary_that_refuses_has_changed_nothing(fusee):
    with staged() as group:
        group.on_question = lambda slot, question: RequestRefusal(
            "other_view", "r0 is in view 13 by now"
        )
        result = run(fusee, group, "cluster", "failover", "--yes")
    assert result.exit_code == 5
    assert "refused: r0 is in view 13 by now" in result.stderr


@pytest.mark.parametrize(
    ("options", "code", "text"),
    [
        (["--to", "r0", "--yes"], 5, "r0 is already the primary"),
        (["--to", "r9", "--yes"], 9, "no replica 'r9'"),
        (["--to", "r1"], 2, "add --yes"),
        (["--to", "r1", "--unplanned"], 2, "exclude each other"),
        (["--unplanned"], 5, "r0 is the primary and answers: leave out --unplanned"),
    ],
)
def test_what_it_does_not_do_is_said_before_anybody_is_asked(fusee, options, code, text):
    with staged() as group:
        result = run(fusee, group, "cluster", "failover", *options)
        assert not any(isinstance(question, HandOver | LeaveView) for _, question in group.asked)
    assert result.exit_code == code
    assert text in result.stderr


def test_unplanned_has_the_others_suspect_a_silent_primary(fusee):
    with staged() as group:
        suspecting = set()

        def answer(slot, question):
            assert question == LeaveView(GROUP, 12, question.by)
            assert "@" in question.by
            suspecting.add(slot)
            if len(suspecting) == 2:
                begin_view(group, 13)
            return OperationStarted()

        group.on_question = answer
        group.kill(0)
        result = run(fusee, group, "cluster", "failover", "--unplanned")
    assert result.exit_code == 0
    assert "primary r1, view 13" in result.stdout


def test_unplanned_never_goes_without_a_quorum(fusee):
    with staged() as group:
        group.kill(0, 1)
        result = run(fusee, group, "cluster", "failover", "--unplanned", slot=2)
    assert result.exit_code == 5
    assert "no quorum (1 of 3 answers, 2 needed)" in result.stderr
    assert "bring replicas back" in result.stderr


@pytest.mark.real
@pytest.mark.parametrize(
    ("typed", "code", "text"),
    [
        ("orders", 0, "r1 is the primary in view 13"),
        ("payments", 5, "that is not the cluster's name"),
    ],
)
def test_at_a_terminal_the_cluster_s_name_is_asked_for(start_fusee, typed, code, text):
    with staged() as group:
        group.on_question = handing_over(group)
        keyboard, terminal = os.openpty()
        process = start_fusee("cluster", "failover", "--seed", group.addresses[1], stdin=terminal)
        os.close(terminal)
        os.write(keyboard, f"{typed}\n".encode())
        _, told = process.communicate(timeout=300)
        os.close(keyboard)
    assert process.returncode == code, told
    assert "Move the primary role of orders from r0 (view 12) to r1?" in told
    assert "r2  normal, 0 ops behind, version 1.0.3  (eligible)" in told
    assert text in told


# ---------------------------------------------------------------- one replica


def test_drain_hands_over_only_if_the_replica_leads(fusee):
    with staged() as group:
        group.on_question = handing_over(group)
        backup = run(fusee, group, "node", "drain", "--replica", "r2")
        assert not any(isinstance(question, HandOver) for _, question in group.asked)
    with staged() as group:
        group.on_question = handing_over(group)
        primary = run(fusee, group, "node", "drain", "--replica", "r0")
    assert backup.exit_code == 0
    assert backup.stdout == "r2 may be stopped: 2 of 3 would remain (r0, r1); 2 are needed\n"
    assert primary.exit_code == 0
    assert primary.stdout.startswith("r1 is now the primary, view 13\nr0 may be stopped")


@pytest.mark.parametrize("are_at_once", [False, True])
def test_of_two_that_are_drained_only_one_may_be_stopped(fusee, are_at_once):
    with staged() as group:
        drain = handing_over(group)

        def answer(slot, question):
            if slot == 1:
                group.change([2], is_drained=True)
            return drain(slot, question)

        group.on_question = answer if are_at_once else drain
        group.change([2], is_drained=not are_at_once)
        second = run(fusee, group, "node", "drain", "--replica", "r1")
        assert second.exit_code == 5
        assert "1 of 3 would remain (r0; r2 is drained), and 2 are needed" in second.stderr
        assert not group.standings[1].is_drained
        check = run(fusee, group, "cluster", "check", "--can-lose", "r1")
        assert check.exit_code == 1


def test_what_is_drained_is_no_candidate_until_that_is_undone(fusee):
    with staged() as group:
        group.on_question = handing_over(group)
        run(fusee, group, "node", "drain", "--replica", "r2")
        refused = run(fusee, group, "cluster", "failover", "--to", "r2", "--yes")
        undone = run(fusee, group, "node", "drain", "--replica", "r2", "--undo")
        moved = run(fusee, group, "cluster", "failover", "--to", "r2", "--yes")
    assert refused.exit_code == 5
    assert "r2  it is drained, about to be stopped  (not eligible)" in refused.stderr
    assert undone.stdout == "r2 may become primary again\n"
    assert moved.exit_code == 0


def test_a_drain_that_is_refused_has_changed_nothing(fusee):
    with staged() as group:
        drain = handing_over(group)

        def answer(slot, question):
            refusal = RequestRefusal("other_view", "r0 is in view 13 by now")
            return refusal if isinstance(question, HandOver) else drain(slot, question)

        group.on_question = answer
        result = run(fusee, group, "node", "drain", "--replica", "r0")
        assert result.exit_code == 5
        assert not group.standings[0].is_drained


def test_who_got_the_lead_just_before_it_was_drained_hands_it_over(fusee):
    with staged(view=11) as group:
        drain = handing_over(group)

        def answer(slot, question):
            if isinstance(question, Drain):
                begin_view(group, 12)
            return drain(slot, question)

        group.on_question = answer
        result = run(fusee, group, "node", "drain", "--replica", "r0")
    assert result.stdout.startswith("r1 is now the primary, view 13\nr0 may be stopped")


@pytest.mark.parametrize("follows_late", [False, True])
def test_who_has_handed_over_may_be_stopped_only_once_the_others_follow(fusee, follows_late):
    with staged() as group:
        drain, say = handing_over(group), group.say
        late = []

        def answer(slot, question):
            begun = drain(slot, question)
            if isinstance(question, HandOver):
                late.extend(range(3 if follows_late else 10_000))
            return begun

        def lagging(slot, question):
            if slot == 2 and late:
                late.pop()
                return replace(group.standings[2], status=ReplicaCondition.VIEW_CHANGE)
            return say(slot, question)

        group.on_question, group.say = answer, lagging
        timeout = "60" if follows_late else "0.01"
        result = run(fusee, group, "node", "drain", "--replica", "r0", "--timeout", timeout)
    assert result.exit_code == (0 if follows_late else 1)
    assert ("do not stop r0: without it 1 of 3" in result.stderr) != follows_late
    assert (group.standings[0].is_drained, not late) == (follows_late, follows_late)


def test_a_view_change_that_is_under_way_can_be_followed_as_it_is_said(fusee):
    with staged(
        view=13, log_view=12, status=ReplicaCondition.VIEW_CHANGE, is_leading=False
    ) as group:
        result = run(fusee, group, "cluster", "failover", "--unplanned", "--timeout", "0.01")
    assert result.exit_code == 6
    assert result.stderr.endswith("fusee cluster failover --follow 12\n")


def test_drain_is_refused_where_the_group_would_stop(fusee):
    with staged() as group:
        group.kill(2)
        result = run(fusee, group, "node", "drain", "--replica", "r0")
    assert result.exit_code == 5
    assert "and 2 are needed. Nothing was changed" in result.stderr


def test_node_status_is_of_one_replica(fusee):
    with staged() as group:
        sound = run(fusee, group, "node", "status", "--replica", "r1", "-o", "json")
        group.change([1], status=ReplicaCondition.VIEW_CHANGE)
        other = run(fusee, group, "node", "status", "--replica", "r1")
        nobody = run(fusee, group, "node", "status")
    assert (sound.exit_code, json.loads(sound.stdout)["role"]) == (0, "backup")
    assert other.exit_code == 4
    assert "view_change" in other.stdout
    assert nobody.exit_code == 2
    assert "name the replica" in nobody.stderr
