"""A request about runs goes only to a replica that can pass it to a primary (AD-28)."""

from __future__ import annotations

from contextlib import closing

import pytest

from fusee.admin.messages import AskCount, AskInfo, CountReply, encode_message
from fusee.cli.exit_codes import CommandFailed
from fusee.cli.target.group import GroupTarget
from fusee.cli.target.replicas import ReplicaClient
from fusee.engine.reports.list_types import RunCount
from fusee.wire.admin_messages import GetStatus, PeerReport, RunsAnswer
from tests.support.fakes.fake_replicas import staged

PRIMARY, SEED = 0, 1
SILENT = tuple(PeerReport(slot, is_connected=True, heard_ms=9_000) for slot in range(3))


@pytest.fixture
def group():
    """Each replica answers a request with its slot, as the count."""
    with staged(silence_ms=2_000) as staging:
        staging.on_question = lambda slot, _: RunsAnswer(encode_message(CountReply(RunCount(slot))))
        yield staging


def client_of(group, *slots, timeout_s=300.0):
    seeds = tuple(group.addresses[slot] for slot in slots)
    return closing(ReplicaClient(GroupTarget(seeds, None, reply_s=300), timeout_s))


def server_of(client):
    return client.ask(AskCount(""), changes=True).count.total


@pytest.mark.parametrize(
    "changes",
    [
        {"status": "learner"},
        {"status": "barred"},
        {"status": "stopped"},
        {"status": "view_change"},
        {"status": "syncing"},
        {"status": "recovering"},
        {"peers": SILENT},
        {"peers": SILENT, "view": 13, "is_leading": True},
        {"view": 13, "is_abdicated": True},
        {"is_blocked": True},
        {"key_problem": "lacks the key"},
        {"missing_code": ("order",)},
    ],
    ids=str,
)
def test_a_replica_that_cannot_serve_only_names_the_others(group, changes):
    group.change([SEED], **changes)

    with client_of(group, SEED) as client:
        assert server_of(client) in (0, 2)


def test_a_blank_replica_leads_to_those_of_its_configuration(group):
    group.change([SEED], status="blank", members=(), group_id=b"", named=tuple(group.addresses))
    with client_of(group, SEED) as client:
        assert server_of(client) != SEED


def test_an_outdated_address_does_not_lead_a_request_to_another_group(group):
    group.change([SEED], status="learner")
    group.change([PRIMARY, 2], group_id=bytes(16))
    with client_of(group, SEED) as client, pytest.raises(CommandFailed, match="another group"):
        server_of(client)


def test_a_request_waits_for_an_election(group):
    group.change(range(3), status="view_change")
    say = group.say

    def elect(slot, question):
        if len(group.asked) == 3:
            group.change([2], status="normal", view=14, is_leading=True)
        return say(slot, question)

    group.say = elect
    with client_of(group, SEED) as client:
        assert server_of(client) == 2


def test_without_a_primary_no_change_is_sent_but_an_engine_still_describes_itself(group):
    group.change(range(3), status="view_change")
    with client_of(group, SEED) as client, pytest.MonkeyPatch.context() as patch:
        patch.setattr("fusee.cli.target.replicas.PRIMARY_WAIT_S", 0.01)
        with pytest.raises(CommandFailed, match="no primary has answered") as failure:
            server_of(client)

        assert failure.value.exit_code == 4
        assert all(isinstance(question, GetStatus) for _, question in group.asked)
        assert isinstance(client.ask(AskInfo(), changes=False, needs_primary=False), CountReply)


@pytest.mark.parametrize("is_killed", [True, False])
def test_a_kept_connection_is_left_when_its_replica_can_no_longer_serve(group, is_killed):
    with client_of(group, SEED, PRIMARY) as client:
        first = server_of(client)
        if is_killed:
            group.kill(first)
        else:
            group.change([first], status="view_change")

        assert server_of(client) != first
