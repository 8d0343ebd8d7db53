"""The arguments that a step function receives, and the result that the workflow receives."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field
from typing import Any

import pytest

import fusee
from fusee import Context, EncodeError, PayloadTooLarge, workflow
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened


@dataclass
class Basket:
    items: list[str] = field(default_factory=list)


seen: list[Any] = []


async def take(basket: Basket, plain: Any) -> Basket:
    seen.append((list(basket.items), list(plain)))
    basket.items.append("added by the step")
    return basket


@workflow
async def mutates(ctx: Context) -> list[Any]:
    basket, plain = Basket(["tea"]), ["x"]
    op = ctx.step(take, basket, plain)
    basket.items.append("after the call")
    plain.append("after the call")
    returned = await op
    returned.items.append("by the code")
    return [basket.items, returned.items, type(returned).__name__]


@in_loop
async def test_what_happens_to_arguments_after_the_call_is_not_seen_by_the_function() -> None:
    seen.clear()
    async with opened(mutates) as world:
        result = await world.engine.run(mutates, "w")
        journal = await world.engine.get(mutates, "w").journal()

    assert seen == [(["tea"], ["x"])]
    assert result == [
        ["tea", "after the call"], ["tea", "added by the step", "by the code"], "Basket",
    ]  # fmt: skip
    assert "after the call" not in journal[0].input
    assert journal[0].outcome == '{"items":["tea","added by the step"]}'


async def takes_out(basket: Basket, plain: list[str]) -> int:
    seen.append((list(basket.items), list(plain)))
    basket.items.pop()
    plain.clear()
    if fusee.current_step().attempt < 3:
        raise ConnectionError
    return len(basket.items)


def takes_out_in_a_thread(basket: Basket, plain: list[str]) -> int:
    return asyncio.run(takes_out(basket, plain))


@workflow
async def insists(ctx: Context, in_a_thread: bool) -> int:
    stubborn = ctx.options(retry=fusee.Retry(3, initial=0))
    step: Any = takes_out_in_a_thread if in_a_thread else takes_out
    left: int = await stubborn.step(step, Basket(["tea", "cup"]), ["x"])
    return left


@pytest.mark.parametrize("in_a_thread", [False, True])
def test_no_attempt_sees_what_an_earlier_one_did_to_its_arguments(in_a_thread: bool) -> None:
    @in_loop
    async def scenario() -> None:
        seen.clear()
        async with opened(insists) as world:
            assert await world.finish(world.engine.run(insists, "w", in_a_thread)) == 1

        assert seen == [(["tea", "cup"], ["x"])] * 3

    scenario()


calls: list[str] = []


async def returns(value: str) -> Any:
    calls.append(value)
    match value:
        case "generator":
            return (i for i in range(3))
        case "complex":
            return 1j
        case "large":
            return "x" * (4 * 1024 * 1024 + 1)
        case _:
            return lambda: None


@dataclass
class TooMuch:
    """Takes more memory to write than there is."""

    text: str

    def __getattribute__(self, name: str) -> Any:
        if name == "text":
            raise MemoryError
        return super().__getattribute__(name)


async def returns_too_much() -> TooMuch:
    await asyncio.sleep(0)
    return TooMuch("")


@workflow
async def asks_for_too_much(ctx: Context) -> str:
    try:
        await ctx.step(returns_too_much)
    except MemoryError as error:
        return " ".join(error.__notes__)
    return "no error"


@in_loop
async def test_a_result_that_memory_has_no_room_for_fails_the_step() -> None:
    async with opened(asks_for_too_much, strict=False) as world:
        assert "its effects happened" in await world.engine.run(asks_for_too_much, "w")


@workflow
async def bad_results(ctx: Context, value: str) -> str:
    retrying = ctx.options(retry=fusee.Retry(5, initial=0))
    try:
        await retrying.step(returns, value)
    except (EncodeError, PayloadTooLarge) as error:
        await ctx.sleep("1s")
        return f"{type(error).__name__}: {error} / {' '.join(error.__notes__)}"
    return "no error"


@pytest.mark.parametrize("value", ["generator", "complex", "large", "function"])
def test_a_result_that_cannot_be_recorded_does_not_run_the_function_again(value: str) -> None:
    @in_loop
    async def scenario() -> None:
        calls.clear()
        async with opened(bad_results, strict=False) as world:
            live = await world.finish(world.engine.run(bad_results, "w", value))
        async with opened(bad_results, log=world.log[:-1], strict=False) as again:
            replayed = await again.finish(again.engine.get(bad_results, "w").result())
        assert calls == [value]
        assert "its effects happened" in live
        assert "result of step 'returns'" in live
        assert replayed == live

    scenario()
