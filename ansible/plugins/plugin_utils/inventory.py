"""Derive the members of a group from the inventory, and refuse what cannot be a group."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Mapping
from typing import Any

from .errors import Refused

GROUP_SIZES = (3, 5)
SHARED_VARIABLES = (
    "fusee_cluster_name",
    "fusee_peer_port",
    "fusee_health_port",
    "fusee_workers",
    "fusee_fleets",
    "fusee_default_fleet",
    "fusee_server_port",
    "fusee_worker_health_port",
    "fusee_pki_dir",
    "fusee_pki_mode",
)
_LABEL = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")
_HOST_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]*[a-z0-9])?")


def members_of(
    hosts: Mapping[str, Mapping[str, Any]], cluster: str, peer_port: int, health_port: int
) -> list[dict[str, str]]:
    """Return one member for each host. `hosts` maps inventory names to their variables."""
    if len(hosts) not in GROUP_SIZES:
        raise Refused(
            f"The inventory group 'fusee' has {len(hosts)} hosts, but a group needs three or five."
            " An even number tolerates no more failures than one host fewer. Add or remove hosts."
        )
    _check_label(cluster, "fusee_cluster_name")
    for variable in SHARED_VARIABLES:
        if len({str(variables.get(variable)) for variables in hosts.values()}) > 1:
            raise Refused(f"{variable} differs between hosts. Set it once, for the group 'fusee'.")
    members = []
    for host, variables in hosts.items():
        name = str(variables.get("fusee_replica_name") or host.partition(".")[0])
        _check_label(name, f"fusee_replica_name of {host}")
        address = _address_of(host, variables)
        in_url = f"[{address}]" if ":" in address else address
        members.append(
            {
                "host": host,
                "name": name,
                "address": address,
                "url_host": in_url,
                "peer": f"{in_url}:{peer_port}",
                "health": f"{in_url}:{health_port}",
                "dns_name": f"{name}.{cluster}.fusee.internal",
                "failure_domain": str(variables.get("fusee_failure_domain") or ""),
            }
        )
    for key, variable in (("address", "fusee_address"), ("name", "fusee_replica_name")):
        for value, sharing in duplicates({one["host"]: one[key] for one in members}).items():
            raise Refused(
                f"{' and '.join(sharing)} have the same {key}, {value}. Give each host its own"
                f" {variable}."
            )
    return members


def duplicates(values: Mapping[str, str]) -> dict[str, list[str]]:
    """Return each non-empty value that several hosts have, with those hosts."""
    hosts: dict[str, list[str]] = {}
    for host, value in values.items():
        hosts.setdefault(value, []).append(host)
    return {value: sharing for value, sharing in hosts.items() if value and len(sharing) > 1}


def _check_label(value: str, variable: str) -> None:
    if not _LABEL.fullmatch(value):
        raise Refused(
            f"{value!r} is not a valid name. Set {variable} to at most 63 lower-case letters,"
            " digits and inner hyphens."
        )


def _address_of(host: str, variables: Mapping[str, Any]) -> str:
    text = str(variables.get("fusee_address") or variables.get("ansible_host") or host).lower()
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        if _HOST_NAME.fullmatch(text) and text != "localhost":
            return text
    else:
        if not (address.is_loopback or address.is_unspecified):
            return str(address)
    raise Refused(
        f"The other replicas cannot reach {host} at {text!r}. Set fusee_address to its IP address"
        " or host name, without a port."
    )
