"""The Kubernetes and Compose manifests, checked as far as is possible without an engine."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import kubernetes_validate
import pytest
import yaml

ROOT = Path(__file__).resolve().parents[2]
KUBERNETES = [
    document
    for path in sorted((ROOT / "cluster/deploy/kubernetes").rglob("*.yml"))
    for document in yaml.safe_load_all(path.read_text())
]
COMPOSE_DIR = ROOT / "cluster/deploy/compose"


def fusee(*arguments, **variables):
    done = subprocess.run(
        [sys.executable, "-m", "fusee.cli", *arguments],
        cwd=ROOT,
        env=os.environ | variables,
        capture_output=True,
        text=True,
        check=False,
    )
    assert (done.returncode, done.stderr) == (0, "")


def only(kind):
    (found,) = [document for document in KUBERNETES if document["kind"] == kind]
    return found


def test_every_kubernetes_object_fits_the_strict_schema():
    for document in KUBERNETES:
        kubernetes_validate.validate(document, "1.34", strict=True)


def test_the_schema_check_sees_a_misspelt_field():
    misspelt = only("PodDisruptionBudget") | {"spec": {"maxUnavailible": 1}}

    with pytest.raises(kubernetes_validate.ValidationError):
        kubernetes_validate.validate(misspelt, "1.34", strict=True)


def test_fusee_accepts_the_configuration_of_a_pod(tmp_path):
    text, stateful_set = only("ConfigMap")["data"]["fusee.toml"], only("StatefulSet")
    name, spec = stateful_set["metadata"]["name"], stateful_set["spec"]
    pods = [f"{name}-{ordinal}" for ordinal in range(spec["replicas"])]
    (tmp_path / "fusee.toml").write_text(text)
    fusee("cluster", "certs", tmp_path / "tls", *pods, "--cluster", "shop")

    assert all(f'{pod} = "{pod}.{spec["serviceName"]}:7001"' in text for pod in pods)
    fusee(
        *("config", "check"),
        FUSEE_CONFIG=str(tmp_path / "fusee.toml"),
        FUSEE_CLUSTER_ME=pods[-1],
        FUSEE_CLUSTER_CERTIFICATES=str(tmp_path / "tls"),
    )


def test_the_autoscaler_names_the_step_workers_their_pool_and_metrics_that_exist():
    deployment, scaler = only("Deployment"), only("HorizontalPodAutoscaler")["spec"]
    (container,) = deployment["spec"]["template"]["spec"]["containers"]

    fusee(*container["command"][1:], *container["args"], "--help")  # An unknown option fails.
    assert scaler["scaleTargetRef"]["name"] == deployment["metadata"]["name"]
    for metric in (one["external"]["metric"] for one in scaler["metrics"]):
        assert f"| `{metric['name']}` | pool |" in (ROOT / "docs/reference/metrics.md").read_text()
        assert f"--pool={metric['selector']['matchLabels']['pool']}" in container["args"]


def test_a_rollout_waits_until_the_api_has_accepted_each_new_step_worker():
    spec = only("Deployment")["spec"]
    (container,) = spec["template"]["spec"]["containers"]
    path = container["readinessProbe"]["exec"]["command"][-1]

    assert f"--ready-file={path}" in container["args"]
    assert {"name": "tmp", "mountPath": str(Path(path).parent)} in container["volumeMounts"]
    assert spec["strategy"]["rollingUpdate"]["maxUnavailable"] == 0


def test_fusee_accepts_the_environment_of_a_compose_service():
    services = yaml.safe_load((COMPOSE_DIR / "compose.yml").read_text())["services"]
    replicas = {name: one for name, one in services.items() if "profiles" not in one}
    addresses = ",".join(
        f"{one['environment']['FUSEE_CLUSTER_ME']}={one['networks']['default']['ipv4_address']}:7001"
        for one in replicas.values()
    )

    assert {one["environment"]["FUSEE_CLUSTER_REPLICAS"] for one in replicas.values()} == {
        addresses
    }
    fusee("config", "check", **replicas["c"]["environment"])
    mounts = [mount for one in services.values() for mount in one["volumes"] if mount[0] == "."]
    assert [mount for mount in mounts if not (COMPOSE_DIR / mount.split(":")[0]).exists()] == []
