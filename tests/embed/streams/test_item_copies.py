"""Items in closed directories, clones, exports and backups, and under changing keys."""

from __future__ import annotations

import asyncio
import sqlite3
import tarfile
from contextlib import closing
from pathlib import Path

import pytest

import fusee
from fusee import BackupConfig, Engine
from fusee.api.requests import ReadItemsRequest
from fusee.cli.target.offline import OfflineCaller
from fusee.io.encryption.key_ids import id_of_key
from fusee.io.encryption.keys import cipher_of
from fusee.offline.export import export_sample
from fusee.offline.key_usage import read_key_usage
from tests.archive import helpers
from tests.embed.streams.reading import (
    collect,
    page_of,
    speaker,
    spoken,
    take,
    tell,
    tokens,
    url,
    values,
)
from tests.encryption.canaries import KEY, OTHER_KEY, canaries_in, canaries_in_files, canary
from tests.offline.test_clone import copy
from tests.support.aio import in_loop
from tests.support.trimmed_directories import killed, trim
from tests.worker.deployment import deployed

SECRET = canary("item")


def opened(directory, key=None, **settings):
    return Engine.open(directory, workflows=[speaker], key=key, drain=0, **settings)


async def write_a_run(engine, word="a", name="a"):
    """Leave an open run with two items, whose steps have finished."""
    run = await spoken(engine, f"say {word}", "url here", name=name)
    await run.latest(url)


async def finished(directory, key=None, name="a"):
    """Let the run in a directory write once more; return the offsets and values of its items."""
    async with opened(directory, key) as engine:
        run = engine.get(speaker, name)
        await tell(run, "say more", "end")
        return [(item.offset, item.value) for item in await collect(run.read(tokens))]


@pytest.mark.parametrize("state", ["closed", "killed", "trimmed", "without a store"])
@in_loop
async def test_items_are_read_from_the_files_and_by_the_next_engine(state, tmp_path):
    directory = tmp_path / "data"
    async with opened(directory) as engine:
        await write_a_run(engine)
        if state == "killed":
            directory = killed(directory, tmp_path / "killed")
    if state == "trimmed":
        trim(directory)
    elif state == "without a store":
        (directory / "runs.db").unlink()
    offline = OfflineCaller(directory, None)

    page = offline.call(ReadItemsRequest("a", None, None, wait_ms=None))

    assert [entry.value for entry in page.entries] == [b'"a"', b'"here"']
    with pytest.raises(fusee.RunNotFound):
        offline.call(ReadItemsRequest("nobody", None, None))
    assert await finished(directory) == [(1, "a"), (3, "more")]


@in_loop
async def test_an_export_has_the_items_of_its_runs_and_no_others(tmp_path):
    async with opened(tmp_path / "data") as engine:
        await write_a_run(engine, canary("left-out"), "old")
        await write_a_run(engine, SECRET)

    export_sample(tmp_path / "data", tmp_path / "export", 1)

    assert canaries_in_files(tmp_path / "export") == {"item"}
    assert await finished(tmp_path / "export") == [(1, SECRET), (3, "more")]


@in_loop
async def test_a_directory_with_a_new_id_has_the_items_of_a_trimmed_log(tmp_path):
    async with opened(tmp_path / "data") as engine:
        await write_a_run(engine)
    trim(tmp_path / "data")

    copy(tmp_path / "data", tmp_path / "copy")

    assert await finished(tmp_path / "copy") == [(1, "a"), (3, "more")]


@in_loop
async def test_a_restore_has_the_items_of_its_base_and_of_the_log_after_it(tmp_path):
    pytest.importorskip("obstore")
    (archive := tmp_path / "archive").mkdir()
    async with opened(tmp_path / "data", backup=BackupConfig(url=archive, interval=0.02)) as engine:
        await write_a_run(engine)
        await helpers.new_base(engine)
        await tell(engine.get(speaker, "a"), "say b")
        items = await take(engine.get(speaker, "a").read(tokens), 2)
        await helpers.archived(engine)

    done = helpers.fusee("backup", "restore", tmp_path / "restored", "--url", archive)

    assert done.exit_code == 0, done.stderr
    async with opened(tmp_path / "restored") as engine:
        assert await take(engine.get(speaker, "a").read(tokens), 2) == items


@in_loop
async def test_a_directory_of_format_level_4_takes_items(tmp_path):
    fixture = Path(__file__).parents[2] / "compat" / "fixtures" / "format-4.tar.xz"
    with tarfile.open(fixture) as archive:
        closed = [one for one in archive if Path(one.name).parts[:1] == ("closed",)]
        archive.extractall(tmp_path, closed, filter="data")
    with closing(sqlite3.connect(tmp_path / "closed" / "runs.db")) as store:
        assert not store.execute("SELECT 1 FROM sqlite_master WHERE name = 'streams'").fetchall()

    async with opened(tmp_path / "closed") as engine:
        await write_a_run(engine, name="new")

    assert await finished(tmp_path / "closed", name="new") == [(1, "a"), (3, "more")]


# ---------------------------------------------------------------- encryption


@in_loop
async def test_items_need_their_key_and_an_export_can_decrypt_them(tmp_path):
    data = tmp_path / "data"
    async with opened(data, KEY) as engine:
        await write_a_run(engine, SECRET)
        hidden = await page_of(engine, "a", 1, None, hides_data=True)

    assert (hidden.streams, hidden.unreadable) == (["tokens", "url"], id_of_key(KEY))
    assert hidden.entries[0].value == f'"<encrypted with key {id_of_key(KEY)}>"'.encode()
    assert canaries_in_files(data) == set()
    async with opened(data, OTHER_KEY) as engine:
        run = engine.get(speaker, "a")
        for call in (collect(run.read(tokens)), run.latest(tokens)):
            with pytest.raises(fusee.KeyMissing, match=f"run a/1 .* key {id_of_key(KEY)}"):
                await call
    export_sample(data, tmp_path / "plain", 1, cipher_of([KEY]))
    expected = [(1, SECRET), (3, "more")]
    assert await finished(tmp_path / "plain") == await finished(data, [OTHER_KEY, KEY]) == expected


@in_loop
async def test_a_key_that_only_items_need_is_counted_as_used(tmp_path):
    release = asyncio.Event()

    async def talk() -> None:
        await tokens.write("a")
        await release.wait()

    @fusee.workflow
    async def talker(ctx: fusee.Context) -> None:
        await ctx.step(talk)

    for keys, entries in (([KEY], 1), ([OTHER_KEY, KEY], 3)):  # The step runs again.
        async with Engine.open(tmp_path, workflows=[talker], key=keys, drain=0) as engine:
            run = await engine.options(request_id="r").start(talker, "a")
            await take(run.read(tokens), entries)

    usage = {one.key_id: one.open for one in read_key_usage(tmp_path)}

    assert usage == {id_of_key(KEY): 1, id_of_key(OTHER_KEY): 1}


@in_loop
async def test_a_server_serves_items_that_it_cannot_read(tmp_path):
    async with deployed(tmp_path) as site:
        await site.workers(1, speaker, keys=[KEY])
        client = await site.join(keys=[KEY])
        run = await spoken(client, f"say {SECRET}", "url here", "end")

        assert values(await collect(run.read(tokens))) == [await run.latest(tokens)] == [SECRET]
        on_server = await site.server.runtime.client.call(ReadItemsRequest("a", 1, "tokens"))
        assert (len(on_server.entries), on_server.unreadable) == (1, id_of_key(KEY))
        assert canaries_in(repr(on_server)) == canaries_in_files(tmp_path) == set()
