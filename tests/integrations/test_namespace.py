"""The namespace belongs to the data in every mode, and old results are deleted only when safe."""

import asyncio
import shutil
from contextlib import AsyncExitStack

import pytest

from fusee import BackupConfig, Engine
from fusee.api.archive_report import ArchiveReport
from fusee.api.requests import NamespaceRequest
from fusee.integrations.pruning import next_marks
from tests.archive.helpers import archived, beside, document, new_base, report_when
from tests.embed.group.test_calls import three
from tests.integrations.apps import calling, on_sqlite, with_one_driver
from tests.integrations.test_steps import entering, failure_of
from tests.support.aio import in_loop, until
from tests.worker.deployment import deployed

DAY_US = 86_400_000_000


def namespaces(app):
    return set(app.column("SELECT namespace FROM fusee_results"))


def keys(app):
    return app.column("SELECT step_key FROM fusee_results ORDER BY 1")


def backed_up(directory, workflow, **settings):
    backup = BackupConfig(url=directory / "backup", interval=0.02, **settings)
    return Engine.open(directory / "data", workflows=[workflow], backup=backup)


@on_sqlite
@with_one_driver
@pytest.mark.parametrize("is_before_first_use", [False, True])
@in_loop
async def test_a_restored_engine_finds_the_results_of_forgotten_steps(
    app, tmp_path, is_before_first_use
):
    workflow = calling(entering(app, []))
    async with backed_up(tmp_path, workflow) as engine:
        if not is_before_first_use:
            await engine.runtime.client.call(NamespaceRequest())
        op = await archived(engine)
        await engine.run(workflow, "a", "a")
    url = tmp_path / "backup"
    await beside(document, "backup", "restore", tmp_path / "new", "--url", url, "--to-op", op)
    await beside(document, "cluster", "new-id", tmp_path / "new", "--to", tmp_path / "newer")

    for directory in (tmp_path / "new", tmp_path / "newer"):
        async with Engine.open(directory, workflows=[workflow], strict=False) as engine:
            await beside(document, "backup", "resume", "--dir", directory)
            assert await engine.run(workflow, "a", "a") == "a 1"

    assert app.entries() == ["a"]


@on_sqlite
@with_one_driver
@in_loop
async def test_all_primaries_of_a_group_share_the_namespace_and_a_backup_relays(app):
    workflow = calling(entering(app, []))

    async with three(workflow) as (group, replicas):
        for number, replica in enumerate(replicas):
            group.elect(replica)
            await group.settle()
            await app.transact(lambda sql, name=f"{number}": sql.start(workflow, name, name))
            await app.db.relay(replicas[number - 1].engine).drain()
            await replica.engine.get(workflow, f"{number}").result()

    assert (app.entries(), len(namespaces(app))) == (["0", "1", "2"], 1)


@on_sqlite
@with_one_driver
@in_loop
async def test_workers_get_the_namespace_of_their_server_and_of_its_copy(app, tmp_path):
    workflow = calling(entering(app, []))
    async with AsyncExitStack() as stack:
        site = await stack.enter_async_context(deployed(tmp_path / "one"))
        await site.workers(2, workflow)
        client = await site.join()
        for name in "abcdef":
            await app.transact(lambda sql, name=name: sql.start(workflow, name, name))
        await app.db.relay(client).drain()
        for name in "abcdef":
            await client.get(workflow, name).result()
    (tmp_path / "two").mkdir()
    await beside(
        document, "cluster", "new-id", tmp_path / "one/data", "--to", tmp_path / "two/data"
    )
    shutil.copytree(tmp_path / "two/data", tmp_path / "standalone")

    async with Engine.open(tmp_path / "standalone", workflows=[workflow]) as engine:
        await engine.run(workflow, "g", "g")
    async with deployed(tmp_path / "two") as site:
        assert {await site.server.runtime.client.call(NamespaceRequest())} == namespaces(app)
    assert app.entries() == list("abcdefg")


# ---------------------------------------------------------------- deletion


async def check(app, engine, keep=0):
    """Have a relay check every result now."""
    app.query("UPDATE fusee_results SET check_us = 0")
    await app.db.relay(engine, keep=keep).drain()


@in_loop
async def test_a_result_is_deleted_only_after_its_run_and_the_time_to_keep_it(app):
    workflow = calling(entering(app, []))
    async with Engine.open(":memory:", workflows=[workflow]) as other:
        await other.run(workflow, "of/another/engine", "a")
    async with Engine.open(":memory:", workflows=[workflow]) as engine:
        await asyncio.gather(*(engine.run(workflow, name, "a") for name in ("go/ne", "kept")))
        await engine.delete("go/ne")

        for _ in range(2):
            await check(app, engine, keep="1h")
        assert keys(app) == ["go/ne/1/1", "kept/1/1", "of/another/engine/1/1"]

        await check(app, engine)
        assert keys(app) == ["kept/1/1", "of/another/engine/1/1"]


@on_sqlite
@with_one_driver
@in_loop
async def test_a_result_stays_while_a_retried_run_has_its_key(app):
    step = entering(app, [])

    async def fails_after_the_commit(name: str) -> None:
        await asyncio.to_thread(step, name)
        raise ValueError

    fails_after_the_commit.__dict__.update(step.__dict__)
    workflow = calling(fails_after_the_commit)
    async with Engine.open(":memory:", workflows=[workflow]) as engine:
        await failure_of(engine.run(workflow, "a", "a"))
        await engine.get(workflow, "a").retry()
        await failure_of(engine.get(workflow, "a").result())
        await engine.delete("a", 1)

        for _ in range(2):
            await check(app, engine)
        await engine.get(workflow, "a").retry()
        await failure_of(engine.get(workflow, "a").result())

    assert app.entries() == ["a"]


@on_sqlite
@with_one_driver
@in_loop
async def test_a_result_stays_while_the_backup_could_restore_its_run(app, tmp_path):
    workflow = calling(entering(app, []))
    async with backed_up(tmp_path, workflow) as engine:
        await archived(engine)
        await engine.run(workflow, "a", "a")
        await engine.delete("a")
        for _ in range(2):
            await check(app, engine)
        assert keys(app) == ["a/1/1"]

    async with backed_up(tmp_path, workflow, retention=1) as engine:
        await engine.run(workflow, "b", "b")
        (unused_us,) = app.column("SELECT max(unused_us) FROM fusee_results")
        while (await report_when(engine, bool)).oldest_us <= unused_us:
            await new_base(engine)
            await asyncio.sleep(0.3)
        app.query("UPDATE fusee_results SET check_us = 0")
        async with app.db.relay(engine, keep=0):
            await until(lambda: keys(app) == ["b/1/1"], every_s=0.02)


def test_a_mark_from_before_the_backup_began_is_set_again():
    def backup(created_us, oldest_us):
        return ArchiveReport(0, 0, False, url="s3://b", created_us=created_us, oldest_us=oldest_us)

    assert next_marks(False, 50, 100, 10, backup(40, 60)) is None
    assert next_marks(False, 50, 100, 10, backup(55, 60)) == (100, 110)
    assert next_marks(False, 50, 100, 10, backup(0, 0)) == (50, 100 + DAY_US)
    assert next_marks(True, 50, 100, 10, backup(40, 60)) == (0, 100 + DAY_US)
