"""Installs Fusee and its dependencies into the bundle."""

from __future__ import annotations

import hashlib
import json
import shutil
import tempfile
import tomllib
from importlib.metadata import PathDistribution
from pathlib import Path

from bundle import linked
from bundle.licenses import LICENSE_FILE, Component
from bundle.target import SITE_PACKAGES, TARGETS, Target
from bundle.tools import LOCKS, ROOT, run

LOCK = LOCKS / "wheels.lock"
EXTRAS = "web,encryption,backup,server,otel"
_TESTED_GROUPS = ("test", "cluster")
_PIP = ("-s", "-m", "pip")
_INSTALL = (*_PIP, "install", "--only-binary", ":all:")


def resolve(python: Path) -> set[str]:
    """Return the lines of `LOCK`: the tested version of each wheel, or else the newest.

    All targets get the same versions, so a line has the checksum of each target's wheel.
    """
    hashes: dict[str, set[str]] = {}
    for target in TARGETS:
        for pin, digest in _resolve(python, target, [*tested_versions(), *hashes]).items():
            hashes.setdefault(pin, set()).add(f"--hash=sha256:{digest}")
    return {" ".join([pin, *sorted(options)]) for pin, options in hashes.items()}


def _resolve(python: Path, target: Target, constraints: list[str]) -> dict[str, str]:
    """Return the checksum of each wheel, by its requirement.

    `zoneinfo` falls back on the package tzdata, because the bundle's search path does not exist.
    """
    with tempfile.TemporaryDirectory() as scratch:
        (file := Path(scratch, "constraints.txt")).write_text("\n".join(constraints))
        report = run(
            *(python, *_INSTALL, "--dry-run", "--quiet", "--report", "-", "--target", scratch),
            *(*_platforms(target), "--constraint", file, f".[{EXTRAS}]", "tzdata"),
            cwd=ROOT,
        )
    return {
        f"{one['metadata']['name'].lower().replace('_', '-')}=={one['metadata']['version']}": (
            one["download_info"]["archive_info"]["hashes"]["sha256"]
        )
        for one in json.loads(report)["install"]
        if not one["is_direct"]
    }


def install(python: Path, target: Target, folder: Path, scratch: Path) -> list[Component]:
    """Install the wheels with the pip of `python`, and return what was installed.

    Fusee's wheel gets a hash too, so pip refuses any requirement of it that `LOCK` does not meet.
    """
    site, own = folder / SITE_PACKAGES, scratch / "requirements.txt"
    run(python, *_PIP, "wheel", "--no-deps", "--wheel-dir", scratch, ROOT)
    (wheel,) = scratch.glob("*.whl")
    digest = hashlib.sha256(wheel.read_bytes()).hexdigest()
    own.write_text(f"./{wheel.name}[{EXTRAS}] --hash=sha256:{digest}")
    options = (*_platforms(target), "--no-compile", "--target", site)
    run(python, *_INSTALL, *options, "-r", LOCK, "-r", own, cwd=scratch)
    installed = map(PathDistribution, site.glob("*.dist-info"))
    linked.require_tables(
        one.name for one in installed if any(".so" in file.suffixes for file in one.files or [])
    )
    shutil.rmtree(site / "bin")  # These scripts name the builder's Python.
    # The first has the builder's path, and the second has checksums that stripping will change.
    for path in (*site.glob("*.dist-info/direct_url.json"), *site.glob("*.dist-info/RECORD")):
        path.unlink()
    return [_component(info) for info in site.glob("*.dist-info")]


def tested_versions() -> list[str]:
    """Return the requirements that the tests run with."""
    groups = tomllib.loads((ROOT / "pyproject.toml").read_text())["dependency-groups"]
    return [line for name in _TESTED_GROUPS for line in groups[name] if isinstance(line, str)]


def _platforms(target: Target) -> tuple[str, str, str, str]:
    """Return pip's options for the target. pip does not derive the older tag from the newer one."""
    newer = f"manylinux_{target.oldest_glibc.replace('.', '_')}_{target.machine}"
    return "--platform", target.wheel_platform, "--platform", newer


def _component(info: Path) -> Component:
    metadata = PathDistribution(info).metadata
    classifiers: list[str] = metadata.get_all("Classifier") or []
    names: list[str] = [
        *(metadata.get_all("License-Expression") or []),
        *(text.rpartition(" :: ")[2] for text in classifiers if text.startswith("License ::")),
        *(text.partition("\n")[0] for text in metadata.get_all("License") or []),
        "see its files",
    ]
    texts = [path for path in info.iterdir() if LICENSE_FILE.match(path.name)]
    return Component(metadata["Name"], metadata["Version"], names[0], texts)
