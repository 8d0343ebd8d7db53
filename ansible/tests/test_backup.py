"""The configuration that the backup's variables produce, and the refusal of a bad restore."""

from __future__ import annotations

import subprocess
import tomllib
from pathlib import Path

import yaml

HOSTS = {f"h{n}": {"fusee_address": f"192.0.2.{n}"} for n in (1, 2, 3)}
# A play that gets as far as connecting fails there, without touching the network.
INVENTORY = {"fusee": {"hosts": HOSTS, "vars": {"ansible_ssh_executable": "false"}}}


def test_the_variables_become_the_backup_table(tmp_path):
    role = {"name": "fusee.cluster.fusee", "tasks_from": "inventory"}
    save = {"dest": str(tmp_path / "{{ inventory_hostname }}.toml"), "content": "{{ text }}"}
    templates = "{{ lookup('config', 'COLLECTIONS_PATHS')[0] }}/ansible_collections/fusee/cluster"
    text = "{{ lookup('template', collection ~ '/roles/fusee/templates/fusee.toml.j2') }}"
    variables = {
        "collection": templates,
        "text": text,
        "fusee_cluster_name": "orders",
        "fusee_backup_url": "{{ 's3://bucket/orders' if inventory_hostname == 'h1' else '' }}",
        "fusee_backup_credentials": {"access_key_id": "key", "secret_access_key": "hunter2"},
        "fusee_config": {"backup": {"interval": "1s"}},
    }
    tasks = [{"import_role": role}, {"copy": save, "delegate_to": "localhost"}]
    play = {"hosts": "fusee", "gather_facts": False, "vars": variables, "tasks": tasks}
    (tmp_path / "play.yml").write_text(yaml.safe_dump([play]))
    (tmp_path / "hosts.yml").write_text(yaml.safe_dump(INVENTORY))

    command = ["ansible-playbook", "-i", "hosts.yml", "play.yml"]
    subprocess.run(command, cwd=tmp_path, stdin=subprocess.DEVNULL, check=True)

    assert tomllib.loads((tmp_path / "h1.toml").read_text())["backup"] == {
        "url": "s3://bucket/orders",
        "path_style": True,
        "credentials_file": "/etc/fusee/backup-credentials.toml",
        "retention": "7d",
        "interval": "1s",
    }
    assert "backup" not in tomllib.loads((tmp_path / "h2.toml").read_text())


def test_a_restore_without_a_backup_stops_before_it_connects(play):
    code, output = play("restore", inventory=INVENTORY, fusee_cluster_name="orders")

    assert code == 2
    assert "Set fusee_backup_url" in output
    assert "Inspect the host" not in output


def test_a_release_with_a_backup_installs_what_the_extra_names():
    root = Path(__file__).parents[2]
    project = tomllib.loads((root / "pyproject.toml").read_text())["project"]
    variables = yaml.safe_load((root / "ansible/roles/fusee/vars/main.yml").read_text())

    for extra in ("backup", "web"):
        assert variables[f"fusee_{extra}_requirements"] == project["optional-dependencies"][extra]
