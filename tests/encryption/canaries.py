"""Workflows that put a different canary string into every place that holds user data."""

from __future__ import annotations

import asyncio
import json
import re
from contextlib import suppress

import pytest

import fusee
from fusee import Context, Query, Reject, Retry, Signal, Update, current_step, workflow
from fusee.api.step_documents import decrypted, encrypted, is_encrypted
from fusee.io.encryption.keys import cipher_of
from fusee.wire.calls import StepReport
from tests.support.fakes.step_workers import ScriptedWorker
from tests.support.waiting import until

KEY, OTHER_KEY = bytes(range(32)), bytes(range(1, 33))

STORED = {
    "input", "memo", "status", "step-input", "step-result", "step-error", "retried-error",
    "large-input", "heartbeat", "signal", "unread-signal", "message", "update-input",
    "update-result", "update-error", "first-update", "first-refusal", "first-signal",
    "child-input", "child-memo", "child-result", "child-signal", "completion", "completion-error",
    "token-heartbeat", "next-input", "result", "run-error", "cancel-reason", "terminate-reason",
    "pause-reason", "reset-input", "reapplied-signal", "limited-input", "schedule-input",
    "schedule-header",
    "schedule-note", "reset-reason", "signal-reason", "debounced-input", "next-start",
    "next-memo", "remote-input", "remote-details", "remote-error", "remote-traceback",
    "remote-result", "header", "debounced-header", "next-header", "remote-header",
    "step-item", "code-item",
}  # fmt: skip
"""The canaries that a directory without encryption holds."""
SENT = {"query-input", "query-answer", "rejection"}
"""The canaries that are only in calls and their replies."""
LOGGED = {"run-error", "held-error", "task-error", "cancel-again"}
"""The canaries that an engine without encryption logs."""

go = Signal[str]("go")
note = Signal[str]("note")
change = Update[str, str]("change")
peek = Query[str, str]("peek")
items = fusee.Stream[str]("items")
tokens: dict[str, str] = {}


def canary(name: str) -> str:
    """The end is long, because a page of SQLite may cut the name before any byte."""
    return f"canary<{name}>end"


def canaries_in(data: bytes | str) -> set[str]:
    text = data if isinstance(data, str) else data.decode("latin-1")
    return set(re.findall(r"canary<([a-z-]+)>end", text))


def canaries_in_files(directory) -> set[str]:
    files = [path for path in directory.rglob("*") if path.is_file()]
    assert files
    return {name for path in files for name in canaries_in(path.read_bytes())}


async def work(text: str) -> str:
    step = current_step()
    if step.attempt == 1:
        step.heartbeat(canary("heartbeat"))
        raise ConnectionError(canary("retried-error"))
    await items.write(canary("step-item"))
    return canary("step-result")


async def refuse() -> None:
    raise ValueError(canary("step-error"))


async def measure(text: str) -> int:
    return len(text)


async def hand_out(completion: fusee.Completion[str]) -> None:
    tokens[current_step().key] = completion.token


@workflow
async def helper(ctx: Context, text: str) -> str:
    await ctx.wait_for(go)
    return canary("child-result")


@workflow
async def waiter(ctx: Context) -> str:
    @ctx.on_query(peek)
    def answer(text: str) -> str:
        return canary("query-answer")

    @ctx.on_update(change)
    async def handle(text: str) -> str:
        if text == "fail":
            raise ValueError(canary("update-error"))
        return canary("update-result")

    @handle.validator
    def check(text: str) -> None:
        if text.startswith("refuse "):
            raise Reject(canary(text.removeprefix("refuse ")))

    return await ctx.wait_for(go)


@workflow
async def everything(ctx: Context, text: str) -> str:
    if text == canary("next-input"):
        return canary("result")
    ctx.set_status_text(canary("status"))
    await items.write(canary("code-item"))
    retry = Retry(attempts=2, initial=0.001)
    await ctx.options(retry=retry).step(work, canary("step-input"))
    with suppress(ValueError):
        await ctx.step(refuse)
    for more in ("", canary("large-input")):  # The second input is stored as a difference.
        await ctx.step(measure, "x" * 3_000 + more)
    child = ctx.options(memo={"m": canary("child-memo")}).child(
        helper, "child", canary("child-input")
    )
    await child.signal(go, canary("child-signal"))
    await child
    await ctx.external("waiter").signal(note, canary("message"))
    await ctx.await_completion("first", str, hand_out)
    with suppress(Exception):
        await ctx.await_completion("second", str, hand_out)
    await ctx.wait_for(go)
    return ctx.continue_as_new(canary("next-input"))


@workflow
async def failing(ctx: Context) -> None:
    async def forgotten() -> None:
        raise ValueError(canary("task-error"))

    await ctx.sleep(0.001)
    asyncio.create_task(forgotten())  # noqa: RUF006
    raise ValueError(canary("run-error"))


@workflow(hold_on=(KeyError,))
async def holding(ctx: Context) -> None:
    raise KeyError(canary("held-error"))


@fusee.step(limit=fusee.Limit("one", 1))
async def limited(text: str) -> str:
    return text


@workflow
async def repeated(ctx: Context, text: str) -> str:
    if ctx.patched("limit"):
        await ctx.step(limited, canary("limited-input"))
    return text + await ctx.wait_for(go)


render = fusee.remote_step[str, str]("render", pool="gpu", retry=Retry(2, initial=0.001))


@workflow
async def rendering(ctx: Context) -> str:
    return await ctx.step(render, canary("remote-input"))


QUEUE = fusee.Queue("queue", concurrency=1)
WORKFLOWS = [everything, helper, waiter, failing, repeated, rendering, holding]


async def next_token() -> str:
    await until(lambda: tokens, every_s=0.001)
    return tokens.popitem()[1]


async def until_held(run) -> fusee.RunInfo:
    return await until(run.describe, lambda info: info.held is not None, every_s=0.001)


async def run_remotely(engine, outcome: dict) -> dict:
    """Act as a step worker that has the key for one attempt, and return the attempt's call."""
    worker = ScriptedWorker(engine)
    ((token, call),) = (await until(worker.poll, lambda reply: reply.calls)).calls
    cipher = cipher_of([KEY]) if is_encrypted(call) else None
    for kind, value in (("details", canary("remote-details")), ("outcome", outcome)):
        data = encrypted(cipher, kind, token, json.dumps(value).encode())
        await worker.ask(report=StepReport(token, kind == "outcome", data))
    return json.loads(decrypted(cipher, "call", token, call))


async def exercise(engine) -> None:
    """Use every feature through `engine`, and check that the values arrive."""
    tokens.clear()
    await engine.start(failing, "failing")  # Nobody waits for it, so its failure is logged.
    assert canaries_in((await until_held(await engine.start(holding, "held"))).held_text)

    waiting, _ = await engine.update_with_start(waiter, "waiter", change, canary("first-update"))
    assert await waiting.query(peek, canary("query-input")) == canary("query-answer")
    assert await waiting.update(change, canary("update-input")) == canary("update-result")
    with pytest.raises(fusee.UpdateFailed, match="update-error"):
        await waiting.update(change, "fail")
    with pytest.raises(fusee.UpdateRejected, match="rejection"):
        await waiting.update(change, "refuse rejection")

    memo = {"m": canary("memo")}
    run = await engine.options(memo=memo, headers={"h": canary("header")}).start(
        everything, "everything", canary("input")
    )
    token = await next_token()
    await engine.heartbeat(token, canary("token-heartbeat"))
    await engine.complete(token, canary("completion"))
    await engine.fail(await next_token(), ValueError(canary("completion-error")))
    info = await run.describe()
    assert (info.memo, info.status_text) == (memo, canary("status"))
    assert canaries_in(repr(await run.journal())) >= {"step-input", "large-input", "child-result"}
    await run.signal(note, canary("unread-signal"))
    await run.signal(go, canary("signal"))
    assert await run.result() == canary("result")
    written = [item.value async for item in run.read(items)]
    assert written == [canary("code-item"), await run.latest(items)]
    assert written[1] == canary("step-item")

    with pytest.raises(fusee.UpdateRejected, match="first-refusal"):
        await engine.update_with_start(waiter, "ended", change, "refuse first-refusal")
    ended = engine.get(waiter, "ended")
    await ended.terminate(canary("terminate-reason"))
    with pytest.raises(fusee.WorkflowTerminated, match="terminate-reason"):
        await ended.result()

    stopped = await engine.signal_with_start(waiter, "stopped", note, canary("first-signal"))
    await stopped.pause(canary("pause-reason"))
    await stopped.cancel(canary("cancel-reason"))
    await stopped.cancel(canary("cancel-again"))
    await stopped.resume()
    with pytest.raises(fusee.WorkflowCancelled, match="cancel-reason"):
        await stopped.result()

    first = await engine.start(repeated, "repeated", canary("reset-input"))
    with fusee.acting_as("anna", canary("signal-reason")):
        await first.signal(go, canary("reapplied-signal"))
    why = canary("reset-reason")
    result = await first.result()
    await engine.limits.set("one", 2)
    assert await (await first.reset(to=2, repeat_effects=True, reason=why)).result() == result
    fork = await first.reset(to=2, new_id="fork", repeat_effects=True, reason=why)
    assert await fork.result() == result

    await engine.queues.pause(QUEUE)
    debounced = engine.options(debounce=0.001, queue=QUEUE.key(canary("queue-key")))
    await debounced.start(repeated, "debounced", "")
    debounced = debounced.options(headers={"h": canary("debounced-header")})
    first = await debounced.start(repeated, "debounced", canary("debounced-input"))
    await engine.queues.resume(QUEUE)
    await until(first.journal, every_s=0.001)
    debounced = debounced.options(
        memo={"m": canary("next-memo")}, headers={"h": canary("next-header")}
    )
    following = await debounced.start(repeated, "debounced", canary("next-start"))
    for run, text in ((first, "debounced-input"), (following, "next-start")):
        await run.signal(go, "")
        assert await run.result() == canary(text)

    run = await engine.options(headers={"h": canary("remote-header")}).start(rendering, "rendering")
    failure = {"message": canary("remote-error"), "traceback": canary("remote-traceback")}
    await run_remotely(engine, {"failure": failure})
    call = await run_remotely(engine, {"value": canary("remote-result")})
    assert (call["input"], call["details"]) == (canary("remote-input"), canary("remote-details"))
    assert call["headers"] == {"h": canary("remote-header")}
    assert await run.result() == canary("remote-result")

    schedules = engine.schedules.options(headers={"tenant": canary("schedule-header")})
    await schedules.put("daily", fusee.Every("1d"), repeated, canary("schedule-input"))
    run_id = await engine.schedules.trigger("daily")
    await engine.get(repeated, run_id).signal(go, "")
    assert await engine.get(repeated, run_id).result() == canary("schedule-input")
    await engine.schedules.pause("daily", canary("schedule-note"))
