"""The units of fleets, their activation, and the lists that the role refuses."""

from __future__ import annotations

import json
import re
import shlex
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml
from ansible_collections.fusee.cluster.plugins.modules import activation, group_info
from ansible_collections.fusee.cluster.plugins.plugin_utils.errors import Refused
from ansible_collections.fusee.cluster.plugins.plugin_utils.fleets import (
    check_fleets,
    worker_tls_variables,
)
from test_workers import INVENTORY, render

MANUAL = (Path(__file__).parents[2] / "docs/run/ansible.md").read_text()
EXAMPLE = yaml.safe_load(re.search(r"### Fleets.*?```yaml\n(.*?)```", MANUAL, re.DOTALL)[1])


def read(path):
    return json.loads(path.read_text())


def variables(unit):
    lines = re.findall("^Environment=(.*)", unit, re.MULTILINE)
    return dict(word.split("=", 1) for line in lines for word in shlex.split(line))


def command_of(unit):
    return shlex.split(re.search("^ExecStart=(.*)", unit, re.MULTILINE)[1])


def test_each_worker_of_the_manuals_fleets_gets_a_unit_and_a_port(tmp_path):
    _, command, targets = render(
        tmp_path,
        **EXAMPLE,
        fusee_built={"release": "4f1c"},
        fusee_environment={"SMTP_HOST": "other", "SHARED": "1", "FUSEE_API": "true"},
        fusee_unit_options={"MemoryMax": "8G", "Nice": 1},
    )
    units, server = read(tmp_path / "units.json"), (tmp_path / "fusee.service").read_text()
    mail, reports = units["mail.1"], units["reports.2"]

    assert re.findall("Wants=fusee-fleet-(.*).service", server) == list(units)
    assert list(units) == ["mail.1", "reports.1", "reports.2"]
    assert "--workers 2" in command
    assert command_of(mail) == ["/opt/fusee/current/bin/fusee", "run", "myapp.mail:WORKFLOWS"]
    assert command_of(reports) == ["/usr/bin/node", "/opt/reports/worker.js"]
    assert variables(mail) == {
        "FLEET_WORKER_NUMBER": "1",
        "FUSEE_API": "false",
        "FUSEE_BUILD": "4f1c",
        "FUSEE_CONFIG": "/etc/fusee/fusee.toml",
        "FUSEE_DIR": "fusee://192.0.2.1:7002,192.0.2.2:7002,192.0.2.3:7002",
        "FUSEE_FLEET": "mail",
        "FUSEE_HEALTH": "192.0.2.1:7012",
        "FUSEE_SYSTEMD_NOTIFY": "false",
        "FUSEE_UI": "false",
        "FUSEE_WORKER_CA_FILE": "/etc/fusee/tls/ca.pem",
        "FUSEE_WORKER_CERT_FILE": "/etc/fusee/tls/h1.pem",
        "FUSEE_WORKER_KEY_FILE": "/etc/fusee/tls/h1.key",
        "FUSEE_WORKER_NAME": "%H/mail.1",
        "PYTHONUNBUFFERED": "1",
        "SHARED": "1",
        "SMTP_HOST": "relay",
    }
    assert variables(reports)["FUSEE_BUILD"] == "reports-7"
    assert variables(reports)["FUSEE_HEALTH"] == "192.0.2.1:7014"
    assert mail.endswith("=EPERM\nCPUQuota=100%\nMemoryMax=1G\nNice=1\n")
    assert "PartOf=fusee.service" in mail
    assert "ReadWritePaths" not in mail
    assert read(tmp_path / "ports.json") == [[7002, *range(7010, 7015)]] * 2
    assert len(targets["fusee-workers"]) == 15


def test_without_the_default_fleet_the_service_is_only_a_server(tmp_path):
    fleets = [{"name": "a"}, {"name": "b", "workers": 0}, {"name": "c", "command": "/bin/c"}]

    config, command, _ = render(
        tmp_path,
        fusee_workers=1,
        fusee_fleets=fleets,
        fusee_default_fleet=False,
        fusee_built={"release": "4f1c"},
    )

    units = read(tmp_path / "units.json")
    assert command.endswith("/bin/fusee server")
    assert config["server"] == {"listen": "192.0.2.1:7002"}
    assert list(units) == ["a.1", "c.1"]
    assert command_of(units["a.1"])[-1] == "shop.workflows:WORKFLOWS"
    assert variables(units["a.1"])["FUSEE_HEALTH"] == "192.0.2.1:7010"
    assert "FUSEE_BUILD" not in variables(units["c.1"])
    assert read(tmp_path / "ports.json") == [[7002, 7010, 7011]] * 2


def test_a_worker_has_the_certificate_of_its_server_unless_it_has_its_own():
    def found(**config):
        return list(worker_tls_variables(config, "h1").values())

    assert found(server={"cert_file": "c", "key_file": "k", "ca_file": "a"}) == ["c", "k", "a"]
    assert found(server={"plain": True}) == ["true"]
    assert found(worker={"certificates": "/own"}) == []


@pytest.mark.parametrize(
    ("fleets", "message"),
    [
        ([], "fusee_fleets is empty"),
        ([{"name": "a"}] * 2, "Two fleets have the name a"),
        ([{"name": f"f{n}"} for n in range(33)], "at most 32"),
        ([{"name": "a.1"}], "cannot name a fleet"),
        ([{"name": 7}], "cannot name a fleet"),
        ([{"name": "default"}], "another name"),
        ([{"name": "a", "workers": -1}], "from 0 to 64"),
        ([{"name": "a", "workers": 65}], "from 0 to 64"),
        ([{"name": "a", "workflows": "a:b", "command": "c"}], "not both"),
        ([{"name": "a", "environment": {"FUSEE_FLEET": "b"}}], "sets FUSEE_FLEET"),
    ],
)
def test_a_bad_list_is_refused(fleets, message):
    with pytest.raises(Refused, match=message):
        check_fleets(fleets, 1, has_default_fleet=False)


@pytest.mark.parametrize(
    ("workers", "fleet", "message"),
    [
        (0, {"name": "a"}, "Fleets are workers of a server"),
        (1, {"name": "a", "replicas": 2}, "fusee_fleets.replicas"),
        (1, {"workers": 2}, "missing required arguments: name"),
    ],
)
def test_a_bad_list_stops_a_deployment_before_it_connects(play, workers, fleet, message):
    chosen = {"fusee_cluster_name": "x", "fusee_workers": workers, "fusee_fleets": [fleet]}

    code, output = play("deploy", inventory=INVENTORY, **chosen)

    assert (code, message in output, "Inspect the host" in output) == (2, True, False)


def test_the_monitoring_playbook_finds_the_workers_of_all_fleets(tmp_path):
    chosen = EXAMPLE | {"fusee_cluster_name": "x", "fusee_default_fleet": False}
    inventory = {
        "fusee": INVENTORY["fusee"] | {"vars": chosen},
        "fusee_monitoring": {"hosts": {"monitor": {"ansible_ssh_executable": "false"}}},
    }
    (play,) = yaml.safe_load((Path(__file__).parents[1] / "playbooks/monitoring.yml").read_text())
    # Print the targets instead of installing Prometheus.
    shown = {"debug": {"var": "fusee_monitoring_worker_targets"}}
    play["tasks"][-1] = shown | {"vars": play["tasks"][-1]["vars"]}
    (tmp_path / "play.yml").write_text(yaml.safe_dump([play]))
    (tmp_path / "hosts.yml").write_text(yaml.safe_dump(inventory))

    command = ["ansible-playbook", "-i", "hosts.yml", "play.yml"]
    output = subprocess.check_output(command, cwd=tmp_path, stdin=subprocess.DEVNULL, text=True)

    assert re.findall(r"192.0.2.3:(\d+)", output) == ["7010", "7011", "7012"]


def run_module(monkeypatch, module, run_command, **params):
    """Run a module with a fake of the host's commands, and return its result."""

    def finish(**result):
        raise SystemExit(result)

    fake = SimpleNamespace(
        params=params, check_mode=False, run_command=run_command, exit_json=finish, fail_json=finish
    )
    monkeypatch.setattr(module, "AnsibleModule", lambda *_, **__: fake)
    with pytest.raises(SystemExit) as end:
        module.main()
    return end.value.code


def test_the_units_of_fleets_change_only_while_the_server_is_stopped(monkeypatch, tmp_path):
    for name, file in {"UNIT": "fusee.service", "CONFIG": "fusee.toml", "COMMAND": "cli"}.items():
        monkeypatch.setattr(activation, name, tmp_path / file)
    commands = []

    def activate(fleets, *, is_running=False):
        def run_command(command, **_):
            commands.append(command)
            return int("is-active" in command and not is_running), "", ""

        files = {"root": tmp_path, "release": "r", "config": "c", "unit": "u"}
        result = run_module(monkeypatch, activation, run_command, fleets=fleets, **files)
        return result, {path.name: path.read_text() for path in tmp_path.glob("fusee-fleet-*")}

    _, first = activate({"a.1": "old", "b.1": "old"})
    waiting, unchanged = activate({"a.1": "new"}, is_running=True)
    upgraded, second = activate({"a.1": "new"})
    _, restored = activate(upgraded["previous"]["fleets"])

    assert (waiting["pending"], waiting["fleet_workers"]) == (["fleets"], ["a.1", "b.1"])
    assert (second, upgraded["fleet_workers"]) == ({"fusee-fleet-a.1.service": "new"}, ["a.1"])
    assert ["systemctl", "stop", *sorted(first)] in commands
    assert first == unchanged == restored != second


@pytest.mark.parametrize(
    ("workers", "wanted", "message"),
    [
        ({"h1/1": "passed", "h1/mail.1": "passed", "h10/mail.1": "failed"}, ["mail.1"], ""),
        ({"h1/1": "passed", "h2/mail.1": "passed"}, ["mail.1"], "have not connected: mail.1"),
        ({"h1/1": "passed", "h1/mail.1": "failed"}, ["mail.1"], "deploy check has failed"),
        ({"h1/1": "failed"}, [], "deploy check has failed"),
        ({}, [], ""),
    ],
)
def test_a_play_needs_each_worker_of_its_host_to_pass(monkeypatch, workers, wanted, message):
    listed = [{"name": name, "deploy_check": {"state": state}} for name, state in workers.items()]
    reasons = [] if workers else [{"code": "no_workers", "scope": "engine"}]
    status = json.dumps({"primary": "a", "server": {"workers": listed}, "reasons": reasons})
    monkeypatch.setattr(group_info.socket, "gethostname", lambda: "h1")
    params = {"seeds": [], "until": "checked", "replica": "a", "timeout": 0, "advice": ""}
    params |= {"fleet_workers": wanted, "expects_workers": bool(workers)}

    result = run_module(monkeypatch, group_info, lambda _: (0, status, ""), **params)

    assert message in result["msg"] if message else "msg" not in result
