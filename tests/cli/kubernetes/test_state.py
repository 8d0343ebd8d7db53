"""The controller reads pods as Kubernetes reports them."""

from __future__ import annotations

import pytest

from fusee.cli.kubernetes.state import pod_of

EPOCH = "1970-01-01T00:00:00Z"
READY = {"conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": EPOCH}]}


def read(status, *, now_s=60, node="node-1", **metadata):
    metadata |= {"name": "shop-0", "uid": "1", "labels": {"controller-revision-hash": "a"}}
    return pod_of({"metadata": metadata, "spec": {"nodeName": node}, "status": status}, "a", now_s)


def test_a_ready_pod_settles_after_a_while():
    assert [read(READY, now_s=now_s).is_settled for now_s in (9, 10)] == [False, True]


def test_a_deleted_pod_on_a_lost_node_is_not_ready_and_names_the_remedy():
    pod = read(READY, deletionTimestamp=EPOCH)

    assert (pod.is_ready, pod.is_stopping) == (False, True)
    assert "A lost node" in pod.trouble


def test_a_pod_without_a_node_has_the_reason_of_the_scheduler():
    pod = read({"conditions": [{"type": "PodScheduled", "message": "0/2 nodes"}]}, node=None)

    assert (pod.is_scheduled, pod.trouble) == (False, "has no node: 0/2 nodes")


@pytest.mark.parametrize(
    ("state", "restarts", "expected"),
    [
        ({"waiting": {"reason": "CrashLoopBackOff"}}, 2, True),
        ({"terminated": {"exitCode": 1}}, 2, True),
        ({"terminated": {"exitCode": 1}}, 1, False),
        ({"running": {}}, 9, False),
    ],
)
def test_only_repeated_exits_count_as_crashing(state, restarts, expected):
    container = {"name": "fusee", "state": state, "restartCount": restarts}

    assert read({"containerStatuses": [container]}).keeps_crashing == expected
