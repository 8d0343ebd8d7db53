"""Count the CPUs that this process may use."""

import os
from contextlib import suppress
from pathlib import Path


def usable_cpus(root: Path = Path("/")) -> int:
    """Return the number of CPUs in this process's affinity mask, or its CPU quota if that is less.

    A container sees all CPUs of its machine, whatever its quota. A fraction is rounded up.
    """
    has_mask = hasattr(os, "sched_getaffinity")
    cpus = len(os.sched_getaffinity(0)) if has_mask else os.cpu_count() or 1
    return min([cpus, *filter(None, map(_quota_of, _cgroups(root)))])


def _cgroups(root: Path) -> list[Path]:
    """Return the directories of this process's control groups and their ancestors.

    A container may have its own group mounted as the top one. The other directories are missing.
    """
    found: list[Path] = []
    with suppress(OSError, ValueError):
        for line in (root / "proc/self/cgroup").read_text().splitlines():
            _, controllers, name = line.split(":", 2)
            if not controllers or "cpu" in controllers.split(","):
                top = root / "sys/fs/cgroup" / ("cpu" if controllers else "")
                group = Path(name.lstrip("/"))
                found += [top / one for one in (group, *group.parents)]
    return found


def _quota_of(group: Path) -> int | None:
    """Return the quota of a control group of version 2 or 1 in whole CPUs, if it has one."""
    for names in (("cpu.max",), ("cpu.cfs_quota_us", "cpu.cfs_period_us")):
        with suppress(OSError, ValueError):  # Without a quota, the number is "max" or -1.
            quota, period = map(int, " ".join((group / one).read_text() for one in names).split())
            if quota > 0 and period > 0:
                return -(-quota // period)
    return None
