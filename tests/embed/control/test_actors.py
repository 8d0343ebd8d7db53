"""Each operator's action is recorded with who took it and why (CT-14)."""

from __future__ import annotations

import asyncio
import os

import pytest

import fusee
from fusee import Context, Engine, acting_as, workflow
from fusee.client.actor import ACTOR, process_user
from fusee.testing import Simulator
from tests.support.aio import in_loop, until

actors_of_steps = []


async def look() -> None:
    actors_of_steps.append(ACTOR.get())


def look_in_thread() -> None:
    actors_of_steps.append(ACTOR.get())


@workflow(hold_on=(KeyError,))
async def obeys(ctx: Context) -> str:
    await ctx.step(look)
    word = await ctx.wait_for("go")
    await asyncio.gather(ctx.step(look), ctx.step(look_in_thread))
    if word in ("fail", "hold"):
        raise (ValueError if word == "fail" else KeyError)(word)
    return word


async def events(run):
    found = (await run.describe()).control_events
    return [(f"{one.action} {one.name}".strip(), one.by, one.reason) for one in found]


@in_loop
async def test_the_actions_keep_their_actors_across_a_restart(tmp_path):
    async with Engine.open(tmp_path, workflows=[obeys]) as engine:
        run = await engine.start(obeys, "a")
        await run.pause("look")
        await run.signal("other", "from the application")
        with acting_as("Zoë <b>", reason="INC-1"):
            await run.signal("other", "from an operator")
            await run.cancel("duplicate")
            reset = await run.reset(to=1, reapply="none", repeat_effects=True)
        await reset.resume()
        await reset.terminate("enough")

    async with Engine.open(tmp_path, workflows=[obeys]) as engine:
        first, second = (engine.get(obeys, "a") for _ in range(2))
        first.ordinal, me = 1, process_user()

        assert await events(first) == [
            ("pause", me, "look"),
            ("signal other", "Zoë <b>", "INC-1"),
            ("cancel", "Zoë <b>", "duplicate"),
        ]
        assert await events(second) == [
            ("reset", "Zoë <b>", "INC-1"),
            ("pause", me, "look"),
            ("resume", me, ""),
            ("terminate", me, "enough"),
        ]


@pytest.mark.parametrize(("word", "ordinal"), [("fail", 2), ("hold", 1)])
def test_a_retry_has_its_actor_in_a_simulation_on_any_machine(word, ordinal):
    async def scenario(sim):
        run = await sim.engine.start(obeys, "a")
        await run.signal("go", word)
        await sim.advance("1m")

        retried = await run.retry("fixed")
        await sim.crash()

        assert retried.ordinal == ordinal
        assert await events(retried) == [("retry", "simulation", "fixed")]

    Simulator([obeys], seed=1).run(scenario)


def test_a_blocking_call_has_the_actor_of_its_thread_and_steps_have_none():
    actors_of_steps.clear()
    with Engine.open(":memory:", workflows=[obeys]) as engine, acting_as("anna"):
        run = engine.sync.start(obeys, "a")
        run.signal("go", "fail")
        with pytest.raises(fusee.WorkflowFailed):
            run.result()

        engine.sync.bulk([run]).retry("fixed")

        found = engine.sync.get(obeys, "a").describe().control_events
        assert [(one.action, one.by, one.reason) for one in found] == [
            ("signal", "anna", ""),
            ("retry", "anna", "fixed"),
        ]
    assert set(actors_of_steps) == {None}


@pytest.mark.parametrize("given", [("",), (" ",), ("a" * 257,), ("anna", "x" * 1001)])
def test_a_bad_name_or_reason_is_refused(given):
    with pytest.raises(ValueError, match="actor|reason"), acting_as(*given):
        pass


@in_loop
async def test_the_reason_for_retrying_a_held_run_is_encrypted(tmp_path):
    settings = {"workflows": [obeys], "key": os.urandom(32)}
    async with Engine.open(tmp_path, **settings) as engine:
        run = await engine.start(obeys, "a")
        await run.signal("go", "hold")
        await until(run.describe, lambda info: info.held, every_s=0.01)
        await run.retry("a secret reason")

    async with Engine.open(tmp_path, **settings) as engine:
        assert await events(engine.get(obeys, "a")) == [
            ("retry", process_user(), "a secret reason")
        ]
    files = [path for path in tmp_path.rglob("*") if path.is_file()]
    assert not any(b"a secret reason" in path.read_bytes() for path in files)


@pytest.mark.parametrize(
    ("actor", "line"),
    [
        (("anna",), "audit: 'anna' has deleted run 'a/1'"),
        ((process_user(), "old"), f"audit: {process_user()!r} has deleted run 'a/1', with the"),
        ((process_user(),), None),
    ],
    ids=["name", "reason", "routine"],
)
@in_loop
async def test_an_operators_deletion_is_logged_at_the_default_level(caplog, actor, line):
    async with Engine.open(":memory:", workflows=[obeys]) as engine:
        await (await engine.start(obeys, "a")).terminate()
        with acting_as(*actor):
            await engine.delete("a")

    assert line in caplog.text if line else "audit" not in caplog.text
