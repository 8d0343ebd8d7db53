"""Ask a group for its status, and wait until it reaches a state."""

from __future__ import annotations

import json
import socket
import time
from typing import Any

from ansible.module_utils.basic import AnsibleModule

DOCUMENTATION = """
module: group_info
short_description: Ask a group for its status, and wait until it reaches a state
description:
  - Returns the document of C(fusee cluster status -o json) as C(status).
  - V(listening) needs an answer from every member, V(led) a primary, and V(healthy) a primary
    that every member follows, with workers if it is a server.
  - Other problems of the engine do not count against V(healthy). An upgrade holds runs until the
    primary has their code, a restored group is paused, and a restart may repair a failing backup.
  - V(restartable) is V(healthy) without the workers, which a new release may bring back.
  - V(checked) is V(healthy), and needs this host's replica and workers to have passed their deploy
    checks, if they have any. The module fails at once if one of those checks has failed.
    Each of O(fleet_workers) must be connected.
author: The Fusee project
options:
  seeds: {description: Addresses of the members., type: list, elements: str, required: true}
  until:
    description: The state.
    type: str
    choices: [listening, led, restartable, healthy, checked]
    required: true
  replica: {description: For V(checked) the name of this host's replica., type: str, default: ""}
  fleet_workers:
    description: For V(checked) the names of this host's workers in named fleets, such as mail.1.
    type: list
    elements: str
    default: []
  expects_workers: {description: Whether a server needs workers., type: bool, default: true}
  timeout: {description: Seconds to wait., type: int, required: true}
  advice: {description: What to tell the operator after a timeout., type: str, required: true}
"""

EXAMPLES = """
- name: Wait until the group is healthy
  fusee.cluster.group_info:
    seeds: [10.0.4.11:7001]
    until: healthy
    timeout: 60
    advice: No replica was stopped.
"""


STATES = ("listening", "led", "restartable", "healthy", "checked")
CONNECT_S = 30
"""How long a host's workers may take to connect. Those with names of their own are never found."""
WORKER_REASONS = ("no_workers", "shards_reserved")


def stops_a_play(reason: dict[str, Any], state: str) -> bool:
    """Whether a reason of the status counts against a state. Older releases send no scope."""
    if reason["code"] in WORKER_REASONS:
        return state != "restartable"
    return reason.get("scope") != "engine" and "held" not in reason["code"]


def has_reached(status: dict[str, Any], state: str) -> bool:
    """Whether a status document shows the state."""
    replicas = status.get("replicas", [])
    if state == "listening":
        is_silent = any(not one["reachable"] for one in replicas)
        return bool(replicas) and not is_silent
    reasons = [one for one in status.get("reasons", []) if stops_a_play(one, state)]
    return bool(status.get("primary")) and (state == "led" or not reasons)


def check_states(status: dict[str, Any], replica: str, hostname: str) -> set[str]:
    """Return the states of the deploy checks on one host. A process without a check has passed."""
    own = [one for one in status.get("replicas", []) if one["name"] == replica]
    if status.get("server"):
        workers = status["server"]["workers"]
        own = [one for one in workers if one["name"].startswith((f"{hostname}:", f"{hostname}/"))]
    states = {(one.get("deploy_check") or {}).get("state", "passed") for one in own}
    return states or {"absent"}


def missing_workers(status: dict[str, Any], workers: list[str], hostname: str) -> list[str]:
    """Return those of a host's workers in named fleets that are not connected."""
    connected = {one["name"] for one in (status.get("server") or {}).get("workers", [])}
    return [worker for worker in workers if f"{hostname}/{worker}" not in connected]


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        {
            "seeds": {"type": "list", "elements": "str", "required": True},
            "until": {"type": "str", "choices": list(STATES), "required": True},
            "replica": {"type": "str", "default": ""},
            "fleet_workers": {"type": "list", "elements": "str", "default": []},
            "expects_workers": {"type": "bool", "default": True},
            "timeout": {"type": "int", "required": True},
            "advice": {"type": "str", "required": True},
        },
        supports_check_mode=True,
    )
    state, timeout = module.params["until"], module.params["timeout"]
    group_state = state
    if state in ("healthy", "checked") and not module.params["expects_workers"]:
        group_state = "restartable"
    seeds = ",".join(module.params["seeds"])
    command = ["/usr/local/bin/fusee", "cluster", "status", "--seed", seeds]
    deadline = time.monotonic() + timeout
    absent_until = time.monotonic() + min(CONNECT_S, timeout / 2)
    while True:
        output = module.run_command([*command, "-o", "json"])[1]
        status = json.loads(output) if output.strip() else {}
        checks, missing = set(), []
        if state == "checked" and module.params["expects_workers"]:
            checks = check_states(status, module.params["replica"], socket.gethostname())
            missing = missing_workers(status, module.params["fleet_workers"], socket.gethostname())
        awaited = {"checking", "failed", "absent" if time.monotonic() < absent_until else ""}
        if has_reached(status, group_state) and not checks & awaited and not missing:
            module.exit_json(changed=False, status=status)
        if "failed" in checks or time.monotonic() >= deadline:
            _, output, errors = module.run_command(command)
            late = f"The group is not {state} after {timeout} s."
            if missing:
                late += (
                    f" These workers have not connected: {', '.join(missing)}."
                    f" `journalctl -u fusee-fleet-{missing[0]}.service` shows why."
                )
            what = "The deploy check has failed." if "failed" in checks else late
            module.fail_json(msg=f"{what} {module.params['advice']}\n\n{output}{errors}")
        time.sleep(1)


if __name__ == "__main__":
    main()
