"""Installs conda-forge's Python, and copies the parts that the bundle needs."""

from __future__ import annotations

import json
import re
import shutil
from pathlib import Path
from typing import Any

from bundle import linked, target
from bundle.licenses import Component
from bundle.tools import BuildFailed, run

LOCK = Path(__file__).with_name("conda.lock")
REQUIREMENTS = [
    f"python={target.PYTHON}",
    f"python_abi={target.PYTHON}.*=*_cp{target.PYTHON.replace('.', '')}",  # with a GIL
    "pip",
    "libstdcxx",  # for the wheel of protobuf
    *linked.PACKAGES,
]

NO_PREFIX = b"/nonexistent"
"""Replaces the builder's path. Only root can create it, so nobody else can plant an OpenSSL
configuration or a time zone there."""

_UNUSED = shutil.ignore_patterns(
    *("__pycache__", "*.orig", "site-packages", "config-*", "_sysconfigdata_*conda*"),
    *("ensurepip", "venv", "pydoc_data", "idlelib", "turtle*", "tkinter", "_tkinter.*"),
    *("curses", "_curses*", "readline.*"),  # GNU Readline is under the GPL.
    *("test", "_test*", "_ctypes_test.*", "xx*", "_xx*"),
)


class Environment:
    """A conda environment, which remembers the packages that files were copied from."""

    def __init__(self, prefix: Path, requirements: list[str]) -> None:
        run(
            *("micromamba", "create", "--quiet", "--yes", "--no-pyc", "--prefix", prefix),
            *("--override-channels", "--channel", "conda-forge", *requirements),
            CONDA_OVERRIDE_GLIBC=target.GLIBC,
        )
        self.prefix = prefix
        self.python = prefix / "bin" / f"python{target.PYTHON}"
        records = (json.loads(path.read_bytes()) for path in prefix.glob("conda-meta/*.json"))
        self._packages: dict[str, Any] = {record["name"]: record for record in records}
        self._owners = {
            prefix / file: name
            for name, record in self._packages.items()
            for file in record["files"]
        }
        self._used: set[str] = set()

    @classmethod
    def from_lock(cls, prefix: Path) -> Environment:
        """Create an environment with exactly the packages of `LOCK`."""
        pins = {line for line in LOCK.read_text().splitlines() if not line.startswith("#")}
        environment = cls(prefix, [*linked.PACKAGES, *(pin.split()[0] for pin in sorted(pins))])
        if others := sorted(environment.pins() - pins):
            raise BuildFailed(f"{LOCK.name} lacks {', '.join(others)}; run `make lock-bundle`")
        return environment

    def pins(self) -> set[str]:
        """Return the line of `LOCK` for each package."""
        return {
            "{name}={version}={build} {sha256}".format(**one) for one in self._packages.values()
        }

    def copy_python(self, folder: Path) -> None:
        """Copy the interpreter, the standard library and the CA certificates."""
        self._copy(self.python, folder / target.INTERPRETER)
        self._copy(self.prefix / "ssl/cacert.pem", folder / "share/cacert.pem")
        shutil.copytree(
            self.prefix / target.STANDARD_LIBRARY,
            folder / target.STANDARD_LIBRARY,
            ignore=_UNUSED,
            copy_function=lambda source, copy: self._copy(Path(source), Path(copy)),
        )

    def copy_libraries(self, folder: Path) -> None:
        """Copy each shared library that a binary of the bundle needs, and strip all binaries.

        The interpreter's search path is lib/, and it also applies to the modules that it loads.
        """
        binaries = [folder / target.INTERPRETER, *folder.rglob("*.so")]
        for binary in binaries:  # The list grows by the libraries, which may need further ones.
            dynamic = run("readelf", "--dynamic", binary, LC_ALL="C")
            for name in re.findall(r"\(NEEDED\).*\[(.+)\]", dynamic):
                source, copy = self.prefix / "lib" / name, folder / "lib" / name
                if name in target.GLIBC_LIBRARIES or copy.exists():
                    continue
                if not source.exists():
                    raise BuildFailed(f"{binary.name} needs {name}; add its package to {__file__}")
                self._copy(source, copy)
                binaries.append(copy)
        run("strip", "--strip-unneeded", *binaries)

    def components(self) -> list[Component]:
        """Return the packages of the files that were copied."""
        return [
            Component(name, record["version"], record["license"], self.texts(name))
            for name, record in self._packages.items()
            if name in self._used
        ]

    def texts(self, package: str) -> list[Path]:
        """Return the files and folders that state a package's licence."""
        record = self._packages[package]
        texts = [Path(record["extracted_package_dir"], "info/licenses")]
        if "GCC-exception" in record["license"]:
            # These packages have the exception, but not the licence that it is an exception to.
            readline = self._packages["readline"]["extracted_package_dir"]
            texts.append(Path(readline, "info/licenses/COPYING"))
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
