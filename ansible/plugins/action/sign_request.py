"""Sign a replica's certificate request on the controller."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path
from typing import Any, ClassVar

from ..plugin_utils.action import Action
from ..plugin_utils.pki import sign_request


class ActionModule(Action):
    """Return the certificate as `pem`."""

    ARGUMENTS: ClassVar = {
        "directory": {"type": "path", "required": True},
        "request": {"type": "str", "required": True},
        "dns_name": {"type": "str", "required": True},
        "days": {"type": "int", "required": True},
    }

    def perform(self, arguments: dict[str, Any], variables: dict[str, Any]) -> dict[str, Any]:
        directory = Path(arguments.pop("directory"))
        return {"pem": sign_request(directory, **arguments, now=datetime.now(UTC))}
