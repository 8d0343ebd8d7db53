"""An older directory is migrated when it opens, and older peers are refused (K-5)."""

import asyncio
import json
import shutil
import signal
import subprocess
import sys
from contextlib import AsyncExitStack

import pytest
from click.testing import CliRunner

from fusee import Cluster, Engine, EngineError
from fusee.base.format_levels import NEWEST_LEVEL, OLDEST_LEVEL
from fusee.cli.main import cli
from fusee.offline.directory import read_superblock
from fusee.server import Server
from tests.compat import level_4_runs
from tests.compat import workflows as app
from tests.compat.record_fixture import ADDRESSES
from tests.compat.stored import unpack
from tests.compat.test_stored_formats import check_recorded_state, check_runs_finish
from tests.support.aio import in_loop
from tests.support.groups.clusters import NAMES
from tests.support.groups.order_group import order_group
from tests.support.release import release_environment, unpack_release
from tests.support.waiting import HANG_S, wait_until

pytestmark = pytest.mark.real
KILLED_AT_A_WRITE = f"""
import asyncio, itertools, os, signal, sys
from fusee import Cluster
from fusee.io.disk.file_device import FileDevice
from fusee.server import Server

directory, last, *name = sys.argv[1:]
write, numbers = FileDevice.write, itertools.count(1)

def write_and_die(device, file, offset, data):
    write(device, file, offset, data)
    is_migrated = file == "superblock" and data[28] == {OLDEST_LEVEL}  # The level in its header.
    if is_migrated and next(numbers) == int(last):
        os.kill(os.getpid(), signal.SIGKILL)

async def main():
    async with Server.open(directory, cluster=Cluster(*name, {ADDRESSES}) if name else None):
        await asyncio.Event().wait()

FileDevice.write = write_and_die
asyncio.run(main())
"""


def kill_while_migrating(directory, copies, *name):
    """Open a directory, and kill the process when it has written some copies of the superblock."""
    command = [sys.executable, "-c", KILLED_AT_A_WRITE, directory, str(copies), *name]
    assert subprocess.call(command, timeout=HANG_S) == -signal.SIGKILL


def level_of(directory):
    return read_superblock(directory).format_level


@in_loop
async def finish_runs(stored, kind, names=(None,)):
    said = json.loads((stored / f"{kind}.json").read_text())
    async with AsyncExitStack() as stack:
        for name in names:
            directory, cluster = stored / kind / (name or ""), name and Cluster(name, ADDRESSES)
            opened = Engine.open(directory, workflows=app.WORKFLOWS, cluster=cluster)
            engine = await stack.enter_async_context(opened)
        await check_recorded_state(engine, said)
        await check_runs_finish(engine, said)


@pytest.mark.parametrize(("copies", "level"), [(1, 1), (2, 8), (3, 8), (4, 8)])
def test_a_kill_leaves_the_old_level_or_the_new_one(tmp_path, copies, level):
    stored = unpack("format-1", tmp_path)

    kill_while_migrating(stored / "killed", copies)

    assert level_of(stored / "killed") == level
    finish_runs(stored, "killed")


@pytest.mark.usefixtures("group_ports")
def test_a_group_whose_members_were_killed_at_different_points_finishes_its_runs(tmp_path):
    stored = unpack("format-3", tmp_path)
    kill_while_migrating(stored / "group/a", 1, "a")
    kill_while_migrating(stored / "group/b", 2, "b")
    assert [level_of(stored / "group" / name) for name in "abc"] == [3, OLDEST_LEVEL, 3]

    finish_runs(stored, "group", "abc")

    assert {level_of(stored / "group" / name) for name in "abc"} == {OLDEST_LEVEL}


@pytest.mark.usefixtures("group_ports")
@pytest.mark.parametrize("fixture", ["format-1", "format-5"])
@in_loop
async def test_a_quorum_migrates_without_a_member_which_catches_up_later(tmp_path, fixture):
    stored = unpack(fixture, tmp_path)
    await asyncio.to_thread(finish_runs, stored, "group", "bc")
    assert level_of(stored / "group/a") < OLDEST_LEVEL

    async with AsyncExitStack() as stack:
        for name in "ba":
            cluster = Cluster(name, ADDRESSES)
            opened = Engine.open(stored / "group" / name, workflows=app.WORKFLOWS, cluster=cluster)
            engine = await stack.enter_async_context(opened)

        assert await engine.get(app.checkout, "new").result() == ["9.90 charged now"]
        assert await engine.run(app.checkout, "later", app.ORDER, "") == ["9.90 charged now"]


@in_loop
async def test_a_server_migrates_an_encrypted_directory_without_the_key(tmp_path):
    directory = unpack("format-4", tmp_path) / "encrypted"
    async with Server.open(directory):
        assert level_of(directory) == OLDEST_LEVEL

    opened = Engine.open(directory, workflows=level_4_runs.WORKFLOWS, key=level_4_runs.KEY)
    async with opened as engine:
        said = json.loads((tmp_path / "encrypted.json").read_text())
        await level_4_runs.check_runs_finish(engine, said)
    assert level_of(directory) == NEWEST_LEVEL


def test_only_a_command_that_changes_a_directory_migrates_it_and_says_so(tmp_path):
    directory = unpack("format-2", tmp_path) / "closed"

    listed = CliRunner().invoke(cli, ["runs", "list", "--dir", directory])
    assert (listed.exit_code, level_of(directory)) == (0, 2)

    paused = CliRunner().invoke(cli, ["runs", "pause", "waiting", "--dir", directory])
    assert (paused.exit_code, level_of(directory)) == (0, OLDEST_LEVEL), paused.output
    assert "migrates the directory from format level 2 to 8" in paused.stderr


@pytest.mark.slow
def test_a_migrated_replica_and_a_group_that_is_not_finalized_refuse_each_other(tmp_path):
    release = release_environment(unpack_release(tmp_path / "release"))
    with order_group(tmp_path) as group:
        for name in NAMES:
            group.start(name, release)
        group.until_blank(*NAMES)
        init = [sys.executable, "-m", "fusee.cli", "cluster", "init", "--format-level", "3"]
        subprocess.run([*init, "--seed", group.seeds], env=release, check=True, timeout=HANG_S)
        group.tell("a", "load a")
        group.until(group.results)

        assert group.stop("c") == 0
        group.start("c")
        group.until(lambda: "Stop every replica, install release" in group.log("a"))
        assert level_of(tmp_path / "a") == 3

        for name in "ab":
            group.kill(name)
        for name in "ab":
            group.start(name)
        group.until_healthy()
        group.tell("c", "load c")
        group.until(lambda: "c-5" in group.results())
        assert group.document("upgrade")["format_level"] == OLDEST_LEVEL


@pytest.mark.slow
def test_a_worker_and_a_command_refuse_a_server_that_is_not_finalized(tmp_path):
    directory = shutil.move(unpack("format-5", tmp_path / "stored") / "server-5", tmp_path / "d")
    release = release_environment(unpack_release(tmp_path / "release"))

    async def connect():
        async with Engine.open(f"fusee+unix://{directory}/server.sock", wait="ready"):
            pass

    serve = [sys.executable, "-m", "fusee.cli", "server", "--dir", directory]
    with subprocess.Popen(serve, env=release) as server:
        try:
            wait_until(lambda: len(list(directory.glob("*.sock"))) == 2, process=server)
            with pytest.raises(EngineError, match=r"is at format level 5, .* install this release"):
                asyncio.run(connect())
            start = ["runs", "start", "checkout", "a", "--dir", str(directory)]
            assert "the engine is at format level 5" in CliRunner().invoke(cli, start).stderr
        finally:
            server.kill()
