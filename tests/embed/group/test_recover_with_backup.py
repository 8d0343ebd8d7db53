"""`cluster recover` says whether the configured backup is newer than the logs that are left."""

from __future__ import annotations

import asyncio
import json
import shutil

import pytest

from fusee import BackupConfig
from fusee.archive.layout import Archive
from fusee.archive.objects import open_objects
from fusee.offline.directory import read_superblock
from fusee.runtime.archive_service import address_of
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import NAMES, replicas
from tests.support.groups.lost_groups import added, fusee

pytestmark = pytest.mark.real


@in_loop
async def test_recover_compares_the_newest_log_with_the_backup(tmp_path, monkeypatch):
    backup = BackupConfig(url=str(tmp_path / "store"))
    (tmp_path / "store").mkdir()
    async with replicas(tmp_path, added, backup=backup) as group:
        current = await group.primary()
        behind = NAMES[(NAMES.index(current) + 1) % 3]
        await group.engines[current].start(added, "early", 1)
        await group.until_equal()
        await group.close(behind)
        await group.engines[await group.primary(behind)].start(added, "late", 2)
        await group.until_equal()
        commit_op = (await group.standing(current)).commit_op
        group_id = read_superblock(tmp_path / behind).group_id
        archive = Archive(open_objects(address_of(backup)), group_id)
        await until(
            lambda: archive.read_head() and archive.require_head().end.op >= commit_op, every_s=0.05
        )
        await asyncio.gather(*(group.close(name) for name in list(group.engines)))

    async def comparison(name: str):
        return json.loads((await fusee("recover", tmp_path / name, "-o", "json")).stdout)["backup"]

    assert await comparison(behind) is None
    monkeypatch.setenv("FUSEE_BACKUP_URL", backup.url)
    shown = await fusee("recover", tmp_path / behind)
    assert "newer than every log" in shown.stderr
    assert "fusee backup restore" in shown.stderr
    assert (await comparison(behind))["is_newer"] is True
    assert (await comparison(current))["is_newer"] is False

    shutil.rmtree(tmp_path / "store")
    done = await fusee("recover", tmp_path / behind, "--to", tmp_path / "new", "--accept-data-loss")
    assert (done.exit_code, "cannot be read" in done.stderr) == (0, True)
    assert (await comparison(behind))["is_newer"] is None
