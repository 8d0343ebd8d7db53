"""`python -m bundle` builds the bundle, its archive and the npm packages."""

from __future__ import annotations

import argparse
import platform
import shutil
import sys
import tempfile
from pathlib import Path

from bundle import archives, crates, licenses, linked, npm, target, wheels
from bundle.conda import Environment
from bundle.tools import ROOT, BuildFailed, require_tools, run

HERE = Path(__file__).parent


def build(output: Path) -> list[Path]:
    """Build everything, and then replace the earlier results in `output`. Returns their paths."""
    if (platform.system(), platform.machine()) != target.MACHINE:
        raise BuildFailed("it exists only for Linux on x86-64; use `pip install '.[web]'` instead")
    require_tools()
    output.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix=".bundle-", dir=output) as name:
        scratch = Path(name).resolve()
        folder = scratch / "fusee"
        _assemble(folder, scratch)
        files = archives.read_folder(folder)
        if leaks := [path for path, file in files.items() if bytes(scratch) in file.data]:
            raise BuildFailed(f"these files have the builder's path: {', '.join(leaks)}")
        version = run(folder / "bin/fusee", "--version").split()[-1]
        archive = scratch / f"fusee-{version}-{target.OS}-{target.CPU}.tar.gz"
        archives.write(archive, "fusee", files)
        results = (folder, archive, npm.pack_platform(files, scratch), npm.pack_sdk(scratch))
        if (earlier := output / folder.name).exists():
            earlier.rename(scratch / "earlier")
        return [path.replace(output / path.name) for path in results]


def _assemble(folder: Path, scratch: Path) -> None:
    conda = Environment.from_lock(scratch / "conda")
    conda.copy_python(folder)
    installed = wheels.install(conda.python, folder, scratch)
    conda.copy_libraries(folder)
    shutil.copy(HERE / "sitecustomize.py", folder / target.SITE_PACKAGES)
    components = {
        "conda-forge": conda.components(),
        "wheels": installed,
        "crates": crates.components(folder / target.SITE_PACKAGES, scratch),
        "linked": linked.components(conda.texts, scratch),
    }
    licenses.write(folder / "licenses", components)
    # npm changes the times of files, which would invalidate bytecode of the usual kind.
    run(
        *(folder / target.INTERPRETER, "-I", "-B", "-m", "compileall", "-q", "-j", "0"),
        *("--invalidation-mode", "unchecked-hash", "-s", scratch, folder / "lib"),
    )
    (folder / "bin").mkdir()
    run(
        *("cc", "-Os", "-Wall", "-Wextra", "-ffreestanding", "-fno-stack-protector", "-nostdlib"),
        *("-static", "-s", "-o", folder / "bin/fusee", HERE / "launcher.c"),
    )


def main() -> None:
    """Build into dist/, and print the results."""
    argparse.ArgumentParser(prog="python -m bundle", description=__doc__).parse_args()
    try:
        results = build(ROOT / "dist")
    except BuildFailed as error:
        sys.exit(f"cannot build the bundle: {error}")
    for path in results:
        print(path.relative_to(ROOT))


if __name__ == "__main__":
    main()
