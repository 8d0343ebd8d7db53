"""The files that the role writes for servers and workers. The tasks run on this machine."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import tomllib

import pytest
import yaml

HOSTS = {f"h{n}": {"fusee_address": f"192.0.2.{n}"} for n in (1, 2, 3)}
# A play that gets as far as connecting fails there, without touching the network.
INVENTORY = {"fusee": {"hosts": HOSTS, "vars": {"ansible_ssh_executable": "false"}}}
TEMPLATES = {
    "fusee.toml": "fusee/templates/fusee.toml.j2",
    "fusee.service": "fusee/templates/fusee.service.j2",
    "prometheus.yml": "fusee_monitoring/templates/prometheus.yml.j2",
}


def render(tmp_path, **chosen):
    """Return the first host's configuration, its command, and the jobs of Prometheus."""
    roles = f"{os.environ['ANSIBLE_COLLECTIONS_PATH']}/ansible_collections/fusee/cluster/roles"
    role = {"name": "fusee.cluster.fusee", "public": True, "tasks_from": "inventory"}
    tasks = [{"include_role": role}] + [
        {"template": {"src": f"{roles}/{source}", "dest": str(tmp_path / name), "mode": "0644"}}
        for name, source in TEMPLATES.items()
    ]
    ports = "{{ [fusee_worker_ports, fusee_aws_worker_ports] | to_json }}"
    requirements = {"content": "{{ fusee_all_requirements | to_json }}", "mode": "0644"}
    units = {"content": "{{ fusee_fleet_unit_texts | to_json }}", "mode": "0644"}
    # Outside the role, its lookups search for templates beside the play.
    shutil.copytree(f"{roles}/fusee/templates", tmp_path / "templates", dirs_exist_ok=True)
    tasks += [
        {"copy": requirements | {"dest": str(tmp_path / "requirements.json")}},
        {"copy": units | {"dest": str(tmp_path / "units.json")}},
        {"include_vars": f"{roles}/fusee_aws/vars/main.yml"},
        {"copy": {"content": ports, "dest": str(tmp_path / "ports.json"), "mode": "0644"}},
    ]
    variables = {
        "ansible_connection": "local",
        "ansible_python_interpreter": sys.executable,
        "fusee_cluster_name": "orders",
        "fusee_whole_group": False,
        "fusee_monitoring_cluster": "orders",
        "fusee_monitoring_scrape_interval": "15s",
        "fusee_monitoring_alertmanagers": [],
        "fusee_monitoring_targets": [],
        "fusee_monitoring_worker_targets": (
            "{{ fusee_members | fusee.cluster.worker_addresses(7010, fusee_worker_count) }}"
        ),
    }
    play = {"hosts": "h1", "gather_facts": False, "tasks": tasks}
    (tmp_path / "play.yml").write_text(yaml.safe_dump([play]))
    (tmp_path / "hosts.yml").write_text(yaml.safe_dump(INVENTORY))
    (tmp_path / "variables.json").write_text(json.dumps(variables | chosen))
    done = subprocess.run(
        ["ansible-playbook", "-i", "hosts.yml", "-e", "@variables.json", "play.yml"],
        cwd=tmp_path,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    unit = (tmp_path / "fusee.service").read_text().splitlines()
    command = next(line for line in unit if line.startswith("ExecStart=")).replace('"', "")
    jobs = yaml.safe_load((tmp_path / "prometheus.yml").read_text())["scrape_configs"]
    targets = {job["job_name"]: job["static_configs"][0]["targets"] for job in jobs}
    return tomllib.loads((tmp_path / "fusee.toml").read_text()), command, targets


def test_each_host_runs_a_server_and_its_workers_and_prometheus_scrapes_them(tmp_path):
    config, command, targets = render(
        tmp_path,
        fusee_workers=2,
        fusee_workflows="app:all",
        fusee_config={"server": {"lease": "3s"}},
    )

    assert config["server"] == {"listen": "192.0.2.1:7002", "lease": "3s"}
    assert command.endswith("/bin/fusee run app:all --workers 2 --worker-health 192.0.2.1:7010")
    assert json.loads((tmp_path / "ports.json").read_text()) == [[7002, 7010, 7011]] * 2
    assert targets["fusee-workers"] == [f"192.0.2.{n}:{p}" for n in (1, 2, 3) for p in (7010, 7011)]


@pytest.mark.parametrize("chosen", [{}, {"build": "v7"}])
def test_the_release_is_the_build_unless_the_configuration_names_one(tmp_path, chosen):
    config, _, _ = render(tmp_path, fusee_built={"release": "4f1c09a27be3"}, fusee_config=chosen)

    assert ("FUSEE_BUILD=4f1c09a27be3" in (tmp_path / "fusee.service").read_text()) != bool(chosen)
    assert config.get("build") == chosen.get("build")


def test_without_workers_the_application_embeds_its_replica(tmp_path):
    config, command, targets = render(tmp_path)

    assert "server" not in config
    assert "/bin/uvicorn shop.app:app --host 0.0.0.0 --port 8000" in command
    assert json.loads((tmp_path / "ports.json").read_text()) == [[], []]
    assert list(targets) == ["fusee"]


def test_a_bad_number_of_workers_stops_a_deployment_before_it_connects(play):
    code, output = play("deploy", inventory=INVENTORY, fusee_cluster_name="x", fusee_workers=65)

    assert (code, "from 0 to 64" in output, "Inspect the host" in output) == (2, True, False)


@pytest.mark.parametrize(
    ("config", "environment", "has_web"),
    [
        ({"api": "0.0.0.0:7118"}, {}, True),
        ({"api": None}, {"FUSEE_UI": "true"}, True),
        ({"api": True, "ui": False}, {"FUSEE_API": "false"}, False),
        ({}, {}, False),
    ],
)
def test_a_release_has_the_extra_web_if_it_serves_the_api_or_the_ui(
    tmp_path, config, environment, has_web
):
    render(tmp_path, fusee_config=config, fusee_environment=environment)

    assert ("starlette" in (tmp_path / "requirements.json").read_text()) == has_web


def test_the_table_web_reaches_the_configuration(tmp_path):
    web = {"token_file": "/etc/tokens", "hosts": ["a", "b"], "roles": {"*": ["read"]}}

    config, _, _ = render(tmp_path, fusee_config={"web": web | {"cert_file": None}})

    assert config["web"] == web
