"""What Helm renders from the chart, and what it refuses. `.ci/helm` runs these tests."""

from __future__ import annotations

import base64
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from fusee import __version__

ROOT = Path(__file__).parents[2]
CHART = ROOT / "cluster/helm/fusee"
EVERYTHING = {
    "mode": "server",
    "replicas": 5,
    "workers": {"maxReplicas": 8},
    "pools": {"gpu": {"modules": ["shop"], "maxReplicas": 4}, "Big_pdf": {"command": ["node"]}},
    "backup": {"url": "/backup", "credentialsSecret": "store"},
    "monitoring": {"serviceMonitor": True, "alerts": True, "dashboards": True},
    "env": [{"name": "MINE", "value": "1"}],
    "volumes": [{"name": "mine", "emptyDir": {}}],
    "volumeMounts": [{"name": "mine", "mountPath": "/mine"}],
    "imagePullSecrets": [{"name": "pull"}],
    "sidecars": [{"name": "proxy", "image": "proxy:1"}],
    "initContainers": [{"name": "migrate", "image": "shop:1"}],
    "priorityClassName": "high",
    "stepProcesses": 3,
    "ipFamily": "IPv6",
}


def helm(*arguments, chart=CHART, **values):
    return subprocess.run(
        ["helm", *arguments, chart, "--kube-version=1.34.0", "--values=-"],
        input=json.dumps({"image": "example.com/team/shop:1"} | values),
        env=os.environ | {"KUBECONFIG": os.devnull},
        capture_output=True,
        text=True,
        check=False,
    )


def render(**values):
    done = helm("template", "shop", **values)
    assert done.returncode == 0, done.stderr
    found = filter(None, yaml.safe_load_all(done.stdout))
    return {f"{one['kind']}/{one['metadata']['name']}": one for one in found}


def pods(objects):
    owners = {name: one for name, one in objects.items() if "template" in one.get("spec", {})}
    return {name: one["spec"]["template"]["spec"] for name, one in owners.items()}


def variables(pod):
    return {one["name"]: one.get("value", "shop-2") for one in pod["containers"][0]["env"]}


def check_config(objects, name, root):
    """Run `fusee config check` with a pod's variables and Secrets, below `root`."""
    pod = pods(objects)[name]
    volumes = {one["name"]: one for one in pod["volumes"]}
    for mount in pod["containers"][0]["volumeMounts"]:
        folder = Path(f"{root}{mount['mountPath']}")
        folder.mkdir(parents=True)
        volume = volumes.get(mount["name"], {})
        for source in volume.get("projected", {}).get("sources", [volume]):
            if secret := source.get("secret"):
                data = objects[f"Secret/{secret.get('name') or secret['secretName']}"]["data"]
                for item in secret.get("items") or [{"key": key, "path": key} for key in data]:
                    (folder / item["path"]).write_bytes(base64.b64decode(data[item["key"]]))
                    (folder / item["path"]).chmod(0o440)
    moved = {key: re.sub("^/", f"{root}/", value) for key, value in variables(pod).items()}
    command = [sys.executable, "-m", "fusee.cli", "config", "check"]
    done = subprocess.run(command, env=moved, cwd=ROOT, capture_output=True, text=True, check=False)
    return done.returncode, done.stderr


@pytest.fixture(scope="module")
def everything():
    return render(**EVERYTHING)


@pytest.mark.parametrize("values", [{}, EVERYTHING])
def test_the_chart_passes_lint(values):
    done = helm("lint", "--strict", **values)

    assert done.returncode == 0, done.stdout


def test_the_chart_has_the_version_of_fusee():
    assert yaml.safe_load((CHART / "Chart.yaml").read_text())["version"] == __version__


@pytest.mark.parametrize(
    ("values", "text"),
    [
        ({"image": ""}, "--set image="),
        ({"image": {"tag": "1"}}, "string"),
        ({"replicas": 4}, "3, 5"),
        ({"replicaCount": 3}, "replicaCount"),
        ({"mode": "servers"}, "embedded"),
        ({"port": 7001}, "another `port`"),
        ({"storage": {"size": "20GB"}}, "size"),
        ({"pools": {"gpu": {"slots": 2}}}, "modules"),
        ({"workers": {"replicas": 4, "maxReplicas": 3}}, "set maxReplicas of the workers"),
        ({"tls": {"issuerRef": {"kind": "Issuer"}}}, "name"),
        ({"tls": {"issuerRef": {"name": "v"}, "replicaSecret": "own"}}, "not both"),
        ({"tls": {"workerSecret": "own"}}, "also set tls.replicaSecret"),
        ({"mode": "server", "tls": {"replicaSecret": "own"}}, "also set tls.workerSecret"),
        ({"ipFamily": "ipv6"}, "IPv6"),
        ({"fullnameOverride": "My.shop"}, "fullnameOverride"),
        ({"backup": {"url": "bucket/shop"}}, "url"),
        ({"env": [{"name": "FUSEE_DIR", "value": "/tmp"}]}, "the chart sets FUSEE_DIR"),
    ],
)
def test_a_bad_value_is_refused(values, text):
    done = helm("template", "shop", **values)

    assert done.returncode == 1
    assert text in done.stderr.partition("Error")[2]


@pytest.mark.parametrize("name", ["my.shop", "1shop", "s" * 36])
def test_a_name_that_fits_no_service_or_certificate_is_refused(name):
    assert "give the release a name" in helm("template", name).stderr


@pytest.mark.parametrize(
    ("values", "name"),
    [
        ({}, "StatefulSet/shop"),
        (EVERYTHING, "StatefulSet/shop"),
        (EVERYTHING, "Deployment/shop-workers"),
    ],
)
def test_fusee_accepts_the_settings_and_certificates_of_a_pod(values, name, tmp_path):
    assert check_config(render(**values), name, tmp_path) == (0, "")


def test_the_certificate_of_the_workers_does_not_fit_a_replica(tmp_path):
    objects = render()
    objects["Secret/shop-replica-tls"] = objects["Secret/shop-worker-tls"]

    assert "shop-2.shop.fusee.internal" in check_config(objects, "StatefulSet/shop", tmp_path)[1]


def test_only_the_controller_restarts_or_removes_a_replica(everything):
    spec = everything["StatefulSet/shop"]["spec"]

    assert spec["updateStrategy"] == {"type": "OnDelete"}
    assert "replicas" not in spec


def test_a_new_image_is_a_new_build_and_restarts_no_server_that_has_its_own():
    values = {"mode": "server", "server": {"image": "server:1"}}
    old, new = (pods(render(image=f"example.com/shop:{tag}", **values)) for tag in "12")

    assert variables(new["Deployment/shop-workers"])["FUSEE_BUILD"] == "shop:2"
    assert old["StatefulSet/shop"] == new["StatefulSet/shop"]


def test_the_extras_reach_every_pod_but_those_of_the_controller(everything):
    for name, pod in pods(everything).items():
        is_users = name not in ("Deployment/shop-controller", "Job/shop-rollout")
        mounts = pod["containers"][0]["volumeMounts"]

        assert pod["imagePullSecrets"] == EVERYTHING["imagePullSecrets"]
        assert pod["priorityClassName"] == "high"
        assert pod.get("initContainers", []) == is_users * [
            {"name": "proxy", "image": "proxy:1", "restartPolicy": "Always"},
            {"name": "migrate", "image": "shop:1"},
        ]
        assert ("MINE" in variables(pod)) == is_users
        assert (EVERYTHING["volumes"][0] in pod["volumes"]) == is_users
        assert (EVERYTHING["volumeMounts"][0] in mounts) == is_users


def test_cert_manager_gets_a_common_name_and_trust_comes_from_the_bundle():
    objects = render(
        mode="server", tls={"issuerRef": {"name": "v"}, "caBundle": {"configMap": "b"}}
    )
    bundle = {"configMap": {"name": "b", "items": [{"key": "ca.crt", "path": "ca.crt"}]}}

    assert not [name for name in objects if name.startswith("Secret/")]
    for role in ("replica", "worker"):
        spec = objects[f"Certificate/shop-{role}"]["spec"]
        assert spec["commonName"] in spec["dnsNames"]
    for pod in pods(objects).values():
        (sources,) = (one["projected"]["sources"] for one in pod["volumes"] if "projected" in one)
        assert [one for one in sources if "ca.crt" in str(one)] == [bundle]


def test_the_certificate_and_the_api_have_each_name_of_the_service():
    objects = render(tls={"issuerRef": {"name": "v"}}, api={"tokenSecret": "tokens"})
    hosts = variables(pods(objects)["StatefulSet/shop"])["FUSEE_WEB_HOSTS"].split(",")

    assert {"shop-api", "shop-api.default.svc.cluster.local"} < set(hosts)
    assert set(hosts) < set(objects["Certificate/shop-replica"]["spec"]["dnsNames"])


def test_the_manual_lists_exactly_the_names_that_the_certificates_ask_for():
    (line,) = re.findall("The issuer must allow.*", (ROOT / "docs/kubernetes.md").read_text())
    objects = render(tls={"issuerRef": {"name": "v"}})

    names = [
        objects[f"Certificate/shop-{one}"]["spec"]["dnsNames"] for one in ("replica", "worker")
    ]

    listed = re.findall("`(.*?)`", line.replace("NAMESPACE", "default"))
    assert [sorted(listed[:-1]), listed[-1:]] == [sorted(names[0]), names[1]]


def test_existing_secrets_give_equal_renders_and_fit_the_pods(tmp_path):
    tls = {"replicaSecret": "own-replica", "workerSecret": "own-worker"}
    values = EVERYTHING | {"tls": tls, "api": {"tokenSecret": "own-tokens"}}
    made = render(**EVERYTHING)
    secrets = {f"Secret/own-{one}": made[f"Secret/shop-{one}-tls"] for one in ("replica", "worker")}
    secrets["Secret/own-tokens"] = made["Secret/shop-tokens"]

    objects = render(**values)

    assert objects == render(**values) != made
    assert not [name for name in objects if name.startswith("Secret/")]
    for name in ("StatefulSet/shop", "Deployment/shop-workers"):
        assert check_config(objects | secrets, name, tmp_path / name) == (0, "")


@pytest.mark.parametrize(("family", "host"), [("IPv4", "0.0.0.0"), ("IPv6", "[::]")])
def test_every_port_listens_in_the_family_of_the_pod(family, host):
    values = EVERYTHING | {"ipFamily": family, "service": {"ipFamilyPolicy": "PreferDualStack"}}
    objects = render(**values)
    names = "FUSEE_HEALTH", "FUSEE_CLUSTER_LISTEN", "FUSEE_SERVER_LISTEN", "FUSEE_API"

    found = [variables(pod).get(name) for pod in pods(objects).values() for name in names]

    assert [one.rpartition(":")[0] for one in found if one] == [host] * 5
    assert objects["Service/shop"]["spec"]["ipFamilyPolicy"] == "PreferDualStack"


def test_a_value_sets_the_step_processes_where_workflows_run(everything):
    name = "FUSEE_STEP_PROCESSES"

    assert variables(pods(everything)["Deployment/shop-workers"])[name] == "3"
    assert variables(pods(render(stepProcesses=3))["StatefulSet/shop"])[name] == "3"
    assert name not in variables(pods(render())["StatefulSet/shop"])


def test_openshift_may_choose_the_user():
    unset = dict.fromkeys(("runAsUser", "runAsGroup", "fsGroup"))

    for pod in pods(render(**EVERYTHING, podSecurityContext=unset)).values():
        assert pod["securityContext"]["runAsNonRoot"]
        assert unset.keys().isdisjoint(pod["securityContext"])


def test_two_subcharts_of_one_release_share_no_name_and_no_selector(tmp_path):
    aliases = "orders", "refunds", "unused"
    uses = [
        {"name": "fusee", "version": "*", "alias": a, "condition": f"{a}.enabled"} for a in aliases
    ]
    parent = {"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": uses}
    (tmp_path / "Chart.yaml").write_text(json.dumps(parent))
    shutil.copytree(CHART, tmp_path / "charts/fusee")
    values = {
        alias: EVERYTHING | {"image": "shop:1", "fullnameOverride": alias, "enabled": True}
        for alias in aliases[:2]
    }

    done = helm("template", "shop", chart=tmp_path, unused={"enabled": False}, **values)

    assert done.returncode == 0, done.stderr
    objects = list(filter(None, yaml.safe_load_all(done.stdout)))
    names = [(one["kind"], one["metadata"]["name"]) for one in objects]
    assert len(set(names)) == len(names) == 2 * len(render(**EVERYTHING))
    assert {name.partition("-")[0] for _, name in names} == set(values)
    assert set(re.findall(r'kubernetes.io/instance"?: ?"?(\w+)', done.stdout)) == set(values)


def test_an_upgrade_that_reuses_the_values_of_an_older_chart_renders_the_same(tmp_path):
    chart = shutil.copytree(CHART, tmp_path / "fusee")
    older = ["git", "show", "dc66346a:cluster/helm/fusee/values.yaml"]
    (chart / "values.yaml").write_bytes(subprocess.check_output(older, cwd=ROOT))

    old, new = (pods(render(chart=one))["StatefulSet/shop"] for one in (chart, CHART))

    assert old == new


def test_the_chart_has_the_licences_of_the_repository():
    for name in ("LICENSE-APACHE", "LICENSE-MIT"):
        assert (CHART / name).read_text() == (ROOT / name).read_text()


def test_the_alerts_and_dashboards_are_those_of_the_repository(everything):
    rules = yaml.safe_load((ROOT / "cluster/prometheus/fusee.rules.yml").read_text())
    files = (ROOT / "cluster/grafana/dashboards").iterdir()
    dashboards = everything["ConfigMap/shop-dashboards"]["data"]

    assert everything["PrometheusRule/shop"]["spec"] == rules
    assert {name: json.loads(text) for name, text in dashboards.items()} == {
        file.name: json.loads(file.read_text()) for file in files
    }


@pytest.mark.parametrize("name", ["shop-workers", "shop-pool-gpu"])
def test_an_autoscaler_owns_the_number_of_pods_and_reads_documented_metrics(everything, name):
    metrics = everything[f"HorizontalPodAutoscaler/{name}"]["spec"]["metrics"]

    assert "replicas" not in everything[f"Deployment/{name}"]["spec"]
    for one in metrics:
        assert one[one["type"].lower()]["metric"]["name"] in (ROOT / "docs/metrics.md").read_text()


def test_the_values_in_the_manual_are_valid():
    blocks = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/kubernetes.md").read_text(), re.DOTALL)
    examples = [yaml.safe_load(one) for one in blocks if not one.startswith("# prometheus-adapter")]

    assert len(examples) > 5
    for values in examples:
        assert "StatefulSet/shop" in render(**values)
