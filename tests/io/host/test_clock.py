"""The real clock counts in the units it names."""

from __future__ import annotations

import subprocess
import sys
import time
from textwrap import dedent

import pytest

from fusee.io.host.clock import SystemClock


def test_wall_time_is_in_microseconds():
    before_s = time.time()
    wall_us = SystemClock().wall_us()
    assert before_s - 0.001 <= wall_us / 1e6 <= time.time() + 0.001


def test_monotonic_time_is_in_nanoseconds_and_never_goes_back():
    clock = SystemClock()
    began_ns, before_ns = time.monotonic_ns(), clock.monotonic_ns()
    while time.monotonic_ns() < began_ns + 2_000_000:
        pass
    after_ns, ended_ns = clock.monotonic_ns(), time.monotonic_ns()
    assert 1_000_000 <= after_ns - before_ns <= ended_ns - began_ns


@pytest.mark.real
@pytest.mark.skipif(sys.platform != "linux", reason="no time namespaces here")
def test_time_goes_on_while_the_machine_sleeps():
    """In a time namespace that is like a machine which has slept for a day."""
    script = """
        import time
        from fusee.io.host.clock import SystemClock
        print(round((SystemClock().monotonic_ns() - time.monotonic_ns()) / 1e9) // 86_400)
    """
    asleep = ["unshare", "--time", "--boottime", "86400", "--fork"]
    try:
        subprocess.run([*asleep, "true"], check=True, capture_output=True, timeout=30)
    except OSError, subprocess.CalledProcessError:
        pytest.skip("no time namespaces here")
    done = subprocess.run(
        [*asleep, sys.executable, "-c", dedent(script)],
        check=True,
        capture_output=True,
        text=True,
        timeout=60,
    )
    assert done.stdout.strip() == "1"
