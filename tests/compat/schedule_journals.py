"""The application of `fixtures/schedules-v1.tar.xz`, which has journals of the built-in workflow.

`python -m tests.compat.schedule_journals` records it. Never record a released version again.
"""

from __future__ import annotations

import asyncio
import subprocess
import sys
import tarfile
import tempfile
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import get_args

from fusee import At, Context, Cron, Engine, Every, workflow
from fusee.sdk.schedules.state import Overlap

FIXTURE = Path(__file__).with_name("fixtures") / "schedules-v1.tar.xz"


@workflow
async def job(ctx: Context, takes_s: float, fails: bool = False) -> str:
    await ctx.sleep(takes_s)
    if fails:
        raise RuntimeError("planned")
    return f"after {ctx.schedule.last_result()!s:.20}"


@workflow
async def removed(ctx: Context) -> None:
    """The second engine lacks it, so its schedule cannot start it."""


async def _write(directory: Path) -> None:
    march = datetime(2026, 3, 1, tzinfo=UTC)
    async with Engine.open(directory, workflows=[job, removed]) as engine:
        schedules = engine.schedules
        for overlap in get_args(Overlap):
            await schedules.options(overlap=overlap, jitter=0.1).put(overlap, Every(1), job, 2.5)
        await schedules.options(pause_on_failure=True).put("failing", Every(1), job, 0, True)
        await schedules.put("removed", [], removed)
        await schedules.put("long", Cron("30 2 * * *", "Europe/Berlin"), job, 0)
        await schedules.backfill("long", march, march + timedelta(days=40))
        await schedules.put("busy", Cron("@daily"), job, 3)
        await schedules.backfill("busy", march - timedelta(days=260), march, overlap="allow_all")
        await asyncio.sleep(4.5)
        for overlap in get_args(Overlap):
            await schedules.pause(overlap, "recorded")
        await schedules.put("long", At(march + timedelta(days=36_500)), job, 0)
        await schedules.resume("failing")
        await schedules.trigger("failing")
        await schedules.delete("failing")
    async with Engine.open(directory, workflows=[job]) as engine:
        await engine.schedules.trigger("removed")
        await asyncio.sleep(1.5)


def main() -> None:
    """Record the fixture."""
    with tempfile.TemporaryDirectory() as folder:
        data, journals = Path(folder, "data"), Path(folder, "journals")
        asyncio.run(_write(data))
        export = sys.executable, "-m", "fusee.cli", "export", journals, "--dir", data
        subprocess.run(export, check=True)
        with tarfile.open(FIXTURE, "w:xz") as archive:
            archive.add(journals, "journals")


if __name__ == "__main__":
    main()
