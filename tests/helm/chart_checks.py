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
from fusee.cli.kubernetes.plan import FLEET_LABEL
from tests.support.release import PREVIOUS_RELEASE

ROOT = Path(__file__).parents[2]
CHART = ROOT / "cluster/deploy/helm/fusee"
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
FLEETS = [
    {
        "name": "mail",
        "image": "example.com/mail:7",
        "workflows": "mail:WORKFLOWS",
        "replicas": 1,
        "maxReplicas": 6,
        "backlogPerWorker": 50,
        "resources": {"limits": {"memory": "1Gi"}},
        "env": [{"name": "MINE", "value": "2"}, {"name": "SMTP", "value": "relay"}],
        "volumes": [{"name": "spool", "emptyDir": {}}],
        "volumeMounts": [{"name": "spool", "mountPath": "/spool"}],
        "nodeSelector": {"zone": "a"},
        "sidecars": [],
    },
    {"name": "mail-2"},
    {"name": "007", "command": ["node", "worker.js"], "port": 0, "replicas": 0},
    {"name": "rare", "externalAutoscaler": True},
]
WITH_FLEETS = EVERYTHING | {"fleets": FLEETS, "command": ["shop"], "args": ["-v"], "build": "b1"}


def with_fleet(**fleet):
    return {"mode": "server", "fleets": [{"name": "mail"} | fleet]}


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


@pytest.fixture(scope="module")
def fleets():
    return render(**WITH_FLEETS)


@pytest.mark.parametrize("values", [{}, EVERYTHING, WITH_FLEETS])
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
        ({"fleets": [{"name": "mail"}]}, "set `mode: server`"),
        ({"mode": "server", "defaultFleet": False}, "`fleets` is empty"),
        ({"mode": "server", "fleets": [{"name": "a"}] * 2}, "two fleets have the name a"),
        ({"mode": "server", "fleets": [{"name": f"f{n}"} for n in range(33)]}, "at most 32"),
        ({"mode": "server", "fleets": [{"image": "mail:1"}]}, "name"),
        (with_fleet(name="Mail"), '"Mail" cannot name a fleet'),
        (with_fleet(name=""), '"" cannot name a fleet'),
        (with_fleet(name="m" * 53), "at most 52"),
        (with_fleet(name="default"), "another name"),
        (with_fleet(workers=2), "workers"),
        (with_fleet(workflows="a:b", command=["c"]), "not both"),
        (with_fleet(port=7003), "give the fleet mail another `port`"),
        (with_fleet(maxReplicas=1), "set maxReplicas of the fleet mail"),
        (with_fleet(replicas=0, maxReplicas=4), "from zero"),
        (with_fleet(externalAutoscaler=True, replicas=0), "remove its `replicas`"),
        (with_fleet(env=[{"name": "FUSEE_BUILD", "value": "1"}]), "sets FUSEE_BUILD for the fleet"),
        (with_fleet() | {"env": [{"name": "FUSEE_FLEET", "value": "x"}]}, "sets FUSEE_FLEET"),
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
        (WITH_FLEETS, "Deployment/shop-fleet-mail"),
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
    (line,) = re.findall("The issuer must allow.*", (ROOT / "docs/run/kubernetes.md").read_text())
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
    older = ["git", "show", f"{PREVIOUS_RELEASE}:cluster/deploy/helm/fusee/values.yaml"]
    (chart / "values.yaml").write_bytes(subprocess.check_output(older, cwd=ROOT))

    old, new = (pods(render(chart=one))["StatefulSet/shop"] for one in (chart, CHART))

    assert old == new


def test_the_chart_has_the_licences_of_the_repository():
    for name in ("LICENSE-APACHE", "LICENSE-MIT"):
        assert (CHART / name).read_text() == (ROOT / name).read_text()


def test_the_alerts_and_dashboards_are_those_of_the_repository(everything):
    rules = yaml.safe_load((ROOT / "cluster/deploy/prometheus/fusee.rules.yml").read_text())
    files = (ROOT / "cluster/deploy/grafana/dashboards").iterdir()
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
        assert (
            one[one["type"].lower()]["metric"]["name"]
            in (ROOT / "docs/reference/metrics.md").read_text()
        )


def test_a_fleet_with_only_a_name_has_the_pods_of_the_default_fleet(fleets):
    plain, default = (pods(fleets)[f"Deployment/shop-{one}"] for one in ("fleet-mail-2", "workers"))
    (container,), (expected,) = plain["containers"], default["containers"]
    own = {"name": "FUSEE_FLEET", "value": "mail-2"}

    assert own in container["env"]
    assert container | {"env": [one for one in container["env"] if one != own]} == expected
    for key in default.keys() - {"containers", "topologySpreadConstraints"}:
        assert plain[key] == default[key]


def test_the_values_of_a_fleet_replace_or_extend_the_shared_ones(fleets):
    mail, node = (pods(fleets)[f"Deployment/shop-fleet-{one}"] for one in ("mail", "007"))
    (container,), (other,) = mail["containers"], node["containers"]

    assert container["image"] == "example.com/mail:7"
    assert container["command"] == ["fusee", "run", "mail:WORKFLOWS"]
    assert (other["command"], "args" in other) == (["node", "worker.js"], False)
    assert container["resources"] == {"limits": {"memory": "1Gi"}}
    assert "httpGet" in container["startupProbe"]
    assert container["env"][-2:] == FLEETS[0]["env"]
    assert len(variables(mail)) == len(container["env"])
    assert [one["name"] for one in mail["volumes"][-2:]] == ["mine", "spool"]
    assert [one["name"] for one in mail["initContainers"]] == ["migrate"]
    assert (mail["nodeSelector"], "nodeSelector" in node) == ({"zone": "a"}, False)


@pytest.mark.parametrize(("name", "build"), [("mail", "mail:7"), ("007", "b1")])
def test_the_controller_finds_the_fleet_and_the_build_of_each_worker(fleets, name, build):
    deployment = fleets[f"Deployment/shop-fleet-{name}"]
    template = deployment["spec"]["template"]
    found = variables(template["spec"])

    assert deployment["metadata"]["annotations"]["fusee/build"] == found["FUSEE_BUILD"] == build
    for one in (deployment, template):
        assert one["metadata"]["labels"][FLEET_LABEL] == found["FUSEE_FLEET"] == name


def test_adding_fleets_restarts_no_replica_worker_or_step_worker(fleets):
    before = pods(render(**WITH_FLEETS | {"fleets": []}))

    changed = {name for name, pod in before.items() if pods(fleets)[name] != pod}

    assert changed == {"Deployment/shop-controller", "Job/shop-rollout"}


def test_each_selector_finds_the_pods_of_its_own_fleet(fleets):
    def matching(selector, kind, labels_of):
        found = {name: one for name, one in fleets.items() if name.startswith(f"{kind}/")}
        return {name for name, one in found.items() if selector.items() <= labels_of(one).items()}

    def selected(name):
        selector = fleets[name]["spec"]["selector"]
        labels = selector.get("matchLabels", selector)
        return matching(
            labels, "Deployment", lambda one: one["spec"]["template"]["metadata"]["labels"]
        )

    deployments = {f"Deployment/shop-fleet-{one['name']}" for one in FLEETS}
    monitor = fleets["ServiceMonitor/shop-fleets"]["spec"]
    scraped = matching(
        monitor["selector"]["matchLabels"], "Service", lambda one: one["metadata"]["labels"]
    )

    for name in (*deployments, "Deployment/shop-workers"):
        budget = name.replace("Deployment", "PodDisruptionBudget")
        assert selected(name) == selected(budget) == {name}
    assert selected("Service/shop") == {"Deployment/shop-workers"}
    assert selected("Service/shop-fleet-mail-2") == {"Deployment/shop-fleet-mail-2"}
    assert "Service/shop-fleet-mail" not in fleets
    assert (scraped, selected("Service/shop-fleets")) == ({"Service/shop-fleets"}, deployments)
    assert monitor["endpoints"] == fleets["ServiceMonitor/shop-workers"]["spec"]["endpoints"]


def test_a_fleet_scales_on_its_backlog_or_has_a_fixed_size_or_an_autoscaler_of_its_own(fleets):
    scaler = fleets["HorizontalPodAutoscaler/shop-fleet-mail"]["spec"]
    sizes = {
        one["name"]: (
            fleets[f"Deployment/shop-fleet-{one['name']}"]["spec"].get("replicas"),
            f"HorizontalPodAutoscaler/shop-fleet-{one['name']}" in fleets,
        )
        for one in FLEETS
    }

    assert (scaler["minReplicas"], scaler["maxReplicas"]) == (1, 6)
    assert scaler["metrics"][1]["external"] == {
        "metric": {
            "name": "fusee_fleet_backlog",
            "selector": {"matchLabels": {"cluster": "shop", "fleet": "mail"}},
        },
        "target": {"type": "AverageValue", "averageValue": "50"},
    }
    assert sizes == {
        "mail": (None, True),
        "mail-2": (None, True),
        "007": (0, False),
        "rare": (None, False),
    }


def test_the_default_fleet_can_be_turned_off(fleets):
    kinds = "Deployment", "PodDisruptionBudget", "HorizontalPodAutoscaler", "ServiceMonitor"

    gone = fleets.keys() - render(**WITH_FLEETS, defaultFleet=False).keys()

    assert gone == {f"{kind}/shop-workers" for kind in (*kinds, "Service")} | {"Service/shop"}


def test_a_release_may_have_32_fleets():
    objects = render(mode="server", fleets=[{"name": f"f{n}"} for n in range(32)])

    assert len([name for name in objects if name.startswith("Deployment/shop-fleet-")]) == 32


def test_values_from_before_fleets_keep_their_workers_and_their_digest():
    values = EVERYTHING | {"tls": {"issuerRef": {"name": "v"}}, "api": {"tokenSecret": "own"}}

    assert render(**values, fleets=None, defaultFleet=None) == render(**values)


def test_the_keda_example_scales_a_deployment_whose_size_the_chart_leaves_open():
    blocks = re.findall(
        r"```yaml\n(.*?)```", (ROOT / "docs/run/kubernetes.md").read_text(), re.DOTALL
    )
    (values,) = (yaml.safe_load(one) for one in blocks if "externalAutoscaler" in one)
    (scaled,) = (yaml.safe_load(one) for one in blocks if "ScaledObject" in one)

    deployment = render(**values)[f"Deployment/{scaled['spec']['scaleTargetRef']['name']}"]

    fleet = deployment["metadata"]["labels"][FLEET_LABEL]
    assert "replicas" not in deployment["spec"]
    assert f'fleet="{fleet}"' in scaled["spec"]["triggers"][0]["metadata"]["query"]


def test_the_values_in_the_manual_are_valid():
    blocks = re.findall(
        r"```yaml\n(.*?)```", (ROOT / "docs/run/kubernetes.md").read_text(), re.DOTALL
    )
    examples = [yaml.safe_load(one) for one in blocks if not one.startswith(("# prom", "# KEDA"))]

    assert len(examples) > 5
    for values in examples:
        assert "StatefulSet/shop" in render(**values)
