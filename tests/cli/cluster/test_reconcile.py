"""The list and the exit codes of `fusee cluster reconcile`."""

from __future__ import annotations

import json

import pytest

from fusee.wire.admin_messages import GetStatus
from tests.support.fakes.fake_replicas import staged
from tests.support.fakes.replica_statuses import blank


def pairs(group):
    return ",".join(f"r{slot}={address}" for slot, address in enumerate(group.addresses))


@pytest.mark.parametrize(
    ("wanted", "text"),
    [
        ((), "give REPLICA=ADDRESS for each"),
        (("",), "write REPLICA=ADDRESS"),
        (("a=127.0.0.1:1", "b=127.0.0.1:2"), "one, three or five replicas, not 2"),
        (("a=127.0.0.1:1,b=127.0.0.1:2,c=127.0.0.1:1",), "the same address"),
    ],
)
def test_a_list_that_is_no_group_is_a_usage_error(fusee, wanted, text):
    result = fusee("cluster", "reconcile", *wanted)

    assert (result.exit_code, text in result.stderr) == (2, True)


def test_the_configuration_supplies_the_list(fusee):
    with staged() as group:
        result = fusee("cluster", "reconcile", "-o", "json", FUSEE_CLUSTER_REPLICAS=pairs(group))

    document = json.loads(result.stdout)
    assert (document["changes"], document["replicas"]) == ([], ["r0", "r1", "r2"])


@pytest.mark.parametrize(
    ("down", "empty", "code"),
    [((2,), (), 3), ((1,), (2,), 4), ((), (1, 2), 5), ((), (0, 1, 2), 5), ((0, 1, 2), (), 7)],
)
def test_an_outage_changes_nothing(fusee, down, empty, code):
    with staged() as group:
        group.change([0], peers=())
        group.kill(*down)
        for slot in empty:
            group.standings[slot] = blank(slot)

        result = fusee("cluster", "reconcile", pairs(group), "--timeout", 0.01)

    assert result.exit_code == code
    assert all(isinstance(question, GetStatus) for _, question in group.asked)
