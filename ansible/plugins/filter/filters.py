"""Filters that judge what the hosts and the group report."""

from __future__ import annotations

import json
import shlex
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from ..plugin_utils.aws import aws_inventory, rules_between_replicas
from ..plugin_utils.fleets import fleet_workers, worker_tls_variables, workers_per_host
from ..plugin_utils.inventory import duplicates
from ..plugin_utils.pki import certificate_problem, trust_bundle


def shared_failure_domains(hosts: Sequence[Mapping[str, Any]]) -> list[str]:
    """Describe the hosts that would fail together. Each is a member, or a result of `host_info`."""
    declared = duplicates({one["host"]: one["failure_domain"] for one in hosts})
    kernels = duplicates({one["host"]: one.get("boot_id", "") for one in hosts})
    return [
        *(f"{' and '.join(names)} are in the failure domain {d}" for d, names in declared.items()),
        *(f"{' and '.join(names)} run on one machine" for names in kernels.values()),
    ]


def restart_order(status: Mapping[str, Any], members: Sequence[Mapping[str, str]]) -> list[str]:
    """Return the inventory hosts with the primary last, so that the lead moves only once.

    A replica that an interrupted play left drained comes first. It counts as stopped, so no other
    replica could be drained before it.
    """
    hosts = {member["name"]: member["host"] for member in members}
    replicas = sorted(
        status["replicas"], key=lambda one: ("drained" not in one["flags"], one["role"] != "backup")
    )
    return [hosts[replica["name"]] for replica in replicas]


def membership_differences(
    status: Mapping[str, Any], members: Sequence[Mapping[str, str]]
) -> list[str]:
    """Describe how the inventory differs from the group's own table of members."""
    actual = {f"{one['name']} at {one['address']}" for one in status["replicas"]}
    wanted = {f"{one['name']} at {one['peer']}" for one in members}
    return [
        *(f"{one} is in the inventory but not in the group" for one in sorted(wanted - actual)),
        *(f"{one} is in the group but not in the inventory" for one in sorted(actual - wanted)),
    ]


def worker_addresses(
    members: Sequence[Mapping[str, str]], first_port: int | str, workers: int | str
) -> list[str]:
    """Return the health address of every worker of every host."""
    ports = range(int(first_port), int(first_port) + int(workers))
    return [f"{member['url_host']}:{port}" for member in members for port in ports]


def toml_value(value: object) -> str:
    """Write a value as TOML, which spells all but tables as JSON does. A table omits its nulls."""
    if isinstance(value, Mapping):
        given = {str(key): one for key, one in value.items() if one is not None}
        pairs = (f"{toml_value(key)} = {toml_value(one)}" for key, one in sorted(given.items()))
        return f"{{{', '.join(pairs)}}}"
    return json.dumps(value, ensure_ascii=False)


def systemd_quote(text: object) -> str:
    """Quote one word of a unit file."""
    return json.dumps(str(text), ensure_ascii=False).replace("%", "%%")


def systemd_command(command: str, directory: str) -> str:
    """Turn a command into the value of ExecStart. A relative program is taken from `directory`."""
    program, *arguments = shlex.split(command)
    words = [program if program.startswith("/") else f"{directory}/{program}", *arguments]
    return " ".join(systemd_quote(word).replace("$", "$$") for word in words)


class FilterModule:
    """The filters of the collection."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        functions = (
            aws_inventory,
            certificate_problem,
            fleet_workers,
            membership_differences,
            restart_order,
            rules_between_replicas,
            shared_failure_domains,
            systemd_command,
            systemd_quote,
            toml_value,
            trust_bundle,
            worker_addresses,
            worker_tls_variables,
            workers_per_host,
        )
        return {function.__name__: function for function in functions}
