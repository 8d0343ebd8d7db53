"""An exception that refuses assignment is an exception like any other (UC-2)."""

from __future__ import annotations

from dataclasses import dataclass

import fusee
from fusee import Context, Retry
from fusee.testing import Faults, Simulator
from fusee.values.failure.encode import decode_failure, encode_failure


@dataclass(frozen=True)
class Frozen(Exception):
    code: int


def outcome(flow: fusee.Workflow[[], int]) -> int:
    async def scenario(sim: Simulator) -> int:
        return await (await sim.engine.start(flow, "a")).result()

    return Simulator([flow], seed=1, faults=Faults(evict=1.0)).run(scenario)


def test_a_run_leaves_memory_while_it_handles_a_frozen_error() -> None:
    @fusee.workflow
    async def handles(ctx: Context) -> int:
        try:
            raise Frozen(1)
        except Frozen as error:
            await ctx.sleep("1d")
            return error.code

    assert outcome(handles) == 1


async def refused() -> None:
    raise Frozen(2)


def undecided(error: BaseException) -> bool:
    raise Frozen(3)


def test_a_frozen_error_of_a_retry_condition_fails_only_its_step() -> None:
    @fusee.workflow
    async def asks(ctx: Context) -> int:
        try:
            await ctx.options(retry=Retry(2, when=undecided)).step(refused)
        except Exception:
            return 1
        return 0

    assert outcome(asks) == 1


def test_the_frozen_error_of_a_step_is_caught_by_its_class() -> None:
    @fusee.workflow
    async def catches(ctx: Context) -> int:
        try:
            await ctx.step(refused)
        except Frozen as error:
            await ctx.sleep("1d")
            return error.code
        return 0

    assert outcome(catches) == 2


@dataclass(frozen=True)
class Told(Exception):
    message: str


def test_a_lost_class_is_caught_by_its_frozen_base() -> None:
    class Local(Told): ...

    assert isinstance(decode_failure(encode_failure(Local("no"))), Told)


def refused_in_a_thread() -> None:
    raise Frozen(4)


@fusee.workflow
async def catches_from_a_thread(ctx: Context) -> int:
    try:
        await ctx.step(refused_in_a_thread)
    except Frozen as error:
        return error.code
    return 0


def test_a_cold_process_hands_on_the_frozen_error_of_a_thread() -> None:
    async def scenario(sim: Simulator) -> int:
        return await (await sim.engine.start(catches_from_a_thread, "a")).result()

    sim = Simulator([catches_from_a_thread], seed=1, faults=Faults(cold_process=True))
    assert sim.run(scenario) == 4
