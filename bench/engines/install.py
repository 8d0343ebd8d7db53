"""Install pinned packages into the cache directory, with each registry's ordinary client."""

from __future__ import annotations

import os
import platform
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from bench.engines.catalog import OBELISK, OBELISK_TOOLS, Component, Contender
from bench.harness.deployment import ROOT

TIMEOUT_S = 600
COMPILE_TIMEOUT_S = 7200
STAMP = "installed-pins.txt"


class Missing(Exception):
    """A component is not installed and could not be installed. The message says why."""


def install_all(
    contenders: Sequence[Contender], cache: Path, *, may_install: bool
) -> dict[Contender, str]:
    """Install what the engines need. Return the reason for each engine that is missing."""
    missing: dict[Contender, str] = {}
    for component in dict.fromkeys(one for each in contenders for one in each.components):
        try:
            require(component, cache, may_install=may_install)
        except Missing as error:
            missing |= {each: str(error) for each in contenders if component in each.components}
    for contender, reason in missing.items():
        print(f"{contender.name} is missing: {reason}", file=sys.stderr)
    return missing


def require(component: Component, cache: Path, *, may_install: bool) -> None:
    """Make sure that the cache holds the component's pinned versions, or raise `Missing`."""
    compiles = component is OBELISK and may_install
    if compiles:
        _require_pins(OBELISK_TOOLS, cache, may_install=True)
    _require_pins(component, cache, may_install=may_install)
    if compiles:
        target = f"--target-dir={cache / component.name / 'programs'}"
        command = [*_cargo(cache), "build", "--release", "--locked", "--examples", target]
        _run(command, component, ROOT / "rust" / "bench" / "obelisk")


def _require_pins(component: Component, cache: Path, *, may_install: bool) -> None:
    target = cache / component.name
    wanted = "\n".join(component.pins)
    if component.registry == "PyPI":  # The SDKs must run on the same Python as Fusee.
        wanted += f"\n{platform.python_implementation()} {sys.version}"
    if (target / STAMP).is_file() and (target / STAMP).read_text() == wanted:
        return
    if not may_install:
        raise Missing(f"{component.name} is not installed; run without --no-install")
    commands = _commands(component, target)
    if target.exists() and not (target / STAMP).exists():
        raise Missing(f"{target} was not made by this benchmark; remove it or change --cache")
    print(f"installing {' '.join(component.pins)}", file=sys.stderr, flush=True)
    shutil.rmtree(target, ignore_errors=True)
    cache.mkdir(parents=True, exist_ok=True)
    try:
        for command in commands:
            _run(command, component)
    except BaseException:
        shutil.rmtree(target, ignore_errors=True)
        raise
    (target / STAMP).write_text(wanted)


def _commands(component: Component, target: Path) -> list[list[str]]:
    prefix, pins = str(target), component.pins
    match component.registry:
        case "PyPI":
            pip = [f"{prefix}/bin/python", "-m", "pip", "--disable-pip-version-check"]
            return [[sys.executable, "-m", "venv", prefix], [*pip, "install", "--quiet", *pins]]
        case "npm":
            quiet = ["--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier"]
            return [[_client(component, "npm"), "install", *quiet, "--prefix", prefix, *pins]]
        case "conda-forge":
            client = _client(component, "micromamba", "mamba", "conda")
            channel = ["--override-channels", "--channel", "conda-forge"]
            return [[client, "create", "--yes", "--quiet", "--prefix", prefix, *channel, *pins]]
        case "crates.io":
            return [[*_cargo(target.parent), "install", "--locked", "--root", prefix, *pins]]


def _cargo(cache: Path) -> list[str]:
    """Return the command that runs the cache's Cargo with its own compilers."""
    return ["env", f"PATH={cache / OBELISK_TOOLS.name / 'bin'}:{os.environ['PATH']}", "cargo"]


def _client(component: Component, *names: str) -> str:
    for name in names:
        if path := shutil.which(name):
            return path
    raise Missing(
        f"{component.name} comes from {component.registry}; put {' or '.join(names)} on the PATH"
    )


def _run(command: list[str], component: Component, cwd: Path | None = None) -> None:
    timeout_s = COMPILE_TIMEOUT_S if component.registry == "crates.io" else TIMEOUT_S
    try:
        subprocess.run(
            command, capture_output=True, text=True, cwd=cwd, timeout=timeout_s, check=True
        )
    except subprocess.CalledProcessError as error:
        reason = " ".join((error.stderr or error.stdout).strip().splitlines()[-3:])
        raise Missing(f"could not install {component.name}: {reason}") from error
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Missing(f"could not install {component.name}: {error}") from error
