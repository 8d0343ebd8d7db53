"""Compare the EC2 instances of a cluster with the variables and with the written inventory.

Stopping an instance erases its instance store, and with it a replica. So the only action that a
plan can contain is to launch a host that does not exist. Every other difference is reported.
"""

from __future__ import annotations

import copy
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from .errors import Refused

Instance = Mapping[str, Any]
"""An instance as `amazon.aws.ec2_instance_info` describes it."""

PROCEDURE = (
    'Replace one host at a time, as "Replace a host on AWS" in the deployment guide describes:'
    " drain it, terminate its instance, run fusee.cluster.provision_aws with"
    " -e fusee_aws_new_hosts=HOST, and then fusee.cluster.replace_replica."
)
_HEADER = "---\n# Written by fusee.cluster.provision_aws. Keep your own variables in group_vars.\n"
_INSTANCE_STORE = "/dev/disk/by-id/nvme-Amazon_EC2_NVMe_Instance_Storage_*"
_VARIABLES = {
    "instance_type": "fusee_aws_instance_type",
    "image_id": "fusee_aws_image_id",
    "subnet_id": "fusee_aws_subnet_id",
    "key_name": "fusee_aws_key_name",
}


@dataclass(frozen=True)
class Plan:
    """The instances to keep, the hosts to launch, and how the kept instances differ."""

    existing: list[Instance]
    missing: list[str]
    differences: list[str]


def plan_hosts(
    wanted: Mapping[str, Any], instances: Sequence[Instance], inventory_file: Path
) -> Plan:
    """Decide which hosts to launch.

    Args:
        wanted: The keys of `_VARIABLES`, and `hosts`, `new_hosts`, `vpc_id` and `public_ip`.
        instances: The cluster's instances in the region, except terminated ones.
        inventory_file: What an earlier run wrote. It need not exist.

    Raises:
        Refused: The run would duplicate or drop a host, or an instance differs and the operator
            has named no new host.
    """
    hosts, new_hosts = wanted["hosts"], wanted["new_hosts"]
    if unknown := [host for host in new_hosts if host not in hosts]:
        raise Refused(
            f"fusee_aws_new_hosts names {', '.join(unknown)}, but the hosts are {', '.join(hosts)}."
        )
    existing = _by_name(wanted, instances)
    differences = {host: _differences(one, wanted) for host, one in existing.items()}
    lines = [f"{host} {text}." for host, texts in differences.items() for text in texts]
    if lines and not new_hosts:
        raise Refused(
            f"{' '.join(lines)} Nothing was changed. Restore the variables, or change the hosts."
            f" {PROCEDURE}"
        )
    for host in new_hosts:
        if differences.get(host):
            raise Refused(
                f"{host} still exists as {existing[host]['instance_id']}, and"
                f" {differences[host][0]}. Nothing was changed. {PROCEDURE}"
            )
    _check_inventory(inventory_file, wanted, existing)
    return Plan(list(existing.values()), [host for host in hosts if host not in existing], lines)


def _by_name(wanted: Mapping[str, Any], instances: Sequence[Instance]) -> dict[str, Instance]:
    """Return the instances of this VPC. Another VPC may have a cluster of the same name."""
    here = [one for one in instances if one["vpc_id"] == wanted["vpc_id"]]
    if instances and not here:
        raise Refused(
            f"The cluster's instances are in {instances[0]['vpc_id']}, but fusee_aws_subnet_id is"
            f" in {wanted['vpc_id']}. Nothing was changed. Restore the subnet, or give a second"
            " cluster another fusee_cluster_name."
        )
    found: dict[str, Instance] = {}
    for one in sorted(here, key=_name_of):
        name = _name_of(one)
        if name in found:
            raise Refused(
                f"{found[name]['instance_id']} and {one['instance_id']} are both named {name}."
                " Nothing was changed. Terminate the one whose address `fusee cluster status` does"
                " not list."
            )
        if name not in wanted["hosts"]:
            raise Refused(
                f"The cluster has the instance {one['instance_id']} named {name!r}, but the hosts"
                f" are {', '.join(wanted['hosts'])}. Nothing was changed. Restore its Name tag or"
                " fusee_aws_replicas. If `fusee cluster shrink` has removed it, terminate it."
            )
        found[name] = one
    return found


def _name_of(instance: Instance) -> str:
    return str(instance["tags"].get("Name", ""))


def _differences(instance: Instance, wanted: Mapping[str, Any]) -> list[str]:
    found = [
        f"has {instance.get(key)}, but {variable} is {wanted[key]}"
        for key, variable in _VARIABLES.items()
        if instance.get(key) != wanted[key]
    ]
    if instance["state"]["name"] not in ("pending", "running"):
        found.append(f"is {instance['state']['name']}, which erases its instance store")
    elif wanted["public_ip"] and not instance.get("public_ip_address"):
        found.append("has no public address, but fusee_aws_public_ip is true")
    return found


def _check_inventory(
    path: Path, wanted: Mapping[str, Any], existing: Mapping[str, Instance]
) -> None:
    """Refuse to drop a listed host, or to put another machine in its place without being told."""
    document = _read_inventory(path)
    listed = _hosts_in(document)
    others = [host for host in listed if host not in wanted["hosts"]]
    if others or (document and not listed):
        raise Refused(
            f"{path} describes other hosts: {', '.join(map(str, others or document))}. Nothing was"
            " changed. Restore fusee_cluster_name and fusee_aws_replicas. For a new cluster, move"
            " that file away or name another in fusee_aws_inventory_file."
        )
    for host, variables in listed.items():
        address = (variables or {}).get("fusee_address")
        is_same = host in existing and existing[host]["private_ip_address"] == address
        if not is_same and host not in wanted["new_hosts"]:
            raise Refused(
                f"{path} has {host} at {address}, but this account and region have no such"
                " instance. Nothing was changed. Check fusee_aws_region and the credentials. If"
                f" the instance is gone, run this again with -e fusee_aws_new_hosts={host}, and"
                " then fusee.cluster.replace_replica."
            )


def _read_inventory(path: Path) -> dict[str, Any]:
    try:
        document = yaml.safe_load(path.read_bytes()) or {}
    except FileNotFoundError:
        return {}
    except (OSError, yaml.YAMLError):
        document = None
    if not isinstance(document, dict):
        raise Refused(
            f"{path} is not an inventory in plain YAML. Nothing was changed. Move Vault values to"
            " group_vars, or name another file in fusee_aws_inventory_file."
        )
    return document


def _hosts_in(document: Mapping[str, Any]) -> dict[str, Any]:
    group = document.get("fusee")
    hosts = group.get("hosts") if isinstance(group, dict) else None
    return hosts if isinstance(hosts, dict) else {}


def aws_inventory(
    instances: Sequence[Instance],
    *,
    path: str,
    cluster: str,
    ssh_user: str,
    strategy: str,
    public_ip: bool,
) -> str:
    """Return the inventory file with these instances. It keeps other groups and variables."""
    old = _read_inventory(Path(path))
    document = copy.deepcopy(old)
    group = document.setdefault("fusee", {})
    shared = group["vars"] = group.get("vars") or {}
    shared |= {"ansible_user": str(ssh_user), "fusee_cluster_name": str(cluster)}
    shared.setdefault("fusee_disk_device", _INSTANCE_STORE)
    if strategy == "cluster":  # This strategy trades separate racks for latency.
        shared.setdefault("fusee_allow_shared_failure_domain", True)
    hosts = group.setdefault("hosts", {})
    for one in sorted(instances, key=_name_of):
        name, private = _name_of(one), str(one["private_ip_address"])
        host = hosts[name] = hosts.get(name) or {}
        host |= {
            "ansible_host": str((public_ip and one.get("public_ip_address")) or private),
            "fusee_address": private,
            "fusee_disk_instance_id": str(one["instance_id"]),
        }
        number = 1 if strategy == "cluster" else name.rpartition("-")[2]
        host.setdefault("fusee_failure_domain", f"{strategy}-{number}")
    if document == old:
        return Path(path).read_bytes().decode()
    return _HEADER + yaml.safe_dump(document, sort_keys=False)


def rules_between_replicas(security_groups: Sequence[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Return the rules by which a security group admits itself, for `ec2_security_group`."""
    return [
        {
            "proto": rule["ip_protocol"],
            "group_id": source["group_id"],
            **{key: rule[key] for key in ("from_port", "to_port") if key in rule},
            **({"rule_desc": source["description"]} if "description" in source else {}),
        }
        for group in security_groups
        for rule in group["ip_permissions"]
        for source in rule["user_id_group_pairs"]
        if source["group_id"] == group["group_id"]
    ]
