import fusee
from examples.manual.python.services import notify, price


# begin replay/recorded-values
@fusee.workflow
async def offer(ctx: fusee.Context, item: str) -> str:
    code = ctx.uuid4()  # not uuid.uuid4()
    year = ctx.now().year  # not datetime.now()
    cents = await ctx.step(price, item)  # not a query or a request
    if ctx.random() < 0.5:  # not random.random()
        cents -= 50
    text = f"offer {year}/{code}: {cents}"
    await ctx.step(notify, text)
    return text


# end replay/recorded-values


# begin replay/log
@fusee.workflow
async def trial(ctx: fusee.Context) -> None:
    ctx.log.info("the trial has begun")
    await ctx.sleep("14d")


# end replay/log
