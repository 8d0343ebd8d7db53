"""Unpack what earlier releases have stored. `fixtures/README.md` says how each file was made."""

import fcntl
import socket
import tarfile
import tempfile
from pathlib import Path

import pytest

from fusee.base.addresses import split_address
from fusee.store.sqlite_version import STRICT
from tests.compat.record_fixture import ADDRESSES, FIXTURES


def unpack(name, directory):
    """Extract `fixtures/NAME.tar.xz` into a directory, and return that."""
    with tarfile.open(FIXTURES / f"{name}.tar.xz") as archive:
        archive.extractall(directory, filter="data")
    if not STRICT:  # This SQLite cannot read the stored tables, so the log must rebuild them.
        for path in directory.rglob("runs.db*"):
            path.unlink()
    return directory


def printed_by(program, directory):
    """Extract the `data` that a release has left of a program, and return what it printed."""
    return (unpack(f"programs/{program}", directory) / "printed.txt").read_text()


def releases_of(program: str) -> list[str]:
    """Return the releases that have stored the runs of a program of an SDK."""
    paths = sorted(FIXTURES.glob(f"sdks/{program}-[0-9]*.tar.xz"))
    return [path.name.removeprefix(f"{program}-").removesuffix(".tar.xz") for path in paths]


def runs_of_sdk(program: str, release: str, directory: Path) -> str:
    """Extract the `data` that a release has left of an SDK's program; return what it printed."""
    return (unpack(f"sdks/{program}-{release}", directory) / "printed.txt").read_text()


@pytest.fixture
def group_ports():
    """Take turns with other test processes at the fixed ports of the stored groups."""
    with Path(tempfile.gettempdir(), "fusee-compat-ports.lock").open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for address in ADDRESSES.values():
            socket.create_server(split_address(address)).close()  # Fails if a stranger is there.
        yield
