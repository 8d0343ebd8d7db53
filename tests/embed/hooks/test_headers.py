"""The headers of a start reach the run, its steps and its children, whatever happens to the run."""

from __future__ import annotations

import asyncio
from enum import StrEnum

import pytest

import fusee
from fusee import Context, Engine, workflow
from fusee.api.run_options import RunOptions
from fusee.record.kinds import Started
from tests.embed.hooks import tenants
from tests.embed.hooks.tenants import INTERCEPTORS, WORKFLOWS, family, go, leaf, setting, tenant
from tests.encryption.canaries import KEY
from tests.support.aio import in_loop, until
from tests.support.memory_worlds import opened

QUEUE = fusee.Queue("one", concurrency=1)


def open_engine(*more, path=":memory:", **settings):
    workflows = [*WORKFLOWS, *more]
    return Engine.open(
        path, workflows=workflows, queues=[QUEUE], interceptors=INTERCEPTORS, **settings
    )


def of(engine, name, **options):
    return engine.options(headers={"tenant": name}, **options)


async def finish(run, word="end"):
    await run.signal(go, word)
    return await run.result()


async def until_waiting(run):
    await until(run.journal, lambda journal: len(journal) >= 2, every_s=0.001)


@workflow
async def echo(ctx: Context) -> dict[str, str]:
    return dict(ctx.headers)


@in_loop
async def test_each_run_keeps_its_own_tenant_in_all_steps_and_descendants():
    async with open_engine() as engine:
        runs = [await engine.start(family, "plain")]
        for name in ("acme", "böll"):
            with setting(tenant, name):
                runs.append(await engine.start(family, name))

        assert await asyncio.gather(*map(finish, runs)) == ["none", "acme", "böll"]


@pytest.mark.parametrize("key", [None, KEY], ids=["plain", "encrypted"])
@in_loop
async def test_headers_survive_a_restart_and_continue_as_new(tmp_path, key):
    async with open_engine(path=tmp_path, key=key) as engine:
        await until_waiting(await of(engine, "acme").start(family, "f"))

    async with open_engine(path=tmp_path, key=key) as engine:
        await engine.get(family, "f").signal(go, "continue")
        assert await finish(engine.get(family, "f")) == "acme"


@in_loop
async def test_a_retry_a_reset_and_a_fork_keep_the_headers_and_not_those_of_their_caller():
    async with open_engine() as engine:
        run = await of(engine, "acme").start(family, "f")
        with pytest.raises(fusee.WorkflowFailed):
            await finish(run, "fail")

        with setting(tenant, "operator"):
            with pytest.raises(fusee.WorkflowFailed):
                await (retried := await run.retry()).result()
            fork = await retried.reset(to=2, new_id="fork", reapply="none")
            reset = await retried.reset(to=1, reapply="none", repeat_effects=True)

        assert [await finish(fork), await finish(reset)] == ["acme", "acme"]


@in_loop
async def test_starts_with_a_queue_a_delay_or_a_message_have_headers():
    @workflow
    async def served(ctx: Context) -> None:
        @ctx.on_update("ask")
        def ask() -> str:
            return tenants.run_tenant.get()

        await ctx.wait_for(go)

    async with open_engine(served) as engine:
        with setting(tenant, "acme"):
            signalled = await engine.signal_with_start(family, "s", go, "end")
            _, answer = await engine.update_with_start(served, "u", "ask", None)
            queued = await engine.options(queue=QUEUE).run(leaf, "q")
            delayed = await engine.options(delay=0.001).run(leaf, "d")

        assert [await signalled.result(), answer, queued, delayed] == ["acme"] * 4


@pytest.mark.parametrize(("first", "second"), [("a", "b"), ("a", None), (None, "b")])
@in_loop
async def test_a_debounced_run_has_the_headers_of_the_start_whose_input_it_has(first, second):
    async with open_engine() as engine:

        async def start(name):
            view = engine if name is None else of(engine, name)
            return await view.options(debounce=0.001, queue=QUEUE).start(family, "f")

        await engine.queues.pause(QUEUE)
        await start(first)
        run = await start(second)
        await engine.queues.resume(QUEUE)
        await until_waiting(run)
        fork = await run.reset(to=2, new_id="fork")
        await start(second)
        following = await start(first)

        assert [await finish(run), await finish(fork)] == [second or "none"] * 2
        assert await finish(following) == (first or "none")


@in_loop
async def test_a_reset_of_a_debounced_run_has_the_newest_headers():
    async with open_engine() as engine:
        await engine.queues.pause(QUEUE)
        for name in ("old", "new"):
            run = await of(engine, name, debounce=0.001, queue=QUEUE).start(leaf, "f")
        await engine.queues.resume(QUEUE)
        await run.result()

        assert await (await run.reset(to=1, repeat_effects=True)).result() == "new"


@in_loop
async def test_a_start_that_finds_a_run_leaves_its_headers_alone():
    async with open_engine() as engine:
        await of(engine, "first").start(family, "f")

        run = await of(engine, "second", on_conflict="use_existing").start(family, "f")

        assert await finish(run) == "first"


@in_loop
async def test_the_runs_of_a_schedule_are_intercepted_and_have_no_headers():
    async with open_engine() as engine:
        with setting(tenant, "acme"):
            await engine.schedules.put("daily", fusee.Every("1d"), leaf)
            run_id = await engine.schedules.trigger("daily")

        assert await engine.get(leaf, run_id).result() == "none"


@in_loop
async def test_an_interceptor_adds_to_the_option_and_changes_no_view():
    class Region(StrEnum):
        EU = "eu"

    async with open_engine(echo) as engine:
        view = engine.options(headers={"region": Region.EU}).options(memo={"a": 1})
        with setting(tenant, "acme"):
            assert await view.run(echo, "a") == {"region": "eu", "tenant": "acme"}

        assert await view.run(echo, "b") == {"region": "eu"}


def test_a_synchronous_caller_passes_its_context_to_the_interceptor():
    with open_engine(echo) as engine, setting(tenant, "acme"):
        view = engine.sync.options(headers={"request": "7"})

        assert view.run(echo, "a") == {"request": "7", "tenant": "acme"}


@pytest.mark.parametrize(
    ("value", "error", "text"),
    [
        (7, TypeError, "the header 'tenant' must be a string, not a int"),
        ("x" * 9_000, fusee.PayloadTooLarge, "the limit is 8,192"),
        ("\ud800", fusee.EncodeError, "not valid Unicode"),
    ],
    ids=["number", "large", "surrogate"],
)
@in_loop
async def test_bad_headers_are_refused_before_anything_is_started(value, error, text):
    async with open_engine() as engine:
        with pytest.raises(error, match=text):
            of(engine, value)
        with pytest.raises(error, match=text), setting(tenant, value):
            await engine.start(leaf, "a")

        assert await engine.count() == 0


@in_loop
async def test_the_engine_checks_headers_that_another_process_has_encoded():
    request = fusee.api.requests.StartRequest(
        "a", "leaf", "1", b"", bytes(16), "fail", "allow", {}, 0, options=RunOptions(headers=b"[]")
    )
    async with open_engine() as engine:
        with pytest.raises(ValueError, match="a JSON object of strings"):
            await engine.runtime.client.call(request)


@in_loop
async def test_a_run_without_headers_stores_no_field_for_them():
    async with opened(echo) as world:
        await world.engine.options(headers={}).run(echo, "a")

    assert [record.workflow for record in world.records(Started)][-1] == "echo"
    assert "headers" not in Started.__struct_fields__


def refuses_change(headers) -> bool:
    try:
        headers["tenant"] = "globex"
    except TypeError:
        return headers == {"tenant": "acme"}
    return False


def step_cannot_change() -> bool:
    return refuses_change(fusee.current_step().headers)


@workflow
async def changing(ctx: Context) -> list[bool]:
    return [refuses_change(ctx.headers), await ctx.step(step_cannot_change)]


@in_loop
async def test_a_change_of_headers_that_no_step_or_child_would_see_is_refused():
    refused = []

    class Changing(fusee.Interceptor):
        def run(self, run):
            refused.append(refuses_change(run.headers))

    async with Engine.open(":memory:", workflows=[changing], interceptors=[Changing()]) as engine:
        assert await of(engine, "acme").run(changing, "a") == [True, True]

    assert set(refused) == {True}  # Each replay calls the method again.
