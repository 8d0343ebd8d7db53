"""Packs the bundle as a platform package, and the TypeScript SDK with a dependency on it."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

from bundle import archives, target
from bundle.archives import File
from bundle.tools import ROOT, run

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

PLATFORM_PACKAGE = f"@fusee/{target.OS}-{target.CPU}"
"""typescript/src/host/command.ts looks for this name."""


def pack_platform(files: Mapping[str, File], version: str, output: Path) -> Path:
    """Write the platform package. Its `bin` is the launcher itself, so signals reach the host."""
    manifest = {
        "name": PLATFORM_PACKAGE,
        "version": version,
        "description": "The fusee command with its own Python",
        "license": "SEE LICENSE IN licenses/README.txt",
        "os": [target.OS],
        "cpu": [target.CPU],
        "libc": ["glibc"],
        "bin": {"fusee": "bin/fusee"},
    }
    path = output / f"fusee-{target.OS}-{target.CPU}-{version}.tgz"
    archives.write(path, "package", {**files, "package.json": _manifest_file(manifest)})
    return path


def pack_sdk(platform_package: Path, output: Path) -> Path:
    """Write the SDK's package, which depends on the platform package as a file beside it.

    A version in place of the file would send npm to a registry, where anyone could publish that
    name. The repository's package.json has no such dependency, so `npm ci` needs no bundle.
    """
    printed = run("npm", "pack", "--pack-destination", output, cwd=ROOT / "typescript")
    path = output / printed.splitlines()[-1]
    files = archives.read(path)
    manifest = json.loads(files["package.json"].data)
    optional = manifest.setdefault("optionalDependencies", {})
    optional[PLATFORM_PACKAGE] = f"file:{platform_package.name}"
    archives.write(path, "package", {**files, "package.json": _manifest_file(manifest)})
    return path


def _manifest_file(manifest: dict[str, Any]) -> File:
    return File(f"{json.dumps(manifest, indent=2)}\n".encode())
