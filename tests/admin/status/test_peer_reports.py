"""Commands wait for slow replicas, and learn from the others which silent ones are dead."""

from __future__ import annotations

import asyncio
from contextlib import closing

import pytest
from click.testing import CliRunner
from msgspec.structs import replace

from fusee.admin.messages import AskInfo, Refusal
from fusee.admin.plans.add_learners import CannotJoin
from fusee.admin.plans.replace import check_old
from fusee.admin.status.candidates import loss_of
from fusee.admin.status.evaluate import evaluate_group
from fusee.admin.status.poll import BRIEF_S, MEMBER_S, poll_group
from fusee.admin.status.replies import Reply
from fusee.cli.main import cli
from fusee.cli.target.group import GroupTarget
from fusee.cli.target.replicas import ReplicaClient
from fusee.wire.admin_messages import OperationStarted, RequestRefusal
from tests.support.fakes.fake_replicas import staged
from tests.support.fakes.replica_statuses import blank, dead, heard, standing

HANG_S = 120


def with_peers(report, slots, **changes):
    peers = [replace(one, **changes) if one.slot in slots else one for one in report.peers]
    return replace(report, peers=tuple(peers))


PRIMARY = with_peers(standing(0, quorum_ms=666), (1, 2), echo_ms=40)
BACKUP = standing(1, silence_ms=1_000)


def delay(group, slot, delay_s, times=1_000):
    """Let a replica answer its next requests late."""
    say, delays = group.say, iter([delay_s] * times)

    async def say_late(asked_slot, question):
        await asyncio.sleep(next(delays, 0) if asked_slot == slot else 0)
        return say(asked_slot, question)

    group.say = say_late


def lose(group, slot):
    group.standings = [with_peers(one, [slot], heard_ms=9_000) for one in group.standings]


def answering(group, **options):
    asked = asyncio.run(poll_group(group.addresses, None, 2 * HANG_S, brief_s=0.01, **options))
    return sorted(one.report.slot for one in asked if isinstance(one, Reply))


def test_the_primary_speaks_for_the_backups_that_the_command_misses():
    with staged() as group:
        group.change([0], peers=PRIMARY.peers)
        group.kill(1, 2)

        result = CliRunner().invoke(cli, ["cluster", "status", "--seed", group.addresses[0]])

    assert result.exit_code == 3
    assert "degraded: r1 works with its peers, but does not answer here" in result.stdout
    assert "--timeout" in result.stdout
    assert "bring back" not in result.stdout.lower()


def test_backups_speak_for_the_primary_that_the_command_misses():
    view = evaluate_group([dead(0), heard(BACKUP), dead(2)])

    assert view.state == "degraded"
    assert view.reasons[0].text == "r0 works with its peers, but does not answer here"


@pytest.mark.parametrize(
    "asked",
    [
        [heard(with_peers(PRIMARY, (1, 2), echo_ms=700)), dead(1), dead(2)],
        [heard(with_peers(PRIMARY, (1, 2), is_connected=False)), dead(1), dead(2)],
        [heard(replace(PRIMARY, is_abdicated=True)), dead(1), dead(2)],
        [heard(PRIMARY), heard(standing(1, view=14)), dead(2)],
        [heard(PRIMARY), heard(blank(1)), heard(blank(2))],
        [dead(0), heard(with_peers(BACKUP, [0], heard_ms=1_100)), dead(2)],
        [heard(standing(1, size=5, view=15, silence_ms=1_000)), *map(dead, (0, 2, 3, 4))],
    ],
)
def test_old_or_contradicted_reports_make_no_quorum(asked):
    assert evaluate_group(asked).state == "unavailable"


def test_a_member_that_only_its_peers_see_is_neither_spare_nor_lost():
    view = evaluate_group([heard(PRIMARY), heard(BACKUP), dead(2)])

    assert not loss_of(view, "r1").keeps_quorum
    with pytest.raises(CannotJoin, match="is an active member"):
        check_old(view, view.named("r2"), blank(2), is_sure=False)


def test_a_poll_waits_for_a_member_that_its_peers_hear():
    with staged() as group:
        delay(group, 2, 0.3)

        assert answering(group) == [0, 1, 2]


def test_a_poll_waits_for_a_lost_member_that_the_command_needs():
    with staged() as group:
        lose(group, 2)
        delay(group, 2, 0.3)

        assert answering(group, needed=group.addresses[2:]) == [0, 1, 2]


def test_a_poll_ends_once_the_peers_have_lost_the_silent_member_too():
    with staged() as group:
        say = group.say

        def say_and_lose(slot, question):
            answer = say(slot, question)
            lose(group, 2)
            return answer

        group.say = say_and_lose
        delay(group, 2, HANG_S)

        assert answering(group) == [0, 1]


def test_a_search_for_the_primary_waits_for_no_further_backup():
    with staged() as group:
        delay(group, 2, HANG_S)

        assert answering(group, needs_backups=False) == [0, 1]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "delay_s"),
    [
        ("cluster check --can-lose r1", 1.2 * BRIEF_S),
        ("cluster check --can-lose r1 --timeout 60", MEMBER_S + 0.2),
        ("node drain --replica r1 --timeout 60", MEMBER_S + 0.2),
    ],
)
def test_a_command_waits_five_seconds_or_by_its_option(command, delay_s):
    with staged() as group:
        group.on_question = lambda slot, question: OperationStarted()
        delay(group, 0, delay_s, times=1)

        result = CliRunner().invoke(cli, [*command.split(), "--seed", group.addresses[0]])

    assert result.exit_code == 0, result.output


def test_a_request_about_runs_does_not_wait_for_a_dead_seed():
    with staged(silence_ms=2_000) as group:
        group.on_question = lambda slot, question: RequestRefusal("failed", f"r{slot}")
        delay(group, 0, HANG_S, times=1)
        target = GroupTarget(tuple(group.addresses[:2]), None, reply_s=2 * HANG_S)

        with closing(ReplicaClient(target, 2 * HANG_S)) as replicas:
            answer = replicas.ask(AskInfo(), changes=False)

    assert answer == Refusal("stopped", "r1")
