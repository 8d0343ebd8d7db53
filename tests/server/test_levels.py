"""A standalone server locks out no worker or client until an operator finalizes (SV-16)."""

from __future__ import annotations

import asyncio
import json

import pytest
from click.testing import CliRunner

from fusee import Engine
from fusee.base.format_levels import NEWEST_LEVEL, OLDEST_LEVEL
from fusee.cli.main import cli
from fusee.offline.directory import read_superblock
from fusee.wire import worker_messages as m
from tests.server.scripted import served
from tests.support.aio import in_loop, until

OLD = OLDEST_LEVEL


async def command(*arguments):
    return await asyncio.to_thread(CliRunner().invoke, cli, [str(one) for one in arguments])


async def greet(site, level, *, takes_shards=False):
    """Connect with a release that reads `level`; return the connection and the server's answer."""
    worker = await site.connect()
    worker.say_hello(readable_level=level, takes_shards=takes_shards)
    return worker, (await worker.until(lambda: worker.received))[0]


async def make_old_directory(tmp_path):
    async with served(tmp_path, tmp_path / "data") as site:
        _, welcome = await greet(site, OLD)
    assert welcome.state.format_level == OLD
    return tmp_path / "data"


@in_loop
async def test_a_new_directory_takes_the_level_of_its_first_session_and_keeps_it(tmp_path, caplog):
    directory = await make_old_directory(tmp_path)

    async with served(tmp_path, directory) as site:
        levels = [(await greet(site, level))[1].state.format_level for level in (NEWEST_LEVEL, OLD)]
        status = await command("cluster", "status", "--dir", directory)

    assert levels == [OLD, OLD]
    assert "the server stays at format level 8" in caplog.text
    assert "level 8, upgrade not finalized" in status.stdout


@pytest.mark.parametrize("used_by", ["a session", "an engine"])
@in_loop
async def test_a_level_that_was_used_is_never_lowered(tmp_path, used_by):
    if used_by == "an engine":
        async with Engine.open(tmp_path / "data", workflows=[], key=bytes(32)):
            pass  # It has recorded that it encrypts.

    async with served(tmp_path, tmp_path / "data") as site:
        if used_by == "a session":
            await (await greet(site, NEWEST_LEVEL))[0].close()
            await until(lambda: not site.server.coordinator.sessions)
        _, refusal = await greet(site, OLD)

    assert refusal.reason == "other_format"
    assert refusal.text.endswith("reads only level 8: upgrade Fusee on the client")


@in_loop
async def test_finalizing_waits_for_the_older_sessions_and_tells_the_others(tmp_path):
    directory = await make_old_directory(tmp_path)
    upgrade = ("cluster", "upgrade", "--dir", directory)
    async with served(tmp_path, directory) as site:
        (old, _), (new, _) = await greet(site, OLD), await greet(site, NEWEST_LEVEL)

        refused = await command(*upgrade, "--finalize")
        shown = json.loads((await command(*upgrade, "-o", "json")).stdout)
        await old.close()
        await until(lambda: len(site.server.coordinator.sessions) == 1)
        finalized = [(await command(*upgrade, "--finalize")).exit_code for _ in range(2)]

        assert refused.exit_code == 5
        assert "client test reads only format level 8: upgrade Fusee on it" in refused.stderr
        assert (shown["format_level"], shown["can_finalize"]) == (OLD, False)
        assert [one["readable_level"] for one in shown["older"]] == [OLD]
        assert finalized == [0, 0]
        await new.expect(m.ServerState, format_level=NEWEST_LEVEL)
        assert read_superblock(directory).format_level == NEWEST_LEVEL


@in_loop
async def test_a_command_keeps_the_level_of_a_closed_directory_and_an_engine_raises_it(tmp_path):
    directory = await make_old_directory(tmp_path)

    missed = await command("runs", "cancel", "no-such-run", "--dir", directory)
    after_the_command = read_superblock(directory)
    async with Engine.open(directory, workflows=[]):
        pass

    assert missed.exit_code == 9
    assert (after_the_command.view, after_the_command.format_level) == (2, OLD)
    assert read_superblock(directory).format_level == NEWEST_LEVEL
