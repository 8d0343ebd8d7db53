"""`fusee cluster set-address` records an address only if the member itself is there."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from fusee.wire.admin_messages import (
    GetStatus,
    OperationStarted,
    Redirect,
    RequestRefusal,
    SetAddresses,
)
from tests.support.fakes.fake_replicas import staged
from tests.support.fakes.replica_statuses import blank


@pytest.fixture
def group():
    with staged() as found:
        for slot, address in enumerate(found.addresses):
            found.change([slot], configured_address=address, start_id=b"first")
        yield found


@pytest.fixture
def elsewhere(group):
    """Another address, at which the member r2 answers unless a test changes that."""
    with staged(1) as found:
        found.standings[0] = replace(group.standings[2], configured_address=found.addresses[0])
        yield found


def set_address(fusee, group, *arguments):
    return fusee("cluster", "set-address", *arguments, "--seed", group.addresses[0])


def changes(*groups):
    return [asked for one in groups for _, asked in one.asked if not isinstance(asked, GetStatus)]


@pytest.mark.parametrize(
    ("arguments", "code", "text"),
    [
        (["r1"], 2, "write REPLICA=ADDRESS"),
        ([","], 2, "write REPLICA=ADDRESS"),
        (["r1=7001"], 2, "a port without a host"),
        (["r1=127.0.0.1:1", "r1=127.0.0.1:2"], 2, "r1 is given two addresses"),
    ],
)
def test_arguments_that_name_no_address_are_explained(fusee, group, arguments, code, text):
    result = set_address(fusee, group, *arguments)

    assert (result.exit_code, text in result.stderr) == (code, True)


@pytest.mark.parametrize(
    ("name", "there", "code", "text"),
    [
        ("x", {}, 9, "has no replica 'x'"),
        ("r1", {}, 5, "leads to r2, and not to the member r1"),
        ("r2", {"group_id": b"another group..."}, 5, "belongs to group 616e6f74"),
        ("r2", {"incarnation": b"another disk...."}, 5, "a directory that is no member"),
        ("r2", {"start_id": b"second"}, 5, "r2 runs twice"),
        ("r2", {"configured_address": "127.0.0.1:1"}, 5, "is configured with 127.0.0.1:1"),
        ("r2", {"configured_address": ""}, 5, "upgrade Fusee on it"),
    ],
)
def test_only_the_member_itself_gets_an_address(fusee, group, elsewhere, name, there, code, text):
    elsewhere.change([0], **there)

    result = set_address(fusee, group, f"{name}={elsewhere.addresses[0]}")

    assert (result.exit_code, text in result.stderr) == (code, True)
    assert changes(group, elsewhere) == []


def test_an_empty_directory_needs_a_replacement(fusee, group, elsewhere):
    elsewhere.standings[0] = blank(2)

    result = set_address(fusee, group, f"r2={elsewhere.addresses[0]}")

    assert (result.exit_code, "fusee cluster replace r2" in result.stderr) == (5, True)


def test_nothing_is_recorded_that_a_member_could_not_start_with(fusee, group, elsewhere):
    group.on_question = lambda slot, question: RequestRefusal("bad_table", "no certificates")
    elsewhere.on_question = lambda slot, question: OperationStarted()

    result = set_address(fusee, group, f"r2={elsewhere.addresses[0]}")

    assert (result.exit_code, "no certificates" in result.stderr) == (5, True)
    assert {type(asked) for asked in changes(group)} & {Redirect, SetAddresses} == {Redirect}


def test_another_name_for_a_working_address_is_no_problem(fusee, group, elsewhere):
    seeds = f"{elsewhere.addresses[0]},{group.addresses[0]}"

    result = fusee("cluster", "status", "--seed", seeds)

    assert "set-address" not in result.output
