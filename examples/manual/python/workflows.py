from collections.abc import Generator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass

import fusee
from examples.manual.python.services import charge, ship


# begin workflows/define
@dataclass
class Order:
    item: str
    cents: int


@fusee.workflow
async def checkout(ctx: fusee.Context, order: Order) -> str:
    await ctx.step(charge, order.cents)
    return await ctx.step(ship, order.item)


# end workflows/define


async def start(directory: str) -> None:
    # begin workflows/start
    async with fusee.Engine.open(directory, workflows=[checkout]) as engine:
        run = await engine.start(checkout, "order-1", Order("tea", 990))
        print(await run.result())
    # end workflows/start


# begin workflows/once
async def place_order(engine: fusee.Engine, order_id: str, order: Order) -> None:
    await engine.options(request_id=order_id).start(checkout, order_id, order)


# end workflows/once


# begin workflows/result
async def outcome(engine: fusee.Engine, order_id: str) -> str:
    try:
        return await engine.get(checkout, order_id).result(timeout="2s")
    except fusee.WorkflowFailed, fusee.WorkflowTimedOut:
        return "failed"
    except fusee.WorkflowCancelled, fusee.WorkflowTerminated:
        return "stopped"
    except TimeoutError:
        return "in progress"
    except fusee.RunNotFound:
        return "unknown"


# end workflows/result


# begin workflows/find
customer = fusee.SearchKey[str]("Customer")


async def order_for(engine: fusee.Engine, name: str, order_id: str, order: Order) -> None:
    await engine.options(search=[customer.set(name)]).start(checkout, order_id, order)


async def orders_of(engine: fusee.Engine, name: str) -> list[str]:
    rows = engine.runs("workflow = 'checkout'", match=[customer.set(name)])
    return [row.id async for row in rows]


# end workflows/find


# begin workflows/continue
@fusee.workflow
async def subscription(ctx: fusee.Context, cents: int) -> int:
    for _ in range(12):
        await ctx.step(charge, cents)
        await ctx.sleep("30d")
    return ctx.continue_as_new(cents + 100)


# end workflows/continue


# begin workflows/context
tenant: ContextVar[str | None] = ContextVar("tenant", default=None)


class Tenants(fusee.Interceptor):
    def start(self, start: fusee.InterceptedStart) -> None:
        if name := tenant.get():
            start.headers["tenant"] = name

    @contextmanager
    def step(self, step: fusee.StepContext) -> Generator[None]:
        token = tenant.set(step.headers.get("tenant"))
        try:
            yield
        finally:
            tenant.reset(token)


@fusee.workflow
async def greet(ctx: fusee.Context) -> str:
    return await ctx.step("greet", lambda: f"hello, {tenant.get()}")


async def greet_tenant() -> str:
    async with fusee.Engine.open(":memory:", workflows=[greet], interceptors=[Tenants()]) as engine:
        tenant.set("acme")
        return await engine.run(greet, "greeting-1")  # hello, acme


# end workflows/context
