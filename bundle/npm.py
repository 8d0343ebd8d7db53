"""Packs the bundle as a platform package, and the TypeScript SDK with a dependency on it."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

from bundle import archives, target
from bundle.archives import File
from bundle.names import NAMES
from bundle.tools import ROOT, run
from fusee import __version__

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

PLATFORM_PACKAGE = f"@fusee/{target.OS}-{target.CPU}"
"""typescript/src/host/command.ts looks for this name."""
PLATFORM_FILE = f"{NAMES.tarball}-{target.OS}-{target.CPU}-{__version__}.tgz"
SDK_FILE = f"{NAMES.tarball}-{__version__}.tgz"


def pack_platform(files: Mapping[str, File], output: Path) -> Path:
    """Write the platform package. Its `bin` is the launcher itself, so signals reach the host."""
    manifest = {
        "name": PLATFORM_PACKAGE,
        "version": __version__,
        "description": "The fusee command with its own Python",
        "license": "SEE LICENSE IN licenses/README.txt",
        "repository": {"type": "git", "url": f"git+{NAMES.repository}.git"},
        "os": [target.OS],
        "cpu": [target.CPU],
        "libc": ["glibc"],
        "bin": {"fusee": "bin/fusee"},
    }
    path = output / PLATFORM_FILE
    archives.write(path, "package", {**files, "package.json": _manifest_file(manifest)})
    return path


def pack_sdk(output: Path) -> Path:
    """Write the SDK's package, which depends on the platform package as a file beside it.

    A version in place of the file would send npm to a registry, where anyone could publish that
    name. The repository's package.json has no such dependency, so `npm ci` needs no bundle.
    """
    printed = run("npm", "pack", "--pack-destination", output, cwd=ROOT / "typescript")
    path = output / printed.splitlines()[-1]
    _copy_with_dependency(path, path, f"file:{PLATFORM_FILE}")
    return path


def pack_for_registry(sdk: Path, output: Path) -> None:
    """Write a copy of the SDK's package that depends on the platform package by its version."""
    output.mkdir(exist_ok=True)
    _copy_with_dependency(sdk, output / sdk.name, __version__)


def _copy_with_dependency(sdk: Path, copy: Path, specifier: str) -> None:
    files = archives.read(sdk)
    manifest = json.loads(files["package.json"].data)
    manifest.setdefault("optionalDependencies", {})[PLATFORM_PACKAGE] = specifier
    archives.write(copy, "package", {**files, "package.json": _manifest_file(manifest)})


def _manifest_file(manifest: dict[str, Any]) -> File:
    return File(f"{json.dumps(manifest, indent=2)}\n".encode())
