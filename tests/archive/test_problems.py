"""Every surface reports a backup that fails, and a restored engine that is paused."""

from __future__ import annotations

import socket

from cluster.local.ports import free_ports
from fusee import BackupConfig, Engine
from fusee.admin.status.problems import BACKUP_FAILING_S
from tests.archive.helpers import (
    archived,
    beside,
    document,
    fusee,
    open_engine,
    outage,
    report_when,
)
from tests.archive.shop import WORKFLOWS, invoice, order
from tests.server.scripted import with_manual_time
from tests.support.aio import in_loop, let_pass
from tests.support.problems import Surfaces


def open_observed(directory, port, workflows=WORKFLOWS, **settings):
    health = f"127.0.0.1:{port}"
    return Engine.open(directory, workflows=workflows, health=health, drain=0, **settings)


@with_manual_time
async def test_a_backup_is_reported_once_it_has_failed_for_a_while(url, tmp_path):
    (port,) = free_ports(1)
    async with open_observed("data", port, backup=BackupConfig(url=url, interval=0.02)) as engine:
        surfaces = Surfaces(engine, port, "--dir", tmp_path / "data")
        await archived(engine)
        let_pass(10 * BACKUP_FAILING_S)
        await surfaces.agree_on()

        with outage(url):
            await engine.run(order, "a", 1)
            await report_when(engine, lambda report: report.error)
            let_pass(BACKUP_FAILING_S)
            text = await surfaces.agree_on("backup_failing")
            assert "degraded: backup failing for " in text
            assert "The backup's last error: " in text

        await surfaces.agree_on()


@with_manual_time
async def test_a_store_that_hangs_is_reported_before_any_request_has_failed(credentials, tmp_path):
    (port,) = free_ports(1)
    with socket.create_server(("127.0.0.1", 0)) as store:
        endpoint = f"http://127.0.0.1:{store.getsockname()[1]}"
        backup = BackupConfig(
            url="s3://backups/a", endpoint=endpoint, credentials_file=credentials, interval=0.02
        )
        async with open_observed("data", port, backup=backup) as engine:
            await engine.run(order, "a", 1)
            await report_when(engine, lambda report: report.lag_s)
            let_pass(BACKUP_FAILING_S + 1)

            await Surfaces(engine, port, "--dir", tmp_path / "data").agree_on("backup_failing")
            store.close()


@in_loop
async def test_a_restored_engine_is_reported_until_its_remedy_is_run(url, tmp_path):
    async with open_engine(tmp_path / "data", url) as engine:
        await engine.start(invoice, "open")
    document("backup", "restore", "new", "--url", url)

    (port,) = free_ports(1)
    async with open_observed("new", port) as engine:
        surfaces = Surfaces(engine, port, "--dir", tmp_path / "new")
        assert ": fusee backup resume --dir " in await surfaces.agree_on("restore_paused")

        await beside(document, "backup", "resume", "--dir", "new")
        await surfaces.agree_on()


@in_loop
async def test_stopping_a_run_during_the_pause_warns_of_its_children(url, tmp_path):
    async with open_engine(tmp_path / "data", url) as engine:
        await engine.start(invoice, "first")
        await engine.start(invoice, "second")
    document("backup", "restore", "new", "--url", url)

    async with open_engine("new"):
        during = await beside(fusee, "runs", "terminate", "first", "--dir", "new")
        await beside(document, "backup", "resume", "--dir", "new")
        after = await beside(fusee, "runs", "terminate", "second", "--dir", "new")

    assert (during.exit_code, after.exit_code) == (0, 0)
    assert "fusee runs terminate --query \"parent = 'ID'\"" in during.stderr
    assert "children" not in after.stderr
