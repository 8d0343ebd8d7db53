import fusee


# begin steps/run-id
def workflow_id() -> str:
    return fusee.current_step().key.rsplit("/", 2)[0]


# end steps/run-id


@fusee.workflow
async def job(ctx: fusee.Context, item: str) -> str:
    return f"done with {item}"


@fusee.workflow
async def scan(ctx: fusee.Context, item: str) -> str:
    return await ctx.step(enqueue, item)


# begin steps/start-runs
async def enqueue(item: str) -> str:
    once = engine.options(request_id=fusee.current_step().key)
    await once.start(job, f"job-{item}", item)
    return f"enqueued by {workflow_id()}"


# Assign the engine before you enter it, with `with engine:` or `async with engine:`.
engine = fusee.Engine.open("data", workflows=[scan, job])
# end steps/start-runs
