"""Lint, syntax, and the checks that stop a playbook before it connects to a host."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

SOURCE = Path(__file__).resolve().parents[1]
ROLES = sorted((SOURCE / "roles").iterdir())


def installed():
    return Path(os.environ["ANSIBLE_COLLECTIONS_PATH"], "ansible_collections/fusee/cluster")


def inventory(count=3, **variables):
    hosts = {f"h{n}": {"fusee_address": f"192.0.2.{n}"} for n in range(1, count + 1)}
    # A play that gets as far as connecting fails there, without touching the network.
    return {"fusee": {"hosts": hosts, "vars": {"ansible_ssh_executable": "false", **variables}}}


def test_the_collection_passes_lint_and_syntax_checks_at_the_production_profile(tmp_path):
    # On a copy, because ansible-lint writes beside the sources. It runs --syntax-check itself.
    copy = shutil.copytree(SOURCE, tmp_path / "ansible")
    done = subprocess.run(
        ["ansible-lint", "--nocolor", "--project-dir", copy],
        cwd=copy,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )

    assert done.returncode == 0, done.stdout + done.stderr
    assert "Profile 'production' was required, and it passed" in " ".join(done.stderr.split())


@pytest.mark.parametrize("role", ROLES, ids=lambda path: path.name)
def test_the_argument_specs_describe_every_default(role):
    defaults = yaml.safe_load((role / "defaults/main.yml").read_text())
    specs = yaml.safe_load((role / "meta/argument_specs.yml").read_text())["argument_specs"]
    options = specs["main"]["options"]

    assert set(defaults) <= set(options)
    literal = {name: value for name, value in defaults.items() if "{{" not in str(value)}
    assert literal == {name: one["default"] for name, one in options.items() if "default" in one}


def test_the_built_collection_has_every_rule_file_and_dashboard():
    cluster = SOURCE.parent / "cluster"
    shipped = (installed() / "roles/fusee_monitoring/files").rglob("*.*")
    sources = [cluster / "deploy/prometheus/fusee.rules.yml"]
    sources += [
        path for kind in ("json", "yml") for path in cluster.glob(f"deploy/grafana/**/*.{kind}")
    ]

    assert sorted(p.read_bytes() for p in shipped) == sorted(p.read_bytes() for p in sources)


@pytest.mark.parametrize(
    ("hosts", "options", "message"),
    [
        (inventory(), (), "missing required arguments: fusee_cluster_name"),
        (inventory(fusee_cluster_name="x", fusee_peer_port="high"), (), "'fusee_peer_port' is of"),
        (inventory(4, fusee_cluster_name="x"), (), "has 4 hosts, but a group needs three or five"),
        (inventory(fusee_cluster_name="x"), ("--limit", "h1"), "h2, h3 is left out"),
    ],
)
def test_bad_variables_stop_a_deployment_before_it_connects(play, hosts, options, message):
    code, output = play("deploy", *options, inventory=hosts)

    assert code == 2
    assert message in output
    assert "Inspect the host" not in output


def test_five_hosts_pass_the_inventory_check(play):
    code, output = play("preflight", inventory=inventory(5, fusee_cluster_name="x"))

    assert code != 0
    assert all(f"fatal: [h{n}]" in output.partition("Inspect the host")[2] for n in range(1, 6))


def test_a_replacement_needs_a_host_of_the_group(play):
    code, output = play("replace_replica", inventory=inventory(), fusee_replace="h9")

    assert code == 2
    assert "It must be in the inventory group 'fusee': h1, h2, h3." in output
