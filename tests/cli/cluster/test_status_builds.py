"""`fusee cluster status` shows the build of each replica and each worker."""

import asyncio
import json

import pytest

from fusee import Context, Engine, workflow
from fusee.server import Server
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import NAMES, Replicas, found


@workflow
async def idle(ctx: Context) -> None: ...


async def status(fusee, *target):
    """Return the text and the JSON document."""
    text = await asyncio.to_thread(fusee, "cluster", "status", *target)
    document = await asyncio.to_thread(fusee, "cluster", "status", *target, "-o", "json")
    return text.stdout, json.loads(document.stdout)


@pytest.mark.parametrize("build", ["v1", None])
@in_loop
async def test_a_standalone_engine(fusee, tmp_path, build):
    async with Engine.open(tmp_path, workflows=[], build=build):
        text, document = await status(fusee, "--dir", tmp_path)

    assert [line for line in text.splitlines() if line.startswith("build")] == [
        "build     v1"
    ] * bool(build)
    assert document["standalone"].get("build") == build


@pytest.mark.real
@in_loop
async def test_replicas_may_differ_in_their_builds(fusee, tmp_path):
    addresses, builds = found(tmp_path), ["v1", "v2", None]
    group = Replicas(tmp_path, [idle], addresses)
    try:
        await asyncio.gather(*map(group.open, NAMES, builds))
        text, document = await until(
            lambda: status(fusee, "--seed", ",".join(addresses.values())),
            lambda shown: shown[1]["state"] == "healthy" and "unknown on" in shown[0],
        )
    finally:
        await asyncio.gather(*map(group.close, list(group.engines)))

    assert "build     v1 on {}; v2 on {}; unknown on {}\n".format(*NAMES) in text
    assert [one.get("build") for one in document["replicas"]] == builds


@pytest.mark.real
@in_loop
async def test_a_server_shows_the_builds_of_its_workers(fusee, tmp_path):
    url = f"fusee+unix://{tmp_path}/server.sock"
    async with (
        Server.open(tmp_path),
        Engine.open(url, workflows=[idle], build="v1", wait="ready"),
        Engine.open(url, workflows=[idle], build="v2", wait="ready"),
    ):
        text, document = await status(fusee, "--dir", tmp_path)

    assert "build     v1 on " in text
    assert [one["build"] for one in document["server"]["workers"]] == ["v1", "v2"]
