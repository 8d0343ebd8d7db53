"""The demo of a group, briefly: a primary dies, orders go on, and every proof holds."""

from __future__ import annotations

import os
import select
from contextlib import suppress
from pathlib import Path

import pytest

from tests.real.capabilities import needs
from tests.support.children import begin, run
from tests.support.pidfds import open_pidfd

pytestmark = [pytest.mark.real, pytest.mark.slow]
PATIENCE_S = 300.0
BRIEF = ("--kills", "1", "--rate", "10")


@pytest.mark.parametrize(
    "place",
    [[], ["--plain", "--size", "5", "--no-deploys"]],
    ids=["three in namespaces", "five on loopback"],
)
def test_a_group_keeps_its_promises_when_its_primary_is_killed(tmp_path, place):
    done = run("cluster.local.demo", "--dir", str(tmp_path), *BRIEF, *place)

    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stderr == ""
    assert "first commit after" in done.stdout
    for line in ("release-2 stops at its first replica", "no run is held", "all 25 pre-orders"):
        assert (line in done.stdout) == ("--no-deploys" not in place)
    assert done.stdout.count("   ok\n") == 6


@needs("linux")
def test_a_demo_that_is_killed_leaves_no_process(tmp_path):
    with begin("cluster.local.demo", "--dir", str(tmp_path), *BRIEF) as demo:
        assert demo.stdout is not None
        while "is the primary" not in demo.stdout.readline():
            assert demo.poll() is None
        replicas = [open_pidfd(pid) for pid in _processes_of(str(tmp_path)) if pid != demo.pid]
        assert len(replicas) >= 3
        demo.kill()  # No handler of ours runs.
        demo.communicate()

    for replica in replicas:
        assert select.select([replica], [], [], PATIENCE_S)[0], "a replica lives on"
        os.close(replica)


def _processes_of(text: str) -> list[int]:
    """Return who has a text on its command line."""
    found: list[int] = []
    for pid in filter(str.isdecimal, os.listdir("/proc")):
        with suppress(OSError):
            if text in Path("/proc", pid, "cmdline").read_text(errors="replace"):
                found.append(int(pid))
    return found
