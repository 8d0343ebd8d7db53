"""Choose the next step of a rollout. Does no I/O.

Kubernetes would pace a rollout by readiness, but a replica that has failed its deploy check is
ready when no other can serve. The StatefulSet therefore restarts nothing by itself. Each choice
depends on one `State` alone, so the controller may be replaced at any moment, as by a rollback.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Literal

import msgspec

from fusee.admin.plans.add_learners import CannotJoin
from fusee.admin.plans.shrink import check_size, check_staying
from fusee.admin.status.candidates import loss_of
from fusee.admin.status.group_view import RESERVED, GroupView, ReplicaView
from fusee.base.deploy_verdict import DeployRank, DeployVerdict, rank_of
lazy from fusee.base.worker_report import WorkerInfo
lazy from fusee.cli.kubernetes.state import Pod, State

FLEET_LABEL = "fusee/fleet"
"""The label that names the fleet of a Deployment or pod. Those of the default fleet lack it."""


class Step(msgspec.Struct, frozen=True):
    """What the controller does next. After "stop", it goes on only when a person has acted."""

    action: Literal["wait", "stop", "scale", "init", "record", "reconcile", "restart", "delete"]
    text: str
    replicas: tuple[str, ...] = ()
    """Those to restart or to delete the claims of, or else all that there will be."""


def next_step(state: State) -> Step | None:
    """Return the next step, or None if the wanted replicas are members, current and ready."""
    view = state.view
    members = len(view.replicas) if view and view.is_initialised else 0
    if not members and not state.has_had_group and state.scale != state.size:
        return _scale(state, state.size)
    if state.scale < (least := min(members or state.size, state.size)):
        return _scale(state, least)
    if view is None or view.primary is None or any(RESERVED in one.flags for one in view.replicas):
        return _restart_failed(state) or _without_primary(state)
    if not state.has_had_group:
        return Step("record", "recording that the group exists")
    if state.scale > (most := max(members, state.size)):
        return _scale(state, most)
    return (
        _restart_failed(state)
        or _delete_removed(state, view)
        or _replace_lost(state, members)
        or _stop_bad_release(state)
        or _shrink(state, view)
        or _restart_next(state, view)
        or _grow(state, members)
        or _wait_for(state, state.names(state.size), must_settle=False)
    )


def workers_step(
    deployments: Sequence[Any],
    workers: Iterable[WorkerInfo],
    build: str,
    fleet_pods: Iterable[Any] = (),
) -> Step | None:
    """Return why the Deployments, which Kubernetes rolls out, are not done; None if they are.

    A failed deploy check counts only for the build that this release gives to the worker's fleet,
    so that it does not stop the rollback. `build` is that of the default fleet.
    """
    builds = _builds_by_pod(deployments, fleet_pods)
    for worker in workers:
        verdict, wanted_build = worker.deploy_check, builds.get(worker.name, build)
        if verdict and verdict.build == wanted_build and verdict.rank is DeployRank.FAILED:
            return _stop_for(worker.name, verdict)
    for one in deployments:
        name, wanted, status = one["metadata"]["name"], one["spec"]["replicas"], one["status"]
        is_seen = status.get("observedGeneration") == one["metadata"]["generation"]
        counts = {
            status.get(key, 0) for key in ("replicas", "updatedReplicas", "availableReplicas")
        }
        if not is_seen or counts != {wanted}:
            return Step("wait", f"the Deployment {name} has old or unready pods")
    return None


def _builds_by_pod(deployments: Iterable[Any], pods: Iterable[Any]) -> Mapping[str, str]:
    """Return the build that each pod's fleet should have, or "" if the fleet has been removed."""
    builds = {
        one["metadata"]["labels"][FLEET_LABEL]: one["metadata"]["annotations"]["fusee/build"]
        for one in deployments
        if FLEET_LABEL in one["metadata"].get("labels", ())
    }
    return {
        pod["metadata"]["name"]: builds.get(pod["metadata"]["labels"][FLEET_LABEL], "")
        for pod in pods
    }


def _scale(state: State, count: int) -> Step:
    return Step("scale", f"scaling the StatefulSet to {count}", state.names(count))


def _restart(pod: Pod) -> Step:
    return Step("restart", f"restarting {pod.name} with this release", (pod.name,))


def _stop_for(name: str, verdict: DeployVerdict) -> Step:
    return Step("stop", f"{name} {verdict.outcome}\n{verdict.advice}")


def _replica(state: State, pod: Pod) -> ReplicaView | None:
    return state.view.named(pod.name) if state.view else None


def _rank(state: State, pod: Pod) -> DeployRank:
    replica = _replica(state, pod)
    return rank_of(replica.deploy_check if replica else None)


def _staying(state: State, *, is_current: bool) -> list[Pod]:
    names = state.names(state.size)
    staying = (pod for pod in state.pods if pod.name in names and not pod.is_stopping)
    return [pod for pod in staying if pod.is_current == is_current]


def _restart_failed(state: State) -> Step | None:
    """Restart an outdated pod that does not work, without waiting for the health of the others."""
    # An old pod that is down for a moment must not get a release that works nowhere.
    # No pod is ready without a primary, so then it is enough that one answers.
    has_primary = state.view is not None and state.view.primary is not None
    working = {pod.name for pod in state.pods if pod.is_ready} if has_primary else state.answering
    tried = [pod for pod in _staying(state, is_current=True) if pod.is_scheduled]
    if tried and not any(pod.name in working for pod in tried):
        return None
    if any(_rank(state, pod) is DeployRank.FAILED for pod in tried):
        return None
    unready = [pod for pod in _staying(state, is_current=False) if not pod.is_ready]
    for pod in unready:
        if pod.name not in state.answering or pod.name in state.empty:
            return _restart(pod)
    # The others may vote. So may a pod that is stopping, but not for long.
    if any(pod.is_stopping and pod.name in state.answering for pod in state.pods):
        return None
    for pod in unready:
        if state.view and has_primary:
            loss = loss_of(state.view, pod.name)
            is_spare = loss is None or loss.keeps_quorum
        else:  # Nothing commits although all replicas run, so this release may be the remedy.
            is_spare = len(working) == state.scale and not any(one.is_ready for one in state.pods)
        if is_spare:
            return _restart(pod)
    return None


def _without_primary(state: State) -> Step:
    names = state.names(state.size)
    if state.has_had_group and len(state.empty) > max(state.size, state.scale) // 2:
        return Step(
            "stop",
            f"{', '.join(sorted(state.empty))} have empty volumes, but {state.name} has had a"
            ' group. See "When most volumes are lost" in docs/run/kubernetes.md. To begin again'
            " without any data, delete all its claims and pods, and the ConfigMap"
            f" {state.name}-group",
        )
    silent = [name for name in names if name not in state.answering]
    is_current = len(_staying(state, is_current=True)) == state.size
    if not state.has_had_group and state.empty and is_current and not silent:
        return Step("init", "creating the group", names)
    why = state.view.reasons[0].text if state.view else "no replica answers the controller"
    return _stop_bad_release(state) or _wait_for(state, silent) or Step("wait", why)


def _delete_removed(state: State, view: GroupView) -> Step | None:
    """Delete the claims of removed replicas, whose directories can never join again."""
    if not state.leaving or any(one.name in state.leaving for one in view.replicas):
        return None
    if state.scale > len(view.replicas):  # A rollback has started their pods again.
        return _scale(state, len(view.replicas))
    return Step("delete", f"deleting the claims of {' and '.join(state.leaving)}", state.leaving)


def _replace_lost(state: State, members: int) -> Step | None:
    names = state.names(members)
    lost = ", ".join(name for name in names if name in state.empty)
    return Step("reconcile", f"replacing the lost volume of {lost}", names) if lost else None


def _stop_bad_release(state: State) -> Step | None:
    for pod in _staying(state, is_current=True):
        replica = _replica(state, pod)
        if replica and replica.deploy_check and _rank(state, pod) is DeployRank.FAILED:
            return _stop_for(pod.name, replica.deploy_check)
        if pod.keeps_crashing:
            return Step("stop", f"{pod.name} keeps exiting; see: kubectl logs {pod.name}")
    return None


def _shrink(state: State, view: GroupView) -> Step | None:
    """Stop the pods before their replicas are removed, because calls on a removed one fail."""
    names = state.names(state.size)
    if not (leaving := [one.name for one in view.replicas if one.name not in names]):
        return None
    try:
        check_size(view)
        check_staying(view, leaving)
    except CannotJoin as obstacle:
        return Step("wait", f"the group cannot shrink now: {obstacle}")
    if stopping := sorted(state.answering.difference(state.names(state.scale))):
        return Step("wait", f"{stopping[0]} is stopping")
    if state.scale > state.size:
        for one in view.replicas:
            if one.name in names and not one.counts_after_loss:
                return Step("wait", f"the group cannot shrink until {one.name} has the whole log")
        return _wait_for(state, names) or _scale(state, state.scale - 1)
    return Step("reconcile", f"removing {' and '.join(leaving)}", names)


def _restart_next(state: State, view: GroupView) -> Step | None:
    """Restart one outdated pod: one that has failed first, and the primary last."""
    assert view.primary is not None
    primary = view.primary.replica
    if not (outdated := _staying(state, is_current=False)):
        return None
    pod = min(outdated, key=lambda one: (one.is_ready, -_rank(state, one), one.name == primary))
    loss = loss_of(view, pod.name)
    old = {one.name for one in outdated}
    if waiting := _wait_for(state, [one.name for one in view.replicas if one.name not in old]):
        return Step("wait", f"{pod.name} is not restarted while {waiting.text}")
    if loss and not loss.keeps_quorum:
        return Step("wait", f"{pod.name} is not restarted, because without it {loss.text}")
    return _restart(pod)


def _grow(state: State, members: int) -> Step | None:
    if members >= state.size:
        return None
    if state.scale < state.size:
        return _wait_for(state, state.names(members)) or _scale(state, state.size)
    names = state.names(state.size)
    waiting = _wait_for(state, [name for name in names if name not in state.answering])
    return waiting or Step("reconcile", f"adding {' and '.join(names[members:])}", names)


def _wait_for(state: State, names: Iterable[str], *, must_settle: bool = True) -> Step | None:
    """Wait unless each of these pods is ready and has passed its deploy check."""
    pods = {pod.name: pod for pod in state.pods}
    for name in names:
        if (pod := pods.get(name)) is None:
            return Step("wait", f"{name} does not exist")
        if not (pod.is_settled if must_settle else pod.is_ready):
            return Step("wait", f"{name} {pod.trouble}")
        if name not in state.answering:
            return Step("wait", f"{name} does not answer the controller")
        if _rank(state, pod):
            return Step("wait", f"{name} has not passed its deploy check")
    return None
