"""An application beside a copy of Fusee, which it removes once its engine is open."""

import asyncio
import os
import shutil
import signal
from pathlib import Path

import fusee


@fusee.step(pool="printers")
def print_label() -> None:
    pass


@fusee.step(process=True)
def process_id() -> int:
    return os.getpid()


@fusee.workflow
async def ships(ctx: fusee.Context) -> None:
    await ctx.step(print_label)


@fusee.workflow
async def computes(ctx: fusee.Context) -> int | str:
    try:
        return await ctx.step(process_id)
    except OSError as error:
        return type(error).__name__


def remove_package():
    assert Path("fusee/__init__.py").samefile(fusee.__file__)
    shutil.rmtree("fusee")
    Path("fusee.py").write_text("raise ImportError")  # It hides the installed package.


def user_token():
    return Path(os.environ["XDG_STATE_HOME"], "fusee", "web-token").read_text().strip()


async def status_of(app, path):
    from httpx import ASGITransport, AsyncClient

    async with AsyncClient(transport=ASGITransport(app), base_url="http://127.0.0.1") as client:
        return (await client.get(path, auth=("", user_token()))).status_code


async def main():
    from waiting import until

    engine = fusee.Engine.open("data", workflows=[ships, computes], drain=0, blocked_after=None)
    web, health = engine.web, engine.health
    async with engine:
        first_process = await engine.run(computes, "before")
        remove_package()

        await engine.schedules.put("nightly", fusee.Cron("0 3 * * *"), ships)
        print("scheduled:", [one.name for one in await engine.schedules.list()])
        run = await engine.start(ships, "parcel")
        info = await until(run.describe, lambda info: any(op.waits_for_pool for op in info.pending))
        print("waits for a pool:", bool(info.pending[0].waits_for_pool))
        pages = [(web, path) for path in ("/", "/run?id=parcel", "/static/ui.css", "/api/v1/runs")]
        print("pages:", [await status_of(*page) for page in (*pages, (health, "/metrics"))])
        print("the same step process:", await engine.run(computes, "after") == first_process)
        os.kill(first_process, signal.SIGKILL)
        print("a new step process:", await engine.run(computes, "last"))
        print("stopped:", engine.runtime.stopped)


if __name__ == "__main__":
    asyncio.run(main())
