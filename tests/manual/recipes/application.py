"""A program that runs the code of docs/integrate/recipes.md, which it imports as `recipes`.

It takes the names of the workflows to serve, and its settings from the environment. A test controls
its steps through the files `delay-NAME`, `fail-NAME` and `kill-after-NAME` in its directory.
"""

import asyncio
import functools
import json
import os
import signal
import sys
from contextlib import contextmanager
from pathlib import Path

import recipes
from redis.asyncio import Redis

import fusee
from tests.support.waiting import until


class Observer(fusee.Interceptor):
    """Records each call of a step, and kills the process after it if `kill-after-NAME` exists."""

    @contextmanager
    def step(self, step):
        call = {"step": step.name, "key": step.key, **step.arguments}
        with open("calls", "a") as calls:
            calls.write(json.dumps(call) + "\n")
        yield
        if (request := Path(f"kill-after-{step.name}")).exists():
            request.unlink()
            os.kill(os.getpid(), signal.SIGKILL)


def delayed(function):
    """Return a step that does not begin its work while the file `delay-NAME` exists."""

    @functools.wraps(function)
    async def wrapper(*args, **kwargs):
        await until(lambda: not Path(f"delay-{function.__name__}").exists(), every_s=0.01)
        return await function(*args, **kwargs)

    return wrapper


def unreliable(helper):
    """Return a helper that fails the step which calls it, while the file `fail-NAME` exists."""

    def wrapper(*args):
        if Path(f"fail-{fusee.current_step().name}").exists():
            raise ConnectionError("the test has asked for this failure")
        return helper(*args)

    return wrapper


@fusee.workflow
async def order(ctx: fusee.Context, workflow: str = "invoice") -> str:
    return await recipes.call_billing(ctx, workflow, customer=ctx.info.id)


@fusee.workflow(hold_on=(KeyError,))
async def invoice(ctx: fusee.Context, customer: str) -> str:
    ctx.set_status_text(customer)
    if customer == "fails":
        raise ValueError("the card was declined")
    return {"pay": "paid"}[await ctx.wait_for("decision")]


async def add_events(engine, count):
    """Send the same events in each life, as a producer does that got no acknowledgement."""
    for first in range(0, count, 500):
        numbers = map(str, range(first, min(first + 500, count)))
        await asyncio.gather(*(recipes.add_event(engine, one, one) for one in numbers))


async def consume(engine, url):
    """Run the consumer, and keep the engine open after the consumer has failed."""
    async with Redis.from_url(url, socket_timeout=None, socket_connect_timeout=None) as broker:
        try:
            await recipes.consume(engine, broker)
        except Exception as error:
            print("the consumer has failed:", type(error).__name__, error, flush=True)


async def main():
    recipes.export_sales = delayed(recipes.export_sales)
    recipes.count_rows = delayed(recipes.count_rows)
    recipes.bucket = unreliable(recipes.bucket)
    recipes.digest = unreliable(recipes.digest)
    recipes.print = unreliable(print)
    workflows = [(vars(recipes) | globals())[name] for name in sys.argv[1:]]
    async with fusee.Engine.open(
        workflows=workflows, strict=True, interceptors=[Observer()]
    ) as engine:
        if count := os.environ.get("EVENTS"):
            await add_events(engine, int(count))
        if url := os.environ.get("BROKER_URL"):
            await consume(engine, url)
        await asyncio.Event().wait()


asyncio.run(main())
