"""The list of a restore agrees with the functions that were called, and that are called again."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path

import pytest

from fusee import (
    BackupConfig,
    Context,
    Engine,
    EngineConfig,
    Retry,
    WorkflowFailed,
    current_step,
    step,
    workflow,
)
from fusee.server import Server
from tests.archive.helpers import archived, beside, document
from tests.archive.shop import calls, charge, hang
from tests.support.aio import in_loop, until
from tests.support.server_mode import LEASE_S


async def hand_out(completion):
    calls.append(current_step().key)


async def hand_out_slowly(completion):
    await hand_out(completion)
    await asyncio.Event().wait()


@step(retry=Retry(attempts=1))
async def fail_once() -> None:
    calls.append(current_step().key)
    if calls.count(current_step().key) == 1:
        raise ValueError("declined")


@workflow
async def review(ctx: Context, is_slow: bool) -> None:
    await ctx.await_completion("review", str, hand_out_slowly if is_slow else hand_out)


@workflow
async def retried(ctx: Context) -> None:
    await ctx.step(charge, 1)
    await ctx.step(fail_once)
    await ctx.step(hang)


WORKFLOWS = [review, retried]
BACKUP = BackupConfig(url="backup", interval=0.02)


async def called(count):
    await until(lambda: len(calls) >= count, every_s=0.005)


async def start_reviews(engine):
    await engine.start(review, "waits", False)
    await called(1)
    await engine.start(review, "starts", True)
    await called(2)


def listed_at(op):
    document("backup", "restore", f"at-{op}", "--url", "backup", "--to-op", op)
    lines = Path(f"at-{op}/repeated-steps.jsonl").read_text().splitlines()
    return [(one["key"], one["state"], one["kind"]) for one in map(json.loads, lines)]


@in_loop
async def test_start_functions_are_listed_unless_they_had_returned():
    async with Engine.open("data", workflows=WORKFLOWS, backup=BACKUP, drain=0) as engine:
        await archived(engine)
        await start_reviews(engine)
        await engine.start(retried, "later")  # Its commit follows the start function's return.
        await called(4)
        op = await archived(engine)

    assert listed_at(0)[:2] == [(key, "forgotten", "completion") for key in calls[:2]]
    assert [one for one in listed_at(op) if one[2] == "completion"] == [
        (calls[1], "pending", "completion")
    ]


@in_loop
async def test_the_steps_of_a_retried_run_are_listed_once_and_with_their_real_keys():
    async with Engine.open("data", workflows=WORKFLOWS, backup=BACKUP, drain=0) as engine:
        await archived(engine)
        run = await engine.start(retried, "a")
        with pytest.raises(WorkflowFailed):
            await run.result()
        await run.retry()
        await called(4)
        op = await archived(engine)

    assert calls == ["a/1/1", "a/1/2", "a/1/2", "a/1/3"]
    assert listed_at(0) == [(key, "forgotten", "step") for key in ("a/1/1", "a/1/2", "a/1/3")]
    assert listed_at(op) == [("a/1/3", "pending", "step")]


@in_loop
async def test_a_restored_server_repeats_what_is_listed_only_after_the_resume():
    def open_server(directory):
        config = EngineConfig(backup=BACKUP, blocked_after=None)
        return Server.open(directory, config=config, lease=LEASE_S)

    async with open_server("data") as server:
        async with Engine.open(server.url, workflows=WORKFLOWS, drain=0) as worker:
            await worker.start(review, "starts", True)
            await called(1)
        op = await archived(server)
    assert listed_at(op) == [(calls.pop(), "pending", "completion")]

    async with (
        open_server(f"at-{op}") as server,
        Engine.open(server.url, workflows=WORKFLOWS, drain=0) as worker,
    ):
        await worker.start(review, "new", False)
        assert (await worker.count(), calls) == (2, [])

        await beside(document, "backup", "resume", "--dir", f"at-{op}")
        await called(2)

    assert sorted(key.partition("/")[0] for key in calls) == ["new", "starts"]
