"""A failed assertion anywhere in a simulated test fails the test and names its seed."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from fusee import Context, workflow
from fusee.testing import Simulator, across_seeds


def test_a_failure_by_pytest_has_the_seed_the_events_and_the_command() -> None:
    async def scenario(sim: Simulator) -> None:
        with pytest.raises(KeyError):
            await sim.crash()

    @across_seeds(2)
    def test_it(seed: int) -> None:
        Simulator([], seed=seed).run(scenario)

    with pytest.raises(pytest.fail.Exception, match="DID NOT RAISE") as failure:
        test_it()

    events, command = failure.value.__notes__
    assert "simulated with seed=" in events
    assert "boot" in events
    assert "--fusee-seed" in command


async def pay(amount: int) -> None: ...


def pay_in_thread(amount: int) -> None: ...


@workflow
async def swallows(ctx: Context) -> str:
    try:
        await ctx.options(timeout="1m").step(pay, 1)
        await ctx.step(pay_in_thread, 1)
    except Exception as error:
        return type(error).__name__
    return "paid"


async def swallowed(sim: Simulator) -> str:
    return await sim.engine.run(swallows, "s-1")


def asserts(amount: int) -> None:
    assert amount == 2


def fails(amount: int) -> None:
    pytest.fail("never")


async def asserts_later(amount: int) -> None:
    await asyncio.sleep(1)
    asserts(amount)


async def asserts_in_a_group(amount: int) -> None:
    async with asyncio.TaskGroup() as group:
        group.create_task(asserts_later(amount))


@pytest.mark.parametrize(
    ("step", "stub", "raised"),
    [
        (pay, asserts, AssertionError),
        (pay, asserts_later, AssertionError),
        (pay, asserts_in_a_group, ExceptionGroup),
        (pay, fails, pytest.fail.Exception),
        (pay, lambda: None, TypeError),
        (pay_in_thread, asserts, AssertionError),
        (pay_in_thread, fails, pytest.fail.Exception),
        (pay_in_thread, lambda: None, TypeError),
    ],
)
def test_no_workflow_swallows_the_verdict_of_a_stub(
    step: Any, stub: Any, raised: type[BaseException]
) -> None:
    sim = Simulator([swallows])
    sim.stub(step, stub)

    with pytest.raises(raised) as failure:
        sim.run(swallowed)

    assert "raised by the stub of 'pay" in failure.value.__notes__[0]
    assert "seed=0" in failure.value.__notes__[-1]
    if stub in (asserts, fails):
        assert stub.__name__ in [entry.name for entry in failure.traceback]


def refuses(amount: int) -> None:
    raise TypeError("on purpose")


async def hangs(amount: int) -> None:
    await asyncio.sleep(3600)


@pytest.mark.parametrize(("stub", "caught"), [(refuses, "TypeError"), (hangs, "Timeout")])
def test_a_stub_that_raises_or_takes_too_long_fails_only_its_step(stub: Any, caught: str) -> None:
    sim = Simulator([swallows])
    sim.stub(pay, stub)

    assert caught in sim.run(swallowed)


@pytest.mark.parametrize("is_stuck", [False, True])
def test_the_error_of_a_task_that_nobody_awaits_fails_the_test(is_stuck: bool) -> None:
    kept: list[asyncio.Task[None]] = []

    async def scenario(sim: Simulator) -> None:
        kept.append(asyncio.create_task(asserts_later(1)))
        for _ in range(200):  # So many that the loop forgets those that are done.
            await asyncio.create_task(sim.advance(1))
        if is_stuck:
            await asyncio.Event().wait()

    with pytest.raises(AssertionError, match="assert 1 == 2") as failure:
        Simulator([]).run(scenario)

    assert "seed=0" in failure.value.__notes__[-1]


def test_the_error_of_a_task_that_is_awaited_late_is_the_scenarios_to_catch() -> None:
    async def scenario(sim: Simulator) -> None:
        task = asyncio.create_task(asserts_later(1))
        await sim.advance("1m")
        with pytest.raises(AssertionError):
            await task

    Simulator([]).run(scenario)


@pytest.mark.parametrize("is_kept", [False, True])
@pytest.mark.parametrize("wrap", [asyncio.gather, asyncio.shield])
def test_an_error_handed_on_to_what_nobody_awaits_fails_the_test(wrap: Any, is_kept: bool) -> None:
    kept: list[asyncio.Future[Any]] = []

    async def scenario(sim: Simulator) -> None:
        kept.append(wrap(asserts_later(1)))
        if not is_kept:
            kept.clear()
        await sim.advance("1m")

    with pytest.raises(AssertionError, match="^assert 1 == 2"):
        Simulator([]).run(scenario)


def test_what_a_gather_raises_returns_or_gives_up_is_the_scenarios_own() -> None:
    async def scenario(sim: Simulator) -> None:
        with pytest.raises(AssertionError):
            await asyncio.gather(asserts_later(1), asserts_later(1))
        await asyncio.gather(asserts_later(1), return_exceptions=True)
        asyncio.gather(hangs(1)).cancel()
        await sim.advance("1m")

    Simulator([]).run(scenario)
