"""The files *_checks.py test what `make bundle` has built, so `make test` leaves them out.

They test the bundle for x86-64. With BUNDLE_CPU=arm64, they test that for Arm under qemu.
"""

import os
import subprocess

import pytest

from bundle.target import BUILDER, TARGETS
from fusee import __version__
from tests.bundle.empty_root import UNSHARE, Machine, Root
from tests.support.children import ROOT


@pytest.fixture(scope="session")
def target():
    return {one.cpu: one for one in TARGETS}[os.environ.get("BUNDLE_CPU", BUILDER.cpu)]


@pytest.fixture(scope="session")
def archive(target):
    path = ROOT / "dist" / target.archive(__version__)
    assert path.exists(), "run `.ci/run bundle`, which builds the bundle"
    return path


@pytest.fixture(scope="session")
def new_root(target, archive, tmp_path_factory):
    return lambda: Root(tmp_path_factory.mktemp("root"), target, archive)


@pytest.fixture(scope="session")
def root(new_root):
    return new_root()


@pytest.fixture(scope="session")
def root_with_glibc(new_root):
    root = new_root()
    root.add_glibc()
    return root


@pytest.fixture(scope="session")
def unpacked(root):
    return root.bundle


@pytest.fixture
def new_machine(tmp_path):
    """The machines of one test share their /data and /etc."""
    if subprocess.run([*UNSHARE, "true"], check=False).returncode != 0:
        pytest.skip("this machine allows no user namespaces")
    machines = []

    def create(root):
        machines.append(Machine(root, tmp_path))
        return machines[-1]

    yield create
    for machine in machines:
        machine.stop()


@pytest.fixture
def machine(new_machine, root):
    """It has no C library."""
    return new_machine(root)


@pytest.fixture(params=["root", "root_with_glibc"])
def any_machine(new_machine, request):
    return new_machine(request.getfixturevalue(request.param))
