"""`fusee cluster grow` on real replicas."""

from __future__ import annotations

import asyncio
import json

import pytest
from click.testing import CliRunner

from fusee import Cluster, Engine
from fusee.cli.main import cli
from tests.support.aio import in_loop
from tests.support.groups.clusters import free_addresses


@pytest.mark.real
@pytest.mark.slow
@in_loop
async def test_new_replicas_add_no_earlier_view_to_the_history(tmp_path):
    addresses = free_addresses(("a", "b", "c"))

    def replica(name):
        members = {"a": addresses["a"]} if name == "a" else addresses
        return Engine.open(tmp_path / name, workflows=[], cluster=Cluster(name, members))

    async def command(*words):
        arguments = ["cluster", *words, "--seed", addresses["a"], "-o", "json"]
        done = await asyncio.to_thread(CliRunner().invoke, cli, arguments)
        assert done.exit_code == 0, done.output
        return json.loads(done.stdout)

    async with replica("a"), replica("b"), replica("c"):
        await command("init")
        before = await command("history")
        await command(
            "grow", "--with", addresses["b"], "--with", addresses["c"], "--timeout", "120"
        )
        after = await command("history")

    assert after[-1] == before[-1]
