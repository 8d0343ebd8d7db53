"""The application of `fixtures/upgraded-runs.tar.xz`, a directory that two releases have written.

The first release started its runs. The release of format level 4 then repeated an update of
`order` until it was killed, and refused the children and the completion of `parent`.

`python -m tests.compat.upgraded_runs` records it. Never record it again.
"""

from __future__ import annotations

import asyncio
import os
import signal
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

import fusee

FIXTURE = Path(__file__).with_name("fixtures") / "upgraded-runs.tar.xz"
FINISHED, BEGUN = 5, 200
"""How many calls of `refund` had returned at the kill, and how many had at least begun."""
calls: list[str] = []
is_recording = False


async def refund(amount: int) -> int:
    calls.append(f"refund {amount}")
    if is_recording and len(calls) >= BEGUN:
        os.kill(os.getpid(), signal.SIGKILL)
    if is_recording and len(calls) > FINISHED:
        await asyncio.Event().wait()
    return amount


async def notify(amount: int) -> None:
    calls.append(f"notify {amount}")


@fusee.workflow
async def order(ctx: fusee.Context) -> int:
    refunded = 0
    if hasattr(ctx, "on_update"):

        @ctx.on_update("refund")
        async def on_refund(amount: int) -> int:
            nonlocal refunded
            paid = await ctx.options(retry=fusee.Retry(attempts=None)).step(refund, amount)
            refunded += paid
            await ctx.sleep("1s")
            await ctx.step(notify, amount)
            return paid

    await ctx.wait_for("done")
    return refunded


@fusee.workflow
async def child(ctx: fusee.Context) -> str:
    calls.append("child")
    return "child"


async def hand_out(completion: object) -> None:
    calls.append("hand_out")


@fusee.workflow
async def parent(ctx: fusee.Context) -> list[str]:
    seen: list[str] = []

    async def attempt() -> str:
        try:
            return await ctx.child(child, "child")
        except fusee.UpgradeRequired:
            return "refused"

    # The waits come first, so the refused calls and the next one have the same position.
    first, second, third = (ctx.wait_for(name) for name in ("first", "second", "third"))
    await first
    try:
        await ctx.await_completion("review", str, hand_out)
    except fusee.UpgradeRequired:
        seen.append("refused")
    seen.append(await attempt())
    await second
    await third
    seen.append(await attempt())
    await ctx.wait_for("done")
    return seen


WORKFLOWS = [order, parent, child]


async def _start(directory: str) -> None:
    async with fusee.Engine.open(directory, workflows=WORKFLOWS) as engine:
        await engine.start(order, "order")
        await engine.start(parent, "parent")
        await asyncio.sleep(0.5)


async def _fill(directory: str) -> None:
    async with fusee.Engine.open(directory, workflows=WORKFLOWS) as engine:
        await engine.get(parent, "parent").signal("first")
        await engine.get(parent, "parent").signal("second")
        await asyncio.sleep(0.5)
        await engine.get(order, "order").update("refund", 5, update_id="refund-1")


def _record() -> None:
    from tests.compat.record_fixture import without_machine
    from tests.support.release import old_python_environment, python_of

    assert not FIXTURE.exists(), f"{FIXTURE} must not change"
    with tempfile.TemporaryDirectory() as folder:
        data = Path(folder, "data")
        for commit, stage, code in ("1aa9035", "start", 0), ("ae4dc75d", "fill", -signal.SIGKILL):
            environment = old_python_environment(Path(folder, commit), commit)
            command = [python_of(environment), "-m", __spec__.name, stage, data]
            assert subprocess.call(command, env=environment) == code
        with tarfile.open(FIXTURE, "w:xz") as archive:
            archive.add(data, ".", filter=without_machine)


if __name__ == "__main__":
    if sys.argv[1:]:
        is_recording = True
        asyncio.run({"start": _start, "fill": _fill}[sys.argv[1]](sys.argv[2]))
    else:
        _record()
