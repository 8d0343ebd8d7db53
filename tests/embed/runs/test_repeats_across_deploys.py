"""A call may be repeated after a deploy has added an optional field to its input."""

import pytest

import fusee
from tests.support.aio import in_loop


@fusee.workflow
async def order(ctx, value, notify=True):
    ctx.on_update("change")(lambda value: "changed")
    await ctx.wait_for("end")


async def send_all(engine, value):
    run = await engine.options(request_id="click").start(order, "order", value)
    dropped = await run.signal("note", value, signal_id="click")
    return (
        run.input_differs,
        dropped is not None,
        await run.update("change", value, update_id="click"),
    )


@pytest.mark.parametrize("is_rollback", [False, True])
@pytest.mark.parametrize("default", [None, "", 0, False, [], {"city": None}])
@in_loop
async def test_an_empty_field_is_reported_but_not_refused(default, is_rollback):
    values = [
        {"lines": [{"item": "tea"}]},
        {"note": default, "lines": [{"item": "tea", "n": default}]},
    ]

    async with fusee.Engine.open(":memory:", workflows=[order], strict=True) as engine:
        first, second = reversed(values) if is_rollback else values
        assert await send_all(engine, first) == (False, False, "changed")
        assert await send_all(engine, second) == (True, True, "changed")
        assert await send_all(engine, first) == (False, False, "changed")


@in_loop
async def test_a_host_does_not_refuse_another_order_of_a_set_or_a_map(monkeypatch):
    monkeypatch.setattr("fusee.base.language._is_host", True)

    async with fusee.Engine.open(":memory:", workflows=[order]) as engine:
        await send_all(engine, {"to": ["mail", "chat"], "cents": 5})

        assert await send_all(engine, {"cents": 5, "to": ["chat", "mail"]}) == (
            True,
            True,
            "changed",
        )
        with pytest.raises(ValueError, match="start-input-differs"):
            await send_all(engine, {"cents": 5, "to": ["chat", "chat"]})


other_differences = pytest.mark.parametrize(
    ("first", "second"),
    [
        ({}, {"note": "gift"}),
        ({"cents": 990}, {"cents": 0}),
        ({"cents": 0}, {"cents": False}),
        ({"Approve": {}}, {"Reject": {}}),
        ([1], [1, 0]),
    ],
)


@other_differences
@in_loop
async def test_any_other_difference_is_reported(first, second):
    async with fusee.Engine.open(":memory:", workflows=[order], strict=False) as engine:
        await send_all(engine, first)

        assert await send_all(engine, second) == (True, True, "changed")


@other_differences
@in_loop
async def test_strict_refuses_any_other_difference(first, second):
    async with fusee.Engine.open(":memory:", workflows=[order], strict=True) as engine:
        await send_all(engine, first)
        run = engine.get(order, "order")

        with pytest.raises(ValueError, match="start-input-differs"):
            await send_all(engine, second)
        with pytest.raises(ValueError, match="signal-id-reused"):
            await run.signal("note", second, signal_id="click")
        with pytest.raises(ValueError, match="update-id-reused"):
            await run.update("change", second, update_id="click")


@in_loop
async def test_a_further_key_of_a_map_is_another_input(caplog):
    async with fusee.Engine.open(":memory:", workflows=[order]) as engine:
        await send_all(engine, {"tea": 1})

        assert await send_all(engine, {"tea": 1, "jam": 0}) == (True, True, "changed")
    assert "[update-id-reused]" in caplog.text


@in_loop
async def test_a_further_argument_is_another_input():
    async with fusee.Engine.open(":memory:", workflows=[order], strict=False) as engine:
        once = engine.options(request_id="click")
        await once.start(order, "order", 1)

        assert (await once.start(order, "order", 1, notify=False)).input_differs


@in_loop
async def test_strict_refuses_a_further_argument():
    async with fusee.Engine.open(":memory:", workflows=[order], strict=True) as engine:
        once = engine.options(request_id="click")
        await once.start(order, "order", 1)

        with pytest.raises(ValueError, match="start-input-differs"):
            await once.start(order, "order", 1, notify=False)


@in_loop
async def test_after_a_deploy_any_further_field_or_argument_may_be_a_default(tmp_path):
    async with fusee.Engine.open(tmp_path, workflows=[order], build="old") as engine:
        await send_all(engine, {"item": "tea"})

    @fusee.workflow(name="order")
    async def wider(ctx, value, notify=True, is_rush=True):
        await order.fn(ctx, value)

    async with fusee.Engine.open(tmp_path, workflows=[wider], build="wider") as engine:
        once = engine.options(request_id="click")
        assert (await once.start(wider, "order", {"item": "tea"})).input_differs

    async with fusee.Engine.open(tmp_path, workflows=[order], build="new") as engine:
        assert await send_all(engine, {"item": "tea", "is_gift": True}) == (True, True, "changed")
        with pytest.raises(ValueError, match="start-input-differs"):
            await send_all(engine, {"item": "jam", "is_gift": True})
