"""An engine speaks sd_notify to a real socket when its configuration asks for that."""

from __future__ import annotations

import asyncio
import socket

import pytest

from fusee import Engine
from tests.support.aio import in_loop, until


@pytest.fixture
def systemd(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)  # The path of a socket must be short.
    monkeypatch.setenv("NOTIFY_SOCKET", "notify")
    monkeypatch.setenv("WATCHDOG_USEC", "60000")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listener:
        listener.bind("notify")
        listener.setblocking(False)
        yield listener


async def receive(listener):
    return (await asyncio.get_running_loop().sock_recv(listener, 1000)).decode()


async def receive_other_than(listener, skipped):
    while skipped in (message := await receive(listener)):
        pass
    return message


@in_loop
async def test_an_engine_reports_each_stage_and_feeds_the_watchdog(systemd):
    async with Engine.open(":memory:", workflows=[], systemd_notify=True):
        assert "EXTEND_TIMEOUT_USEC=" in await receive(systemd)
        assert (await receive_other_than(systemd, "EXTEND")).startswith("READY=1\n")
        assert [await receive(systemd) for _ in range(3)] == ["WATCHDOG=1"] * 3

    assert (await receive_other_than(systemd, "WATCHDOG")).startswith("STOPPING=1\n")


@in_loop
async def test_a_stopped_engine_lets_the_watchdog_expire(systemd):
    async with Engine.open(":memory:", workflows=[], systemd_notify=True) as engine:
        await receive_other_than(systemd, "EXTEND")
        engine.runtime.backend.node.stop(OSError("the disk has failed"))
        await until(lambda: engine.stopped is not None)

        assert await receive_other_than(systemd, "WATCHDOG") == "STATUS=the engine has stopped"


@in_loop
async def test_nothing_is_sent_unless_the_configuration_asks(systemd):
    async with Engine.open(":memory:", workflows=[]):
        pass

    with pytest.raises(BlockingIOError):
        systemd.recv(1000)


@in_loop
async def test_a_socket_that_is_gone_costs_one_warning(monkeypatch, caplog):
    monkeypatch.setenv("NOTIFY_SOCKET", "/nonexistent/notify")
    async with Engine.open(":memory:", workflows=[], systemd_notify=True):
        pass

    assert caplog.text.count("cannot notify systemd") == 1
