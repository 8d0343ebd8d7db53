"""anyio and tenacity work in workflow code and replay exactly; they and httpx work in steps."""

from __future__ import annotations

import asyncio
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import anyio
import anyio.to_thread
import httpx
import pytest
import tenacity

import fusee
from fusee import Context, Engine, Retry, WorkflowFailed, workflow
from fusee.engine.runs.lifecycle import reload
from fusee.loop.install import install_run_semantics
from tests.support.aio import in_loop
from tests.support.children import ROOT, environment
from tests.support.fakes.loop_host import finish
from tests.support.memory_worlds import opened
from tests.support.prefixes import crash_at_every_point


async def echo(value: int) -> int:
    return value


async def result_after_any_crash(code: Any) -> Any:
    async def drive(engine: Engine) -> Any:
        return await (await engine.options(request_id="r").start(code, "run")).result()

    return (await crash_at_every_point([code], drive)).result


@workflow
async def streams_under_a_limit(ctx: Context) -> list[int]:
    limiter = anyio.CapacityLimiter(2)
    send, receive = anyio.create_memory_object_stream[int](10)

    async def produce(number: int) -> None:
        async with limiter:
            await anyio.sleep(10 - 3 * number)
            await send.send(await ctx.step(echo, number))

    with send, receive:
        async with anyio.create_task_group() as group:
            for number in range(3):
                group.start_soon(produce, number)
        return [await receive.receive() for _ in range(3)]


@workflow
async def cancels_endless_sleepers(ctx: Context) -> list[int]:
    """The order in which the children clean up is the order of their steps in the journal."""
    order: list[int] = []

    async def child(number: int) -> None:
        try:
            with anyio.CancelScope():
                await anyio.sleep_forever()
        finally:
            order.append(number)
            with anyio.CancelScope(shield=True):
                await ctx.step(f"clean up {number}", echo, number)

    async with anyio.create_task_group() as group:
        for number in range(8):
            group.start_soon(child, number)
        await anyio.sleep(1)
        group.cancel_scope.cancel()
    return order


@workflow
async def meets_deadlines(ctx: Context) -> list[bool]:
    caught: list[bool] = []
    for seconds in (0, 1, 7200):
        with anyio.move_on_after(seconds) as scope:
            await ctx.sleep("1h")
        caught.append(scope.cancelled_caught)
    return caught


@workflow
async def cancels_an_asyncio_group(ctx: Context) -> list[int]:
    """The group cannot be left before a step ends, and anyio cancels it again and again."""
    cleaned: list[int] = []

    async def child() -> None:
        try:
            await ctx.sleep("1h")
        finally:
            cleaned.append(await ctx.step(echo, 1))

    with anyio.move_on_after(1):
        async with asyncio.TaskGroup() as group:
            group.create_task(child())
    return [*cleaned, await ctx.step(echo, 2)]


@workflow
async def retries_with_tenacity(ctx: Context) -> list[int]:
    began = ctx.now()
    tried: list[int] = []

    @tenacity.retry(wait=tenacity.wait_exponential(60), stop=tenacity.stop_after_attempt(5))
    async def attempt() -> None:
        tried.append(await ctx.step(echo, len(tried)))
        if len(tried) < 3:
            raise ValueError

    await attempt()
    return [*tried, (ctx.now() - began).seconds]


@pytest.mark.parametrize(
    ("code", "expected"),
    [
        (streams_under_a_limit, [1, 0, 2]),
        (cancels_endless_sleepers, list(range(8))),
        (meets_deadlines, [True, True, False]),
        (cancels_an_asyncio_group, [1, 2]),
        (retries_with_tenacity, [0, 1, 2, 180]),
    ],
    ids=lambda value: getattr(value, "name", ""),
)
@in_loop
async def test_workflow_code_goes_the_same_way_after_any_crash(code: Any, expected: Any) -> None:
    assert await result_after_any_crash(code) == expected


def test_a_deadline_between_two_microseconds_passes_on_a_virtual_clock() -> None:
    async def main() -> bool:
        with anyio.move_on_after(1 / 3) as scope:
            await anyio.sleep_forever()
        return scope.cancelled_caught

    install_run_semantics()
    assert finish(main())


@in_loop
async def test_a_run_inside_an_anyio_group_leaves_memory_and_comes_back() -> None:
    async with opened(cancels_endless_sleepers) as world:
        run = await world.engine.start(cancels_endless_sleepers, "run")
        await world.settle()

        reload(world.core, world.run_of("run"))

        assert await world.finish(run.result()) == list(range(8))
        assert world.core.leaked_tasks == 0


@in_loop
async def test_a_thread_is_refused_in_workflow_code_and_works_in_a_step() -> None:
    async def in_step() -> int:
        return await anyio.to_thread.run_sync(len, "abc")

    @workflow
    async def uses_threads(ctx: Context) -> int:
        assert await ctx.step(in_step) == 3
        return await anyio.to_thread.run_sync(len, "abc")

    async with opened(uses_threads) as world:
        with pytest.raises(WorkflowFailed, match="a thread in workflow code at test_concurrency"):
            await world.finish(world.engine.run(uses_threads, "run"))


IMPORTS_LATE = """
import asyncio, sys, fusee

@fusee.workflow
async def late(ctx: fusee.Context) -> str:
    assert "anyio" not in sys.modules
    import anyio.to_thread
    try:
        await anyio.to_thread.run_sync(int)
    except fusee.IllegalInWorkflow:
        return "refused"

async def main():
    async with fusee.Engine.open(":memory:", workflows=[late]) as engine:
        print(await engine.run(late, "run"))

asyncio.run(main())
"""


@pytest.mark.real
def test_anyio_is_supported_when_a_workflow_is_the_first_to_import_it() -> None:
    command = [sys.executable, "-c", IMPORTS_LATE]

    printed = subprocess.check_output(command, cwd=ROOT, env=environment(), text=True, timeout=300)

    assert printed == "refused\n"


@asynccontextmanager
async def serving() -> AsyncIterator[str]:
    """Serve HTTP on loopback: /flaky fails twice and then succeeds, and /silent never answers."""
    statuses, tasks = [200, 503, 503], []

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            if b"/silent" in await reader.readuntil(b"\r\n\r\n"):
                await reader.read()
            else:
                writer.write(b"HTTP/1.1 %d X\r\nContent-Length: 0\r\n\r\n" % statuses.pop())
        except asyncio.IncompleteReadError:
            pass  # The client gave up before it had sent its request.

    def take(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # Some Pythons log an error if the test's end cancels a task that the server has created.
        tasks.append(asyncio.create_task(answer(reader, writer)))
        tasks[-1].add_done_callback(lambda _: writer.close())

    async with await asyncio.start_server(take, "127.0.0.1", 0) as server:
        yield f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"


@tenacity.retry(retry=tenacity.retry_if_exception_type(httpx.HTTPStatusError))
async def fetch(url: str) -> int:
    async with httpx.AsyncClient(trust_env=False, verify=False, timeout=None) as client:
        return (await client.get(url)).raise_for_status().status_code


async def give_up_in_a_scope(url: str) -> bool:
    # The scope is entered before the step's first suspension, and left after it.
    with anyio.move_on_after(0.05) as scope:
        async with anyio.create_task_group() as group:
            group.start_soon(fetch, url)
    return scope.cancelled_caught


@workflow
async def calls_a_service(ctx: Context, url: str) -> list[int]:
    status = await ctx.step(fetch, f"{url}/flaky")
    gave_up = await asyncio.gather(*(ctx.step(give_up_in_a_scope, f"{url}/silent") for _ in "ab"))
    with pytest.raises(fusee.RetriesExhausted, match="StepTimeout"):
        await ctx.options(timeout=0.05, retry=Retry(1)).step(fetch, f"{url}/silent")
    return [status, sum(gave_up)]


@in_loop
async def test_httpx_tenacity_and_cancel_scopes_work_in_steps() -> None:
    async with serving() as url, Engine.open(":memory:", workflows=[calls_a_service]) as engine:
        assert await engine.run(calls_a_service, "run", url) == [200, 2]
