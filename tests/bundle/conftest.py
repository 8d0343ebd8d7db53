"""The files *_checks.py test what `make bundle` has built, so `make test` leaves them out."""

import subprocess

import pytest

from fusee import __version__
from tests.bundle import empty_root
from tests.support.children import ROOT


@pytest.fixture(scope="session")
def archive():
    path = ROOT / "dist" / f"fusee-{__version__}-linux-x64.tar.gz"
    assert path.exists(), "run `make test-bundle`, which builds the bundle"
    return path


@pytest.fixture(scope="session")
def root(archive, tmp_path_factory):
    path = tmp_path_factory.mktemp("root")
    empty_root.create(path, archive)
    return path


@pytest.fixture(scope="session")
def unpacked(root):
    return root / empty_root.BUNDLE[1:]


@pytest.fixture
def machine(root, tmp_path):
    if subprocess.run([*empty_root.UNSHARE, "true"], check=False).returncode != 0:
        pytest.skip("this machine allows no user namespaces")
    machine = empty_root.Machine(root, tmp_path)
    yield machine
    machine.stop()
