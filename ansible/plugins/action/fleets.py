"""Check the inventory's fleets without connecting to a host."""

from __future__ import annotations

from typing import Any, ClassVar

from ..plugin_utils.action import Action
from ..plugin_utils.fleets import check_fleets


class ActionModule(Action):
    """Refuse fleets that cannot be deployed."""

    ARGUMENTS: ClassVar = {
        "fleets": {"type": "list", "elements": "dict", "required": True},
        "workers": {"type": "int", "required": True},
        "default_fleet": {"type": "bool", "required": True},
    }

    def perform(self, arguments: dict[str, Any], variables: dict[str, Any]) -> dict[str, Any]:
        check_fleets(
            arguments["fleets"], arguments["workers"], has_default_fleet=arguments["default_fleet"]
        )
        return {}
