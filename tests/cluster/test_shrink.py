"""A group of five real processes becomes one of three, while it is under load."""

from __future__ import annotations

import pytest

from fusee.cli.cluster.handover import operator_name
from tests.support.apps.order_replica import STEPS
from tests.support.groups.order_group import order_group

pytestmark = [pytest.mark.real, pytest.mark.slow]
FIVE = ("a", "b", "c", "d", "e")


@pytest.fixture
def group(tmp_path):
    with order_group(tmp_path, FIVE) as found:
        yield found


def create(group, **environments):
    for name in FIVE:
        group.start(name, environments.get(name))
    group.until_blank(*FIVE)
    group.until(lambda: group.command("init").exit_code == 0)
    group.until(lambda: group.document("status")["primary"])
    group.until(lambda: all(one.get("role") in ("primary", "backup") for one in replicas_of(group)))


def replicas_of(group):
    return group.document("status")["replicas"]


def make_primary(group, name):
    def is_primary():
        group.command("failover", "--to", name, "--yes")
        return any(
            (one["name"], one.get("role")) == (name, "primary") for one in replicas_of(group)
        )

    group.until(is_primary)


def until_more_results(group):
    count = len(group.results())
    group.until(lambda: len(group.results()) >= count + 10)


def test_the_primary_and_another_replica_leave_without_a_lost_run(group):
    create(group)
    make_primary(group, "a")
    for name in "cde":
        group.tell(name, f"load {name}")
    until_more_results(group)

    shrunk = group.document("shrink", "--remove", "a, b")
    group.kill("a")
    group.kill("b")

    assert (shrunk["replicas"], shrunk["cut_off"]) == (["d", "e", "c"], [])
    until_more_results(group)
    group.until_healthy()
    history = group.document("history")
    assert "a" in [one["to"] for one in history]
    assert ("shrink", operator_name()) in [(one["reason"], one["by"]) for one in history]
    again = group.command("shrink", "--remove", "a", "--remove", "b")
    assert (again.exit_code, "nothing was changed" in again.stderr) == (0, True)

    # Two of three are a quorum, also with a replica that restarts in its new slot. Its
    # configuration still lists five.
    group.kill("d")
    group.start("d")
    group.until_healthy()
    make_primary(group, "d")
    group.kill("e")
    until_more_results(group)
    acked = [run_id for (run_id,) in group.printed("acked")]
    for run_id in set(acked) - set(group.results()):
        group.tell("d", f"result {run_id}")
    group.until(lambda: set(acked) <= set(group.results()))
    assert all(value == run_id + "+" * STEPS for run_id, value in group.results().items())
    calls = {tuple(call) for call in group.calls()}
    assert len(calls) == len({key for key, _ in calls}), "a key was used with two inputs"


def test_dead_replicas_are_removed_and_have_no_vote_when_they_return(group):
    create(group)
    group.kill("a")
    group.kill("d")
    group.tell("c", "load c")
    until_more_results(group)

    refused = group.command("shrink", "--remove", "a,b")
    shrunk = group.command("shrink", "--remove", "a,d")

    assert (refused.exit_code, shrunk.exit_code) == (5, 0)
    assert "d would stay, but does not answer" in refused.stderr
    group.until_healthy()
    group.start("a")
    group.start("d")
    group.until(lambda: "replaced or removed, stop its replica" in group.log("a"))
    group.until(lambda: len(group.document("status")["strays"]) == 2)
    until_more_results(group)
    group.kill("b")
    group.kill("e")
    group.until(lambda: group.document("status")["state"] == "unavailable")
