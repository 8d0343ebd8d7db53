import asyncio
from collections.abc import Generator
from contextlib import contextmanager
from typing import Any

import fusee
from examples.manual.python.services import notify


def capture(error: Exception, *, workflow: str, step: str, attempt: int) -> None:
    """Stand for the function of Sentry that reports an error."""
    print(f"{workflow}/{step}, attempt {attempt}: {error}")


@fusee.step(retry=fusee.Retry(3, initial="10s"))
async def charge(cents: int) -> str:
    if fusee.current_step().attempt < 3:
        raise ConnectionError("no answer")
    return f"paid {cents}"


@fusee.workflow
async def payment(ctx: fusee.Context, cents: int) -> str:
    return await ctx.step(charge, cents)


# begin from-temporal/reports
class Reports(fusee.Interceptor):
    @contextmanager
    def step(self, step: fusee.InterceptedStep) -> Generator[None]:
        try:
            yield
        except Exception as error:
            is_closing = step.draining or step.cancel_reason == "shutdown"
            if not is_closing:
                capture(error, workflow=step.workflow, step=step.name, attempt=step.attempt)
            raise


# end from-temporal/reports

# begin from-temporal/debounce
changed = fusee.Signal[None]("changed")


@fusee.workflow
async def debouncer(ctx: fusee.Context) -> int:
    is_dirty = False

    @ctx.on_signal(changed)
    def mark(_: None) -> None:
        nonlocal is_dirty
        is_dirty = True

    syncs = 0
    while is_dirty:
        is_dirty = False
        await ctx.sleep("1m")
        if not is_dirty:
            await ctx.step(notify, "syncing")
            syncs += 1
    return syncs


async def mark_changed(engine: fusee.Engine, run_id: str) -> None:
    debouncers = engine.options(on_conflict="use_existing", reuse="allow")
    await debouncers.signal_with_start(debouncer, run_id, changed, None)


# end from-temporal/debounce

# begin from-temporal/fork
stop = fusee.Signal[None]("stop")


@fusee.workflow
async def manager(ctx: fusee.Context, day: int) -> int:
    async def one_day() -> int:
        await ctx.step(notify, f"day {day}")
        await ctx.sleep("1d")
        return day + 1

    work = asyncio.create_task(one_day())
    stopped = asyncio.ensure_future(ctx.wait_for(stop))
    both: list[asyncio.Future[Any]] = [work, stopped]
    try:
        await asyncio.wait(both, return_when=asyncio.FIRST_COMPLETED)
        if stopped.done():
            return day
    finally:
        work.cancel()
        stopped.cancel()
    return ctx.continue_as_new(work.result())


# end from-temporal/fork


@fusee.workflow
async def drop_mirror(ctx: fusee.Context, table: str) -> str:
    await ctx.sleep("1h")
    await ctx.step(notify, f"dropping {table}")
    return f"dropped {table}"


# begin from-temporal/another
deleted = fusee.Signal[None]("deleted")


@fusee.workflow
async def mirror(ctx: fusee.Context, table: str) -> str:
    await ctx.wait_for(deleted)
    return await ctx.child(drop_mirror, f"{ctx.info.id}-drop", table)


# end from-temporal/another
