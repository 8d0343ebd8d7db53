"""Build and install the collection as a user does, so that the tests see what is shipped."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

SOURCE = Path(__file__).resolve().parents[1]
BIN = Path(sys.executable).parent


def galaxy(*arguments):
    command = ["ansible-galaxy", "collection", *arguments]
    subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=True)


def pytest_configure(config):
    scratch = tempfile.TemporaryDirectory(prefix="fusee-collection-")
    config.add_cleanup(scratch.cleanup)
    home = Path(scratch.name)
    for name in [name for name in os.environ if name.startswith(("ANSIBLE_", "AWS_", "FUSEE_"))]:
        del os.environ[name]
    os.environ.update(
        ANSIBLE_HOME=str(home),
        ANSIBLE_COLLECTIONS_PATH=str(home / "collections"),
        ANSIBLE_CONFIG=str(SOURCE / "inventories/example/ansible.cfg"),
        ANSIBLE_INJECT_FACT_VARS="false",  # This is to become Ansible's default.
        ANSIBLE_NOCOLOR="true",
        PATH=f"{BIN}{os.pathsep}{os.environ['PATH']}",
    )
    galaxy("build", "--output-path", home, SOURCE)
    galaxy("install", "--offline", *home.glob("fusee-cluster-*.tar.gz"))
    sys.path.insert(0, str(home / "collections"))


@pytest.fixture
def play(tmp_path):
    """Run a playbook. Returns its exit code, and its output with single spaces."""

    def run(playbook, *options, inventory=None, **variables):
        path = tmp_path / "inventory.json"
        path.write_text(json.dumps(inventory or {"all": {"hosts": {}}}))
        command = ["ansible-playbook", f"fusee.cluster.{playbook}", "-i", path, *options]
        done = subprocess.run(
            [*command, "-e", json.dumps(variables)],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
            timeout=600,
        )
        print(done.stdout)
        return done.returncode, " ".join(done.stdout.split())

    return run
