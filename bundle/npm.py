"""Packs each bundle as a platform package, and the TypeScript SDK with dependencies on them."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

from bundle import archives
from bundle.archives import File
from bundle.names import NAMES
from bundle.target import OS, TARGETS, Target
from bundle.tools import ROOT, run
from fusee import __version__

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from pathlib import Path

SDK_FILE = f"{NAMES.tarball}-{__version__}.tgz"


def platform_package(target: Target) -> str:
    """Return the name that typescript/src/host/command.ts looks for."""
    return f"@fusee/{target.platform}"


def platform_file(target: Target) -> str:
    """Return the name of the platform package's file."""
    return f"{NAMES.tarball}-{target.platform}-{__version__}.tgz"


def pack_platform(target: Target, files: Mapping[str, File], output: Path) -> Path:
    """Write the platform package. Its `bin` is the launcher itself, so signals reach the host."""
    manifest = {
        "name": platform_package(target),
        "version": __version__,
        "description": "The fusee command with its own Python",
        "license": "SEE LICENSE IN licenses/README.txt",
        "repository": {"type": "git", "url": f"git+{NAMES.repository}.git"},
        "os": [OS],
        "cpu": [target.cpu],
        "bin": {"fusee": "bin/fusee"},
    }
    path = output / platform_file(target)
    archives.write(path, "package", {**files, "package.json": _manifest_file(manifest)})
    return path


def pack_sdk(output: Path) -> Path:
    """Write the SDK's package, which depends on each platform package as a file beside it.

    A version in place of the file would send npm to a registry, where anyone could publish that
    name. The repository's package.json has no such dependency, so `npm ci` needs no bundle.
    """
    printed = run("npm", "pack", "--pack-destination", output, cwd=ROOT / "typescript")
    path = output / printed.splitlines()[-1]
    _copy_with_dependencies(path, path, lambda target: f"file:{platform_file(target)}")
    return path


def pack_for_registry(sdk: Path, output: Path) -> None:
    """Write a copy of the SDK's package that depends on each platform package by its version."""
    output.mkdir(exist_ok=True)
    _copy_with_dependencies(sdk, output / sdk.name, lambda _: __version__)


def _copy_with_dependencies(sdk: Path, copy: Path, specifier: Callable[[Target], str]) -> None:
    files = archives.read(sdk)
    manifest = json.loads(files["package.json"].data)
    platforms = {platform_package(target): specifier(target) for target in TARGETS}
    manifest.setdefault("optionalDependencies", {}).update(platforms)
    archives.write(copy, "package", {**files, "package.json": _manifest_file(manifest)})


def _manifest_file(manifest: dict[str, Any]) -> File:
    return File(f"{json.dumps(manifest, indent=2)}\n".encode())
