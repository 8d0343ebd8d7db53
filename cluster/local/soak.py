"""A soak: three replicas under steady load, whose memory and run stores must level off.

    python -m cluster.local.soak --minutes 25

Replica "a" starts runs with new IDs at a fixed rate, beside a schedule that fires every second.
All these runs are deleted 20 s after their end. The soak compares two points of its second half,
and exits with 1 if anything has grown by more than docs/run/operating.md allows. Linux only.

An idle `fusee run --workers` runs beside them. Nothing disturbs any of these processes, so the soak
also fails as soon as one has ended or was restarted.
"""

from __future__ import annotations

import argparse
import asyncio
import itertools
import os
import sqlite3
import sys
import tempfile
import time
from contextlib import AsyncExitStack, closing
from pathlib import Path
from typing import NamedTuple

import fusee
from cluster.local.bootstrap import found
from cluster.local.children import Child, end_with_parent
from cluster.local.layout import plain_places
from fusee.base.addresses import join_address

RETENTION = "20s"
SAMPLES = 10
WORKERS = 4
BYTES_PER_ID_MAX = 80
BYTES_PER_SCHEDULED_RUN_MAX = 3_000
OBJECTS_PER_RUN_MAX = 0.5
"""A leak keeps at least one object for each run. Fewer are the noise of runs that are under way."""
PAGE_CACHES_BYTES = 3 * 8 * 1024 * 1024
"""SQLite's caches grow with the run store until they reach this size."""
MEMORY_NOISE_BYTES = 4 * 1024 * 1024


async def work(number: int) -> int:
    """A step."""
    return number + 1


@fusee.workflow(retention=RETENTION)
async def order(ctx: fusee.Context) -> int:
    """Call steps around a timer and a wait."""
    number = await ctx.step(work, 0)
    await ctx.sleep("50ms")
    await ctx.wait_for("confirmed", timeout="100ms", default=None)
    return await ctx.step(work, number)


class Sample(NamedTuple):
    """The sizes of one replica at one time."""

    at_s: float
    resident_bytes: int
    objects: int
    store_bytes: int
    deleted_ids: int


async def serve(directory: Path, group: dict[str, str], rate: float) -> None:
    """Run one replica, and keep the number of its Python objects in a file beside its directory."""
    end_with_parent()
    cluster = fusee.Cluster(directory.name, group)
    async with fusee.Engine.open(directory, workflows=[order], cluster=cluster) as engine:
        if directory.name == "a":
            await engine.schedules.put("steady", fusee.Every("1s"), order)
        began_s, numbers, started = time.monotonic(), itertools.count(), 0
        while True:
            count = directory.with_suffix(".new")
            count.write_text(str(sys.getallocatedblocks()))
            count.replace(directory.with_suffix(".objects"))
            due = int((time.monotonic() - began_s) * rate) if directory.name == "a" else 0
            ids = [f"order-{next(numbers)}" for _ in range(due - started)]
            await asyncio.gather(*(engine.start(order, one) for one in ids), asyncio.sleep(0.2))
            started = due


def check_running(child: Child) -> None:
    """End the soak if a process has ended, or has restarted one of its workers."""
    if not child.is_alive:
        raise SystemExit(f"{child.log.stem} has ended:\n{child.last_words()}")
    if "[worker-restarted]" in child.log.read_text(errors="replace"):
        raise SystemExit(f"a healthy worker was restarted:\n{child.last_words(60)}")


def supervisor_in(parent: Path) -> Child:
    """Return a supervisor with idle workers, which is not started yet."""
    words = "run", "cluster.local.soak:order", f"--workers={WORKERS}"
    log, directory = parent / "supervisor.log", parent / "supervisor"
    return Child("fusee.cli", *words, log=log, FUSEE_DIR=str(directory))


def sample(child: Child, directory: Path) -> Sample:
    """Measure a running replica. Free pages of the store do not count, because they are reused."""
    check_running(child)
    resident_pages = int(Path(f"/proc/{child.pid}/statm").read_text().split()[1])
    with closing(sqlite3.connect(f"file:{directory / 'runs.db'}?mode=ro", uri=True)) as store:
        store_bytes, deleted_ids = store.execute(
            "SELECT (page_count - freelist_count) * page_size, (SELECT count(*) FROM gone)"
            " FROM pragma_page_count, pragma_freelist_count, pragma_page_size"
        ).fetchone()
    objects = int(directory.with_suffix(".objects").read_text())
    resident_bytes = resident_pages * os.sysconf("SC_PAGE_SIZE")
    return Sample(time.monotonic(), resident_bytes, objects, store_bytes, deleted_ids)


def excesses(first: Sample, last: Sample) -> list[str]:
    """Return what has grown between two samples by more than the manual allows."""
    runs, scheduled = last.deleted_ids - first.deleted_ids, last.at_s - first.at_s
    store_bytes = runs * BYTES_PER_ID_MAX + scheduled * BYTES_PER_SCHEDULED_RUN_MAX
    cached_bytes = min(3 * store_bytes, PAGE_CACHES_BYTES)
    allowed = {
        "store_bytes": store_bytes,
        "objects": runs * OBJECTS_PER_RUN_MAX,
        "resident_bytes": cached_bytes + MEMORY_NOISE_BYTES,
    }
    grown = {name: getattr(last, name) - getattr(first, name) for name in allowed}
    return [
        f"{name} grew by {grown[name]:,} in {runs:,} runs; at most {most:,.0f} are allowed"
        for name, most in allowed.items()
        if grown[name] > most
    ]


async def soak(parent: Path, minutes: float, rate: float) -> bool:
    """Run the group, print its samples, and return whether every replica has levelled off."""
    places = plain_places("abc", has_links=False)
    found(places, parent)
    group = ",".join(f"{place.name}={join_address(*place.group)}" for place in places)
    samples: dict[str, list[Sample]] = {place.name: [] for place in places}
    async with AsyncExitStack() as stack:
        children: dict[Path, Child] = {}
        for place in places:
            directory = place.directory(parent)
            words = "--replica", str(directory), "--group", group, "--rate", str(rate)
            child = Child("cluster.local.soak", *words, log=directory.with_suffix(".log"))
            children[directory] = await stack.enter_async_context(child)
            await child.start()
        supervisor = await stack.enter_async_context(supervisor_in(parent))
        await supervisor.start()
        print("minute  replica  resident KiB    objects  store KiB  deleted IDs")
        for number in range(1, SAMPLES + 1):
            await asyncio.sleep(minutes * 60 / SAMPLES)
            check_running(supervisor)
            for directory, child in children.items():
                now = sample(child, directory)
                samples[directory.name].append(now)
                print(
                    f"{minutes * number / SAMPLES:6.1f}  {directory.name:7}"
                    f"  {now.resident_bytes // 1024:12,} {now.objects:10,}"
                    f" {now.store_bytes // 1024:10,} {now.deleted_ids:12,}",
                    flush=True,
                )
    problems = [
        f"replica {name}: {excess}"
        for name, taken in samples.items()
        for excess in excesses(taken[SAMPLES // 2 - 1], taken[-1])
    ]
    print("\n".join(problems) or "memory and disk stay within their documented growth")
    return not problems


def main() -> None:
    """Run the soak, or one of its replicas."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=25)
    parser.add_argument("--rate", type=float, default=50, help="runs a second")
    parser.add_argument("--replica", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("--group", help=argparse.SUPPRESS)
    given = parser.parse_args()
    if given.replica is not None:
        group = dict(member.split("=") for member in given.group.split(","))
        asyncio.run(serve(given.replica, group, given.rate))
    with tempfile.TemporaryDirectory(prefix=".fusee-soak-", dir=".") as parent:
        sys.exit(not asyncio.run(soak(Path(parent).resolve(), given.minutes, given.rate)))


if __name__ == "__main__":
    main()
