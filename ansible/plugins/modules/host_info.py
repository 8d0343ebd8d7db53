"""Inspect a host in one round trip."""

from __future__ import annotations

import errno
import shutil
import socket
import statistics
import time
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.files import read_text
from ..module_utils.installed import harmful_change, has_data
from ..module_utils.interpreter import check_python
from ..module_utils.releases import current_release, installed_releases
from ..module_utils.service import CONFIG, TLS_DIR, UNIT, is_running

DOCUMENTATION = """
module: host_info
short_description: Inspect a host that runs, or will run, a replica
description:
  - Fails if the host cannot run a replica, or if the inventory would harm the one that it has.
  - Otherwise returns its state and the round-trip time to each other member. Changes nothing.
author: The Fusee project
options:
  root: {description: The installation directory., type: path, required: true}
  data_dir: {description: The data directory., type: path, required: true}
  user: {description: The service's user., type: str, required: true}
  is_server: {description: Whether the replica is to be a server., type: bool, required: true}
  python: {description: The interpreter for the application., type: str, required: true}
  packages: {description: Debian packages to look for., type: list, elements: str, required: true}
  me: {description: This host's entry of fusee_members., type: dict, required: true}
  members: {description: All of fusee_members., type: list, elements: dict, required: true}
  ports: {description: The ports that the service binds., type: list, elements: int, required: true}
  probe_port: {description: The port to time connections to., type: int, required: true}
"""

EXAMPLES = """
- name: Inspect the host
  fusee.cluster.host_info:
    root: /opt/fusee
    data_dir: /var/lib/fusee/data
    user: fusee
    is_server: false
    python: python3.15
    packages: [openssl]
    me: "{{ fusee_me }}"
    members: "{{ fusee_members }}"
    ports: [7001, 7003]
    probe_port: 7003
"""

PROBES = 5


def round_trip_us(address: str, port: int) -> int | None:
    """Return the median time of a TCP handshake, or None if the host does not answer.

    A refusal also takes one round trip, so this works before the replica is installed.
    """
    samples = []
    try:
        family, kind, _, _, target = socket.getaddrinfo(address, port, type=socket.SOCK_STREAM)[0]
    except OSError:
        return None
    for _ in range(PROBES):
        with socket.socket(family, kind) as probe:
            probe.settimeout(2)
            start = time.perf_counter()
            if probe.connect_ex(target) not in (0, errno.ECONNREFUSED):
                return None
            samples.append(time.perf_counter() - start)
    return round(statistics.median(samples) * 1e6)


def check_port(module: AnsibleModule, address: str, port: int) -> None:
    """Fail unless this host can bind the port. Port 0 checks only the address."""
    try:
        family = socket.getaddrinfo(address, port)[0][0]
        socket.create_server((address, port), family=family).close()
    except OSError as error:
        if error.errno == errno.EADDRINUSE:
            module.fail_json(msg=f"Port {port} is in use. Stop its owner, or choose another port.")
        module.fail_json(
            msg=f"This host cannot listen at {address}: {error.strerror}. Set fusee_address to the"
            " address of the interface that faces the other replicas."
        )


def missing_packages(module: AnsibleModule) -> list[str]:
    """Return the wanted packages that are not installed. Only Debian's database is known."""
    if not shutil.which("dpkg-query"):
        return []
    wanted = module.params["packages"]
    listing = module.run_command(["dpkg-query", "-Wf", "${Package} ${db:Status-Status}\n", *wanted])
    return [name for name in wanted if f"{name} installed" not in listing[1].splitlines()]


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        {
            "root": {"type": "path", "required": True},
            "data_dir": {"type": "path", "required": True},
            "user": {"type": "str", "required": True},
            "is_server": {"type": "bool", "required": True},
            "python": {"type": "str", "required": True},
            "packages": {"type": "list", "elements": "str", "required": True},
            "me": {"type": "dict", "required": True},
            "members": {"type": "list", "elements": "dict", "required": True},
            "ports": {"type": "list", "elements": "int", "required": True},
            "probe_port": {"type": "int", "required": True},
        },
        supports_check_mode=True,
    )
    me, root, ports = module.params["me"], Path(module.params["root"]), module.params["ports"]
    if not Path("/run/systemd/system").is_dir():
        module.fail_json(msg="This host does not run systemd, which the collection needs.")
    if len(set(ports)) < len(ports):
        module.fail_json(msg="Give the peer, health and application ports different numbers.")
    running = is_running(module)
    harm = harmful_change(read_text(CONFIG), read_text(UNIT), module.params, is_running=running)
    if harm:
        module.fail_json(msg=harm)
    missing = missing_packages(module)
    # A host with a release needs no new Python to restart it, and a missing package may bring one.
    # In both cases the module `release` checks the interpreter before it builds.
    if not current_release(root) and not any("python" in name for name in missing):
        check_python(module)
    for port in [0] if current_release(root) else ports:
        check_port(module, me["address"], port)
    module.exit_json(
        changed=False,
        host=me["host"],
        failure_domain=me["failure_domain"],
        boot_id=read_text(Path("/proc/sys/kernel/random/boot_id")).strip(),
        is_running=running,
        has_data=has_data(module.params["data_dir"]),
        missing_packages=missing,
        releases=installed_releases(root),
        current_release=current_release(root),
        certificate=read_text(TLS_DIR / f"{me['name']}.pem"),
        trust=read_text(TLS_DIR / "ca.pem"),
        round_trips_us={
            other["host"]: round_trip_us(other["address"], module.params["probe_port"])
            for other in module.params["members"]
            if other != me
        },
    )


if __name__ == "__main__":
    main()
