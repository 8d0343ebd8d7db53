"""The store is swapped and swapped back, as by a lost mount, and the backup heals (AR-11)."""

from __future__ import annotations

import json
import shutil
from contextlib import contextmanager

import pytest
from msgspec.structs import replace

from cluster.local.ports import free_ports
from fusee import BackupConfig
from fusee.admin.status import problems
from fusee.archive import archiver
from fusee.archive.layout import Archive
from tests.archive.helpers import (
    archive_at,
    archived,
    document,
    fusee,
    new_base,
    open_engine,
    report_when,
)
from tests.archive.shop import order
from tests.archive.test_lagging_head import archive_orders
from tests.archive.test_problems import open_observed
from tests.support.aio import in_loop, until
from tests.support.problems import Surfaces


@contextmanager
def swapped(url, *, is_copy=False):
    """Put an empty directory, or a copy of the store, in the place of the store."""
    place, away = url.readlink(), url.with_name("away")
    place.rename(away)
    shutil.copytree(away, place) if is_copy else place.mkdir(exist_ok=True)
    yield
    place.rename(url.with_name("other"))
    away.rename(place)


async def healed(url):
    await until(lambda: len(archive_at(url).read_head().ranges()) == 2, every_s=0.01)


def check_restores(url, runs, early_op):
    assert document("backup", "verify", "--url", url)["runs"] == runs
    assert document("backup", "restore", "early", "--url", url, "--to-op", early_op)["runs"] == 1


@pytest.mark.parametrize("is_copy", [False, True], ids=["empty", "copy"])
@pytest.mark.parametrize("later", ["", "d"], ids=["idle", "busy"])
@in_loop
async def test_a_swap_between_two_writes_of_the_head_leaves_a_reported_gap(
    url, monkeypatch, caplog, is_copy, later
):
    monkeypatch.setattr(archiver, "IDLE_ROUND_S", 1e6)
    async with open_engine("data", url) as engine:
        await archived(engine)
        (early_op,) = await archive_orders(engine, "a")
        with swapped(url, is_copy=is_copy):
            await archive_orders(engine, "bc")
        await archive_orders(engine, later)
        await engine.count()
        # A new base makes the writer store the head.
        await report_when(engine, bool, (await report_when(engine, bool)).now_us)
        await healed(url)
        await archive_orders(engine, "e")

    check_restores(url, 4 + len(later), early_op)
    assert caplog.text.count("the backup breaks off after") == 1


@in_loop
async def test_a_writer_finds_a_lost_segment_without_writing_the_head(url, monkeypatch):
    monkeypatch.setattr(archiver, "IDLE_ROUND_S", 0.05)
    monkeypatch.setattr(archiver, "LIST_S", 0.2)
    async with open_engine("data", url) as engine:
        await archived(engine)
        early_op, _ = await archive_orders(engine, "ab")
        await engine.count()
        max(url.glob("*/log/*[0-9]")).unlink()
        await healed(url)

    check_restores(url, 2, early_op)


@pytest.mark.parametrize("names", ["bc", "bcdefgh"], ids=["among", "beyond"])
@in_loop
async def test_the_old_backup_returns_after_a_new_one_has_begun(url, monkeypatch, caplog, names):
    monkeypatch.setattr(archiver, "IDLE_ROUND_S", 1e6)
    async with open_engine("data", url) as engine:
        await archived(engine)
        (early_op,) = await archive_orders(engine, "a")
        with swapped(url):
            await new_base(engine)
            await archive_orders(engine, names)
        await archive_orders(engine, "x")
        await new_base(engine)

    check_restores(url, 2 + len(names), early_op)
    assert "was replaced by another backup" in caplog.text


@in_loop
async def test_a_writer_checks_the_segments_of_a_history_that_it_adopts(url, monkeypatch):
    monkeypatch.setattr(archiver, "IDLE_ROUND_S", 0.05)
    async with open_engine("data", url) as engine:
        await archived(engine)
        early_op, _, _ = await archive_orders(engine, "abc")
        await engine.count()
        sorted(url.glob("*/log/*[0-9]"))[-2].unlink()
        archive_at(url).update_head(lambda head: replace(head, created_us=1))
        await healed(url)

    check_restores(url, 3, early_op)


@pytest.mark.parametrize("is_missing", [True, False], ids=["missing", "not continuing"])
@in_loop
async def test_a_new_writer_heals_a_break_after_the_head(url, is_missing):
    async with open_engine("data", url) as engine:
        await archived(engine)
        head = archive_at(url).read_head()
        early_op, _, _ = await archive_orders(engine, "abc")
    archive_at(url).update_head(lambda _: head)
    archive, (*_, lost, last) = archive_at(url), sorted(url.glob("*/log/*"))
    end = archive.with_intact_segments(head, int(lost.name))[0].end
    batches = archive.read_segment(int(last.name), end)
    lost.unlink()
    if not is_missing:
        last.unlink()
        archive.write_segment(int(lost.name), batches)

    status = fusee("backup", "status", "--url", url, "-o", "json")
    assert (status.exit_code, str(lost) in status.stderr) == (3, True)
    assert early_op <= json.loads(status.stdout)["archived_op"] < end.op

    async with open_engine("data", url) as engine:
        await healed(url)

    check_restores(url, 3, early_op)


@in_loop
async def test_a_base_that_went_to_another_store_is_uploaded_again(url, monkeypatch):
    write_chunk = Archive.write_chunk

    def write_and_lose(*arguments):
        monkeypatch.setattr(Archive, "write_chunk", write_chunk)
        write_chunk(*arguments)
        shutil.rmtree(next(url.glob("*/bases")) / arguments[1])

    async with open_engine("data", url) as engine:
        await archived(engine)
        await engine.run(order, "a", 1)
        monkeypatch.setattr(Archive, "write_chunk", write_and_lose)
        await new_base(engine)

    assert document("backup", "verify", "--url", url)["bases"] == 2


@in_loop
async def test_every_surface_reports_a_lost_history_for_a_while(url, tmp_path, monkeypatch):
    monkeypatch.setattr(archiver, "IDLE_ROUND_S", 0.05)
    (port,) = free_ports(1)
    async with open_observed("data", port, backup=BackupConfig(url=url, interval=0.02)) as engine:
        surfaces = Surfaces(engine, port, "--dir", tmp_path / "data")
        await archived(engine)
        await surfaces.agree_on()

        next(url.glob("*/head")).parent.rename(tmp_path / "away")
        assert "degraded: backup lost history " in await surfaces.agree_on("backup_history_lost")

        monkeypatch.setattr(problems, "BACKUP_LOSS_SHOWN_S", 0.0)
        await surfaces.agree_on()


@in_loop
async def test_a_chunk_counts_as_lost_only_if_the_store_neither_lists_nor_has_it(url):
    async with open_engine("data", url) as engine:
        await archived(engine)
    archive = archive_at(url)
    base = archive.require_head().bases[-1]
    archive.objects.keys = lambda *_: iter(())  # A listing that lags behind the objects.

    assert archive.has_chunks(base)
    assert not archive.has_chunks(replace(base, chunk_count=base.chunk_count + 1))
