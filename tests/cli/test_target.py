"""`Target.call`: the same requests reach an engine of any release, or a closed directory."""

from __future__ import annotations

import subprocess

import pytest

from fusee.api import requests
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.target.caller import Target
from fusee.offline.directory import read_superblock
from tests.support.release import old_python_environment, python_of

TIMEOUT_S = 300
FIRST_RELEASE = """
import asyncio, sys
from fusee import Context, Engine, workflow

@workflow
async def waiting(ctx: Context) -> None:
    ctx.on_query("seven")(lambda: 7)
    await ctx.wait_for("go")

async def main():
    async with Engine.open(sys.argv[1], workflows=[waiting]) as engine:
        run = await engine.start(waiting, "a")
        print("started", flush=True)
        await run.result()
        print("ended", flush=True)
        await asyncio.to_thread(sys.stdin.read)

asyncio.run(main())
"""


def test_a_closed_directory_is_only_read_until_a_request_needs_an_engine(shop_dir):
    target, boots = Target(shop_dir, TIMEOUT_S), read_superblock(shop_dir).boot_count

    before = target.call(requests.CountRunsRequest("")).total
    info, journal = target.call(requests.ShowRequest("order-2", None, with_journal=True))
    boots_after_reads = read_superblock(shop_dir).boot_count
    target.call(requests.DeleteRequest("order-2", None))
    after = target.call(requests.CountRunsRequest("")).total

    assert (before, after, target.source) == (3, 2, "files")
    assert (info.status, journal[0].name) == ("completed", "price")
    assert boots_after_reads == boots


@pytest.mark.real
def test_an_engine_of_the_first_release_gets_the_messages_that_it_knows(tmp_path):
    environment = old_python_environment(tmp_path / "release")
    target = Target(tmp_path / "data", TIMEOUT_S)
    command = [python_of(environment), "-c", FIRST_RELEASE, target.directory]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}

    with subprocess.Popen(command, env=environment, text=True, **pipes) as engine:
        try:
            assert engine.stdout.readline() == "started\n"
            assert target.call(requests.QueryRequest("a", None, "seven", b"")) == b"7"
            assert target.call(requests.SignalRequest("a", None, "go", b"", "once")) is False
            assert engine.stdout.readline() == "ended\n"
            assert [row.id for row in target.call(requests.ListRunsRequest()).rows] == ["a"]
            assert target.call(requests.DeleteRequest("a", None)).was_there
            assert target.call(requests.CountRunsRequest("")).total == 0
            with pytest.raises(CommandFailed) as unknown:
                target.call(requests.ListLimitsRequest())
        finally:
            engine.kill()

    assert (unknown.value.exit_code, target.source) == (ExitCode.REFUSED, "owner")
