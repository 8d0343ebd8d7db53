"""Installs conda-forge's Python, and copies the parts that the bundle needs."""

from __future__ import annotations

import json
import re
import shutil
from pathlib import Path
from typing import Any, NamedTuple

from bundle import linked
from bundle.licenses import Component
from bundle.target import (
    ARM64,
    BUILDER,
    BUNDLED_GLIBC,
    GLIBC_LIBRARIES,
    PYTHON,
    PYTHON_BINARY,
    STANDARD_LIBRARY,
    TARGETS,
    X64,
    Target,
)
from bundle.tools import LOCKS, BuildFailed, run

NO_PREFIX = b"/nonexistent"
"""Replaces the builder's path. Only root can create it, so nobody else can plant an OpenSSL
configuration or a time zone there."""

_UNUSED = shutil.ignore_patterns(
    *("__pycache__", "*.orig", "site-packages", "config-*", "_sysconfigdata_*conda*"),
    *("ensurepip", "venv", "pydoc_data", "idlelib", "turtle*", "tkinter", "_tkinter.*"),
    *("curses", "_curses*", "readline.*"),
    "sampling",  # The profiler includes JavaScript libraries without their licences.
    *("test", "_test*", "_ctypes_test.*", "xx*", "_xx*"),
)


class Specification(NamedTuple):
    """What an environment must have. Its lock file pins the packages that meet it."""

    name: str
    target: Target
    packages: tuple[str, ...]
    oldest_glibc: str

    @property
    def lock(self) -> Path:
        return LOCKS / f"conda-{self.name}.lock"


_RUNTIME = (
    f"python={PYTHON}",
    f"python_abi={PYTHON}.*=*_cp{PYTHON.replace('.', '')}",  # with a GIL
    "libstdcxx",  # for the wheel of protobuf
)
PYTHONS = {
    X64: Specification(X64.cpu, X64, (*_RUNTIME, "pip", *linked.PACKAGES), X64.oldest_glibc),
    ARM64: Specification(ARM64.cpu, ARM64, _RUNTIME, ARM64.oldest_glibc),
}
"""The Python of each target. The builder's also installs the wheels and notices of all targets."""
TOOLCHAIN = Specification(
    "toolchain",
    BUILDER,
    (f"gcc_impl_{ARM64.conda_platform}", *(f"{one.sysroot}={BUNDLED_GLIBC}" for one in TARGETS)),
    BUNDLED_GLIBC,
)
"""The glibc of each target, and the compiler for Arm."""


class Environment:
    """A conda environment, which remembers the packages that files were copied from."""

    def __init__(self, parent: Path, specification: Specification, *pins: str) -> None:
        prefix = parent / f"conda-{specification.name}"
        self.prefix, self.target = prefix, specification.target
        run(
            *("micromamba", "create", "--quiet", "--yes", "--no-pyc", "--prefix", prefix),
            *("--override-channels", "--channel", "conda-forge"),
            *("--platform", self.target.conda_platform, *specification.packages, *pins),
            CONDA_OVERRIDE_GLIBC=specification.oldest_glibc,
        )
        self.python = prefix / "bin" / f"python{PYTHON}"
        records = (json.loads(path.read_bytes()) for path in prefix.glob("conda-meta/*.json"))
        self._packages: dict[str, Any] = {record["name"]: record for record in records}
        self._owners = {
            prefix / file: name
            for name, record in self._packages.items()
            for file in record["files"]
        }
        self._used: set[str] = set()

    @classmethod
    def from_lock(cls, parent: Path, specification: Specification) -> Environment:
        """Create an environment with exactly the packages of its lock file."""
        lock = specification.lock
        pins = {line for line in lock.read_text().splitlines() if not line.startswith("#")}
        environment = cls(parent, specification, *(pin.split()[0] for pin in sorted(pins)))
        if others := sorted(environment.pins() - pins):
            raise BuildFailed(f"{lock.name} lacks {', '.join(others)}; run `make lock-bundle`")
        return environment

    def pins(self) -> set[str]:
        """Return the line of the lock file for each package."""
        return {
            "{name}={version}={build} {sha256}".format(**one) for one in self._packages.values()
        }

    def copy_python(self, folder: Path) -> None:
        """Copy the interpreter, the standard library and the CA certificates."""
        self._copy(self.python, folder / PYTHON_BINARY)
        self._copy(self.prefix / "ssl/cacert.pem", folder / "share/cacert.pem")
        shutil.copytree(
            self.prefix / STANDARD_LIBRARY,
            folder / STANDARD_LIBRARY,
            ignore=_UNUSED,
            copy_function=lambda source, copy: self._copy(Path(source), Path(copy)),
        )

    def copy_libraries(self, folder: Path, strip: Path) -> None:
        """Copy each shared library that a binary of the bundle needs, and strip all binaries.

        The interpreter's search path is lib/, and it also applies to the modules that it loads.
        """
        binaries = [folder / PYTHON_BINARY, *folder.rglob("*.so")]
        for binary in binaries:  # The list grows by the libraries, which may need further ones.
            dynamic = run("readelf", "--dynamic", binary, LC_ALL="C")
            for name in re.findall(r"\(NEEDED\).*\[(.+)\]", dynamic):
                source, copy = self.prefix / "lib" / name, folder / "lib" / name
                if name in (*GLIBC_LIBRARIES, self.target.loader_name) or copy.exists():
                    continue
                if not source.exists():
                    raise BuildFailed(f"{binary.name} needs {name}; add its package to {__file__}")
                self._copy(source, copy)
                binaries.append(copy)
        run(strip, "--strip-unneeded", *binaries)

    def components(self) -> list[Component]:
        """Return the packages of the files that were copied."""
        return [
            Component(name, record["version"], record["license"], self.texts(name))
            for name, record in self._packages.items()
            if name in self._used
        ]

    def info(self, package: str) -> Path:
        """Return the folder with a package's recipe and licence files."""
        return Path(self._packages[package]["extracted_package_dir"], "info")

    def texts(self, package: str) -> list[Path]:
        """Return the files and folders that state a package's licence."""
        record = self._packages[package]
        texts = [self.info(package) / "licenses"]
        if "GCC-exception" in record["license"]:
            # These packages have the exception, but not the licence that it is an exception to.
            texts.append(self.info(f"ld_impl_{self.target.conda_platform}") / "licenses/COPYING3")
            texts += [self.prefix / file for file in record["files"] if "/licenses/" in file]
        return [path for path in texts if path.exists()]

    def _copy(self, source: Path, copy: Path) -> None:
        """Copy a file, or the file behind a link, without the path of the environment."""
        self._used.add(self._owners[source.resolve()])
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_bytes(without_prefix(source.read_bytes(), bytes(self.prefix)))
        shutil.copymode(source, copy)


def without_prefix(data: bytes, prefix: bytes) -> bytes:
    """Replace a path by `NO_PREFIX`. In a binary, each string keeps its place and its size."""
    if not data.startswith(b"\x7fELF"):
        return data.replace(prefix, NO_PREFIX)
    assert len(prefix) >= len(NO_PREFIX)
    return re.sub(
        re.escape(prefix) + rb"[^\0]*",
        lambda string: string[0].replace(prefix, NO_PREFIX).ljust(len(string[0]), b"\0"),
        data,
    )
