"""Read the group's certificate authority on the controller, or create one."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path
from typing import Any, ClassVar

from ..plugin_utils.action import Action
from ..plugin_utils.errors import Refused
from ..plugin_utils.pki import create_authority, read_authority


class ActionModule(Action):
    """Return the authority's certificate as `pem`.

    The state `existing` requires an authority, `present` creates a missing one, and `new` replaces
    the current one.
    """

    ARGUMENTS: ClassVar = {
        "directory": {"type": "path", "required": True},
        "cluster": {"type": "str", "required": True},
        "state": {"type": "str", "choices": ["existing", "present", "new"], "required": True},
    }

    def perform(self, arguments: dict[str, Any], variables: dict[str, Any]) -> dict[str, Any]:
        directory, state, now = Path(arguments["directory"]), arguments["state"], datetime.now(UTC)
        is_missing = not (directory / "ca.pem").exists()
        if is_missing and state == "existing":
            raise Refused(
                f"{directory / 'ca.pem'} does not exist. Restore it or correct fusee_pki_dir. If a"
                " managed authority is lost, run fusee.cluster.rotate_certificates with"
                " -e fusee_pki_new_authority=true."
            )
        is_changed = is_missing or state == "new"
        if is_changed and self._task.check_mode:
            return {"changed": True, "pem": ""}
        if is_changed:
            create_authority(directory, arguments["cluster"], now)
        return {"changed": is_changed, "pem": read_authority(directory, now)}
