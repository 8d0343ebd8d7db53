"""`fusee cluster init`, `grow` and `replace` wait for replicas that are still starting."""

from __future__ import annotations

import asyncio
import logging
import sys
from contextlib import AsyncExitStack

import pytest

from fusee import Cluster, Engine
from tests.support.aio import in_loop
from tests.support.groups.clusters import free_addresses


@pytest.mark.real
@pytest.mark.slow
@in_loop
async def test_each_command_may_begin_before_its_replicas(tmp_path, caplog):
    caplog.set_level(logging.INFO, "fusee")
    at = free_addresses(("a", "b", "c", "d"))

    async def command_before(late, members, *words):
        process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "fusee.cli", "cluster", *words, "--seed", at["a"]),
            stderr=asyncio.subprocess.PIPE,
        )
        assert process.stderr is not None
        note = (await process.stderr.readline()).decode()
        assert f"nothing listens at {', '.join(at[name] for name in late)} yet" in note
        for name in late:
            cluster = Cluster(name, {one: at[one] for one in members})
            engine = Engine.open(tmp_path / name, workflows=[], cluster=cluster)
            await replicas.enter_async_context(engine)
        _, errors = await process.communicate()
        assert process.returncode == 0, errors

    async with AsyncExitStack() as replicas:
        await command_before("a", "a", "init")
        await command_before("bc", "abc", "grow", "--with", at["b"], "--with", at["c"])
        await command_before("d", "abd", "replace", "c", "--with", at["d"], "--yes")

    assert "replica d: the primary is" in caplog.text
    assert "replica slot" not in caplog.text  # A replica that is joining logs its name too.


def test_init_gives_up_at_its_timeout(fusee):
    address = free_addresses(("a",))["a"]

    result = fusee("cluster", "init", "--seed", address, "--timeout", "0.1")

    assert result.exit_code == 7
    assert "waiting up to 0.1 s" in result.stderr
    assert f"connection refused at {address}" in result.stderr
