"""Finds the licences of the Rust libraries inside a wheel.

A wheel only lists those crates, in a CycloneDX file. Cargo downloads them for their licence files,
and compiles nothing.
"""

from __future__ import annotations

import json
import re
import tempfile
from pathlib import Path
from typing import Any

from bundle.licenses import LICENSE_FILE, Component
from bundle.target import BUILDER, Target
from bundle.tools import ROOT, run

_OFFERS_APACHE = re.compile(r"([\w.-]+ OR )*Apache-2\.0( OR [\w.-]+)*")
_MANIFEST = """\
[workspace]
[package]
name = "licenses"
edition = "2024"
[lib]
path = "lib.rs"
[dependencies]
"""
_LOCK = "version = 3\n"
_SPDX_VERSION = "0.13.8"

Crate = dict[str, Any]


def components(site: Path, target: Target, scratch: Path) -> list[Component]:
    """Return the crates of the installed wheels, without those that only built them."""
    # The appendix of Fusee's copy names its own authors.
    terms, end, _ = (ROOT / "LICENSE-APACHE").read_text().partition("END OF TERMS AND CONDITIONS\n")
    apache = scratch / "LICENSE-APACHE"
    apache.write_text(terms + end)
    found: dict[tuple[str, str], Component] = {}
    for path in site.glob("*.dist-info/sboms/*.cyclonedx.json"):
        listing = json.loads(path.read_text())
        listed = [listing["metadata"]["component"], *listing["components"]]
        crates = [one for one in listed if one.get("purl", "").startswith("pkg:cargo/")]
        published = [one for one in crates if one["bom-ref"].startswith("registry+")]
        folders = _download(published, target)
        for crate in crates:
            if crate.get("scope") != "excluded":
                key = (crate["name"], crate["version"])
                found[key] = _component(crate, folders.get(key), apache)
    if not found:
        return []
    # Each such wheel also has Rust's standard library, which its list leaves out.
    library = Component("rust-std", "unknown", "MIT OR Apache-2.0", [apache])
    return [*found.values(), library]


def standard_texts() -> dict[str, str]:
    """Return the text of each licence by its SPDX name. The crate spdx has them as raw strings."""
    manifest = f'{_MANIFEST}spdx = "={_SPDX_VERSION}"'
    folder = _unpack(manifest, _LOCK, BUILDER)["spdx", _SPDX_VERSION]
    return {
        path.name: path.read_text(encoding="utf-8").partition('"')[2].rpartition('"')[0]
        for path in folder.glob("src/text/licenses/*")
    }


def _download(crates: list[Crate], target: Target) -> dict[tuple[str, str], Path]:
    """Return the folder of each crate in Cargo's cache, by name and version."""
    manifest, lock = _MANIFEST, _LOCK
    for index, crate in enumerate(crates):
        name, version, source = crate["name"], crate["version"], crate["bom-ref"].partition("#")[0]
        pin = f'package = "{name}", version = "={version}", default-features = false'
        manifest += f"crate{index} = {{ {pin} }}\n"
        # Cargo accepts a version that was withdrawn since only if a lock file names it.
        lock += f'[[package]]\nname = "{name}"\nversion = "{version}"\nsource = "{source}"\n'
        lock += f'checksum = "{crate["hashes"][0]["content"]}"\n'
    return _unpack(manifest, lock, target)


def _unpack(manifest: str, lock: str, target: Target) -> dict[tuple[str, str], Path]:
    with tempfile.TemporaryDirectory() as project:
        Path(project, "Cargo.toml").write_text(manifest)
        Path(project, "Cargo.lock").write_text(lock)
        triple = f"{target.machine}-unknown-linux-gnu"
        options = ("--format-version", "1", "--filter-platform", triple)
        packages = json.loads(run("cargo", "metadata", *options, cwd=Path(project)))["packages"]
    return {(one["name"], one["version"]): Path(one["manifest_path"]).parent for one in packages}


def _component(crate: Crate, folder: Path | None, apache: Path) -> Component:
    terms = " AND ".join(one["expression"] for one in crate["licenses"])
    paths = sorted(folder.rglob("*")) if folder else []
    texts = [one for one in paths if LICENSE_FILE.match(one.name) and one.suffix != ".rs"]
    if not texts and _OFFERS_APACHE.fullmatch(terms):
        # Unlike the MIT licence, this one has the same text for every author.
        texts, folder = [apache], None
    return Component(crate["name"], crate["version"], terms, texts, folder)
