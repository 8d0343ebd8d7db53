"""Helpers for tests of groups that lost their quorum."""

from __future__ import annotations

import asyncio

from click.testing import CliRunner, Result

from fusee import Context, Signal, workflow
from fusee.cli.main import cli

go = Signal[int]("go")


@workflow
async def added(ctx: Context, number: int) -> int:
    """Wait for a number, and add it."""
    return number + await ctx.wait_for(go)


async def fusee(*arguments: object) -> Result:
    """Run `fusee cluster` while engines live in this loop."""
    given = [str(argument) for argument in ("cluster", *arguments)]
    return await asyncio.to_thread(CliRunner().invoke, cli, given)
