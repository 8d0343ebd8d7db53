"""An engine acknowledges no work on a file system that the next reboot empties."""

import tempfile
from pathlib import Path

import pytest

from fusee import Cluster, DirectoryRefused, Engine
from fusee.io.disk.file_systems import is_memory
from fusee.io.disk.mounts import find_mount

MEMORY = Path("/dev/shm")


@pytest.fixture
def place(monkeypatch):
    if not MEMORY.is_dir() or not is_memory(find_mount(MEMORY)):
        pytest.skip("no tmpfs at /dev/shm")
    monkeypatch.delenv("TMPDIR", raising=False)
    with tempfile.TemporaryDirectory(dir=MEMORY) as name:
        yield Path(name)


@pytest.mark.parametrize("cluster", [None, Cluster("a", {"a": "127.0.0.1:7001"})])
def test_a_directory_on_tmpfs_is_refused_also_through_a_link(place, tmp_path, cluster):
    (tmp_path / "link").symlink_to(place)

    for path in (place, tmp_path / "link"):
        refused = pytest.raises(DirectoryRefused, match=r"(?s)is on tmpfs.*volatile-directory")
        with refused, Engine.open(path, workflows=[], cluster=cluster):
            pass


def test_below_the_temporary_directory_it_is_only_a_warning(place, monkeypatch, caplog):
    monkeypatch.setenv("TMPDIR", str(place))

    with Engine.open(place / "data", workflows=[]):
        assert "volatile-directory" in caplog.text


def test_the_user_can_accept_the_risk(place):
    with Engine.open(place, workflows=[], diagnostics={"volatile-directory": "warn"}):
        assert (place / "superblock").exists()
