"""Runs that retry, have failed, are paused or are delayed. Release 0.2.0 can run this program.

    python -m tests.compat.troubled_runs DIR                start them, with a backup in DIR-backup
    python -m tests.compat.troubled_runs DIR NAME GROUP     be a replica until stdin ends

A replica takes commands from stdin, and prints `done COMMAND-ID` after each: `pause ID`,
`resume ID`, and `expire ID`, which ends a run and waits for the mark that deletes it.
"""

from __future__ import annotations

import asyncio
import logging
import sys
from contextlib import suppress

import fusee
from fusee import Cluster, Context, Engine, Retry
from tests.support.children import print_line
from tests.support.waiting import until

STATES = {
    "failed": (None, "charge", 2, "ValueError: declined"),
    "retrying": ("retrying", "call_bank", 2, "ConnectionError: 503"),
    "paused": ("paused", None, None, None),
    "delayed": ("delayed", None, None, None),
    "waiting": ("waiting", None, None, None),
}
"""The state, step, attempt and error of each run."""


@fusee.step(retry=Retry(None, initial="1h", max="1h"))
async def call_bank() -> None:
    raise ConnectionError("503")


@fusee.step(retry=Retry(2, initial="1ms"))
async def charge() -> None:
    raise ValueError("declined")


@fusee.workflow
async def troubled(ctx: Context, kind: str) -> None:
    if kind == "failed":
        await ctx.step(charge)
    await (ctx.step(call_bank) if kind == "retrying" else ctx.sleep("1d"))


@fusee.workflow
async def brief(ctx: Context) -> None:
    pass


brief.retention_s = 1  # The decorator allows no less than a minute.
WORKFLOWS = [troubled, brief]


async def record(directory: str) -> None:
    async with Engine.open(directory, workflows=WORKFLOWS, backup=f"{directory}-backup") as engine:
        with suppress(fusee.WorkflowFailed):
            await engine.run(troubled, "failed", "failed")
        await (await engine.start(troubled, "paused", "paused")).pause()
        await engine.options(delay="1d").start(troubled, "delayed", "delayed")
        await engine.start(troubled, "waiting", "waiting")
        run = await engine.start(troubled, "retrying", "retrying")
        await until(
            run.describe, lambda info: any(one.attempt == 2 for one in info.pending), every_s=0.01
        )


async def obey(engine: Engine, command: str, run_id: str) -> None:
    if command == "expire":
        await engine.run(brief, run_id)
        await until(
            lambda: engine.count(f"id = '{run_id}'"), lambda counted: not counted.total, every_s=0.1
        )
    else:
        await getattr(engine.get(troubled, run_id), command)()
    print_line("done", f"{command}-{run_id}")


async def serve(directory: str, name: str, group: str) -> None:
    cluster = Cluster(name, dict(member.split("=") for member in group.split(",")))
    async with Engine.open(directory, workflows=WORKFLOWS, cluster=cluster) as engine:
        while line := await asyncio.to_thread(sys.stdin.readline):
            await obey(engine, *line.split())


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO)
    asyncio.run((serve if sys.argv[2:] else record)(*sys.argv[1:]))
