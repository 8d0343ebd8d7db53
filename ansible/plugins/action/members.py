"""Check the inventory without connecting to a host, and set `fusee_members` and `fusee_me`."""

from __future__ import annotations

from typing import Any, ClassVar

from ..plugin_utils.action import Action
from ..plugin_utils.errors import Refused
from ..plugin_utils.inventory import members_of


class ActionModule(Action):
    """With `whole_group`, also refuse a play that leaves out a member."""

    ARGUMENTS: ClassVar = {
        "cluster": {"type": "str", "required": True},
        "peer_port": {"type": "int", "required": True},
        "health_port": {"type": "int", "required": True},
        "whole_group": {"type": "bool", "default": True},
    }

    def perform(self, arguments: dict[str, Any], variables: dict[str, Any]) -> dict[str, Any]:
        hosts = {host: variables["hostvars"][host] for host in variables["groups"].get("fusee", [])}
        members = members_of(
            hosts, arguments["cluster"], arguments["peer_port"], arguments["health_port"]
        )
        left_out = [host for host in hosts if host not in variables["ansible_play_hosts_all"]]
        if arguments["whole_group"] and left_out:
            raise Refused(
                f"This playbook needs the whole group, but {', '.join(left_out)} is left out."
                " Run it without --limit."
            )
        me = next((one for one in members if one["host"] == variables["inventory_hostname"]), None)
        return {"ansible_facts": {"fusee_members": members, "fusee_me": me}}
