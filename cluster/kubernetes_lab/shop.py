"""The demo's Helm release, and the pod of its customer."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Generator
from contextlib import contextmanager
from typing import Any

from cluster.kubernetes_lab.target import Target
from cluster.lab.load import APP_PORT, PAYMENTS_PORT
from cluster.lab.shell import DemoFailed, require

_RESTRICTED = {
    "runAsNonRoot": True,
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "seccompProfile": {"type": "RuntimeDefault"},
}


class Shop:
    """The release "shop". `values` are those of its last deploy that has succeeded."""

    def __init__(self, target: Target, customer: subprocess.Popen[str]) -> None:
        self.target = target
        self._customer = customer
        nodes = json.loads(target.kubectl("get", "nodes", "--output=json"))["items"]
        self.values: dict[str, object] = {
            "image": target.image("1"),
            "service": {"port": APP_PORT},
            "env": [{"name": "SHOP_PAYMENTS_URL", "value": f"http://customer:{PAYMENTS_PORT}"}],
            "podLabels": {"demo": target.namespace},
            "oneReplicaPerNode": sum(not node["spec"].get("taints") for node in nodes) >= 5,
            "resources": {
                "requests": {"cpu": "100m", "memory": "256Mi", "ephemeral-storage": "1Mi"}
            },
            "storage": {"size": "5Gi"},
            "controller": {"waitSeconds": 600},
        }

    def deploy(self, *flags: str, **changes: object) -> None:
        """Install or upgrade the release."""
        values = self.values | changes
        settings = (f"--set-json={key}={json.dumps(value)}" for key, value in values.items())
        upgrade = ("upgrade", "--install", "shop", "cluster/deploy/helm/fusee", "--timeout=12m")
        self.target.helm(*upgrade, *flags, *settings)
        self.values = values

    def deploy_fails(self, reason: str, **changes: object) -> None:
        """Check that a deploy fails, and that its Job gives this reason."""
        try:
            self.deploy(**changes)
        except DemoFailed as error:
            log = self.target.kubectl("logs", "job/shop-rollout")
            require(reason in log, f"the rollout does not say {reason!r}:\n{log}\n{error}")
        else:
            raise DemoFailed(f"the deploy of {changes} has succeeded")

    def pods(self, component: str = "replica") -> dict[str, str]:
        """Return the unique ID of each pod that is not stopping, by name."""
        selector = f"--selector=app.kubernetes.io/component={component}"
        listed = json.loads(self.target.kubectl("get", "pods", selector, "--output=json"))
        found = (one["metadata"] for one in listed["items"])
        return {one["name"]: one["uid"] for one in found if "deletionTimestamp" not in one}

    def restarted_since(self, before: dict[str, str]) -> list[str]:
        """Return the replicas whose pods are no longer those of `before`."""
        now = self.pods()
        return [name for name, uid in before.items() if now.get(name) != uid]

    def status(self) -> Any:
        """Return the group's status. Raises `DemoFailed` unless it is healthy."""
        command = ("exec", "shop-0", "--", "fusee", "cluster", "status", "--output=json")
        return json.loads(self.target.kubectl(*command))

    def ask_customer(self, command: str) -> str:
        """Run a command of `customer.Customer`, and return its summary."""
        assert self._customer.stdout is not None
        print(command, file=self._customer.stdin, flush=True)
        outcome, _, text = str(self._customer.stdout.readline()).strip().partition(" ")
        require(outcome == "ok", text or "the customer has ended")
        return text


@contextmanager
def opened(target: Target) -> Generator[Shop]:
    """Start the customer in the target's namespace."""
    pod = {"spec": {"containers": [{"name": "customer", "securityContext": _RESTRICTED}]}}
    target.kubectl("wait", "--for=create", "serviceaccount/default")
    target.kubectl(
        *("run", "customer", f"--image={target.image('customer')}"),
        *(f"--overrides={json.dumps(pod)}", "--override-type=strategic", "--", "sleep", "infinity"),
    )
    target.kubectl("expose", "pod/customer", f"--port={PAYMENTS_PORT}")
    target.kubectl("wait", "--for=condition=Ready", "--timeout=10m", "pod/customer")
    program = ("python", "-m", "cluster.kubernetes_lab.customer")
    command = target.command("kubectl", "exec", "--stdin", "customer", "--", *program)
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True) as customer:
        try:
            yield Shop(target, customer)
        finally:
            customer.kill()
