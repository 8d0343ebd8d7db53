"""A message about one run that cannot be built stops neither that run nor any other (UC-3)."""

import asyncio
from contextlib import nullcontext, suppress
from dataclasses import dataclass
from itertools import count

import pytest

from fusee import (
    Context,
    DecodeError,
    EncodeError,
    Engine,
    Interceptor,
    Retry,
    Signal,
    Stream,
    UpdateFailed,
    WorkflowFinished,
    workflow,
)
from fusee.base.exits import NO_TEXT, on_error
from fusee.engine.runs.lifecycle import reload
from fusee.journal.texts import CodeAction, RunFacts, mismatch_at_cancel
from fusee.record.kinds import OpKind, Scheduled
from tests.support.aio import in_loop, until

numbers = count()


def refuse(*_):
    raise ZeroDivisionError


class Text(str):
    __slots__ = ()
    __format__ = __str__ = encode = refuse


def error_with(base=Exception, **members):
    return type(f"Odd{next(numbers)}", (base,), {"__module__": __name__, **members})


def nested_group():
    error = KeyError()
    for _ in range(2000):
        error = ExceptionGroup("nested", [error])
    return error


ERRORS = {
    "no text": error_with(__str__=refuse, __repr__=refuse, __format__=refuse),
    "odd text": error_with(__str__=lambda _: Text(), __repr__=lambda _: Text()),
    "lone surrogate": error_with(__str__=lambda _: "\udc80", __repr__=lambda _: "\udc80"),
    "no attributes": error_with(__getattr__=refuse),
    "no comparison": error_with(__eq__=refuse, __hash__=refuse),
    "no traceback": error_with(__traceback__=property(refuse)),
    "no cause": error_with(__cause__=property(refuse), __context__=property(refuse)),
    "no arguments": error_with(args=property(refuse)),
    "stop": error_with(StopIteration, __str__=refuse, __repr__=refuse),
    "encode": error_with(EncodeError, __str__=refuse, __repr__=refuse),
    "decode": error_with(DecodeError, __str__=refuse, __repr__=refuse),
    "nested": nested_group,
}


async def in_the_code(ctx, fail):
    fail()


async def in_a_step(ctx, fail):
    async def step() -> None:
        fail()

    await ctx.options(retry=Retry(12, initial=0)).step(step)


async def in_a_thread(ctx, fail):
    await ctx.step(fail)


async def in_a_callback(ctx, fail):
    asyncio.get_running_loop().call_soon(fail)
    await asyncio.sleep(0)


async def in_a_task(ctx, fail):
    asyncio.create_task(in_the_code(ctx, fail))  # noqa: RUF006 - nothing awaits it
    await asyncio.sleep(0)


async def in_a_condition(ctx, fail):
    answers = [fail, bool]
    await ctx.condition(lambda: bool(answers.pop()()))


async def in_a_signal_handler(ctx, fail):
    ctx.on_signal("go")(lambda _=None: fail())
    await ctx.wait_for("end")


async def in_an_update(ctx, fail):
    @ctx.on_update("change")
    async def change() -> None:
        fail()

    await ctx.wait_for("end")


async def as_a_message(ctx, fail):
    try:
        fail()
    except Exception as error:
        ctx.log.error(error)
        asyncio.get_running_loop().call_exception_handler({"message": error, "exception": "text"})


def class_that_calls(fail):
    @dataclass
    class Value:
        def __post_init__(self):
            fail()

    return Value


async def in_a_result(ctx, fail):
    kind = class_that_calls(fail)

    async def step() -> kind:
        return object.__new__(kind)

    await ctx.step(step)


async def in_an_item(ctx, fail):
    kind = class_that_calls(fail)
    await Stream[kind]("items").write(object.__new__(kind))


async def in_a_signal(ctx, fail):
    waits = [ctx.wait_for(Signal[class_that_calls(fail)]("go")), ctx.wait_for("end")]
    await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)


async def in_an_awaitable(ctx, fail):
    class Proxy:
        """It raises when the engine asks where its task waits."""

        def __await__(self):
            self.inner = asyncio.get_running_loop().create_future().__await__()
            return self

        def __next__(self):
            return next(self.inner)

        def __getattr__(self, name):
            return fail() if name.startswith("cr_") else getattr(self.inner, name)

    async def wait() -> None:
        await Proxy()

    asyncio.create_task(wait())  # noqa: RUF006 - the run's end cuts it off
    await ctx.wait_for("end")


PLACES = [
    *(in_the_code, in_a_step, in_a_thread, in_a_callback, in_a_task, in_a_condition),
    *(in_a_signal_handler, in_an_update, as_a_message, in_a_result, in_an_item, in_a_signal),
    in_an_awaitable,
]


@workflow
async def sound(ctx: Context) -> int:
    return 7


class Surrounds(Interceptor):
    def run(self, _):
        return nullcontext()

    step = run


SETTINGS = {
    "plain": {},
    "encrypted": {"key": bytes(range(32))},
    "intercepted": {"interceptors": [Surrounds()]},
}


@pytest.mark.parametrize("settings", SETTINGS)
@pytest.mark.parametrize("place", PLACES)
@in_loop
async def test_an_error_that_cannot_be_described_ends_or_holds_only_its_run(place, settings):
    @workflow
    async def flow(ctx: Context, name: str) -> None:
        def fail() -> None:
            raise ERRORS[name]()

        await ctx.wait_for("begin")
        await place(ctx, fail)

    async with Engine.open(
        ":memory:", workflows=[flow, sound], **SETTINGS[settings], strict=False
    ) as engine:
        for name in ERRORS:
            run = await engine.start(flow, name, name)
            await run.signal("begin")
            if place is in_an_update:
                with pytest.raises(UpdateFailed):
                    await run.update("change")
                reload(engine.runtime.core, engine.runtime.core.table.remembered(name))
            with suppress(WorkflowFinished):
                await run.signal("go", {})
                await run.signal("end")
            await until(run.describe, lambda info: info.status != "running" or info.held)

        assert {row.id async for row in engine.runs()} == set(ERRORS)
        assert await engine.run(sound, "other") == 7


@in_loop
async def test_a_run_is_parked_although_the_path_of_its_code_is_not_valid_utf8():
    async def waits(ctx: Context) -> None:
        await ctx.condition(bool)

    waits.__code__ = waits.__code__.replace(co_filename="caf\udce9.py")
    flow = workflow(waits)
    async with Engine.open(":memory:", workflows=[flow, sound]) as engine:
        await engine.start(flow, "w")
        run = engine.runtime.core.table.remembered("w")
        await until(lambda: run.program and not run.queued)

        engine.runtime.scheduler.parking.park(run)

        assert run.is_parked
        assert await engine.run(sound, "other") == 7


def test_a_mismatch_whose_message_cannot_be_built_is_still_reported():
    after_the_year_9999 = Scheduled(1, OpKind.STEP, "charge", 1 << 62, b"")
    facts, called = RunFacts("w", 1, "flow", "1"), CodeAction("cancelled", "")

    error = mismatch_at_cancel(facts, after_the_year_9999, 1, called)

    assert (str(error), error.position) == (NO_TEXT, 1)


def test_ctrl_c_passes_through_a_description():
    @on_error("")
    def describe() -> str:
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        describe()
