"""Measure the cost of a backup, and of a restore.

    cpu        the process's CPU time for a step, with a backup over without one. On a shared
               machine this varies by more than its bound, so a steadier figure follows: the same
               ratio, with each side divided by the time of the loop's thread. It counts the
               backup's threads, and misses what the backup adds to the loop
    lag        the age of the oldest commit that is not archived, sampled during that load
    restore    the CPU time and peak memory of `fusee backup restore`, for growing backups

The backup has the default settings and goes to a local directory, unless --config names a file
with a [backup] table. The restores always use a local one. Exits with 1 if a bound is missed.

Run: python -m bench.features.backup [--dir DIR] [--config FILE] [--quick]
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from statistics import median

from bench.harness.rows import Limit, Row, exit_code, table
from bench.harness.stats import spread
from fusee import Context, Engine, step, workflow
from fusee.api.requests import BackupRequest
from fusee.runtime.config_loader import load_config

CPU_RATIO_MAX = 1.05
LAG_S_MAX = 5.0
GROWTH_MAX = 1.5
"""From the middle size to the largest, for the memory and for the CPU time of each byte."""
MIB = 1 << 20
RESTORE = """
import json, resource, sys, time
from fusee.cli.backup.commands import backup

began_s = time.process_time()
backup(sys.argv[1:], standalone_mode=False)
peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss  # In bytes on macOS.
if sys.platform == "linux":  # There, ru_maxrss starts at the size of the parent process.
    status = open("/proc/self/status").read()
    peak = int(status.partition("VmHWM:")[2].split()[0]) * 1024
print(json.dumps([time.process_time() - began_s, peak]), file=sys.stderr)
"""


@step
async def echo(text: str) -> str:
    return text


@workflow
async def chain(ctx: Context, steps: int, text: str) -> None:
    for _ in range(steps):
        await ctx.step(echo, text)


async def report_of(engine):
    return await engine.runtime.client.call(BackupRequest())


async def until_archived(engine):
    while not (report := await report_of(engine)).base_us or report.lag_s:
        assert not report.error, report.error
        await asyncio.sleep(0.05)


async def step_cost(directory, backup, seconds):
    """Return the CPU seconds of a dependent step, the worst lag, and the loop's share of CPU."""
    async with Engine.open(directory, workflows=[chain], backup=backup) as engine:
        if backup is not None:
            await until_archived(engine)
        await engine.run(chain, "warm-up", 200, "")
        steps, lag_s = 0, 0.0
        began_s, ends_s = time.process_time(), time.monotonic() + seconds
        loop_began_s = time.thread_time()
        while time.monotonic() < ends_s:
            await engine.run(chain, f"chain-{steps}", 200, "")
            steps += 200
            lag_s = max(lag_s, (await report_of(engine)).lag_s)
    cpu_s = time.process_time() - began_s
    loop_s = time.thread_time() - loop_began_s
    shutil.rmtree(directory)
    return cpu_s / steps, lag_s, loop_s / cpu_s


async def fill(directory, url, sizes_mib):
    """Grow one backup, and leave a copy of it beside `url` at each size."""
    count, text = 0, "x" * 1000
    async with Engine.open(directory, workflows=[chain], backup=url) as engine:
        await until_archived(engine)
        for size_mib in sizes_mib:
            while engine.runtime.backend.node.bytes_flushed < size_mib * MIB:
                names = (f"run-{count + number}" for number in range(200))
                await asyncio.gather(*(engine.run(chain, name, 3, text) for name in names))
                count += 200
            await until_archived(engine)
            copy = url.with_name(f"backup-{size_mib}")
            await asyncio.to_thread(shutil.copytree, url, copy, copy_function=os.link)


def restore_cost(folder, size_mib):
    """Return the bytes read, the CPU seconds and the peak memory of one restore."""
    arguments = [
        "restore",
        folder / "restored",
        "--url",
        folder / f"backup-{size_mib}",
        "-o",
        "json",
    ]
    command = [sys.executable, "-c", RESTORE, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    shutil.rmtree(folder / "restored")
    return json.loads(done.stdout)["bytes"], *json.loads(done.stderr.splitlines()[-1])


def step_rows(folder: Path, backup, rounds: int, seconds: float) -> list[Row]:
    """Return the CPU that a backup adds to a step, and its lag."""
    costs, ratios, lags, steady = [], [], [], []
    for number in range(rounds):
        order = (None, backup) if number % 2 else (backup, None)  # This cancels a drift.
        found = {
            one is not None: asyncio.run(step_cost(folder / "data", one, seconds)) for one in order
        }
        costs.append(found[False][0])
        ratios.append(found[True][0] / found[False][0])
        lags.append(found[True][1])
        steady.append(found[False][2] / found[True][2])
    return [
        Row(
            "backup_cpu",
            "Backup: CPU of a step with a backup, relative to one without",
            spread(ratios),
            {"ratio": median(ratios)},
            [Limit("ratio", "", at_most=CPU_RATIO_MAX)],
            [f"{median(costs) * 1e6:.1f} µs without a backup"],
        ),
        Row(
            "backup_threads",
            "Backup: the same, counting only what its own threads add",
            spread(steady),
            {"ratio": median(steady)},
        ),
        Row(
            "backup_lag",
            "Backup: the largest lag during those steps",
            f"{max(lags):.1f} s",
            {"lag_s": max(lags)},
            [Limit("lag_s", "", at_most=LAG_S_MAX, unit="s")],
        ),
    ]


def restore_rows(folder: Path, sizes_mib: tuple[int, ...]) -> list[Row]:
    """Return the speed and the memory of restores of growing size."""
    asyncio.run(fill(folder / "data", folder / "backup", sizes_mib))
    restores = [restore_cost(folder, size_mib) for size_mib in sizes_mib]
    what = f"Restores of {', '.join(f'{size / MIB:.0f}' for size, _, _ in restores)} MiB"
    rates = [size / MIB / cpu_s for size, cpu_s, _ in restores]
    peaks = [peak / MIB for _, _, peak in restores]
    limits = [Limit("growth", "growth with the last size", at_most=GROWTH_MAX)]
    return [
        Row(
            "restore_time",
            f"{what}: bytes restored per second of CPU",
            f"{', '.join(f'{rate:.0f}' for rate in rates)} MiB",
            {"growth": rates[-2] / rates[-1]},
            limits,
        ),
        Row(
            "restore_memory",
            f"{what}: peak memory",
            f"{', '.join(f'{peak:.0f}' for peak in peaks)} MiB",
            {"growth": peaks[-1] / peaks[-2]},
            limits,
        ),
    ]


def measure(place: Path, *, quick: bool, config: str | None = None) -> list[Row]:
    """Return all rows. `config` names a file whose [backup] table the steps use."""
    rounds, seconds, sizes_mib = (1, 0.5, (1, 2, 4)) if quick else (8, 4.2, (16, 64, 192))
    backup = load_config(config, {}).config.backup if config else place / "steps"
    return step_rows(place, backup, rounds, seconds) + restore_rows(place, sizes_mib)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--dir", default=".", help="measure on the disk of this directory")
    parser.add_argument("--config", help="a file whose [backup] table the CPU and lag rows use")
    parser.add_argument("--quick", action="store_true", help="a smoke test that ignores bounds")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix=".fusee-bench-", dir=given.dir) as place:
        rows = measure(Path(place), quick=given.quick, config=given.config)
    print(table(rows))
    return 0 if given.quick else exit_code(rows)


if __name__ == "__main__":
    sys.exit(main())
