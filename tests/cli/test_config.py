"""`fusee config`, `fusee run`, and commands that take their defaults from the configuration."""

from __future__ import annotations

import json
import signal

import pytest

from cluster.local.ports import free_ports
from fusee import Cluster, Engine
from tests.support.waiting import wait_until


@pytest.fixture
def file(tmp_path):
    return tmp_path / "fusee.toml"


def test_check_accepts_a_file_or_names_the_line(fusee, file):
    file.write_text('dir = "data"')
    good = fusee("config", "check", "--config", file)
    file.write_text('dir = "data"\nhealht = true')
    bad = fusee("config", "check", FUSEE_CONFIG=str(file))

    assert (good.exit_code, bad.exit_code) == (0, 2)
    assert "a standalone engine" in good.stdout
    assert f"{file}:2: unknown key 'healht'; did you mean 'health'?" in bad.stderr


def test_check_refuses_a_directory_that_is_a_file(fusee, file):
    file.write_text('dir = "fusee.toml"')

    result = fusee("config", "check", "--config", file)

    assert result.exit_code == 2
    assert f"{file}:1: {file} is not a directory" in result.stderr


def test_check_reads_the_certificates(fusee, file):
    file.write_text('[cluster]\nme = "a"\nreplicas = "a=10.0.0.1"\ncertificates = "tls"')

    result = fusee("--config", file, "config", "check")

    assert result.exit_code == 2
    assert str(file.parent / "tls") in result.stderr


@pytest.mark.parametrize(
    ("me", "name", "replicas", "exit_code", "is_reported"),
    [
        ("a", "bikes", "abc", 0, False),
        ("a", "fusee", "abc", 2, True),
        ("b", "bikes", "abc", 2, True),
        ("a", "fusee", "a", 0, True),
    ],
)
def test_check_compares_the_name_in_the_certificate(
    fusee, file, me, name, replicas, exit_code, is_reported
):
    fusee("cluster", "certs", file.parent, "a", "--cluster", "bikes")
    addresses = ",".join(f"{one}=127.0.0.1:{port}" for port, one in enumerate(replicas, 7001))
    file.write_text(
        f'[cluster]\nme = "{me}"\nname = "{name}"\nreplicas = "{addresses}"\n'
        'cert_file = "a.pem"\nkey_file = "a.key"\nca_file = "ca.pem"'
    )

    result = fusee("--config", file, "config", "check")

    assert result.exit_code == exit_code
    assert (f"needs one for {me}.{name}.fusee.internal" in result.stderr) is is_reported


@pytest.mark.real
def test_a_replica_refuses_a_certificate_for_another_name(fusee, tmp_path):
    fusee("cluster", "certs", tmp_path, "a", "--cluster", "bikes")
    cluster = Cluster("a", {"a": f"127.0.0.1:{free_ports(1)[0]}"}, certificates=tmp_path)

    with (
        pytest.raises(ValueError, match=r"needs one for a\.fusee\.fusee\.internal"),
        Engine.open(tmp_path / "data", workflows=[], cluster=cluster),
    ):
        pass


def test_show_says_where_each_value_comes_from(fusee, file):
    file.write_text("\ndrain = 3")

    arguments = "config", "show", "--config", file, "--origin"
    shown = json.loads(fusee(*arguments, "-o", "json", FUSEE_HEALTH="on").stdout)

    assert shown["drain"] == {"value": 3, "origin": f"{file}:2"}
    assert shown["health"] == {"value": True, "origin": "FUSEE_HEALTH"}
    assert shown["on_stop"] == {"value": "raise", "origin": "default"}
    assert f"drain\t3\t{file}:2\n" in fusee(*arguments, "-o", "tsv").stdout


def test_the_schema_is_json_that_forbids_unknown_keys(fusee):
    schema = json.loads(fusee("config", "schema").stdout)

    assert schema["additionalProperties"] is False
    assert schema["properties"]["cluster"]["properties"]["me"]["type"] == "string"


def test_a_broken_configuration_does_not_stop_a_command(fusee, file, shop_dir, monkeypatch):
    file.write_text("broken")
    monkeypatch.chdir(shop_dir.parent)
    shop_dir.rename(".fusee")

    result = fusee("runs", "list")

    assert result.exit_code == 0
    assert "the configuration is ignored" in result.stderr
    assert fusee("--config", file, "runs", "list").exit_code == 2


def test_only_a_replica_needs_its_name_in_a_shared_file(fusee, file, shop_dir):
    file.write_text('[cluster]\nreplicas = "a=127.0.0.1:1"\ncertificates = "tls"')

    local = fusee("--config", file, "runs", "count", "--dir", shop_dir)
    remote = fusee("--config", file, "cluster", "status")
    checked = fusee("--config", file, "config", "check")

    assert (local.stdout, remote.exit_code, checked.exit_code) == ("3\n", 8, 2)
    assert f"{file.parent / 'tls'} has no replica certificate" in remote.stderr
    assert "FUSEE_CLUSTER_ME" in checked.stderr


def test_variables_take_durations_in_words_and_name_an_ambiguous_one(fusee):
    good = fusee("config", "check", FUSEE_DRAIN="2 min", FUSEE_BLOCKED_AFTER="PT5S")
    bad = fusee("config", "check", FUSEE_DRAIN="10M")

    assert (good.exit_code, bad.exit_code) == (0, 2)
    assert "FUSEE_DRAIN" in bad.stderr
    assert "minutes or months" in bad.stderr


@pytest.mark.real
def test_run_serves_a_replica_that_commands_find_without_flags(fusee, start_fusee, file):
    port, unused = free_ports(2)
    tls = file.parent / "tls"
    assert fusee("cluster", "certs", tls, "a", "--cluster", "fusee").exit_code == 0
    file.write_text(
        f'dir = "data"\n[cluster]\nme = "a"\nreplicas = {{ a = "127.0.0.1:{port}" }}\n'
        'cert_file = "tls/a.pem"\nkey_file = "tls/a.key"\nca_file = "tls/ca.pem"'
    )
    process = start_fusee("run", "tests.support.apps.dev_shop:checkout", "--config", file)
    while "runs checkout@1 as replica a" not in (line := process.stderr.readline()):
        assert line, "the process has ended"

    # The replica does not listen yet.
    founded = wait_until(
        lambda: fusee("--config", file, "cluster", "init"), lambda founded: founded.exit_code != 7
    )
    status = fusee("cluster", "members", FUSEE_CONFIG=str(file))
    shared = file.with_name("shared.toml")
    shared.write_text(
        f'[cluster]\ncertificates = "tls"\n'
        f'replicas = "z=127.0.0.1:{unused}, a=fusee://127.0.0.1:{port},"'
    )
    without_me = [
        fusee(*command.split(), FUSEE_CONFIG=str(shared))
        for command in ("cluster members", "runs count", "node status")
    ]
    process.send_signal(signal.SIGTERM)

    assert (founded.exit_code, status.exit_code, process.wait(300)) == (0, 0, 0)
    assert f"127.0.0.1:{port}" in status.stdout
    assert [(one.exit_code, one.stderr) for one in without_me[:2]] == [(0, ""), (0, "")]
    assert "name the replica: --replica" in without_me[2].stderr
