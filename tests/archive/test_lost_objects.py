"""What is left when a store loses the head, the last segments or everything, and who reports it."""

from __future__ import annotations

import shutil

import pytest

from fusee.archive import archiver
from tests.archive.helpers import archived, beside, document, fusee, new_base, open_engine
from tests.archive.test_lagging_head import archive_orders
from tests.support.aio import in_loop, until


async def lose_head(url):
    """Back up one run, and move the head away. Return the run's op, and both paths."""
    async with open_engine("data", url) as engine:
        await archived(engine)
        (op,) = await archive_orders(engine, "a")
    head = next(url.glob("*/head"))
    return op, head, head.rename("old-head")


@in_loop
async def test_a_lost_head_can_be_brought_back_after_a_new_backup_has_begun(url):
    op, head, old_head = await lose_head(url)
    async with open_engine("data", url) as engine:
        await archive_orders(engine, "bc")
        await new_base(engine)
        await archive_orders(engine, "d")

    old_head.replace(head)

    assert document("backup", "restore", "new", "--url", url, "--to-op", op)["runs"] == 1


@in_loop
async def test_the_objects_of_a_lost_head_are_deleted_after_the_retention(url, monkeypatch):
    monkeypatch.setattr(archiver, "IDLE_ROUND_S", 0.05)
    await lose_head(url)
    old = [*url.glob("*/log/*"), *url.glob("*/bases/*/*")]

    async with open_engine("data", url, retention=1):
        await until(lambda: not any(path.exists() for path in old), every_s=0.02)

    assert document("backup", "verify", "--url", url)["runs"] == 1


@in_loop
async def test_verify_learns_from_the_engine_that_the_last_segments_are_lost(url, monkeypatch):
    monkeypatch.setattr(archiver, "IDLE_ROUND_S", 1e6)
    verify = "backup", "verify", "--dir", "data", "--url"
    async with open_engine("data", url.as_uri()) as engine:
        await archived(engine)
        await archive_orders(engine, "a")
        shutil.copytree(url, "older")
        await archive_orders(engine, "b")
        assert (await beside(document, *verify, url))["runs"] == 2
        assert (await beside(document, *verify, "older"))["runs"] == 1
        max(url.glob("*/log/*[0-9]")).unlink()

        result = await beside(fusee, *verify, url)

    assert (result.exit_code, "has lost its last segments" in result.stderr) == (1, True)


@pytest.mark.parametrize("change", ["deletion", "nothing", "url", "group"])
@in_loop
async def test_only_a_deletion_is_reported_after_a_restart(url, caplog, change):
    async with open_engine("data", url) as engine:
        await archived(engine)
    if change == "deletion":
        shutil.rmtree(next(url.glob("*/head")).parent)
    elif change == "group":
        shutil.move("data", "old")
        assert (await beside(fusee, "cluster", "new-id", "old", "--to", "data")).exit_code == 0
        shutil.copy("old/backup-seen", "data")

    for _ in range(2):
        async with open_engine("data", "other" if change == "url" else url) as engine:
            await archived(engine)

    assert caplog.text.count("the history of the backup") == (change == "deletion")
