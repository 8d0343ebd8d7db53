"""Describe the machine, and check that it was quiet enough for the ratios to be valid."""

from __future__ import annotations

import os
import platform
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from bench.harness.raw import RawWrites
from bench.harness.stats import p50, p99, us
from fusee.io.disk.mounts import find_disk, find_mount

IN_MEMORY = ("tmpfs", "ramfs", "devtmpfs")
FOREIGN_MAX = 0.15
"""Above this share of the CPUs used by others, ratios lie: a process that wakes from a flush
waits for its turn, and that wait is counted as ours."""


class NotADisk(Exception):
    """Durable writes cannot be measured in this directory. The message says what to do."""


def check_disk(directory: Path) -> None:
    """Raise `NotADisk` unless the directory is writable and on a real disk."""
    if not (directory.is_dir() and os.access(directory, os.W_OK)):
        raise NotADisk(f"{directory} is not a writable directory; name one with --dir")
    mount = find_mount(directory)
    if mount.fs_type in IN_MEMORY:
        raise NotADisk(
            f"{directory} is on {mount.fs_type}, which is memory: a flush there costs nothing and "
            "every ratio would be wrong. Name a directory on a real disk with --dir"
        )


class CpuShare:
    """The share of all CPUs that other processes used between two samples."""

    def __init__(self) -> None:
        self._begun = _cpu_s()
        self._ours = _our_cpu_s()

    def foreign(self) -> float:
        """The share since the beginning, 0 where the system does not tell."""
        (busy, total), (busy_then, total_then) = _cpu_s(), self._begun
        if total <= total_then:
            return 0.0
        ours = _our_cpu_s() - self._ours
        return max(0.0, busy - busy_then - ours) / (total - total_then)


def _cpu_s() -> tuple[float, float]:
    """Seconds in which CPUs were busy, and all seconds of all CPUs."""
    try:
        fields = Path("/proc/stat").read_text().split("\n", 1)[0].split()[1:9]
    except OSError:
        return 0.0, 0.0
    numbers = [int(text) for text in fields]
    tick = os.sysconf("SC_CLK_TCK")
    idle = numbers[3] + numbers[4]
    return (sum(numbers) - idle) / tick, sum(numbers) / tick


def _our_cpu_s() -> float:
    times = os.times()
    return times.user + times.system + times.children_user + times.children_system


def describe(directory: Path) -> dict[str, Any]:
    """What a reader of the figures must know."""
    share = CpuShare()
    time.sleep(0.3)
    mount, disk = find_mount(directory), find_disk(directory)
    foreign = share.foreign()
    with RawWrites(directory) as raw:
        took = raw.write(500)
    return {
        "commit": _commit(),
        "python": f"{platform.python_implementation()} {sys.version.split()[0]}",
        "cpu": f"{os.cpu_count()} x {_cpu_name()}",
        "system": f"{platform.system()} {platform.release()}",
        "file_system": f"{mount.fs_type} on {mount.source} ({mount.options})",
        "disk": disk.model if disk is not None else "unknown",
        "raw_method": raw.method,
        "raw_p50_us": p50(took) / 1000,
        "raw_p99_us": p99(took) / 1000,
        "load_average": list(os.getloadavg()),
        "foreign_cpu_before": foreign,
        "taken_at": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()),
    }


def _commit() -> str:
    command = ["git", "-C", str(Path(__file__).parent), "describe", "--always", "--dirty"]
    try:
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()
    except OSError, subprocess.CalledProcessError:
        return "unknown"


def _cpu_name() -> str:
    try:
        text = Path("/proc/cpuinfo").read_text()
    except OSError:
        return platform.machine()
    names = [line.partition(":")[2].strip() for line in text.splitlines() if "model name" in line]
    return names[0] if names else platform.machine()


def header(facts: dict[str, Any]) -> str:
    """The facts as people read them."""
    load = " ".join(f"{value:.2f}" for value in facts["load_average"])
    return "\n".join(
        [
            f"{facts['python']}, {facts['cpu']}, {facts['system']}",
            f"{facts['file_system']}, disk: {facts['disk']}",
            f"raw durable 4 KiB write ({facts['raw_method']}): "
            f"p50 {us(facts['raw_p50_us'] * 1000)}, p99 {us(facts['raw_p99_us'] * 1000)}",
            f"load average {load}, others use {facts['foreign_cpu_before']:.0%} of the CPUs",
        ]
    )


def warning(foreign: float) -> str:
    """Return a warning if other programs used too much of the CPUs, and otherwise ""."""
    if foreign <= FOREIGN_MAX:
        return ""
    return (
        f"WARNING: the machine is busy: other programs use {foreign:.0%} of the CPUs. A process "
        "that wakes\nfrom a flush then waits for a CPU, which distorts every figure."
    )
