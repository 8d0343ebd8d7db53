"""The systemd service of a replica, and the files that it reads."""

from __future__ import annotations

from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

from .files import write_atomically

SERVICE = "fusee.service"
UNIT = Path("/etc/systemd/system") / SERVICE
CONFIG = Path("/etc/fusee/fusee.toml")
TLS_DIR = Path("/etc/fusee/tls")
_FLEET_PREFIX = "fusee-fleet-"


def is_running(module: AnsibleModule) -> bool:
    """Whether the service has started and reported that it is ready."""
    return module.run_command(["systemctl", "is-active", "--quiet", SERVICE])[0] == 0


def fleet_service(worker: str) -> str:
    """Return the service of a fleet's worker, whose name is such as `mail.1`."""
    return f"{_FLEET_PREFIX}{worker}.service"


def fleet_units(directory: Path) -> dict[str, str]:
    """Return the text of the installed unit of each fleet's worker, by the worker's name."""
    paths = sorted(directory.glob(fleet_service("*")))
    return {path.stem[len(_FLEET_PREFIX) :]: path.read_text() for path in paths}


def replace_fleet_units(directory: Path, units: dict[str, str]) -> None:
    """Install these units of workers, and remove all others."""
    for worker in fleet_units(directory).keys() - units.keys():
        (directory / fleet_service(worker)).unlink()
    for worker, text in units.items():
        write_atomically(directory / fleet_service(worker), text, 0o644)
