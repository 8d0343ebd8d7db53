"""Workflow code is held before it writes a file, connects or starts a process."""

import asyncio
import http.client
import logging
import os
import platform
import socket
import sqlite3
import subprocess
import sys
from contextlib import closing
from types import SimpleNamespace

import httpx
import pytest

from fusee import Context, Engine, workflow
from tests.guards.acting import outcome_of, settled

HELD = "diagnostic:effect-in-workflow"


@pytest.fixture
def world(tmp_path):
    """A folder with one file, and a port on loopback that listens."""
    (tmp_path / "kept").write_text("text")
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.setblocking(False)
        address = server.getsockname()
        yield SimpleNamespace(
            folder=tmp_path,
            new=tmp_path / "new",
            kept=tmp_path / "kept",
            server=server,
            address=address,
            url=f"http://127.0.0.1:{address[1]}",
        )


def connects(world):
    with socket.socket() as client:
        client.connect(world.address)


def swallows(world):
    try:
        world.new.write_text("text")
    except BaseException:
        world.new.mkdir()


async def posts(world):
    async with httpx.AsyncClient(trust_env=False) as client:
        await client.post(world.url)


def touch(world):
    return [sys.executable, "-c", f"open({str(world.new)!r}, 'w')"]


EFFECTS = {
    "open": lambda world: open(world.new, "a"),  # noqa: SIM115
    "write_text": lambda world: world.new.write_text("text"),
    "os.open": lambda world: os.open(world.new, os.O_CREAT),
    "unlink": lambda world: world.kept.unlink(),
    "rename": lambda world: world.kept.rename(world.new),
    "sqlite": lambda world: sqlite3.connect(world.new),
    "a second try": swallows,
    "a socket": connects,
    "an async client": posts,
    "asyncio's connection": lambda world: asyncio.open_connection(*world.address),
    "a process": lambda world: subprocess.run(touch(world), check=True),
    "asyncio's process": lambda world: asyncio.create_subprocess_exec(*touch(world)),
}


@pytest.mark.parametrize("name", EFFECTS)
def test_a_run_is_held_before_its_effect(world, name):
    info, _ = outcome_of(lambda _: EFFECTS[name](world))

    assert info.held == HELD
    assert "move it into ctx.step(...)" in info.held_text
    assert list(world.folder.iterdir()) == [world.kept]
    with pytest.raises(BlockingIOError):
        world.server.accept()


def test_a_request_over_an_open_connection_is_held(world):
    with closing(http.client.HTTPConnection(*world.address)) as connection:
        connection.connect()

        info, _ = outcome_of(lambda _: connection.request("POST", "/"))

    assert info.held == HELD


def logs_to_a_file(world):
    with closing(logging.FileHandler(world.new, delay=True)) as handler:
        handler.emit(logging.makeLogRecord({"msg": "text"}))


def sends_a_metric(world):
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.connect(world.address)


CORRECT = {
    "a read": lambda world: world.kept.read_text(),
    "a log": logs_to_a_file,
    "a metric": sends_a_metric,
    "the null device": lambda _: open(os.devnull, "w").close(),
    "a database in memory": lambda _: sqlite3.connect(":memory:").close(),
    "a question about the machine": lambda _: platform.architecture(),
    "a comment": lambda world: world.new.write_text("text"),  # fusee: ignore[io]
}


@pytest.mark.parametrize("name", CORRECT)
def test_correct_code_goes_on(world, name):
    info, _ = outcome_of(lambda _: CORRECT[name](world))

    assert (info.status, info.held_text) == ("completed", None)


def test_a_step_has_its_effect(world):
    info, _ = outcome_of(lambda ctx: ctx.step("write", lambda: world.new.write_text("text")))

    assert (info.status, world.new.read_text()) == ("completed", "text")


def test_a_cleanup_has_no_effect_when_its_run_leaves_memory(world):
    @workflow
    async def cleans_up(ctx: Context) -> None:
        try:
            await ctx.wait_for("go")
        finally:
            world.kept.unlink()

    with Engine.open(":memory:", workflows=[cleans_up]) as engine:
        assert not settled(engine.sync.start(cleans_up, "a")).held

    assert world.kept.exists()
