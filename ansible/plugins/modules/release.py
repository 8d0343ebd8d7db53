"""Build one release of the application as a virtual environment."""

from __future__ import annotations

import os
import shutil
import tarfile
import tempfile
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.interpreter import check_python
from ..module_utils.releases import COMPLETE, current_release, installed_releases

DOCUMENTATION = """
module: release
short_description: Build one release of the application
description:
  - Installs wheels and requirements into a new virtual environment, and removes old releases.
  - The action plugin of the same name supplies O(release) and O(archive).
author: The Fusee project
options:
  root: {description: The installation directory., type: path, required: true}
  release: {description: The ID of the release., type: str, required: true}
  archive: {description: A tar file of wheels on the host., type: path, required: true}
  requirements: {description: Lines for pip., type: list, elements: str, required: true}
  pip_arguments: {description: More arguments for pip., type: list, elements: str, required: true}
  python: {description: The interpreter of the environment., type: str, required: true}
  keep: {description: How many releases to keep., type: int, required: true}
"""

EXAMPLES = """
- name: Build the release
  fusee.cluster.release:
    root: /opt/fusee
    installed: []
    wheel_dir: wheels
    python: python3.15
    keep: 3
"""


def build(module: AnsibleModule, target: Path, scratch: Path) -> None:
    """Create the environment. Its marker file comes last, so an interrupted build is redone."""
    with tarfile.open(module.params["archive"]) as archive:
        for member in archive:
            (scratch / Path(member.name).name).write_bytes(archive.extractfile(member).read())
    # The extra brings the exporter of the metrics, which the monitoring role scrapes.
    wheels = [
        f"{wheel}[server]" if wheel.name.startswith("fusee-") else str(wheel)
        for wheel in sorted(scratch.glob("*.whl"))
    ]
    requirements = scratch / "requirements.txt"
    requirements.write_text("\n".join(module.params["requirements"]))
    pip = [str(target / "bin/pip"), "install", "--disable-pip-version-check", "--no-cache-dir"]
    for command in (
        [module.params["python"], "-m", "venv", "--clear", str(target)],
        [*pip, "--quiet", *module.params["pip_arguments"], "-r", str(requirements), *wheels],
    ):
        code, output, errors = module.run_command(command)
        if code:
            shutil.rmtree(target, ignore_errors=True)
            module.fail_json(
                msg=f"The release cannot be built. No replica was changed.\n{output}{errors}"
            )
    os.sync()
    (target / COMPLETE).touch()


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        {
            "root": {"type": "path", "required": True},
            "release": {"type": "str", "required": True},
            "archive": {"type": "path", "required": True},
            "requirements": {"type": "list", "elements": "str", "required": True},
            "pip_arguments": {"type": "list", "elements": "str", "required": True},
            "python": {"type": "str", "required": True},
            "keep": {"type": "int", "required": True},
        }
    )
    root, release = Path(module.params["root"]), module.params["release"]
    check_python(module)
    os.umask(0o022)
    with tempfile.TemporaryDirectory() as scratch:
        build(module, root / "releases" / release, Path(scratch))
    for old in installed_releases(root)[module.params["keep"] :]:
        if old not in (release, current_release(root)):
            (root / "releases" / old / COMPLETE).unlink()
            shutil.rmtree(root / "releases" / old)
    module.exit_json(changed=True, release=release)


if __name__ == "__main__":
    main()
