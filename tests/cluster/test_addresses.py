"""Real replicas get new addresses and keep their directories. A copy or a stranger gets none."""

from __future__ import annotations

import asyncio
import shutil
import socket
from contextlib import ExitStack

import pytest

from fusee.admin.status.poll import ask
from fusee.base.addresses import split_address
from fusee.wire.admin_messages import GetStatus
from tests.support.apps.order_replica import STEPS
from tests.support.groups.clusters import NAMES, free_addresses
from tests.support.groups.order_group import order_group

pytestmark = [pytest.mark.real, pytest.mark.slow]


@pytest.fixture
def group(tmp_path):
    with order_group(tmp_path) as found:
        yield found


@pytest.fixture
def take_away():
    """Occupy an address with a socket that never answers, so that no replica can listen there."""
    with ExitStack() as sockets:
        yield lambda address: sockets.enter_context(socket.create_server(split_address(address)))


def create(group, **environments):
    for name in group.addresses:
        group.start(name, environments.get(name))
    group.until_blank(*group.addresses)
    group.until(lambda: group.command("init").exit_code == 0)
    group.until_healthy()


def renumber(group, *names):
    """Give replicas new addresses in the configuration, and return the command's arguments."""
    group.addresses |= free_addresses(names)
    group.seeds = ",".join(group.addresses.values())
    return [f"{name}={group.addresses[name]}" for name in names]


def until_more_results(group):
    count = len(group.results())
    group.until(lambda: len(group.results()) >= count + 10)


def recorded(group):
    return {one["name"]: one["address"] for one in group.document("status")["replicas"]}


def test_a_group_whose_hosts_are_all_renumbered_resumes_with_every_run(group, take_away):
    create(group)
    group.tell("a", "load a")
    until_more_results(group)
    for name in NAMES:
        group.kill(name)
        take_away(group.addresses[name])
    pairs = renumber(group, *NAMES)
    for name in NAMES:
        group.start(name)
    advice = f"fusee cluster set-address {' '.join(pairs)}"
    group.until(lambda: advice in group.command("check").output)

    done = group.command("set-address", *pairs)

    assert done.exit_code == 0, done.output
    assert recorded(group) == group.addresses
    again = group.command("set-address", ",".join(pairs))
    assert (again.exit_code, "nothing was changed" in again.stderr) == (0, True)
    for name in NAMES:
        group.kill(name)
    for name in NAMES:
        group.start(name)
    group.until_healthy()
    acked = [run_id for (run_id,) in group.printed("acked")]
    for run_id in acked:
        group.tell("b", f"result {run_id}")
    group.until(lambda: set(acked) <= set(group.results()))
    assert all(value == run_id + "+" * STEPS for run_id, value in group.results().items())


def test_one_replica_moves_under_load_and_its_old_directory_is_barred(group, tmp_path):
    create(group)
    group.tell("c", "load c")
    until_more_results(group)
    old = dict(group.addresses)
    group.kill("a")
    copy(tmp_path / "a", tmp_path / "left-behind")
    pairs = renumber(group, "a")
    group.start("a")  # Its old port is still free, so it listens at both.

    group.until(lambda: group.command("set-address", *pairs).exit_code == 0)

    assert recorded(group) == group.addresses
    group.kill("a")
    group.start("a")
    group.kill("b")
    until_more_results(group)

    start_copy(group, "left-behind", "a", old)
    group.until(lambda: "is a copy of another directory" in group.log("left-behind"))
    until_more_results(group)


def copy(directory, to):
    shutil.copytree(directory, to, ignore=shutil.ignore_patterns("*.sock"))


def start_copy(group, directory, name, addresses):
    table = ",".join(f"{one}={address}" for one, address in addresses.items())
    arguments = [str(group.directory / directory), name, table]
    group.start_python(directory, ["-m", "tests.support.apps.order_replica", *arguments])


def test_a_copy_beside_its_original_gets_no_address_and_no_vote(group, tmp_path):
    create(group)
    group.kill("a")
    copy(tmp_path / "a", tmp_path / "copy")
    group.start("a")
    group.until_healthy()
    elsewhere = free_addresses(["a"])
    start_copy(group, "copy", "a", group.addresses | elsewhere)
    group.until(lambda: "cannot listen at" in group.log("copy"))

    def refusal():
        refused = group.command("set-address", f"a={elsewhere['a']}")
        assert refused.exit_code == 5
        return refused.stderr

    group.until(lambda: "a runs twice" in refusal())

    group.until_healthy()
    assert recorded(group) == group.addresses
    status = asyncio.run(ask(elsewhere["a"], GetStatus(), timeout_s=60))
    assert [peer.heard_ms for peer in status.peers] == [None, None]
