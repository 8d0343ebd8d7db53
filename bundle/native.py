"""A hook for hatchling, which compiles the optional native module if this machine can.

Without a compiler for C23 or Python's headers, or with FUSEE_NATIVE=0, the wheel is pure.
"""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
import sysconfig
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface
from packaging.tags import platform_tags

SOURCE = "fusee/values/codec/_native.c"
MODULE = "fusee/values/codec/_native.abi3.so"
ABI = "cp315-abi3"


def compile_module(source: Path, target: Path, *options: str) -> None:
    """Compile with `$CC` and `$CFLAGS`. Raises `OSError` or `CalledProcessError`."""
    shared = ["-shared"]
    if sys.platform == "darwin":
        shared = ["-bundle", "-undefined", "dynamic_lookup"]
    command = [*shlex.split(os.environ.get("CC") or "cc"), *shared, "-fPIC"]
    command += ["-std=c23", "-O3", "-DNDEBUG"]
    command += [f"-I{sysconfig.get_path(name)}" for name in ("include", "platinclude")]
    command += [*shlex.split(os.environ.get("CFLAGS", "")), *options]
    subprocess.run([*command, source, "-o", target], check=True)


def _is_wanted() -> bool:
    is_off = os.environ.get("FUSEE_NATIVE", "").strip().lower() in ("0", "false", "no", "off")
    return not is_off and os.name == "posix" and sys.implementation.name == "cpython"


class NativeHook(BuildHookInterface[Any]):
    """Adds the module to a wheel, or for an editable installation to the source tree."""

    _scratch: tempfile.TemporaryDirectory[str] | None = None

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        if not _is_wanted():
            return
        is_editable, in_tree = version == "editable", Path(self.root, MODULE)
        self._scratch = tempfile.TemporaryDirectory(dir=in_tree.parent if is_editable else None)
        built = Path(self._scratch.name, in_tree.name)
        try:
            compile_module(Path(self.root, SOURCE), built)
        except (OSError, subprocess.CalledProcessError) as error:
            self.app.display_warning(f"Fusee is built without its optional native module: {error}")
            if is_editable:  # The module of an older source must not stay in use.
                in_tree.unlink(missing_ok=True)
            return
        if is_editable:
            built.replace(in_tree)  # A running process keeps the file that it has loaded.
            return
        # The other tags promise that the wheel also runs on older systems than this one.
        platform = next(tag for tag in platform_tags() if not tag.startswith(("many", "musl")))
        build_data["force_include"][str(built)] = MODULE
        build_data |= {"pure_python": False, "tag": f"{ABI}-{platform}"}

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        if self._scratch is not None:
            self._scratch.cleanup()
