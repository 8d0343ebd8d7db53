"""Read the state of a Helm release, and carry out the steps of its rollout."""

import asyncio
import subprocess
import sys
import time

from fusee.admin.messages import AskInfo, OwnerInfo
from fusee.admin.status.engine_status import ask_primary
from fusee.admin.status.replies import Reply
from fusee.cli.kubernetes.api import Api
from fusee.cli.kubernetes.plan import FLEET_LABEL, Step, workers_step
from fusee.cli.kubernetes.state import State, pod_of
from fusee.cli.target.group import GroupTarget, tls_of
from fusee.wire.admin_messages import ReplicaCondition
lazy from fusee.io.net.tls import Tls

_EMPTY = (ReplicaCondition.BLANK, ReplicaCondition.LEARNER)


def _address(replica: str) -> str:
    return f"{replica}:7001"  # Each pod has a Service of its own name.


def _tls() -> Tls | None:
    """Read the configured certificate, which may have been renewed since the last call."""
    return tls_of(None, None, None)


def _run_cluster_command(*arguments: str) -> bool:
    command = (sys.executable, "-P", "-m", "fusee.cli", "cluster", *arguments)
    return subprocess.run(command, check=False).returncode == 0


class Release:
    """One revision of a release. Its methods raise `ApiFailed`."""

    def __init__(self, name: str, digest: str) -> None:
        self._name = name
        self._digest = digest
        self._api = Api()
        self._selector = (
            f"labelSelector=app.kubernetes.io/name=fusee,app.kubernetes.io/instance={name}"
        )
        # Helm does not own this object, so no rollback or uninstall removes it.
        self._record = f"{name}-group"
        self._build = ""

    def observe(self) -> State | None:
        """Return the state, or None if the StatefulSet belongs to another revision.

        The controller of an earlier revision thus does nothing while it is being replaced.
        """
        found = self._api.call("GET", f"statefulsets/{self._name}")
        if (
            not found
            or found["status"].get("observedGeneration") != found["metadata"]["generation"]
        ):
            return None
        annotations = found["metadata"]["annotations"]
        if annotations["fusee/digest"] != self._digest:
            return None
        self._build = annotations["fusee/build"]
        record = self._api.call("GET", f"configmaps/{self._record}")
        listed = self._api.call("GET", f"pods?{self._selector},app.kubernetes.io/component=replica")
        revision = found["status"]["updateRevision"]
        pods = tuple(pod_of(one, revision, time.time()) for one in listed["items"])
        target = GroupTarget(tuple(_address(pod.name) for pod in pods), _tls())
        asked = asyncio.run(target.ask_all())
        reports = [one.report for one in asked if isinstance(one, Reply)]
        return State(
            name=self._name,
            size=int(annotations["fusee/replicas"]),
            scale=found["spec"]["replicas"],
            pods=pods,
            view=target.evaluate(asked),
            answering=frozenset(one.name for one in reports),
            empty=frozenset(one.name for one in reports if one.status in _EMPTY),
            has_had_group=record is not None,
            leaving=tuple(record.get("data", {}).get("leaving", "").split()) if record else (),
        )

    def workers_step(self, state: State) -> Step | None:
        """Return why the fleets and step workers are not rolled out, or None if they are."""
        assert state.view is not None
        deployments = self._api.call("GET", f"deployments?{self._selector}")["items"]
        info = asyncio.run(ask_primary(state.view, AskInfo(), _tls()))
        if not isinstance(info, OwnerInfo):
            return Step("wait", "the primary's engine does not answer")
        # The pods are listed last, so that the list has the pod of every reported worker.
        fleet_pods = self._api.call("GET", f"pods?{self._selector},{FLEET_LABEL}")["items"]
        workers = info.workers.workers if info.workers else ()
        return workers_step(deployments, workers, self._build, fleet_pods)

    def carry_out(self, step: Step, state: State) -> None:
        """Try a step once. The next state shows whether it has worked."""
        match step.action:
            case "scale":
                scale = {"apiVersion": "autoscaling/v1", "kind": "Scale"}
                size = {"metadata": {"name": self._name}, "spec": {"replicas": len(step.replicas)}}
                self._api.call("PATCH", f"statefulsets/{self._name}/scale", scale | size)
            case "init":
                _run_cluster_command("init", "--seed", ",".join(map(_address, step.replicas)))
            case "record":
                self._write_record()
            case "delete":
                for name in step.replicas:
                    self._api.call("DELETE", f"persistentvolumeclaims/data-{name}")
                self._write_record()
            case "reconcile":
                self._reconcile(step.replicas, state)
            case "restart":
                self._restart(step.replicas[0], state)
            case "wait" | "stop":
                pass

    def _reconcile(self, wanted: tuple[str, ...], state: State) -> None:
        assert state.view is not None
        if leaving := [one.name for one in state.view.replicas if one.name not in wanted]:
            self._write_record(*leaving)  # Another controller may have to delete their claims.
        members = (f"{name}={_address(name)}" for name in wanted)
        _run_cluster_command("reconcile", "--timeout=10m", *members)

    def _write_record(self, *leaving: str) -> None:
        record = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": self._record}}
        purpose = "While this object exists, the chart creates no new group."
        data = {"purpose": purpose, "leaving": " ".join(leaving)}
        self._api.call("PATCH", f"configmaps/{self._record}", record | {"data": data})

    def _restart(self, name: str, state: State) -> None:
        (pod,) = (one for one in state.pods if one.name == name)
        options = {"preconditions": {"uid": pod.uid}}
        if not all(one.is_ready for one in state.pods):
            self._api.call("DELETE", f"pods/{name}", options)
            return
        # The disruption budget refuses an eviction if a node's drain has just taken another pod.
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        self._api.call("POST", f"pods/{name}/eviction", eviction | {"deleteOptions": options})
