"""CPU time, memory and disk flushes, from Linux's /proc.

A trial starts its servers as child processes, so its process tree is the whole engine.
"""

from __future__ import annotations

import os
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path


def _process_tree() -> dict[int, list[str]]:
    """Return the fields of /proc/PID/stat after the name, for this process and its descendants."""
    stats: dict[int, list[str]] = {}
    for path in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # The process has exited.
            stats[int(path.name)] = (path / "stat").read_text().rpartition(")")[2].split()
    tree = [os.getpid()]
    for parent in tree:
        tree.extend(pid for pid, fields in stats.items() if int(fields[1]) == parent)
    return {pid: stats[pid] for pid in tree}


def cpu_s() -> float:
    """Return the user and system time of the process tree, with children that have exited."""
    ticks = sum(int(field) for fields in _process_tree().values() for field in fields[11:15])
    return ticks / os.sysconf("SC_CLK_TCK")


def process_cpu_us(pid: int) -> float:
    """Return the CPU time of one process, with that of its threads that have ended."""
    return time.clock_gettime_ns((~pid << 3) | 2) / 1000  # Linux's clock ID of a process.


def with_descendants(pids: Sequence[int]) -> list[int]:
    """Return some processes of the tree, and their descendants."""
    found = list(pids)
    for pid, fields in _process_tree().items():  # A parent comes before its children.
        if int(fields[1]) in found:
            found.append(pid)
    return found


def only_child(parent: int) -> int:
    """Return the ID of the one child of a process in the tree."""
    (child,) = (pid for pid, fields in _process_tree().items() if int(fields[1]) == parent)
    return child


def threads(pid: int) -> int:
    """Return the number of threads of a process in the tree."""
    return int(_process_tree()[pid][17])


def memory_mib() -> float:
    """Return the proportional set size of the process tree, which counts shared pages once."""
    kib = 0
    for pid in _process_tree():
        with suppress(OSError):
            lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
            kib += sum(int(line.split()[1]) for line in lines if line.startswith("Pss:"))
    return kib / 1024


def disk_flushes(directory: Path) -> int:
    """Return how many flush requests the directory's disk has completed, or 0 if unknown."""
    device = directory.stat().st_dev
    block = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}").resolve()
    if (block / "partition").exists():  # The kernel counts flushes only for whole disks.
        block = block.parent
    try:
        return int((block / "stat").read_text().split()[15])
    except OSError, IndexError:
        return 0
