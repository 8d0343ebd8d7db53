"""`python -m bundle` builds the bundle of each target, their archives and the npm packages."""

from __future__ import annotations

import argparse
import platform
import shutil
import sys
import tempfile
from pathlib import Path

from bundle import archives, crates, glibc, licenses, linked, npm, wheels
from bundle.conda import PYTHONS, TOOLCHAIN, Environment
from bundle.target import BUILDER, INTERPRETER, PYTHON_BINARY, SITE_PACKAGES, TARGETS, Target
from bundle.tools import ROOT, BuildFailed, require_tools, run
from fusee import __version__

HERE = Path(__file__).parent


def build(output: Path) -> list[Path]:
    """Build everything, and then replace the earlier results in `output`. Returns their paths."""
    if (platform.system(), platform.machine()) != ("Linux", BUILDER.machine):
        raise BuildFailed(
            "the build needs Linux on x86-64, where it also builds the bundle for Arm; "
            "copy the folder dist from such a machine, or use `pip install '.[web]'` instead"
        )
    require_tools()
    output.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix=".bundle-", dir=output) as name:
        scratch = Path(name).resolve()
        pythons = {target: Environment.from_lock(scratch, PYTHONS[target]) for target in TARGETS}
        toolchain = Environment.from_lock(scratch, TOOLCHAIN)
        results = [scratch / BUILDER.cpu / "fusee"]
        for target, conda in pythons.items():
            folder = scratch / target.cpu / "fusee"
            _assemble(folder, conda, pythons[BUILDER], toolchain)
            files = archives.read_folder(folder)
            if leaks := [path for path, file in files.items() if bytes(scratch) in file.data]:
                raise BuildFailed(f"these files have the builder's path: {', '.join(leaks)}")
            archives.write(archive := scratch / target.archive(__version__), "fusee", files)
            results += [archive, npm.pack_platform(target, files, scratch)]
        run(results[0] / "bin/fusee", "--version")
        results.append(npm.pack_sdk(scratch))
        if (earlier := output / "fusee").exists():
            earlier.rename(scratch / "earlier")
        return [path.replace(output / path.name) for path in results]


def _assemble(
    folder: Path, conda: Environment, builder: Environment, toolchain: Environment
) -> None:
    """Fill `folder` from the target's environment, with the programs of the other two."""
    target, scratch = conda.target, folder.parent
    conda.copy_python(folder)
    installed = wheels.install(builder.python, target, folder, scratch)
    conda.copy_libraries(folder, _tool("strip", target, toolchain))
    shutil.copy(HERE / "sitecustomize.py", folder / SITE_PACKAGES)
    components = {
        "conda-forge": [*conda.components(), glibc.copy(toolchain, target, folder, scratch)],
        "wheels": installed,
        "crates": crates.components(folder / SITE_PACKAGES, target, scratch),
        "linked": linked.components(builder.texts, scratch),
    }
    licenses.write(folder / "licenses", components)
    # npm changes the times of files, which would invalidate bytecode of the usual kind.
    run(
        *(builder.python, "-I", "-B", "-m", "compileall", "-q", "-j", "0"),
        *("--invalidation-mode", "unchecked-hash", "-s", scratch, folder / "lib"),
    )
    (folder / "bin").mkdir()
    for path, options in (("bin/fusee", []), (INTERPRETER, ["-DPLAIN_PYTHON"])):
        run(
            *(_tool("cc", target, toolchain), "-std=c23", "-Os", "-Wall", "-Wextra", "-Werror"),
            *("-ffreestanding", "-fno-stack-protector", "-nostdlib", "-static", "-s", *options),
            *(f'-DSYSTEM_LOADER="{target.system_loader}"', f'-DPYTHON_BINARY="{PYTHON_BINARY}"'),
            *("-o", folder / path, HERE / "launcher.c"),
        )


def _tool(name: str, target: Target, toolchain: Environment) -> Path:
    """Return the machine's own program, or the one that works on another target's binaries."""
    return Path(name) if target == BUILDER else toolchain.prefix / "bin" / f"{target.triple}-{name}"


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
