"""`python -m bundle.rust` packs the Rust SDK with the licences into dist/fusee-VERSION.crate."""

from __future__ import annotations

import shutil
import sys
import tempfile
from pathlib import Path

from bundle.tools import ROOT, BuildFailed, run


def pack(folder: Path) -> Path:
    """Write the crate into a folder, and return its path. tests/bundle compiles it."""
    with tempfile.TemporaryDirectory() as temporary:
        # Cargo packs only files below the manifest, so it gets a copy that has the licences.
        source, target = Path(temporary, "fusee"), Path(temporary, "target")
        shutil.copytree(ROOT / "rust", source, ignore=shutil.ignore_patterns("target"))
        for path in ROOT.glob("LICENSE-*"):
            shutil.copy(path, source)
        options = ("--package", "fusee", "--no-verify", "--target-dir", target)
        run("cargo", "package", *options, cwd=source)
        (crate,) = target.glob("package/*.crate")
        folder.mkdir(parents=True, exist_ok=True)
        return shutil.copyfile(crate, folder / crate.name)


if __name__ == "__main__":
    try:
        print(pack(ROOT / "dist").relative_to(ROOT))
    except BuildFailed as error:
        sys.exit(f"cannot pack the Rust SDK: {error}")
