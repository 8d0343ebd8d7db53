"""The platforms and the Python that the bundle is built for."""

from __future__ import annotations

from typing import NamedTuple

OS = "linux"
PYTHON = "3.15"
BUNDLED_GLIBC = "2.34"
"""The C library for machines without glibc. It is the first that needs no NSS module for /etc/hosts
and DNS. conda-forge's build of 2.39 would need a processor with AVX2."""

INTERPRETER = "libexec/python"
"""A copy of the launcher, and Python's `sys.executable`. launcher.c has these paths too."""
PYTHON_BINARY = f"libexec/python{PYTHON}"
LOADER = "libexec/ld.so"
GLIBC_FOLDER = "lib/glibc"
STANDARD_LIBRARY = f"lib/python{PYTHON}"
SITE_PACKAGES = f"{STANDARD_LIBRARY}/site-packages"

GLIBC_LIBRARIES = frozenset(
    {"libc.so.6", "libdl.so.2", "libm.so.6", "libpthread.so.0", "librt.so.1", "libutil.so.1"}
)
"""With the loader, the only shared libraries that the bundle takes from a machine with glibc."""


class Target(NamedTuple):
    """A processor, by the names that each tool has for it."""

    cpu: str
    """The name in Node, and in the names of the archives."""
    machine: str
    """The name in Linux, and in the tags of wheels."""
    conda_platform: str
    system_loader: str
    """The path at which a machine with glibc has its loader."""
    oldest_glibc: str
    """The newest glibc that the target's packages of conda-forge and its wheels may require."""

    @property
    def platform(self) -> str:
        return f"{OS}-{self.cpu}"

    @property
    def wheel_platform(self) -> str:
        return f"manylinux2014_{self.machine}"

    @property
    def sysroot(self) -> str:
        """The package of conda-forge that has glibc."""
        return f"sysroot_{self.conda_platform}"

    @property
    def triple(self) -> str:
        """The start of the names of conda-forge's compilers, and the folder of its glibc."""
        return f"{self.machine}-conda-linux-gnu"

    @property
    def loader_name(self) -> str:
        return self.system_loader.rpartition("/")[2]

    def archive(self, version: str) -> str:
        return f"fusee-{version}-{self.platform}.tar.gz"


X64 = Target("x64", "x86_64", "linux-64", "/lib64/ld-linux-x86-64.so.2", "2.17")
ARM64 = Target("arm64", "aarch64", "linux-aarch64", "/lib/ld-linux-aarch64.so.1", "2.24")
"""obstore has no wheel for an older glibc on Arm."""
TARGETS = (X64, ARM64)
BUILDER = X64
"""The machine that builds all bundles. The build runs no program of another target."""
