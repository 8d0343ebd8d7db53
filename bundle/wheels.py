"""Installs Fusee and its dependencies into the bundle."""

from __future__ import annotations

import shutil
import tomllib
from importlib.metadata import PathDistribution
from typing import TYPE_CHECKING

from bundle import target
from bundle.licenses import LICENSE_FILE, Component
from bundle.tools import ROOT, run

if TYPE_CHECKING:
    from pathlib import Path

EXTRAS = "web,encryption,backup,server,otel"
_TESTED_GROUPS = ("test", "cluster")


def install(python: Path, folder: Path, scratch: Path) -> list[Component]:
    """Install the wheels with the pip of `python`, and return what was installed.

    `zoneinfo` falls back on the package tzdata, because the bundle's search path does not exist.
    """
    site, constraints = folder / target.SITE_PACKAGES, scratch / "constraints.txt"
    constraints.write_text("\n".join(_tested_versions()))
    run(
        *(python, "-s", "-m", "pip", "install", "--no-compile", "--target", site),
        *("--only-binary", ":all:", "--platform", target.WHEEL_PLATFORM),
        *("--constraint", constraints, f".[{EXTRAS}]", "tzdata"),
        cwd=ROOT,
    )
    shutil.rmtree(site / "bin")  # These scripts name the builder's Python.
    # The first has the builder's path, and the second has checksums that stripping will change.
    for path in (*site.glob("*.dist-info/direct_url.json"), *site.glob("*.dist-info/RECORD")):
        path.unlink()
    return [_component(info) for info in site.glob("*.dist-info")]


def _tested_versions() -> list[str]:
    groups = tomllib.loads((ROOT / "pyproject.toml").read_text())["dependency-groups"]
    return [line for name in _TESTED_GROUPS for line in groups[name] if isinstance(line, str)]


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
