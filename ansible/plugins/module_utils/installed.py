"""Compare the inventory with the replica that a host already has.

Some variables cannot change once a replica has data: a play would apply them to every host, and the
group would lose its data or its quorum. The installed configuration and unit say what is in force.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

_STRING = r'"(?:[^"\\]|\\.)*"'


def has_data(directory: str) -> bool:
    """Whether a replica has stored anything in the directory."""
    return any(Path(directory).glob("superblock*"))


def harmful_change(config: str, unit: str, wanted: Mapping[str, Any], *, is_running: bool) -> str:
    """Return why the inventory must not be applied to this host, or an empty string.

    Args:
        config: The text of the installed fusee.toml.
        unit: The text of the installed unit.
        wanted: The arguments of the module `host_info`.
        is_running: Whether the replica runs.
    """
    tables = _strings_in(config)
    if "cluster" not in tables:
        return ""
    cluster, members, me = tables["cluster"], tables["cluster.replicas"], wanted["me"]
    directory = _directory_in(unit) or tables[""].get("dir") or wanted["data_dir"]
    if not (is_running or has_data(directory) or has_data(wanted["data_dir"])):
        return ""
    if me["dns_name"] != f"{cluster['me']}.{cluster['name']}.fusee.internal":
        return (
            f"This host holds the replica {cluster['me']} of the cluster {cluster['name']}, which"
            " cannot be renamed. Correct fusee_cluster_name, fusee_replica_name or the host's"
            " address."
        )
    is_elsewhere = os.path.realpath(directory) != os.path.realpath(wanted["data_dir"])
    if is_elsewhere and has_data(directory):
        return (
            f"This host's replica has its data in {directory}, and would start without it in"
            f" {wanted['data_dir']}. Restore fusee_data_dir. To move the data, stop one replica,"
            " move its directory, and run fusee.cluster.deploy with the new path set for that host."
        )
    if members[me["name"]] != me["peer"]:
        return (
            f"The group knows this replica at {members[me['name']]}, and would not find it at"
            f" {me['peer']}. Restore fusee_address and fusee_peer_port. To move a"
            " replica, change this host's fusee.toml and run `fusee cluster set-address`, or use"
            " fusee.cluster.replace_replica."
        )
    if len(members) > len(wanted["members"]):
        return (
            f"This host's group has the replicas {', '.join(members)}, but the inventory has only"
            f" {len(wanted['members'])}. Put the others back. To remove two of five, run"
            " `fusee cluster shrink`, and then delete them from this host's fusee.toml."
        )
    user = re.search(r"^User=(.*)$", unit, re.MULTILINE)
    if user and user[1] != wanted["user"]:
        return (
            f"This host's replica runs as {user[1]}, and would lose access to its files if they"
            f" were given to {wanted['user']}. Restore fusee_user."
        )
    if is_running and ("server" in tables) != wanted["is_server"]:
        return (
            f"This host runs {'a server' if 'server' in tables else 'an embedded engine'}, and a"
            " group cannot mix engines and servers. Restore fusee_workers. To convert the group,"
            " stop the service on all hosts, and run fusee.cluster.deploy."
        )
    return ""


def _strings_in(config: str) -> dict[str, dict[str, str]]:
    """Return the string settings by table. Ansible's Python on the host may lack tomllib."""
    tables: dict[str, dict[str, str]] = {"": {}}
    table = tables[""]
    for line in config.splitlines():
        if header := re.fullmatch(r"\[(.+)\]", line):
            table = tables.setdefault(header[1], {})
        elif setting := re.fullmatch(rf"(\S+) = ({_STRING})", line):
            table[setting[1]] = json.loads(setting[2])
    return tables


def _directory_in(unit: str) -> str:
    """Return the unit's FUSEE_DIR, which overrides the configuration."""
    for quoted in re.findall(rf"^Environment=({_STRING})$", unit, re.MULTILINE):
        name, _, value = json.loads(quoted).replace("%%", "%").partition("=")
        if name == "FUSEE_DIR":
            return str(value)
    return ""
