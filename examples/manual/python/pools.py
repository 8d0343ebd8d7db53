import fusee


# begin steps/serve
@fusee.step(pool="heavy")
def encode(film: str) -> str:
    return f"{film}.mp4"


@fusee.workflow
async def publish(ctx: fusee.Context, film: str) -> str:
    return await ctx.step(encode, film)


def take_work(engine: fusee.Engine) -> None:
    engine.serve("heavy", steps=[encode], slots=4)


# end steps/serve
