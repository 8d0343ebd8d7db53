"""`python -m bundle.go` packs the Go SDK into dist/go, a folder that GOPROXY can name."""

from __future__ import annotations

import hashlib
import json
import re
import zipfile
from typing import TYPE_CHECKING

from bundle.tools import ROOT
from fusee import __version__

if TYPE_CHECKING:
    from pathlib import Path

MODULE = "fusee.invalid/fusee"


def read_module(source: Path) -> dict[str, bytes]:
    """Return a module's files with the licences, but without tests and the modules inside it."""
    skipped = {path.parent for path in source.glob("*/**/go.mod")} | set(source.rglob("testdata"))
    code = {
        path.relative_to(source).as_posix(): path.read_bytes()
        for path in (source / "go.mod", *source.glob("go.sum"), *source.rglob("*.go"))
        if skipped.isdisjoint(path.parents) and not path.name.endswith("_test.go")
    }
    return code | {path.name: path.read_bytes() for path in ROOT.glob("LICENSE-*")}


def pack(files: dict[str, bytes], proxy: Path) -> Path:
    """Write a build between releases. Returns the path of its zip file.

    Go caches a version for ever, so the version ends with a hash of the files. Earlier versions
    stay in the folder, for the projects that require them.
    """
    digest = hashlib.sha256(repr(sorted(files.items())).encode()).hexdigest()
    return _write(proxy, MODULE, f"v{__version__}-h{digest[:12]}", files)


def pack_release(proxy: Path) -> None:
    """Write the SDK and its optional modules under the release's own version."""
    version = f"v{__version__}"
    for suffix in ("", "/fuseeotel", "/fuseeproto", "/fuseevet"):
        files = read_module(ROOT / f"go{suffix}")
        manifest = re.sub(r"\nreplace .*\n", "", files["go.mod"].decode())
        files["go.mod"] = manifest.replace(f"{MODULE} v0.0.0", f"{MODULE} {version}").encode()
        _write(proxy, MODULE + suffix, version, files)


def _write(proxy: Path, module: str, version: str, files: dict[str, bytes]) -> Path:
    """Write a version of a module, as the only one that the proxy lists."""
    folder = proxy / module / "@v"
    folder.mkdir(parents=True, exist_ok=True)
    path = folder / f"{version}.zip"
    with zipfile.ZipFile(path, "w") as archive:
        for name, data in sorted(files.items()):
            member = zipfile.ZipInfo(f"{module}@{version}/{name}")  # It has a fixed time.
            archive.writestr(member, data, zipfile.ZIP_DEFLATED)
    path.with_suffix(".mod").write_bytes(files["go.mod"])
    path.with_suffix(".info").write_text(json.dumps({"Version": version}))
    (folder / "list").write_text(f"{version}\n")
    return path


if __name__ == "__main__":
    print(pack(read_module(ROOT / "go"), ROOT / "dist" / "go").relative_to(ROOT))
