"""After a restore, a new start does its work, and a repeated one does not."""

from contextlib import asynccontextmanager

import pytest

import fusee
from fusee import Context, Engine
from tests.archive.helpers import archived, beside, document
from tests.encryption.canaries import KEY
from tests.integrations.apps import calling, on_sqlite, with_each_driver, with_one_driver
from tests.integrations.test_namespace import check, keys
from tests.integrations.test_steps import copied_before_any_run, entering
from tests.support.aio import in_loop, until
from tests.worker.deployment import deployed

WARNING = "may be the result of another start"
AS_NEW = {"diagnostics": {"start-taken-as-new": "warn"}}


@asynccontextmanager
async def forgetting(directory, *workflows, **options):
    """Yield an engine, and afterwards restore the state that it had before the block."""
    backup = fusee.BackupConfig(url=directory / "backup", interval=0.02)
    async with Engine.open(
        directory / "data", workflows=workflows, backup=backup, **options
    ) as engine:
        op = await archived(engine)
        yield engine
    target = directory / "restored"
    await beside(
        document, "backup", "restore", target, "--url", directory / "backup", "--to-op", op
    )


@asynccontextmanager
async def restored(directory, *workflows, **options):
    """Yield the restored engine. It only warns of a step that may be repeated or left out."""
    options.setdefault("strict", False)
    async with Engine.open(directory / "restored", workflows=workflows, **options) as engine:
        await beside(document, "backup", "resume", "--dir", directory / "restored")
        yield engine


def run(engine, workflow, request_id, name="a"):
    return engine.options(request_id=request_id, reuse="allow").run(workflow, "a", name)


@with_each_driver
@pytest.mark.slow
@in_loop
async def test_request_ids_tell_new_starts_from_repeated_ones_in_any_order(app, tmp_path, caplog):
    workflow = calling(entering(app, []))
    async with forgetting(tmp_path, workflow, key=KEY) as engine:
        lost = [await run(engine, workflow, name) for name in ("one", "two", "three")]

    async with restored(tmp_path, workflow, key=KEY) as engine:
        names = "new", "three", "two", "newer", "one"
        results = [await run(engine, workflow, name) for name in names]

    assert lost == ["a 1", "a 2", "a 3"]
    assert results == ["a 4", "a 3", "a 2", "a 5", "a 1"]
    assert len(app.entries()) == 5
    assert WARNING not in caplog.text


@on_sqlite
@with_one_driver
@pytest.mark.parametrize(("reuse", "times"), [("allow", 2), ("allow_failed_only", 1)])
@in_loop
async def test_the_origin_of_a_row_applies_to_children_and_continued_runs(
    app, tmp_path, reuse, times
):
    step = entering(app, [])
    child = calling(step)

    @fusee.workflow
    async def parent(ctx: Context, name: str) -> object:
        assert ctx.headers == {}
        await ctx.step(step, name)
        if name == "first":
            return ctx.continue_as_new("second")
        return await ctx.child(child, "child", "of a child")

    for directory in await copied_before_any_run(app, tmp_path):
        with app.engine.begin() as connection:
            app.db.options(reuse=reuse).start(connection, parent, "a", "first")
        async with Engine.open(
            directory, workflows=[parent, child], **AS_NEW, strict=False
        ) as engine:
            await app.db.relay(engine).drain()
            await engine.get(parent, "a").result()

    assert app.entries() == sorted(times * ["first", "second", "of a child"])


async def run_row(app, engine, workflow, workflow_id, name, **options):
    with app.engine.begin() as connection:
        app.db.options(**options).start(connection, workflow, workflow_id, name)
    await app.db.relay(engine).drain()
    return await engine.get(workflow, workflow_id).result()


@with_one_driver
@pytest.mark.parametrize("options", [{}, {"on_conflict": "use_existing", "reuse": "reject"}])
@in_loop
async def test_a_row_that_is_written_again_for_an_id_that_completes_once_is_not_applied_twice(
    app, tmp_path, caplog, options
):
    app.db = app.database(key=KEY)
    workflow = calling(entering(app, []))

    for opened in (forgetting, restored):
        async with opened(tmp_path, workflow, key=KEY, strict=False) as engine:
            assert await run_row(app, engine, workflow, "order", "a", **options) == "a 1"

    assert (app.entries(), caplog.text.count(WARNING)) == (["a"], 1)
    assert "[stored-result-of-other-run]" in caplog.text


@on_sqlite
@with_one_driver
@in_loop
async def test_rows_of_different_ids_both_do_their_work_in_a_child_of_one_id(app, tmp_path):
    child = calling(entering(app, []))

    @fusee.workflow
    async def parent(ctx: Context, name: str) -> None:
        await ctx.options(reuse="allow").child(child, "balance", name)

    for opened, workflow_id in ((forgetting, "order-1"), (restored, "order-2")):
        async with opened(tmp_path, parent, child, strict=False) as engine:
            await run_row(app, engine, parent, workflow_id, "a")

    assert app.entries() == ["a", "a"]


@on_sqlite
@with_one_driver
@in_loop
async def test_a_row_that_follows_a_failed_run_does_its_work_in_a_restored_engine(app, tmp_path):
    step = entering(app, [])

    @fusee.workflow
    async def order(ctx: Context, name: str) -> None:
        if await ctx.step(step, name) == "a 1":
            raise ValueError("declined")

    async with forgetting(tmp_path, order) as engine:
        with pytest.raises(fusee.WorkflowFailed):
            await run_row(app, engine, order, "order", "a")
    async with restored(tmp_path, order) as engine:
        with pytest.raises(fusee.WorkflowFailed):
            await run_row(app, engine, order, "order", "a")
        await run_row(app, engine, order, "order", "a", reuse="allow_failed_only")

    assert app.entries() == ["a", "a"]


@on_sqlite
@with_one_driver
@pytest.mark.parametrize(
    ("second", "options", "entries", "warnings"),
    [
        ("x", {"reuse": "allow"}, ["x", "x"], 1),
        ("x", {"debounce": 0.001}, ["x", "x"], 1),
        ("y", {"reuse": "allow"}, ["x", "y"], 0),
        ("y", {}, ["x", "y"], 0),
        ("x", {"request_id": "given"}, ["x"], 0),
    ],
)
@in_loop
async def test_a_row_that_may_repeat_a_forgotten_one_is_logged_with_its_run(
    app, tmp_path, caplog, second, options, entries, warnings
):
    workflow, directories = calling(entering(app, [])), await copied_before_any_run(app, tmp_path)

    for directory, name in zip(directories, ("x", second), strict=True):
        async with Engine.open(directory, workflows=[workflow], **AS_NEW) as engine:
            await run_row(app, engine, workflow, "a", name, **options)

    assert (app.entries(), caplog.text.count("of run a/1 had this input")) == (entries, warnings)


@on_sqlite
@with_one_driver
@in_loop
async def test_the_origin_reaches_workers(app, tmp_path):
    def is_tagged():
        rows = app.query("SELECT step_key, result FROM fusee_results WHERE namespace != 'queues'")
        return {key.partition("/")[0]: result[0] == 0xFF for key, result in rows}

    workflow = calling(entering(app, []))
    async with deployed(tmp_path / "site") as site:
        await site.workers(1, workflow)
        client = await site.join()
        await client.run(workflow, "generated", "a")
        await client.options(request_id="r").run(workflow, "given", "a")
        await client.options(request_id="r", wait_for_worker=False).run(workflow, "stored", "a")

    assert is_tagged() == {"generated": False, "given": True, "stored": True}


@on_sqlite
@with_one_driver
@in_loop
async def test_a_debounced_run_has_the_origin_of_its_last_start(app, tmp_path):
    workflow = calling(entering(app, []))

    for directory in await copied_before_any_run(app, tmp_path):
        async with Engine.open(directory, workflows=[workflow], strict=False) as engine:
            await engine.options(request_id="same", debounce="1h").start(workflow, "a", "a")
            await engine.options(request_id=directory.name, debounce=0.001).run(workflow, "a", "a")

    assert app.entries() == ["a", "a"]


@on_sqlite
@with_one_driver
@pytest.mark.parametrize("request_ids", [(None, None), (None, "given"), ("given", None)])
@in_loop
async def test_without_two_request_ids_the_stored_result_is_returned_with_a_warning(
    app, tmp_path, caplog, request_ids
):
    workflow, directories = calling(entering(app, [])), await copied_before_any_run(app, tmp_path)

    for directory, request_id in zip(directories, request_ids, strict=True):
        async with Engine.open(directory, workflows=[workflow], strict=False) as engine:
            assert await run(engine, workflow, request_id) == "a 1"

    assert (app.entries(), caplog.text.count(WARNING)) == (["a"], 1)


@on_sqlite
@with_one_driver
@in_loop
async def test_a_restored_engine_repeats_work_for_a_reset_and_for_a_deleted_id(app, tmp_path):
    workflow = calling(entering(app, []))
    async with forgetting(tmp_path, workflow) as engine:
        await run(engine, workflow, "lost", "lost")

    async with restored(tmp_path, workflow) as engine:
        await run(engine, workflow, "nightly")
        await (await engine.get(workflow, "a").reset(to=1, repeat_effects=True)).result()
        for ordinal in (1, 2):
            await engine.delete("a", ordinal)
        await run(engine, workflow, "next night")
        assert app.entries() == ["a", "a", "a", "lost"]

        for _ in range(2):
            await check(app, engine)
        assert keys(app) == ["a/3/1"]


@with_one_driver
@pytest.mark.parametrize("moves_up", [True, False])
@in_loop
async def test_each_continued_run_finds_its_own_result_under_another_ordinal(
    app, tmp_path, moves_up
):
    step = entering(app, [])

    @fusee.workflow
    async def instalments(ctx: Context, paid: list[str]) -> list[str]:
        if len(paid) == 3:
            return paid
        return ctx.continue_as_new([*paid, await ctx.step(step, "a")])

    async def pay(engine, *, is_second):
        if is_second:
            await run(engine, instalments, "other", ["", "", ""])
        return await run(engine, instalments, "loan", [])

    async with forgetting(tmp_path, instalments) as engine:
        lost = await pay(engine, is_second=not moves_up)
    async with restored(tmp_path, instalments) as engine:
        repeated = await pay(engine, is_second=moves_up)

    assert lost == repeated == ["a 1", "a 2", "a 3"]
    assert len(app.entries()) == 3


@with_each_driver
@in_loop
async def test_a_step_that_has_moved_to_another_position_warns(app, tmp_path, caplog):
    step, takes_detour = entering(app, []), False

    @fusee.workflow
    async def order(ctx: Context, name: str) -> None:
        if await ctx.step("route", lambda: takes_detour):
            await ctx.sleep(0.001)
        await ctx.step(step, name)

    async with forgetting(tmp_path, order) as engine:
        await run(engine, order, "same")
    takes_detour = True
    async with restored(tmp_path, order) as engine:
        await run(engine, order, "same")
        await run(engine, order, "new")

    assert "a/1/3 is called, although the same start made an equal call as a/1/2" in caplog.text
    assert "[write-repeated-after-restore]" in caplog.text
    assert caplog.text.count("an equal call") == 1


@on_sqlite
@with_one_driver
@in_loop
async def test_a_child_that_has_moved_to_another_ordinal_warns(app, tmp_path, caplog):
    child = calling(entering(app, []))

    @fusee.workflow
    async def parent(ctx: Context, name: str) -> None:
        await ctx.options(reuse="allow").child(child, "child", name)

    async with forgetting(tmp_path, parent, child) as engine:
        await run(engine, parent, "same")
    async with restored(tmp_path, parent, child) as engine:
        await run(engine, parent, "new")
        await run(engine, parent, "same")

    assert "child/2/1 is called, although the same start made an equal call" in caplog.text
    assert caplog.text.count("an equal call") == 1


@on_sqlite
@with_one_driver
@in_loop
async def test_a_stored_result_that_follows_a_signal_is_returned_with_a_warning(
    app, tmp_path, caplog
):
    step = entering(app, [])

    @fusee.workflow
    async def order(ctx: Context) -> str:
        await ctx.wait_for("go")
        return await ctx.step(step, "a")

    for opened in (forgetting, restored):
        async with opened(tmp_path, order, strict=False) as engine:
            handle = await engine.options(request_id="same").start(order, "a")
            await handle.signal("go", 1)
            assert await handle.result() == "a 1"

    assert caplog.text.count("another signal or update") == 1


@with_one_driver
@in_loop
async def test_by_default_a_doubtful_result_holds_its_run_until_an_operator_accepts_it(
    app, tmp_path
):
    workflow, code = calling(entering(app, [])), "stored-result-of-other-run"
    async with forgetting(tmp_path, workflow) as engine:
        result = await engine.run(workflow, "a", "a")

    async with restored(tmp_path, workflow, strict=None) as engine:
        held = await engine.start(workflow, "a", "a")
        info = await until(held.describe, lambda info: info.held, every_s=0.01)
        await beside(
            document, "runs", "retry", "a", "--accept", code, "--dir", tmp_path / "restored"
        )

        assert (info.held, await held.result()) == (f"diagnostic:{code}", result)
    assert app.entries() == ["a"]
