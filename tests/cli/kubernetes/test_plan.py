"""A rollout keeps the quorum, stops at a bad release, and never creates a second group."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from fusee.admin.status.evaluate import evaluate_group
from fusee.base.deploy_verdict import DeployState, DeployVerdict
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.worker_report import WorkerInfo
from fusee.cli.kubernetes.plan import next_step, workers_step
from fusee.cli.kubernetes.state import Pod, State
from tests.support.fakes.replica_statuses import blank, dead, heard, standing, table

ROWS = tuple(replace(one, name=f"shop-{one.slot}") for one in table(5))
SILENT = {"down", "crashing", "pending", "gone"}


def step(pods, *, members=3, size=3, level=NEWEST_LEVEL, **changes):
    """Return the next action and its ordinals. `pods` describes each pod; the first one leads."""
    found, asked, answering, empty = [], [], set(), set()
    for row, text in zip(ROWS, pods.split(","), strict=False):
        words = set(text.split())
        is_ready = not words & {*SILENT, "empty", "unready", "stopping"}
        pod = Pod(
            name=row.name,
            is_current="new" in words,
            is_scheduled="pending" not in words,
            is_ready=is_ready,
            is_settled=is_ready and "fresh" not in words,
            is_stopping="stopping" in words,
            keeps_crashing="crashing" in words,
        )
        found += [] if "gone" in words else [pod]
        if words & {*SILENT, "unreachable"}:
            asked.append(dead(row.slot))
            continue
        answering.add(row.name)
        if "empty" in words:
            empty.add(row.name)
            said = blank(0, address=row.address)
        else:
            verdict = DeployVerdict(next((one for one in DeployState if one in words), "passed"))
            said = standing(row.slot, size=members, view=15, members=ROWS[:members])
            said = replace(
                said, deploy_check=verdict, format_level=level, is_drained="drained" in words
            )
            is_leading = said.is_leading and "deposed" not in words
            said = replace(said, is_leading=is_leading, is_repairing="repairing" in words)
        asked.append(heard(replace(said, name=row.name)))
    state = State(
        name="shop",
        size=size,
        scale=len(asked),
        pods=tuple(found),
        view=evaluate_group(asked),
        answering=frozenset(answering),
        empty=frozenset(empty),
    )
    chosen = next_step(replace(state, **changes))
    return chosen and f"{chosen.action} {''.join(name[-1] for name in chosen.replicas)}".strip()


@pytest.mark.parametrize(
    ("pods", "expected"),
    [
        ("new down", "scale 012"),
        ("new empty, new empty, new down", "wait"),
        ("new empty, new empty, new empty", "init 012"),
        ("new, new, new", "record"),
        ("new crashing, new down, new down", "stop"),
        ("old crashing, old crashing, old crashing", "restart 0"),
        ("new empty, old empty, old empty", "restart 1"),
        ("old empty, old empty, old empty, old pending, old pending", "scale 012"),
    ],
)
def test_the_first_install_creates_the_group_even_after_a_false_start(pods, expected):
    assert step(pods, has_had_group=False) == expected


@pytest.mark.parametrize(
    ("pods", "expected"),
    [
        ("new, new, new empty", "reconcile 012"),
        ("old, old, new empty", "reconcile 012"),
        ("new, new down, new empty", "wait"),
        ("new deposed, new, new empty", "wait"),
        ("new, new empty, new empty", "stop"),
        ("new empty, new empty, new empty", "stop"),
    ],
)
def test_a_lost_volume_is_replaced_only_by_a_quorum(pods, expected):
    assert step(pods) == expected


@pytest.mark.parametrize(
    ("pods", "expected"),
    [
        ("old, old, old", "restart 1"),
        ("old, old stopping, old", "wait"),
        ("old, gone, old", "wait"),
        ("old, new fresh, old", "wait"),
        ("old, new checking, old", "wait"),
        ("old, new unready, old unready", "wait"),
        ("old, new, old", "restart 2"),
        ("old, new accepted, old", "restart 2"),
        ("old, new, new", "restart 0"),
        ("new fresh, new, new", None),
        ("old, old, new pending", "wait"),
        ("old, old, old unreachable", "wait"),
        ("old unreachable, old unreachable, old unreachable", "wait"),
    ],
)
def test_an_upgrade_takes_one_spare_replica_at_a_time_and_the_primary_last(pods, expected):
    assert step(pods) == expected


@pytest.mark.parametrize("bad", ["failed unready", "failed", "crashing"])
@pytest.mark.parametrize("other", ["old", "old down"])
def test_a_bad_release_reaches_no_second_pod_even_if_its_first_is_ready(bad, other):
    assert step(f"old, new {bad}, {other}") == "stop"


@pytest.mark.parametrize("bad", ["failed unready", "failed", "crashing", "pending", "unready"])
@pytest.mark.parametrize("others", ["new, new", "old, old"], ids=["rollback", "fix"])
def test_the_failed_pod_is_replaced_first(bad, others):
    assert step(f"{others}, old {bad}") == "restart 2"


@pytest.mark.parametrize(
    ("pods", "expected"),
    [
        ("new, new pending, old failed unready", "wait"),
        ("new, new stopping, old failed unready", "wait"),
        ("new unready, new pending, old crashing", "restart 2"),
        ("old unready, new pending, old crashing", "restart 2"),
        ("new, new, new, new pending, old failed unready", "restart 4"),
    ],
)
def test_a_rollback_waits_only_for_a_pod_that_the_quorum_needs(pods, expected):
    size = pods.count(",") + 1

    assert step(pods, members=size, size=size) == expected


@pytest.mark.parametrize(
    ("pods", "size", "expected"),
    [
        ("old, old, old", 5, "restart 1"),
        ("new, new, new", 5, "scale 01234"),
        ("new, new, new, new empty, new pending", 5, "wait"),
        ("new, new, new, new empty, new empty", 5, "reconcile 01234"),
        ("old, old, old, old empty, old pending", 3, "scale 012"),
    ],
)
def test_a_group_grows_with_a_release_that_works_and_can_turn_back(pods, size, expected):
    assert step(pods, size=size) == expected


@pytest.mark.parametrize(
    ("pods", "changes", "expected"),
    [
        ("old, old, old, old, old", {}, "scale 0123"),
        ("old, old, old repairing, old, old", {}, "wait"),
        ("old, old, old drained, old, old", {}, "wait"),
        ("old, old, old unreachable, old, old", {}, "wait"),
        ("old, old, old, old, old stopping", {"scale": 4}, "wait"),
        ("old, old, old, old, gone", {"scale": 4}, "scale 012"),
        ("old, old, old, gone, gone", {"scale": 3}, "reconcile 012"),
        ("new, new, new down, gone, gone", {"scale": 3, "size": 5}, "scale 01234"),
    ],
)
def test_a_group_shrinks_only_while_the_three_that_stay_work(pods, changes, expected):
    assert step(pods, members=5, **changes) == expected


@pytest.mark.parametrize(
    ("pods", "members", "size", "expected"),
    [
        ("old, old, old", 3, 3, "delete 34"),
        ("new, new, new", 3, 5, "delete 34"),
        ("new, new, new, new crashing, new crashing", 3, 5, "scale 012"),
        ("old, old, old", 5, 3, "reconcile 012"),
        ("new, new, new, new, new", 5, 5, None),
        ("new deposed, new down, new down", 3, 3, "wait"),
    ],
)
def test_any_controller_deletes_claims_once_their_replicas_are_removed(
    pods, members, size, expected
):
    assert step(pods, members=members, size=size, leaving=("shop-3", "shop-4")) == expected


def test_a_failed_worker_stops_its_own_release_but_not_the_rollback():
    failed = WorkerInfo("w", "", "", [], {}, False, 0, DeployVerdict(DeployState.FAILED, "shop:2"))

    assert workers_step([], [failed], "shop:2", []).action == "stop"
    assert workers_step([], [failed], "shop:1", []) is None


@pytest.mark.parametrize(
    ("builds", "default_build", "stops"),
    [
        ({"mail": "app:2"}, "app:1", True),
        ({"mail": "app:1"}, "app:2", False),
        ({"mail": "app:1", "pdf": "app:2"}, "app:1", False),
        ({}, "app:2", False),
    ],
)
def test_a_failed_worker_counts_only_for_the_build_of_its_own_fleet(builds, default_build, stops):
    failed = WorkerInfo("w", "", "", [], {}, False, 0, DeployVerdict(DeployState.FAILED, "app:2"))
    pod = {"metadata": {"name": "w", "labels": {"fusee/fleet": "mail"}}}
    scaled_to_zero = [
        {
            "metadata": {
                "name": fleet,
                "generation": 1,
                "labels": {"fusee/fleet": fleet},
                "annotations": {"fusee/build": build},
            },
            "spec": {"replicas": 0},
            "status": {"observedGeneration": 1},
        }
        for fleet, build in builds.items()
    ]

    found = workers_step(scaled_to_zero, [failed], default_build, [pod])

    assert (found and found.action) == ("stop" if stops else None)


@pytest.mark.parametrize(
    "late",
    [
        {},
        {"replicas": 3},
        {"updatedReplicas": 1},
        {"availableReplicas": 1},
        {"observedGeneration": 6},
    ],
)
def test_a_deployment_is_done_when_it_has_only_new_pods_that_are_available(late):
    done = {"observedGeneration": 7, "replicas": 2, "updatedReplicas": 2, "availableReplicas": 2}
    deployment = {"metadata": {"name": "w", "generation": 7}, "spec": {"replicas": 2}}

    assert bool(workers_step([deployment | {"status": done | late}], [], "", [])) == bool(late)
