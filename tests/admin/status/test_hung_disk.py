"""A write that does not return is a problem, although the process still answers (AD-11)."""

from __future__ import annotations

import asyncio
import threading
from contextlib import contextmanager

import pytest

from cluster.local.ports import free_ports
from fusee import Engine
from fusee.admin.status.candidates import loss_of
from fusee.admin.status.evaluate import evaluate_group
from fusee.admin.status.poll import poll_group
from tests.server.test_group import servers
from tests.support.aio import in_loop, until
from tests.support.problems import Surfaces
from tests.worker.test_open import double

pytestmark = pytest.mark.slow


class HeldDisk:
    """Passes writes to a device once it is released."""

    def __init__(self, device):
        self.device, self.released = device, threading.Event()

    def write(self, *arguments):
        self.released.wait()
        self.device.write(*arguments)


@contextmanager
def hanging(submitter):
    submitter.mode.forced = "thread"
    disk = submitter._device = HeldDisk(submitter._device)
    try:
        yield
    finally:
        disk.released.set()


@in_loop
async def test_a_standalone_engine_reports_its_disk_until_the_write_returns(tmp_path):
    (port,) = free_ports(1)
    data = tmp_path / "data"
    async with Engine.open(data, workflows=[double], health=f"127.0.0.1:{port}") as engine:
        surfaces = Surfaces(engine, port, "--dir", data)

        with hanging(engine.runtime.backend.submitter):
            run = asyncio.ensure_future(engine.run(double, "run", 2))
            await until(engine.runtime.backend.is_disk_hung, every_s=0.05)
            await surfaces.agree_on("disk_hung")

        assert await run == 4
        await surfaces.agree_on()


@in_loop
async def test_no_backup_can_be_spared_while_the_primary_commits_without_its_disk(tmp_path):
    async with servers(tmp_path) as group:

        async def status():
            return evaluate_group(await poll_group(list(group.addresses.values()), None))

        await until(status, lambda view: view and view.state == "healthy", every_s=0.05)
        name = await group.primary()
        server = group.sites[name].server

        async with Engine.open(server.url, workflows=[double]) as worker:
            with hanging(server.runtime.backend.inner.thread._log._submitter):
                assert await worker.run(double, "run", 2) == 4
                view = await until(
                    status,
                    lambda view: view and [one.code for one in view.reasons] == ["disk_hung"],
                    every_s=0.1,
                )

        assert [one for one in group.sites if loss_of(view, one).keeps_quorum] == [name]
        await until(status, lambda view: view and view.state == "healthy", every_s=0.05)
