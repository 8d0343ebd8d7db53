"""The controller's half of the module `release`: name the release and copy its wheels."""

from __future__ import annotations

import tempfile
from pathlib import Path
from typing import Any, ClassVar

from ..plugin_utils.action import Action
from ..plugin_utils.errors import Refused
from ..plugin_utils.sources import find_sources


class ActionModule(Action):
    """Return the ID of the release as `release`. An installed release costs no connection."""

    ARGUMENTS: ClassVar = {
        "root": {"type": "str", "required": True},
        "installed": {"type": "list", "elements": "str", "required": True},
        "release": {"type": "str", "default": ""},
        "wheel_dir": {"type": "path", "default": ""},
        "requirements": {"type": "list", "elements": "str", "default": []},
        "requirements_file": {"type": "path", "default": ""},
        "pip_arguments": {"type": "list", "elements": "str", "default": []},
        "python": {"type": "str", "required": True},
        "keep": {"type": "int", "required": True},
    }
    _requires_connection = True

    def perform(self, arguments: dict[str, Any], variables: dict[str, Any]) -> dict[str, Any]:
        installed = arguments["installed"]
        if wanted := arguments["release"]:
            if wanted not in installed:
                raise Refused(
                    f"The release {wanted} is not installed on this host, which has:"
                    f" {', '.join(installed) or 'none'}. Name one of them in fusee_release, or"
                    " leave it empty to build a release from the wheels and requirements."
                )
            return {"release": wanted}
        sources = find_sources(
            arguments["wheel_dir"], arguments["requirements"], arguments["requirements_file"]
        )
        release = sources.release
        of_extras = [
            *variables.get("fusee_backup_requirements", ()),
            *variables.get("fusee_web_requirements", ()),
        ]
        if release in installed and (unpinned := sources.unpinned(of_extras)):
            self._display.warning(
                f"The release {release} is installed already, so no newer version of these"
                f" requirements is deployed: {', '.join(unpinned)}. Pin each to a version or a"
                " commit, and change the pin to upgrade it."
            )
        if release in installed or self._task.check_mode:
            return {"release": release, "changed": release not in installed}
        module_arguments = {
            **{key: arguments[key] for key in ("root", "python", "pip_arguments", "keep")},
            "release": release,
            "requirements": list(sources.requirements),
        }
        remote_dir = self._make_tmp_path()
        try:
            with tempfile.NamedTemporaryFile() as archive:
                sources.pack(Path(archive.name))
                remote_archive = self._transfer_file(archive.name, f"{remote_dir}/wheels.tar")
            return self._execute_module(
                module_args=module_arguments | {"archive": remote_archive}, task_vars=variables
            )
        finally:
            self._remove_tmp_path(remote_dir)
