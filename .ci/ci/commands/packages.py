"""The checks of the bundle and of a release."""

from ci.commands.shell import PYTHON, SERIAL_PYTEST, below, in_order, make

_ROOT_CHECKS = below("tests/bundle", "folder glibc network command", "_checks.py")
"""These run in a root without a C library, on each processor."""
_CHECKS = f"{_ROOT_CHECKS} {below('tests/bundle', 'npm go java rust', '_checks.py')}"
_CHECK_ARM = f"BUNDLE_CPU=arm64 {SERIAL_PYTEST} {_ROOT_CHECKS} tests/bundle/arm_checks.py"

# tests/bundle/empty_root.py uses these.
_TOOLS = ".venv-conda-sysroot_linux-64-2.17/conda-meta"
_ARM_TOOLS = (
    ".venv-conda-sysroot_linux-aarch64-2.28/conda-meta"
    " .venv-conda-qemu-execve-aarch64-10.2.2/conda-meta"
)

BUNDLE = in_order(make(_TOOLS, "bundle"), f"{SERIAL_PYTEST} {_CHECKS}")
BUNDLE_ARM = in_order(make(_ARM_TOOLS, "bundle"), _CHECK_ARM)
RELEASE = in_order(
    make("tools-ansible", _TOOLS, _ARM_TOOLS, ".venv-conda-helm-4.2.0/bin/helm"),
    make("bundle docs docs-typescript docs-go docs-java docs-rust"),
    f"{PYTHON} -m bundle.release",
    f"{SERIAL_PYTEST} {_CHECKS} tests/bundle/release_checks.py",
    _CHECK_ARM,
)
