"""A failure of one replica's run store does not stop the group."""

from __future__ import annotations

import asyncio
import os
import sqlite3
from contextlib import closing, contextmanager, suppress
from pathlib import Path

import pytest

from fusee import Context, workflow
from tests.embed.stores.test_lost_stores import ALL, applied_op, doubled, let_lead, listens
from tests.real.capabilities import needs
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import replicas

pytestmark = pytest.mark.real


@workflow(retention="1m")
async def brief(ctx: Context) -> None:
    return None


@contextmanager
def failing_writes(path: Path):
    """Let writes to a file fail for whoever has it open in this process."""
    found: list[int] = []
    for one in Path("/proc/self/fd").iterdir():
        with suppress(FileNotFoundError):  # Other threads close theirs meanwhile.
            if one.samefile(path):
                found.append(int(one.name))
    kept = {one: os.dup(one) for one in found}
    with path.open("rb") as read_only:
        for one in kept:
            os.dup2(read_only.fileno(), one)
    yield
    for one, before in kept.items():
        os.dup2(before, one)
        os.close(before)


def lose_only_entry(path: Path, index: str) -> None:
    """Flip one bit: that of how many entries an index has."""
    with closing(sqlite3.connect(path)) as connection:
        (offset,) = connection.execute(
            "SELECT (rootpage - 1) * page_size FROM sqlite_schema, pragma_page_size WHERE name = ?",
            (index,),
        ).fetchone()
    data = bytearray(path.read_bytes())
    assert data[offset + 4] == 1
    data[offset + 4] = 0
    path.write_bytes(data)


@needs("linux")
@in_loop
async def test_a_primary_gets_over_one_failed_write_of_its_store(tmp_path):
    async with replicas(tmp_path, *ALL) as group:
        name = await group.primary()
        engine = group.engines[name]
        with failing_writes(tmp_path / name / "runs.db-wal"):
            await engine.run(doubled, "first", 1)
            await until(lambda: engine.runtime.feeder.store.failure is not None, every_s=0.001)

        await until(
            lambda: (store := engine.runtime.feeder.store).is_behind or not store.failure,
            every_s=0.001,
        )

        assert await engine.run(doubled, "second", 2) == 4
        assert await engine.run(doubled, "third", 3) == 6


@in_loop
async def test_a_flipped_bit_in_the_store_of_a_backup_stops_no_other_replica(tmp_path):
    async with replicas(tmp_path, brief, listens) as group:
        await let_lead(group, "b")
        a, b, c = (group.engines[name] for name in "abc")
        # Scrubbing takes a while to get behind these.
        await asyncio.gather(*(b.start(listens, f"open {n}", "") for n in range(1500)))
        await b.run(brief, "brief")
        await until(lambda: applied_op(a) >= b.runtime.backend.node.committed_op, every_s=0.001)
        await group.close("a")
        lose_only_entry(tmp_path / "a" / "runs.db", "runs_expiring")

        a = await group.open("a")
        b.runtime.backend.thread.mark(b.runtime.core.log.now_us() + 61_000_000)
        await until(lambda: b.stopped or not (tmp_path / "a" / "runs.db").exists(), every_s=0.001)

        assert a.runtime.feeder.store.index.open_count == 1500
        await a.start(listens, "late", "")
        assert (b.stopped, c.stopped) == (None, None)


@pytest.mark.slow
@in_loop
async def test_a_primary_whose_store_stays_locked_lets_another_one_lead(tmp_path, monkeypatch):
    monkeypatch.setattr("fusee.store.applier.STORE_BEHIND_S_MAX", 6.0)
    async with replicas(tmp_path, *ALL) as group:
        name = await group.primary()
        engine = group.engines[name]
        with closing(sqlite3.connect(tmp_path / name / "runs.db", isolation_level=None)) as other:
            other.execute("BEGIN IMMEDIATE")
            await engine.run(doubled, "first", 1)

            await until(lambda: engine.runtime.feeder.store.is_behind, every_s=0.001)

            assert await engine.run(doubled, "second", 2) == 4
            assert await engine.run(doubled, "third", 3) == 6
