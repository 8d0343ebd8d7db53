"""A start function that returns `Answer(value)` completes its operation at once."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import pytest

import fusee
from fusee import Answer, Completion, Context, Engine, Retry, current_step, workflow
from fusee.testing import Faults, Simulator
from tests.support.aio import in_loop
from tests.support.fakes.step_workers import ScriptedWorker
from tests.support.memory_worlds import opened, records_in


@dataclass
class Decision:
    is_approved: bool


async def approve(completion: Completion[Decision]) -> Answer[Decision] | None:
    return Answer(Decision(True))


def approve_in_thread(completion):
    return Answer(Decision(True))


@fusee.step(retry=Retry(attempts=2, initial="1ms"))
async def approve_at_second_attempt(completion):
    if current_step().attempt == 1:
        raise ConnectionError
    return Answer(Decision(True))


@fusee.step(process=True)
def approve_in_process(completion):
    return Answer(Decision(True))


@fusee.step(pool="gpu")
def approve_in_pool(completion: Completion[Decision]) -> Answer[Decision] | None: ...


def asking(start, value_type=Decision):
    @workflow(name="ask")
    async def ask(ctx: Context) -> str:
        return repr(await ctx.await_completion("approval", value_type, start, timeout="1d"))

    return ask


@workflow
async def expense(ctx: Context) -> bool:
    return (await ctx.await_completion("approval", Decision, approve)).is_approved


@pytest.mark.parametrize(
    "start",
    [
        approve,
        approve_in_thread,
        approve_at_second_attempt,
        pytest.param(approve_in_process, marks=pytest.mark.real),
    ],
)
@in_loop
async def test_the_answer_is_the_result(start):
    ask = asking(start)

    async with Engine.open(":memory:", workflows=[ask]) as engine:
        assert await engine.run(ask, "a") == "Decision(is_approved=True)"


@pytest.mark.parametrize("value", [None, [], "", [1]])
@in_loop
async def test_an_empty_answer_is_an_answer_after_every_crash(value):
    async def start(completion):
        return Answer(value)

    ask = asking(start, Any)
    async with opened(ask) as world:
        assert await world.finish(world.engine.run(ask, "a")) == repr(value)

    for kept in range(1, len(world.log)):
        if "a/1" in dict(records_in(world.log[:kept])):
            async with opened(ask, log=world.log[:kept]) as again:
                assert await again.finish(again.engine.get(ask, "a").result()) == repr(value)


@in_loop
async def test_any_other_result_is_ignored_and_the_operation_waits():
    async def start(completion):
        return Decision(True)

    ask = asking(start)
    async with opened(ask) as world:
        with pytest.raises(fusee.WorkflowFailed, match="TimeoutError.*not completed in time"):
            await world.finish(world.engine.run(ask, "a"))


@in_loop
async def test_an_answer_of_another_type_fails_the_operation():
    async def start(completion):
        return Answer("yes")

    ask = asking(start)
    async with opened(ask, strict=False) as world:
        with pytest.raises(
            fusee.WorkflowFailed,
            match=r"EncodeError: step .* has run, .*: the value of completion 'approval'",
        ):
            await world.finish(world.engine.run(ask, "a"))


@pytest.mark.parametrize("is_token_first", [False, True])
@in_loop
async def test_the_first_of_token_and_answer_counts(is_token_first):
    tokens = []

    async def start(completion):
        tokens.append(completion.token)
        if is_token_first:
            await engine.complete(completion.token, Decision(False))
        return Answer(Decision(True))

    ask = asking(start)
    async with Engine.open(":memory:", workflows=[ask]) as engine:
        assert await engine.run(ask, "a") == repr(Decision(not is_token_first))
        with pytest.raises(fusee.CompletionClosed, match="already completed"):
            await engine.complete(tokens[0], Decision(is_token_first))


@in_loop
async def test_a_step_worker_answers():
    ask = asking(approve_in_pool)
    async with Engine.open(":memory:", workflows=[ask]) as engine:
        run, worker = await engine.start(ask, "a"), ScriptedWorker(engine)
        token, _ = await worker.take()

        await worker.finish(token, value={"value": {"is_approved": False}})

        assert await run.result() == "Decision(is_approved=False)"


@pytest.mark.parametrize("is_stubbed", [False, True])
def test_the_simulator_answers_across_crashes(is_stubbed):
    async def scenario(sim):
        return [await sim.engine.run(expense, f"e-{n}") for n in range(3)]

    sim = Simulator([expense], seed=3, faults=Faults(crash=0.2, cold_process=True))
    if is_stubbed:
        sim.stub(approve, lambda completion: Answer(Decision(False)))

    assert sim.run(scenario) == [not is_stubbed] * 3
