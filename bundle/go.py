"""`python -m bundle.go` packs the Go modules into dist/go, a folder that GOPROXY can name."""

from __future__ import annotations

import hashlib
import json
import re
import zipfile
from typing import TYPE_CHECKING

from bundle.names import NAMES
from bundle.tools import ROOT
from fusee import __version__

if TYPE_CHECKING:
    from pathlib import Path

FOLDERS = ("go", "go/fuseeotel", "go/fuseeproto", "go/fuseevet")
"""The modules that users install."""
VERSION = f"v{__version__}"

Modules = dict[str, dict[str, bytes]]
"""The files of each module, by the module's path and their own."""


def read_modules(tree: Path) -> Modules:
    """Return the files that Go would take from git: all but those of the modules inside one.

    A release thus has the same checksum from dist/go as from its tag.
    """
    modules: Modules = {}
    for folder in FOLDERS:
        source = tree / folder
        inner = {path.parent for path in source.glob("*/**/go.mod")}
        modules[NAMES.go + folder.removeprefix("go")] = {
            path.relative_to(source).as_posix(): path.read_bytes()
            for path in sorted(source.rglob("*"))
            if path.is_file() and inner.isdisjoint(path.parents)
        }
    return modules


def version_of_build(modules: Modules) -> str:
    """Return a version between releases. Go caches a version for ever, so it has a hash."""
    return f"{VERSION}-h{hashlib.sha256(repr(modules).encode()).hexdigest()[:12]}"


def pack(modules: Modules, version: str, proxy: Path) -> None:
    """Write a version of each module, as the only one that the proxy lists.

    Earlier versions stay in the folder, for the projects that require them.
    """
    for module, files in modules.items():
        folder = proxy / re.sub("[A-Z]", r"!\g<0>", module).lower() / "@v"
        folder.mkdir(parents=True, exist_ok=True)
        manifest = files["go.mod"].decode()
        manifest = manifest.replace(f"{NAMES.go} {VERSION}", f"{NAMES.go} {version}")
        with zipfile.ZipFile(folder / f"{version}.zip", "w") as archive:
            for name, data in (files | {"go.mod": manifest.encode()}).items():
                member = zipfile.ZipInfo(f"{module}@{version}/{name}")  # It has a fixed time.
                archive.writestr(member, data, zipfile.ZIP_DEFLATED)
        (folder / f"{version}.mod").write_text(manifest)
        (folder / f"{version}.info").write_text(json.dumps({"Version": version}))
        (folder / "list").write_text(f"{version}\n")


if __name__ == "__main__":
    present = read_modules(ROOT)
    pack(present, version_of_build(present), ROOT / "dist/go")
    print("dist/go")
