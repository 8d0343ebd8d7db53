import fusee
from examples.manual.python.services import charge, notify, reserve

# begin queues/define
reports = fusee.Queue("reports", concurrency=2, concurrency_per_key=1)


@fusee.workflow
async def report(ctx: fusee.Context, title: str) -> None:
    await ctx.step(notify, title)


def open_engine(directory: str) -> fusee.Engine:
    return fusee.Engine.open(directory, workflows=[report], queues=[reports])


# end queues/define


async def enqueue(engine: fusee.Engine, customer: str, title: str) -> None:
    # begin queues/start
    await engine.options(queue=reports.key(customer)).start(report, f"report-{title}", title)
    # end queues/start


async def enqueue_urgent(engine: fusee.Engine) -> None:
    # begin queues/priority
    await engine.options(queue=reports, priority=5).start(report, "report-urgent", "urgent")
    # end queues/priority


async def slow_down(engine: fusee.Engine) -> None:
    # begin queues/change
    await engine.queues.pause(reports)
    await engine.queues.set(reports, concurrency=1)
    await engine.queues.resume(reports)
    # end queues/change


async def save_draft(engine: fusee.Engine, title: str) -> None:
    # begin queues/debounce
    await engine.options(debounce="5s", debounce_max="1m").start(report, "report-draft", title)
    # end queues/debounce


# begin queues/limit
warehouse = fusee.Limit("warehouse", 3)


@fusee.workflow
async def restock(ctx: fusee.Context, item: str) -> None:
    await ctx.options(limit=warehouse).step(reserve, item)


# end queues/limit


# begin queues/rate
bank = fusee.RateLimit("bank", 60, per="1m")


@fusee.workflow
async def bill(ctx: fusee.Context, cents: int) -> str:
    return await ctx.options(limit=bank).step(charge, cents)


# end queues/rate
