"""Process 1 of the lab's namespaces: boot the hosts, and run the stages."""

from __future__ import annotations

import importlib
import os
import sys
import time
from collections.abc import Iterable
from pathlib import Path

from cluster.lab import cache, stages
from cluster.lab.controller import Controller
from cluster.lab.hosts import Host, create_network
from cluster.lab.load import Payments
from cluster.lab.shell import DemoFailed, require


def run_stages(lab: stages.Lab, names: Iterable[str]) -> bool:
    """Run stages with the working tree's collection, until one fails."""
    try:
        lab.controller.install_collection()
        lab.controller.build_wheels()
        for name in names:
            require(name in stages.STAGES, f"no stage is named {name}")
            start = time.monotonic()
            print(f"{name:<16}", end="", flush=True)
            summary = stages.STAGES[name](lab)
            print(f"ok {time.monotonic() - start:4.0f} s  {summary}", flush=True)
    except DemoFailed as error:
        print(f"FAILED: {error}\nThe playbooks' output is in {cache.LOG}.", flush=True)
        return False
    return True


def main(cgroup: str, *arguments: str) -> int:
    """Return the exit code. Nothing needs cleaning up, because the namespaces end with us."""
    if os.getpid() != 1:
        sys.exit("The session must run in its own namespaces: make demo-ansible")
    start = time.monotonic()
    try:
        create_network()
        hosts = [Host(name, number, Path(cgroup)) for number, name in enumerate("abc", 1)]
        for host in hosts:
            host.boot()
        for host in hosts:
            host.wait_for_ssh()
    except DemoFailed as error:
        print(f"The demo cannot run: the hosts do not boot: {error}", file=sys.stderr)
        return 2
    print(f"Three hosts are up. To watch Ansible: tail -f {cache.LOG}", flush=True)
    lab = stages.Lab(hosts, Controller(hosts), Payments())
    has_passed = run_stages(lab, [name for name in arguments if name != "--stay"] or stages.STAGES)
    if has_passed:
        print(f"Passed in {time.monotonic() - start:.0f} s.", flush=True)
    while "--stay" in arguments:
        print("Name more stages, or end with an empty line.", flush=True)
        if not (names := sys.stdin.readline().split()):
            break
        importlib.reload(stages)
        has_passed = run_stages(lab, names)
    return 0 if has_passed else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
