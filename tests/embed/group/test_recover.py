"""A group that lost its quorum permanently continues from the newest remaining log."""

from __future__ import annotations

import asyncio
import json
import shutil

import pytest

from fusee import Engine
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import NAMES, Replicas, replicas
from tests.support.groups.lost_groups import added, fusee, go

pytestmark = pytest.mark.real


async def lost(directories) -> dict[str, str]:
    """A group with a finished run and one that waits, of which only one directory is left.

    That of `b` is not destroyed, as everybody believes, but `away`. Returns the addresses.
    """
    async with replicas(directories, added) as group:
        engine = group.engines[await group.primary()]
        done = await engine.start(added, "order-1", 5)
        await done.signal(go, 1)
        assert await done.result() == 6
        await engine.start(added, "order-2", 7)
        await group.until_equal()
        shown = await fusee("recover", directories / "a")
        assert (shown.exit_code, "open in" in shown.stderr) == (5, True)
    (directories / "b").rename(directories / "away")
    shutil.rmtree(directories / "c")
    return group.addresses


@in_loop
async def test_what_one_directory_has_goes_on_alone_and_as_a_group(tmp_path):
    addresses = await lost(tmp_path)
    old, new = tmp_path / "a", tmp_path / "new" / "a"
    before = {file.name: file.read_bytes() for file in old.iterdir() if file.is_file()}

    shown = await fusee("recover", old)
    assert shown.exit_code == 5
    assert "may be lost: " in shown.stdout
    assert "nothing was changed" in shown.stderr
    assert not new.exists()

    recovered = await fusee("recover", old, "--to", new, "--accept-data-loss")
    assert recovered.exit_code == 0, recovered.stderr
    assert before == {file.name: file.read_bytes() for file in old.iterdir() if file.is_file()}
    async with Engine.open(new, workflows=[added], drain=0.2) as alone:
        assert await alone.get(added, "order-1").result() == 6

    group = Replicas(new.parent, [added], addresses)
    opening = asyncio.gather(*(group.open(name) for name in NAMES))
    seeds = ",".join(addresses.values())
    # Not all of them listen yet.
    founded = await until(
        lambda: fusee("init", "--from", "a", "--seed", seeds),
        lambda founded: founded.exit_code not in (5, 7),
    )
    assert founded.exit_code == 0, founded.stderr
    await opening
    try:
        run = group.engines["b"].get(added, "order-2")
        await run.signal(go, 2)
        assert await run.result() == 9
        history = json.loads((await fusee("history", "--seed", seeds, "-o", "json")).stdout)
        assert (history[-1]["reason"], history[-1]["to"]) == ("recovered", "a")

        await group.close("b")
        (new.parent / "b").rename(tmp_path / "b of the new group")
        (tmp_path / "away").rename(new.parent / "b")
        await group.open("b")
        await group.engines[await group.primary("b")].start(added, "order-3", 1)
        look = await fusee("status", "--seed", addresses["a"])
        assert (look.exit_code, "b belongs to group" in look.stdout) == (3, True)
    finally:
        await asyncio.gather(*(group.close(name) for name in list(group.engines)))
