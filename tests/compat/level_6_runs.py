"""Runs that use the additions of format level 6: how a fixture records them, and how they finish.

The writing commit runs `record_runs`, and today's code runs `check_runs_finish` on what it stored.
Like the fixture, the workflows never change.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import dataclass, field

import pytest

import fusee
from fusee import Context, workflow
from fusee.api.requests import CorrectClockRequest, DismissRequest
from fusee.record.kinds import LateCrashes, Resumed, Stalled
from tests.compat import workflows as app
from tests.support.waiting import until

TURNS = 12
words = fusee.Stream[str]("words")
accounts = ["south", "north"]
"""The runs of `payroll` have recorded the opposite order."""


async def stamp(text: str) -> str:
    return f"{text} {'then' if app.is_recording else 'now'}"


async def count(history: list[str]) -> str:
    return await stamp(str(len(history)))


async def say(text: str) -> None:
    await words.write(text)


@workflow(retention=app.KEPT)
async def payment(ctx: Context) -> None:
    if await ctx.wait_for(app.go) == "decline":
        raise ValueError("declined")


@workflow(retention=app.KEPT)
async def payroll(ctx: Context) -> list[str]:
    paid = [await ctx.step(stamp, account) for account in accounts]
    await ctx.wait_for(app.go)
    return paid


@workflow(retention=app.KEPT)
async def growing(ctx: Context) -> list[str]:
    """Pass a history that grows until a replay may skip it."""
    history = [app.message(number) for number in range(TURNS + 1)]
    counts = [await ctx.step(count, history[: turn + 1]) for turn in range(TURNS)]
    await ctx.wait_for(app.go)
    return [*counts, await ctx.step(count, history)]


@workflow(retention=app.KEPT)
async def speaker(ctx: Context) -> None:
    await ctx.step(say, "kept")
    await words.write("by the code")
    await ctx.step(say, "second")
    await ctx.step(say, "third")
    await ctx.wait_for(app.go)


@workflow(retention=app.KEPT)
async def announcer(ctx: Context, rounds: int) -> str:
    await words.write(str(rounds))
    if rounds:
        return ctx.continue_as_new(rounds - 1)
    return await ctx.wait_for(app.go)


class LateError(RuntimeError, TimeoutError):
    pass


async def be_late() -> None:
    raise LateError(await stamp("late"))


@workflow(retention=app.KEPT)
async def catcher(ctx: Context) -> str | None:
    try:
        await ctx.step(be_late)
    except LateError as error:
        await ctx.wait_for(app.go)
        return str(error)


@dataclass
class Note:
    written: str = field(default_factory=lambda: "then" if app.is_recording else "now")


@workflow(retention=app.KEPT)
async def reader(ctx: Context) -> str:
    note = await ctx.wait_for(fusee.Signal[Note]("note"))
    await ctx.wait_for(app.go)
    return note.written


@workflow(retention=app.KEPT)
async def repetitive(ctx: Context) -> list[str]:
    """Write a journal that the run store compresses."""
    stamped = [await ctx.step(stamp, f"{number} " * 500) for number in range(TURNS)]
    await ctx.wait_for(app.go)
    return [text.split()[-1] for text in stamped]


turnstile = fusee.Queue("turnstile", concurrency=1)


@workflow(retention=app.KEPT, queue=turnstile)
async def delegator(ctx: Context) -> None:
    await ctx.options(close_policy="abandon").child(payment, "delegated")


@workflow(retention=app.KEPT, queue=turnstile)
async def refunder(ctx: Context) -> str:
    debit = await ctx.step(stamp, "debit")
    with suppress(asyncio.CancelledError):
        return await ctx.wait_for(app.go)
    return f"{debit}, {await ctx.step(stamp, 'refund')}"


WORKFLOWS = [payment, payroll, growing, speaker, announcer, catcher, reader, repetitive]
WORKFLOWS += [delegator, refunder]


async def at_rest(run):
    """Return the run's description once it waits for its signal or is held."""
    return await until(
        run.describe,
        lambda info: info.held or any(op.kind == "wait" for op in info.pending),
        every_s=0.01,
    )


async def record_runs(engine):
    engine.runtime.core.log.recent_us += 60_000_000  # As if the clock had been ahead.
    await engine.runtime.client.call(CorrectClockRequest(records=True))
    await at_rest(await engine.start(repetitive, "compressed"))
    await engine.count()  # The run store has the journal before the kill.

    accounts.reverse()
    for definition, names in (
        (payroll, ["moved", "accepted", "accepted-and-reset"]),
        (growing, ["growing"]),
        (catcher, ["mixed-bases"]),
        (speaker, ["reset-then", "reset-now"]),
    ):
        for name in names:
            await at_rest(await engine.start(definition, name))
    accounts.reverse()

    for name in ("accepted", "accepted-and-reset"):
        replayed = await engine.get(payroll, name).reset(to=3)
        assert (await at_rest(replayed)).held == "moved-input"
        await at_rest(await replayed.retry(accept_inputs=True))
    await at_rest(await replayed.reset(to=3))
    await at_rest(await engine.get(speaker, "reset-then").reset(to=2, repeat_effects=True))

    await engine.options(request_id="an origin").start(announcer, "continued-stream", 1)
    await at_rest(engine.get(announcer, "continued-stream"))

    run = await engine.start(reader, "plain-json")
    await run.signal("note", {})
    await until(run.describe, lambda info: [op.position for op in info.pending] == [2])

    superseded = await engine.start(payment, "superseded")
    await superseded.signal(app.go, "decline")
    with suppress(fusee.WorkflowFailed):
        await superseded.result()
    await superseded.reset(to=1, reapply="none")
    await finish(superseded)
    await engine.delete("superseded")

    late = await engine.options(queue_timeout="1s").start(refunder, "late-in-its-queue")
    await finish(late)
    await engine.start(delegator, "delegator")
    late = await late.reset(to=2, reapply="none")
    await until(late.describe, lambda info: info.cancel_requested, every_s=0.01)

    for priority, wait in enumerate(("1h", 0.001)):
        options = engine.options(debounce=wait, priority=priority, memo={"start": priority})
        await options.start(refunder, "debounced-options")

    await at_rest(await engine.start(payment, "stalled"))
    core = engine.runtime.core
    now_us = core.log.now_us()
    survived = Resumed(now_us, 0, late=LateCrashes(1, 11_000_000, now_us))
    core.append(core.table.open_run("stalled", 1), [survived, Stalled(now_us, 1, [1], 1, 3)])
    core.wake()

    dismissed = await engine.start(payment, "dismissed")
    await dismissed.signal(app.go, "decline")
    with suppress(fusee.WorkflowFailed):
        await dismissed.result()
    await engine.runtime.client.call(DismissRequest("dismissed", 1, is_dismissed=True, by="anna"))


async def finish(run):
    await run.signal(app.go, "go")
    return await run.result()


def first_run(engine, definition, name):
    run = engine.get(definition, name)
    run.ordinal = 1
    return run


async def check_runs_finish(engine):
    with pytest.raises(fusee.RunNotFound, match="superseded/2 is gone"):
        await first_run(engine, payment, "superseded").result()

    assert [row.id async for row in engine.runs("dismissed = true")] == ["dismissed"]

    await finish(engine.get(payment, "delegated"))
    debounced = engine.get(refunder, "debounced-options")
    assert (await debounced.describe()).memo == {"start": 1}
    assert await finish(debounced) == "go"  # Its priority puts it first.
    assert await engine.get(refunder, "late-in-its-queue").result() == "debit then, refund now"

    stalled = engine.get(payment, "stalled")
    with pytest.raises(fusee.RunHeld, match="stood still"):
        await stalled.query("any")
    await finish(await stalled.retry())

    moved = engine.get(payroll, "moved")
    await moved.signal(app.go, "go")
    info = await until(moved.describe, lambda info: info.held or info.closed_at, every_s=0.01)
    assert info.held == "moved-input"
    for name in ("accepted", "accepted-and-reset"):
        assert await finish(engine.get(payroll, name)) == ["north then", "south then"]

    assert await finish(engine.get(repetitive, "compressed")) == ["then"] * TURNS
    assert await finish(engine.get(reader, "plain-json")) == "then"
    assert await finish(engine.get(catcher, "mixed-bases")) == "late then"
    await finish(run := first_run(engine, announcer, "continued-stream"))
    assert [item.value async for item in run.read(words)] == ["1", "0"]

    counts = [f"{turn + 1} then" for turn in range(TURNS)]
    assert await finish(engine.get(growing, "growing")) == [*counts, f"{TURNS + 1} now"]

    await engine.get(speaker, "reset-now").reset(to=2, repeat_effects=True)
    for name in ("reset-then", "reset-now"):
        run, items = first_run(engine, speaker, name), []
        await finish(run)
        async for entry in run.read(words):
            is_restart = isinstance(entry, fusee.StreamRestart)
            items = (
                [one for one in items if not entry.voids(one)] if is_restart else [*items, entry]
            )
        assert [item.value for item in items] == ["kept", "by the code", "second", "third"]
