"""Point a stopped replica at a release, a configuration and a unit."""

from __future__ import annotations

import re
import tempfile
from pathlib import Path
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.files import read_text, write_atomically
from ..module_utils.releases import current_release
from ..module_utils.service import (
    CONFIG,
    SERVICE,
    UNIT,
    fleet_service,
    fleet_units,
    is_running,
    replace_fleet_units,
)

DOCUMENTATION = """
module: activation
short_description: Point a stopped replica at a release, a configuration and a unit
description:
  - Validates the configuration with the release's own C(fusee config check).
  - Never changes a running replica, and returns the differences as C(pending) instead. The files
    on disk therefore always describe the running process, and a crash never upgrades it.
  - Returns the replaced values as C(previous), for a rollback.
  - Returns the names of the fleets' workers that are then installed as C(fleet_workers).
author: The Fusee project
options:
  root: {description: The installation directory., type: path, required: true}
  release: {description: The ID of an installed release., type: str, required: true}
  config: {description: The text of fusee.toml., type: str, required: true}
  unit: {description: The text of the systemd unit., type: str, required: true}
  fleets: {description: The text of the unit of each fleet's worker., type: dict, required: true}
"""

EXAMPLES = """
- name: Restore what an earlier task replaced
  fusee.cluster.activation:
    root: /opt/fusee
    release: "{{ earlier.previous.release }}"
    config: "{{ earlier.previous.config }}"
    unit: "{{ earlier.previous.unit }}"
    fleets: "{{ earlier.previous.fleets }}"
"""

COMMAND = Path("/usr/local/bin/fusee")
KEY_FILE_SETTING = re.compile(r'encryption_key_file = "(/etc/fusee/payload-keys/[0-9a-f]+\.keys)"')


def config_to_check(module: AnsibleModule) -> str:
    """Return the configuration, without a key file that a dry run has not written."""
    config: str = module.params["config"]
    setting = KEY_FILE_SETTING.search(config)
    if module.check_mode and setting and not Path(setting[1]).exists():
        return config.replace(setting[0], "")
    return config


def check_config(module: AnsibleModule, command: Path) -> None:
    """Fail unless the release accepts the configuration."""
    with tempfile.NamedTemporaryFile("w", dir=CONFIG.parent, prefix=".", suffix=".toml") as file:
        file.write(config_to_check(module))
        file.flush()
        code, output, errors = module.run_command(
            [str(command), "config", "check"], environ_update={"FUSEE_CONFIG": file.name}
        )
    if code:
        text = (output + errors).replace(file.name, CONFIG.name)
        module.fail_json(msg=f"The release rejects the configuration. Check fusee_config.\n{text}")


def link(path: Path, target: Path) -> None:
    """Create or replace a symbolic link atomically."""
    scratch = path.with_name(f".{path.name}.new")
    scratch.unlink(missing_ok=True)
    scratch.symlink_to(target)
    scratch.replace(path)


def text_of(value: str | dict[str, str]) -> str:
    """Return a release, a file, or the units of the fleets as one side of a diff."""
    if isinstance(value, dict):
        value = "\n".join(value[worker] for worker in sorted(value))
    return value.rstrip() + "\n"


def main() -> None:
    """Run the module."""
    text = {"type": "str", "required": True}
    module = AnsibleModule(
        {
            "root": {"type": "path", "required": True},
            "release": text,
            "config": text,
            "unit": text,
            "fleets": {"type": "dict", "required": True},
        },
        supports_check_mode=True,
    )
    root = Path(module.params["root"])
    old: dict[str, Any] = {
        "release": current_release(root),
        "config": read_text(CONFIG),
        "unit": read_text(UNIT),
        "fleets": fleet_units(UNIT.parent),
    }
    kept = {"changed": False, "previous": old, "fleet_workers": list(old["fleets"])}
    differences = [key for key, value in old.items() if value != module.params[key]]
    release_dir = root / "releases" / module.params["release"]
    if not differences:
        module.exit_json(pending=[], **kept)
    if release_dir.exists() or not module.check_mode:
        check_config(module, release_dir / "bin/fusee")
    diff = [
        {"before_header": key, "before": text_of(old[key]), "after": text_of(module.params[key])}
        for key in differences
    ]
    if is_running(module):
        module.exit_json(pending=differences, diff=diff, **kept)
    if not module.check_mode:
        if UNIT.exists():  # systemd may be restarting a service that fails.
            module.run_command(["systemctl", "stop", SERVICE], check_rc=True)
        if old["fleets"]:  # A worker can be started while its server is stopped.
            services = map(fleet_service, old["fleets"])
            module.run_command(["systemctl", "stop", *services], check_rc=True)
        link(COMMAND, root / "current/bin/fusee")
        link(root / "current", release_dir)
        write_atomically(CONFIG, module.params["config"], 0o644)
        replace_fleet_units(UNIT.parent, module.params["fleets"])
        write_atomically(UNIT, module.params["unit"], 0o644)
        module.run_command(["systemctl", "daemon-reload"], check_rc=True)
    workers = list(module.params["fleets"])
    module.exit_json(changed=True, pending=[], previous=old, diff=diff, fleet_workers=workers)


if __name__ == "__main__":
    main()
