"""What the lab downloads once: the hosts' base image and the wheels of the shop's dependencies."""

from __future__ import annotations

import platform
import shutil
import sys
import tomllib
import zlib
from pathlib import Path

from cluster.lab.shell import run

ROOT = Path(__file__).resolve().parents[2]
DIRECTORY = ROOT / ".fusee-lab"
LOG = DIRECTORY / "ansible.log"
IMAGE = DIRECTORY / "bookworm"
PYTHON = "3.15"
PYTHON_PACKAGES = (
    f"python={PYTHON}",
    f"python_abi={PYTHON}.*=*_cp{PYTHON.replace('.', '')}",
    "pip",
)
"""The application's Python, with a GIL. It comes from conda-forge, because Debian lacks it."""
IMAGE_PYTHON = f"opt/python{PYTHON}"
EXTRAS = ("server", "backup", "web")
IMAGE_PACKAGES = (
    "systemd,systemd-sysv,dbus,openssh-server,sudo,iproute2,procps,e2fsprogs,xfsprogs,"
    "python3,python3-apt,openssl,prometheus"
)


def _requirements() -> list[str]:
    fusee, shop = (
        tomllib.loads((directory / "pyproject.toml").read_text())["project"]
        for directory in (ROOT, ROOT / "examples/shop")
    )
    extras = [line for name in EXTRAS for line in fusee["optional-dependencies"][name]]
    return [*fusee["dependencies"], *extras, *shop["dependencies"]]


def dependencies_dir() -> Path:
    """Return the directory of the third-party wheels. Its name changes with what it needs."""
    return DIRECTORY / f"wheels-{PYTHON}-{zlib.crc32(repr(_requirements()).encode()):08x}"


def build_debian(target: Path, suite: str, variant: str, packages: str) -> None:
    """Build a Debian system, unless it exists. An interrupted build leaves no `target`."""
    if target.exists():
        return
    print(f"Building the Debian system {target.name}. This happens once.", flush=True)
    partial = target.with_name("partial")
    shutil.rmtree(partial, ignore_errors=True)
    # In its own namespaces, an interrupted mmdebstrap leaves no mount behind.
    isolated = ("unshare", "--pid", "--mount-proc", "--kill-child", "mmdebstrap")
    run(*isolated, f"--variant={variant}", f"--include={packages}", suite, partial, timeout_s=3600)
    partial.rename(target)


def add_conda_packages(system: Path, folder: str, *packages: str) -> None:
    """Install packages of conda-forge into a folder of a Debian system, unless it has that one."""
    if (target := system / folder).exists():
        return
    print(f"Adding {packages[0]} to {system.name}. This happens once.", flush=True)
    partial = system.with_name("partial")
    shutil.rmtree(partial, ignore_errors=True)
    run(
        *("micromamba", "create", "--yes", "--override-channels", "--channel=conda-forge"),
        *("--prefix", partial, f"--relocate-prefix=/{folder}", "--always-copy", *packages),
        timeout_s=3600,
    )
    partial.rename(target)


def download_wheels(target: Path) -> None:
    """Download the third-party wheels, unless `target` exists."""
    if target.exists():
        return
    print("Downloading the wheels of the shop's dependencies.", flush=True)
    partial = target.with_name("partial")
    shutil.rmtree(partial, ignore_errors=True)
    platforms = [f"manylinux{tag}_{platform.machine()}" for tag in ("2014", "_2_28", "_2_34")]
    run(
        *(sys.executable, "-m", "pip", "download", "--dest", partial, "--only-binary=:all:"),
        f"--python-version={PYTHON}",
        *(f"--platform={name}" for name in platforms),
        *_requirements(),
    )
    partial.rename(target)


def fill() -> None:
    """Download what is missing."""
    build_debian(IMAGE, "bookworm", "apt", IMAGE_PACKAGES)
    add_conda_packages(IMAGE, IMAGE_PYTHON, *PYTHON_PACKAGES)
    if not (link := IMAGE / f"usr/local/bin/python{PYTHON}").is_symlink():
        link.symlink_to(f"/{IMAGE_PYTHON}/bin/{link.name}")
    download_wheels(dependencies_dir())
