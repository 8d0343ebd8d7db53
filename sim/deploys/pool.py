"""A pool that both builds serve, whose step has a further parameter in the new ones (RP-21)."""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from fusee import Context, RunStatus, current_step, step, workflow
from fusee.embed.engine import Engine

POOL: Final = "press"
RUNS: Final = 3
"""So many runs need a new build, and as many can use any."""
WAIT_S: Final = 4.0


@step(pool=POOL)
async def render(page: int, language: str = "en") -> str:
    """Return the language and the number of the attempt."""
    return f"{language} {current_step().attempt}"


@step(name="render", pool=POOL)
async def _old_render(page: int) -> str:
    return f"en {current_step().attempt}"


@workflow
async def booklet(ctx: Context, is_german: bool) -> str:
    """Call the step as a new build does, with or without the new parameter."""
    return await (ctx.step(render, 1, language="de") if is_german else ctx.step(render, 1))


async def serve(engine: Engine, *, is_new: bool) -> None:
    """Serve the pool with the step of a build."""
    engine.serve(POOL, steps=[render if is_new else _old_render])


async def check_hand_backs(
    engine: Engine,
    *,
    has_new_process: bool,
    count_calls: Callable[[], int],
    processes: int,
    blame: Callable[[str], None],
) -> None:
    """Check that only the steps which no process can run wait, and that they use no attempt."""
    start: Callable[..., Any] = partial(engine.start, booklet)
    german = [await start(f"german-{number}", True) for number in range(RUNS)]
    plain = [await start(f"plain-{number}", False) for number in range(RUNS)]
    await asyncio.sleep(WAIT_S)
    if (calls := count_calls()) > RUNS * (1 + processes):
        blame(f"{2 * RUNS} steps were handed out {calls} times")
    for run in [*plain, *german]:
        info, wanted = await run.describe(), "de 1" if run in german else "en 1"
        if run in german and not has_new_process:
            waits = [
                (one.attempt, one.waits_for_pool, bool(one.last_error)) for one in info.pending
            ]
            if waits != [(1, True, True)]:
                blame(f"{run.id} does not wait for a process that can run its step: {info.status}")
            await run.cancel()
        elif info.status is not RunStatus.COMPLETED:
            blame(f"{run.id} is {info.status}, although a process can run its step")
        elif (result := await run.result()) != wanted:
            blame(f"{run.id} has the result {result!r}, and not {wanted!r}")
