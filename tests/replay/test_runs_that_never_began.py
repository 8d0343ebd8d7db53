"""A run that was stopped before its code began does not differ from unchanged code."""

import asyncio
from contextlib import suppress

import pytest
from click.testing import CliRunner

import fusee
from fusee.cli.main import cli
from fusee.testing import Replayer

line = fusee.Queue("line", concurrency=1)


@fusee.workflow
async def sleeper(ctx):
    await ctx.sleep("1h")


@fusee.workflow(name="sleeper")
async def cleans_up(ctx):
    try:
        await ctx.sleep("1h")
    finally:
        await ctx.sleep("1s")


def export_stopped(folder, options, stop):
    async def main():
        async with fusee.Engine.open(folder / "data", workflows=[sleeper]) as engine:
            await engine.queues.pause(line)
            run = await engine.options(**options).start(sleeper, "run")
            await getattr(run, stop)()
            with suppress(fusee.WorkflowError):
                await run.result()

    asyncio.run(main())
    CliRunner().invoke(cli, ["export", str(folder / "export"), "--dir", str(folder / "data")])
    return folder / "export"


@pytest.mark.parametrize("stop", ["cancel", "terminate"])
@pytest.mark.parametrize("queue", [{}, {"queue": line}], ids=["direct", "queued"])
@pytest.mark.parametrize("wait", [{}, {"delay": "1h"}, {"debounce": "1h"}], ids=str)
def test_unchanged_code_replays_it(tmp_path, stop, queue, wait):
    result = Replayer([sleeper]).replay_dir(export_stopped(tmp_path, queue | wait, stop))

    assert (result.same, result.different) == (1, {})


def test_an_added_cleanup_still_differs_from_a_run_whose_code_was_cancelled(tmp_path):
    result = Replayer([cleans_up]).replay_dir(export_stopped(tmp_path, {}, "cancel"))

    assert list(result.different) == ["run/1"]
