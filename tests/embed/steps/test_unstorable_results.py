"""A step whose result cannot be stored says that it has run, and holds its run (ST-14)."""

import threading

import pytest

import fusee
from fusee import Context, Engine, Retry, current_step, workflow
from fusee.base.limits import PAYLOAD_BYTES_MAX
from tests.embed.replay.test_diagnostics import codes_in
from tests.embed.replay.test_holds import in_each_mode, waiting_run
from tests.server.scripted import with_manual_time
from tests.support.aio import in_loop, until
from tests.support.fakes.step_workers import ScriptedWorker

OPENING = "step 'charge' has run, but its result cannot be stored: "
HELD = "diagnostic:unstorable-result"


@fusee.step(name="charge")
async def too_large() -> str:
    return "x" * PAYLOAD_BYTES_MAX


@fusee.step(name="charge")
def opaque():
    return threading.Lock()


@fusee.step(name="charge", process=True)
def not_picklable():
    return threading.Lock()


@fusee.step(name="charge")
async def failing() -> None:
    raise fusee.EncodeError("the function's own error")


remote = fusee.remote_step[None, int]("charge", pool="gpu")


@workflow
async def pay(ctx: Context, step: str) -> str:
    arguments = [None] * (step == "remote")
    try:
        await ctx.options(retry=Retry(3, initial=0)).step(globals()[step], *arguments)
    except Exception as error:
        return str(error)
    return "charged"


@pytest.mark.parametrize(
    "step", ["too_large", "opaque", pytest.param("not_picklable", marks=pytest.mark.real)]
)
@in_loop
async def test_the_error_says_first_that_the_function_has_run(caplog, step):
    async with Engine.open(":memory:", workflows=[pay], blocked_after=None, strict=False) as engine:
        assert (await engine.run(pay, "a", step)).startswith(OPENING)
    assert codes_in(caplog).count("unstorable-result") == 1


@in_loop
async def test_strict_lets_a_function_fail_with_an_encode_error_of_its_own():
    async with Engine.open(":memory:", workflows=[pay]) as engine:
        assert await engine.run(pay, "a", "failing") == "the function's own error"


@in_each_mode
@in_loop
async def test_strict_holds_the_run_and_the_fixed_step_runs_with_the_same_key(tmp_path, mode, keys):
    calls, receipt = [], {"card-4242": object()}

    async def charge() -> dict:
        calls.append(current_step().key)
        return receipt

    async def pays(scene, ctx):
        try:
            await ctx.step("charge", charge)
        except Exception:
            calls.append("caught")

    async with waiting_run(tmp_path, mode, keys) as scene:
        scene.fault = pays
        await scene.run.signal("end")
        await scene.run.signal("go")
        held = await scene.held()

        receipt.clear()
        await scene.restart()

        assert await scene.run.result() is None
    assert (held.reason, calls) == (HELD, ["w/1/3"] * 2)
    assert held.text.startswith(OPENING)
    assert ("card-4242" in held.text) == (not keys)


@pytest.mark.parametrize(
    "outcome", [{"value": "no number"}, {"failure": {"message": OPENING + "a cycle"}}]
)
@with_manual_time
async def test_strict_holds_the_run_of_a_remote_step_until_a_retry(outcome):
    async with Engine.open(":memory:", workflows=[pay]) as engine:
        run, worker = await engine.start(pay, "a", "remote"), ScriptedWorker(engine)
        token, first = await worker.take()
        await worker.finish(token, **outcome)
        assert (await until(run.describe, lambda info: info.held)).held == HELD

        await run.retry()
        token, second = await worker.take()
        await worker.finish(token, value=1)

        assert (await run.result(), second) == ("charged", first)
