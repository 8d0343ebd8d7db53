"""Which of several registered versions a new run gets."""

from __future__ import annotations

import pytest

from fusee import Context, Cron, workflow
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened


def job_of(version):
    @workflow(name="job", version=version)
    async def job(ctx: Context, continues: bool) -> str:
        return ctx.continue_as_new(False) if continues else version

    return job


def parent_of(job):
    @workflow
    async def parent(ctx: Context) -> list[str]:
        return [await ctx.child(job, "kid", True), *await ctx.map(job, [False])]

    return parent


@pytest.mark.parametrize(
    ("passed", "other", "chosen"),
    [
        ("v10", "v9", "v10"),
        ("v9", "v10", "v10"),
        ("2.0", "2.0-rc1", "2.0"),
        ("0b7e4d1", "f3a91c2", "0b7e4d1"),
        ("f3a91c2", "0b7e4d1", "f3a91c2"),
    ],
)
@in_loop
async def test_children_and_schedules_get_the_passed_version_unless_one_follows_it(
    passed, other, chosen, caplog
):
    job = job_of(passed)
    parent = parent_of(job)
    async with opened(job, job_of(other), parent) as world:
        engine = world.engine
        await engine.schedules.put("s", Cron("@yearly"), job, False)
        scheduled = engine.get(job, await engine.schedules.trigger("s"))

        assert await scheduled.result() == chosen
        assert await engine.run(parent, "p") == [chosen, chosen]
        assert await engine.run(job, "direct", True) == passed
    assert "no order" not in caplog.text


@in_loop
async def test_a_schedule_whose_version_is_gone_warns_once_about_a_choice_without_order(caplog):
    old = job_of("5d41402")
    async with opened(old, strict=False) as world:
        await world.engine.schedules.put("s", Cron("@yearly"), old, False)

    async with opened(job_of("0b7e4d1"), job_of("f3a91c2"), log=world.log, strict=False) as world:
        for _ in range(2):
            run_id = await world.engine.schedules.trigger("s", overlap="allow_all")
            assert await world.engine.get("job", run_id).result() == "f3a91c2"
    assert caplog.text.count("0b7e4d1, f3a91c2 of workflow 'job' have no order") == 1


@in_loop
async def test_a_parent_replays_with_the_version_that_its_child_was_given():
    @workflow(name="job", version="v9")
    async def slow(ctx: Context, continues: bool) -> str:
        await ctx.sleep("1h")
        return "v9"

    async with opened(slow, parent := parent_of(slow)) as world:
        await world.engine.start(parent, "p")
        await world.settle()

    new = job_of("v10")
    async with opened(slow, new, parent := parent_of(new), log=world.log) as world:
        assert await world.finish(world.engine.get(parent, "p").result()) == ["v9", "v10"]
