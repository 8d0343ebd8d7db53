"""Check the inventory's fleets, and derive the workers that each host runs."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping, Sequence
from typing import Any

from .errors import Refused

FLEETS_MAX = 32
WORKERS_MAX = 64
_NAME = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")
_OWN_VARIABLES = ("FUSEE_DIR", "FUSEE_FLEET", "FUSEE_HEALTH", "FUSEE_WORKER_NAME")

Fleet = Mapping[str, Any]
"""An entry of `fusee_fleets`. The role's argument specs have checked its keys and their types."""


def check_fleets(fleets: Sequence[Fleet], workers: int, *, has_default_fleet: bool) -> None:
    """Refuse fleets that cannot be deployed. `workers` is the value of `fusee_workers`."""
    if not fleets and not has_default_fleet:
        raise Refused(
            "fusee_default_fleet is false, but fusee_fleets is empty. Add a fleet, or remove"
            " fusee_default_fleet."
        )
    if fleets and not workers:
        raise Refused(
            "Fleets are workers of a server. Set fusee_workers to 1 or more, or remove"
            " fusee_fleets. To run only the fleets, also set fusee_default_fleet to false."
        )
    if len(fleets) > FLEETS_MAX:
        raise Refused(
            f"fusee_fleets has {len(fleets)} entries, but at most {FLEETS_MAX} are supported."
        )
    names = [fleet["name"] for fleet in fleets]
    for fleet in fleets:
        _check_fleet(fleet, workers)
        if names.count(fleet["name"]) > 1:
            raise Refused(f"Two fleets have the name {fleet['name']}. Give each its own.")


def _check_fleet(fleet: Fleet, workers: int) -> None:
    name = fleet["name"]
    if not (isinstance(name, str) and _NAME.fullmatch(name)):
        raise Refused(
            f"{name!r} cannot name a fleet. Use a string of at most 63 lower-case letters, digits"
            " and inner hyphens."
        )
    if name == "default":
        raise Refused(
            "The fleet 'default' is made of fusee_workers and fusee_workflows. Give the entry of"
            " fusee_fleets another name."
        )
    if not 0 <= _count(fleet, workers) <= WORKERS_MAX:
        raise Refused(f"Give the fleet {name} a number of workers from 0 to {WORKERS_MAX}.")
    if fleet.get("workflows") and fleet.get("command"):
        raise Refused(f"Give the fleet {name} either workflows or a command, not both.")
    for variable in _OWN_VARIABLES:
        if variable in (fleet.get("environment") or {}):
            raise Refused(f"The role sets {variable}. Remove it from the fleet {name}.")


def _count(fleet: Fleet, workers: int | str) -> int:
    return int(workers if fleet.get("workers") is None else fleet["workers"])


def workers_per_host(fleets: Sequence[Fleet], workers: int | str, has_default_fleet: bool) -> int:
    """Return how many workers of all fleets a host runs. Each has its own health port."""
    named = sum(_count(fleet, workers) for fleet in fleets)
    return named + (int(workers) if has_default_fleet else 0)


def fleet_workers(
    fleets: Sequence[Fleet], workers: int | str, workflows: str, first_port: int | str
) -> list[dict[str, Any]]:
    """Return each worker of a host's named fleets. `workers` and `workflows` are the defaults."""
    found: list[dict[str, Any]] = []
    for fleet in fleets:
        run = ["fusee", "run", fleet.get("workflows") or workflows]
        command = fleet.get("command") or shlex.join(run)
        for number in range(1, _count(fleet, workers) + 1):
            worker = {
                "name": f"{fleet['name']}.{number}",
                "fleet": fleet["name"],
                "number": number,
                "port": int(first_port) + len(found),
                "command": command,
                "is_in_release": not shlex.split(command)[0].startswith("/"),
                "build": fleet.get("build") or "",
                "environment": fleet.get("environment") or {},
                "unit_options": fleet.get("unit_options") or {},
            }
            found.append(worker)
    return found


def worker_tls_variables(config: Mapping[str, Any], replica: str) -> dict[str, str]:
    """Give a worker its server's certificate, unless `fusee_config` names one for workers."""
    worker, server = config.get("worker") or {}, config.get("server") or {}
    if worker.get("certificates") or worker.get("cert_file"):
        return {}
    if server.get("plain") and not server.get("cert_file"):
        return {"FUSEE_WORKER_PLAIN": "true"}
    files = {"cert_file": f"{replica}.pem", "key_file": f"{replica}.key", "ca_file": "ca.pem"}
    return {
        f"FUSEE_WORKER_{setting.upper()}": server.get(setting) or f"/etc/fusee/tls/{file}"
        for setting, file in files.items()
    }
