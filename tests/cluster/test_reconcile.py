"""`fusee cluster reconcile` changes a group of real processes under load, and loses no run."""

from __future__ import annotations

import asyncio
import json
import shutil
from functools import partial

import pytest

from fusee.admin.plans.add_learners import make_learner
from fusee.admin.status.poll import ask
from fusee.cli.target.group import GroupTarget
from fusee.wire.admin_messages import GetStatus
from tests.support.apps.order_replica import STEPS
from tests.support.groups.order_group import HANG_S, order_group
from tests.support.release import PREVIOUS_RELEASE, release_environment, unpack_release

pytestmark = [pytest.mark.real, pytest.mark.slow]


def reconcile(group, names):
    pairs = [f"{name}={group.addresses[name]}" for name in names]
    return group.command("reconcile", *pairs, "--timeout", str(HANG_S), "-o", "json")


def changes_for(group, names):
    result = reconcile(group, names)
    assert result.exit_code == 0, result.output
    return [(one["action"], *one["replicas"]) for one in json.loads(result.stdout)["changes"]]


def lose_directory(group, name, environment):
    group.kill(name)
    shutil.rmtree(group.directory / name)
    group.start(name, environment)


def leave_a_learner(group, name, slot):
    """Do what a command has done if it is killed while it adds two replicas."""
    view = GroupTarget((group.addresses["a"],), None).poll()
    asker = partial(ask, group.addresses[name], timeout_s=HANG_S)
    asyncio.run(make_learner(view, slot, asyncio.run(asker(GetStatus())), asker))


@pytest.mark.parametrize("release", [None, PREVIOUS_RELEASE])
def test_a_group_follows_its_list_until_most_directories_are_lost(tmp_path, release):
    environment = release and release_environment(unpack_release(tmp_path / "release", release))
    with order_group(tmp_path, "abcde") as group:
        later = {name: group.addresses.pop(name) for name in "de"}
        group.seeds = ",".join(group.addresses.values())
        for name in "abc":
            group.start(name, environment)
        assert "this command creates none" in reconcile(group, "abc").stderr
        group.until(lambda: group.command("init").exit_code == 0)
        group.tell("c", "load c")
        group.until(group.results)

        group.addresses |= later
        for name in "de":
            group.start(name, environment)
        group.until_blank("e")
        leave_a_learner(group, "e", 4)
        lose_directory(group, "b", environment)
        changes = sorted(changes_for(group, "abcde"))
        assert changes == [("grow", "e", "d"), ("replace", "b")]
        assert changes_for(group, "abcde") == []

        lose_directory(group, "a", environment)
        assert changes_for(group, "abc") == [("replace", "a"), ("shrink", "d", "e")]
        assert "directory of a former member" in reconcile(group, "abcde").stderr

        group.kill("c")
        acked = {run_id for (run_id,) in group.printed("acked")}
        for run_id in acked - set(group.results()):
            group.tell("a", f"result {run_id}")
        group.until(lambda: acked <= set(group.results()))
        assert all(value == run_id + "+" * STEPS for run_id, value in group.results().items())

        for name in "ab":
            lose_directory(group, name, environment)
        group.start("c", environment)
        refused = reconcile(group, "abc")
        assert (refused.exit_code, "may lack acknowledged data" in refused.stderr) == (5, True)
