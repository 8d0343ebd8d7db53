"""`python -m bundle.rust` packs the Rust SDK as a crate in dist/."""

from __future__ import annotations

import shutil
import sys
import tempfile
from pathlib import Path

from bundle.tools import ROOT, BuildFailed, run


def pack(folder: Path) -> Path:
    """Write the crate into a folder, and return its path. tests/bundle compiles it."""
    with tempfile.TemporaryDirectory() as target:
        options = ("--allow-dirty", "--no-verify", "--target-dir", target)
        run("cargo", "package", *options, cwd=ROOT / "rust")
        (crate,) = Path(target).glob("package/*.crate")
        folder.mkdir(parents=True, exist_ok=True)
        return shutil.copyfile(crate, folder / crate.name)


if __name__ == "__main__":
    try:
        print(pack(ROOT / "dist").relative_to(ROOT))
    except BuildFailed as error:
        sys.exit(f"cannot pack the Rust SDK: {error}")
