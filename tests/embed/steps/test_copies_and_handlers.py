"""Steps get copies, and handlers catch the errors that they caught in each release."""

import pydantic
import pytest

import fusee
from fusee import Context, workflow
from fusee.testing import Simulator


class Stock(pydantic.BaseModel, frozen=True):
    count: int


async def look() -> Stock:
    return Stock(count=5)


async def take_one(stock: Stock) -> int:
    object.__setattr__(stock, "count", stock.count - 1)
    return stock.count


@workflow
async def sell(ctx: Context) -> tuple[int, int]:
    stock = await ctx.step(look)
    left = await ctx.step(take_one, stock)
    return stock.count, left


def test_a_step_that_forces_a_change_of_a_frozen_model_changes_only_its_copy():
    async def scenario(sim):
        assert await sim.engine.run(sell, "a") == (5, 4)

    Simulator([sell], seed=1).run(scenario)


class CarrierSilent(RuntimeError, TimeoutError):
    pass


HANDLERS = {"0.3.0": fusee.StepFailed, "0.4.0": CarrierSilent, "a base": TimeoutError}


async def ship() -> None:
    raise CarrierSilent("no reply")


@workflow
async def deliver(ctx: Context, handler: str) -> str:
    try:
        await ctx.step(ship)
    except HANDLERS[handler] as error:
        await ctx.sleep("1h")
        return f"refunded after {error}"
    return "shipped"


@pytest.mark.parametrize("handler", HANDLERS)
def test_an_error_with_two_built_in_bases_reaches_the_handler_of_each_release(handler):
    async def scenario(sim):
        run = await sim.engine.start(deliver, "a", handler)
        await sim.advance("1m")
        await sim.restart()
        assert await sim.engine.get(deliver, run.id).result() == "refunded after no reply"

    Simulator([deliver], seed=1).run(scenario)
