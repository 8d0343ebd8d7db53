import fusee
from examples.manual.python.services import notify, reserve

# begin messages/wait
approved = fusee.Signal[bool]("approved")


@fusee.workflow
async def expense(ctx: fusee.Context) -> str:
    try:
        return "paid" if await ctx.wait_for(approved, timeout="3d") else "rejected"
    except TimeoutError:
        return "expired"


# end messages/wait


async def approve(engine: fusee.Engine) -> None:
    # begin messages/send
    await engine.get(expense, "expense-1").signal(approved, True, signal_id="click-1")
    # end messages/send


# begin messages/handler
added = fusee.Signal[str]("added")


@fusee.workflow
async def batch(ctx: fusee.Context) -> list[str]:
    items: list[str] = []

    @ctx.on_signal(added)
    def _add(item: str) -> None:
        items.append(item)

    await ctx.condition(lambda: len(items) >= 3)
    return items


# end messages/handler


async def add(engine: fusee.Engine, item: str) -> None:
    # begin messages/with-start
    batches = engine.options(on_conflict="use_existing", reuse="allow")
    await batches.signal_with_start(batch, "batch-1", added, item)
    # end messages/with-start


# begin messages/query
stage = fusee.Query[None, str]("stage")


@fusee.workflow
async def delivery(ctx: fusee.Context) -> None:
    current = "on its way"
    ctx.on_query(stage)(lambda: current)
    await ctx.sleep("2d")
    current = "delivered"


async def track(engine: fusee.Engine) -> str:
    return await engine.get(delivery, "delivery-1").query(stage)


# end messages/query


# begin messages/update
add_item = fusee.Update[str, int]("addItem")


@fusee.workflow
async def cart(ctx: fusee.Context) -> list[str]:
    items: list[str] = []

    @ctx.on_update(add_item)
    async def add(item: str) -> int:
        await ctx.step(reserve, item)
        items.append(item)
        return len(items)

    @add.validator
    def _check(item: str) -> None:
        if not item:
            raise fusee.Reject("name an item")

    await ctx.sleep("1h")
    await ctx.condition(lambda: not ctx.running_updates)
    return items


async def add_to_cart(engine: fusee.Engine, item: str) -> str:
    try:
        count = await engine.get(cart, "cart-1").update(add_item, item)
    except fusee.UpdateRejected:
        return "rejected"
    return f"{count} in the cart"


# end messages/update


# begin messages/token
async def ask(completion: fusee.Completion[bool]) -> None:
    await notify(f"https://shop.example/confirm/{completion.token}")


@fusee.workflow
async def signup(ctx: fusee.Context) -> bool:
    return await ctx.await_completion("confirmation", bool, ask, timeout="3d")


async def confirm(engine: fusee.Engine, token: str) -> None:
    await engine.complete(token, True)


# end messages/token
