"""The platform and the Python that the bundle is built for."""

PYTHON = "3.13"
GLIBC = "2.17"
"""The oldest C library that the conda-forge packages and the wheels may require."""
WHEEL_PLATFORM = "manylinux2014_x86_64"
MACHINE = ("Linux", "x86_64")
"""The system and the processor, as the module `platform` names them."""
OS, CPU = "linux", "x64"
"""The same, as Node names them."""

INTERPRETER = "libexec/python"
STANDARD_LIBRARY = f"lib/python{PYTHON}"
SITE_PACKAGES = f"{STANDARD_LIBRARY}/site-packages"

GLIBC_LIBRARIES = frozenset(
    {
        "ld-linux-x86-64.so.2",
        "libc.so.6",
        "libdl.so.2",
        "libm.so.6",
        "libpthread.so.0",
        "librt.so.1",
        "libutil.so.1",
    }
)
"""The only shared libraries that the bundle takes from the user's machine."""
