"""The operator's machine: an inventory, wheels, the installed collection, and ansible-playbook."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from cluster.lab import cache
from cluster.lab.hosts import CONTROLLER_ADDRESS, SSH_KEY, WORK, Host
from cluster.lab.load import PAYMENTS_PORT
from cluster.lab.shell import require, run

INVENTORY_DIR = WORK / "inventory"
_BIN = Path(sys.executable).parent
_COLLECTIONS = WORK / "collections"
_SECOND_VERSION = """

checkout_1 = checkout


@workflow(name="checkout", version="2")
async def checkout(ctx: Context, order: Order) -> Receipt:
    await ctx.sleep("10ms")  # Another operation, so runs of version 1 would not replay.
    return await checkout_1(ctx, order)


WORKFLOWS = [checkout, checkout_1]
"""
_REMOTE_STEP = """

@fusee.step(pool="labels")
def print_label() -> str:
    return f"label of release {os.environ['LABEL_RELEASE']}"


@workflow
async def label(ctx: Context) -> str:
    return await ctx.step(print_label)


WORKFLOWS.append(label)
"""

Trigger = tuple[str, Callable[[], object]]
"""A function to call when a playbook first prints a text."""


class Controller:
    """Runs playbooks as docs/run/ansible.md describes, and logs their output."""

    def __init__(self, hosts: Sequence[Host]) -> None:
        self.hosts = hosts
        self.variables: dict[str, Any] = {
            "fusee_cluster_name": "orders",
            "fusee_disk_device": "/dev/data",
            "fusee_pip_arguments": ["--no-index", "--find-links=/opt/wheels"],
            "fusee_environment": {
                "SHOP_PAYMENTS_URL": f"http://{CONTROLLER_ADDRESS}:{PAYMENTS_PORT}/"
            },
            "fusee_balancer_wait_s": 2,
            # The hosts share one machine, whose speed must not decide the result.
            "fusee_allow_shared_failure_domain": True,
            "fusee_round_trip_max_us": 1_000_000,
            "fusee_disk_flush_max_us": 1_000_000,
        }
        self.shop_version = 1
        self.has_remote_step = False
        INVENTORY_DIR.mkdir()
        cache.LOG.write_text("")
        os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
        os.environ.update(
            ANSIBLE_CONFIG=str(cache.ROOT / "ansible/inventories/example/ansible.cfg"),
            ANSIBLE_HOME=str(WORK / "home"),
            ANSIBLE_COLLECTIONS_PATH=str(_COLLECTIONS),
            ANSIBLE_COLLECTIONS_SCAN_SYS_PATH="false",
            ANSIBLE_NOCOLOR="true",
            PYTHONUNBUFFERED="1",
        )

    def install_collection(self) -> None:
        """Build the collection from the working tree, and install it."""
        galaxy = (_BIN / "ansible-galaxy", "collection")
        run(*galaxy, "build", "--force", "--output-path", WORK, cache.ROOT / "ansible")
        run(*galaxy, "install", "--force", "--offline", *WORK.glob("fusee-cluster-*.tar.gz"))

    def build_wheels(self) -> None:
        """Put the wheels of Fusee and of `shop_version` of the shop beside the inventory."""
        shop, wheels = WORK / "shop", INVENTORY_DIR / "wheels"
        for directory in (shop, wheels):
            shutil.rmtree(directory, ignore_errors=True)
        shutil.copytree(cache.ROOT / "examples/shop", shop)
        with (shop / "workflows.py").open("a") as file:
            file.write(_SECOND_VERSION if self.shop_version == 2 else "")
            file.write(_REMOTE_STEP if self.has_remote_step else "")
        pip = (sys.executable, "-m", "pip", "wheel", "--no-deps", "--no-build-isolation")
        run(*pip, "--no-index", "--wheel-dir", wheels, cache.ROOT, shop)

    def play(
        self,
        playbook: str,
        *options: str,
        trigger: Trigger | None = None,
        refusal: str | None = None,
        addresses: Mapping[str, str] | None = None,
        **variables: object,
    ) -> str:
        """Run a playbook and return its output. It must succeed, or fail with the text `refusal`.

        `addresses` replaces the hosts of the inventory, and `variables` are extra variables.
        """
        inventory = self._write_inventory(addresses or {h.name: h.address for h in self.hosts})
        command = [str(_BIN / "ansible-playbook"), f"fusee.cluster.{playbook}", *options]
        command += ["--inventory", str(inventory), "--extra-vars", json.dumps(variables)]
        lines: list[str] = []
        with (
            cache.LOG.open("a", buffering=1) as log,
            subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
            ) as process,
        ):
            log.write(f"\n$ {' '.join(command)}\n")
            for line in process.stdout or ():
                log.write(line)
                lines.append(line)
                if trigger is not None and trigger[0] in line:
                    trigger[1]()
                    trigger = None
        output, tail = "".join(lines), "".join(lines[-40:])
        if refusal is None:
            require(process.returncode == 0, f"{playbook} failed:\n{tail}")
        else:
            # Ansible also prints the source around a failed task, which must not count.
            results = re.findall(r"^fatal: .*\n(?: .*\n|\n)*", output, re.MULTILINE)
            is_refused = process.returncode and refusal in " ".join("".join(results).split())
            require(is_refused, f"{playbook} did not stop with {refusal!r}:\n{tail}")
        return output

    def _write_inventory(self, addresses: Mapping[str, str]) -> Path:
        connection = {
            "ansible_user": "admin",
            "ansible_python_interpreter": "/usr/bin/python3",
            "ansible_ssh_private_key_file": str(SSH_KEY),
            "ansible_ssh_common_args": "-F none -o StrictHostKeyChecking=no"
            " -o UserKnownHostsFile=/dev/null -o ServerAliveInterval=5",
        }
        hosts = {name: {"ansible_host": address} for name, address in addresses.items()}
        monitoring: dict[str, Any] = {
            "hosts": {self.hosts[0].name: {}},
            "vars": {"fusee_monitoring_scrape_interval": "5s"},
        }
        groups: dict[str, Any] = {"fusee": {"hosts": hosts, "vars": connection | self.variables}}
        groups["fusee_step_workers"] = {"hosts": {name: {} for name in list(hosts)[1:]}}
        path = INVENTORY_DIR / "hosts.json"
        path.write_text(json.dumps(groups | {"fusee_monitoring": monitoring}, indent=2))
        return path


def changes_in(output: str) -> int:
    """Return the sum of the changes in a playbook's recap."""
    counts = re.findall(r" changed=(\d+) ", output)
    require(counts, "the playbook printed no recap")
    return sum(map(int, counts))
