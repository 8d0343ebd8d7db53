"""A replay reads the values that an earlier version of their class has written."""

import pytest
from pydantic import Field, create_model

from fusee import Context, Engine, workflow
from fusee.sdk.op import REVIEWS_MAX
from tests.support.aio import in_loop, until


def version(extra="ignore", **fields):
    cls = create_model("Order", __config__={"extra": extra}, **fields)

    async def load() -> cls:
        return cls(cents=7, fee=1)

    @workflow(name="pay")
    async def pay(ctx: Context, order: cls) -> list[int]:
        loaded = await ctx.step("load", load)
        await ctx.wait_for("go")
        return [*order.model_dump().values(), *loaded.model_dump().values()]

    return pay, cls


@pytest.mark.parametrize(
    ("changes", "result", "warnings"),
    [
        pytest.param({"extra": "forbid", "cents": (int, 0)}, [5, 7], 0, id="removed"),
        pytest.param({"cents": (int, Field(alias="sum"))}, [5, 7], 0, id="required alias"),
        pytest.param({"cents": (int, Field(0, alias="sum"))}, [0, 7], 1, id="optional alias"),
        pytest.param({"amount": (int, 0)}, [0, 0], 2, id="renamed"),
    ],
)
@in_loop
async def test_a_field_keeps_its_value_or_the_log_warns(
    tmp_path, caplog, changes, result, warnings
):
    (old, cls), (new, _) = version(cents=(int, 0), fee=(int, 0)), version(**changes)
    async with Engine.open(tmp_path, workflows=[old], strict=False) as engine:
        run = await engine.start(old, "r", cls(cents=5, fee=1))
        await until(run.describe, lambda info: any(op.name == "go" for op in info.pending))

    async with Engine.open(tmp_path, workflows=[new], strict=False) as engine:
        run = engine.get(new, "r")
        await run.signal("go")
        assert await run.result() == result

    assert caplog.text.count("the stored field 'cents' is dropped") == warnings


@in_loop
async def test_every_result_of_a_long_loop_is_corrected(tmp_path):
    def summing(field):
        cls = create_model("Price", cents=(int, field))

        async def load() -> cls:
            return cls(cents=1)

        @workflow(name="total")
        async def total(ctx: Context) -> int:
            prices = [await ctx.step("load", load) for _ in range(REVIEWS_MAX + 5)]
            await ctx.wait_for("go")
            return sum(price.cents for price in prices)

        return total

    old, new = summing(0), summing(Field(0, alias="sum"))
    async with Engine.open(tmp_path, workflows=[old]) as engine:
        run = await engine.start(old, "r")
        await until(run.describe, lambda info: any(op.name == "go" for op in info.pending))

    async with Engine.open(tmp_path, workflows=[new]) as engine:
        await engine.get(new, "r").signal("go")
        assert await engine.get(new, "r").result() == REVIEWS_MAX + 5
