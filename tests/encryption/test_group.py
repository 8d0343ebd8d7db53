"""Encryption in a group: turning it on, replicas without the key, and deposed primaries."""

from __future__ import annotations

import asyncio
import threading

import pytest

from fusee import Context, KeyMissing, workflow
from fusee.base.limits import PAYLOAD_BYTES_MAX
from fusee.io.encryption.key_ids import id_of_key
from tests.encryption.canaries import (
    KEY,
    OTHER_KEY,
    canaries_in,
    canaries_in_files,
    canary,
    go,
    until_held,
)
from tests.encryption.groups import keyed_replicas
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import NAMES

pytestmark = [pytest.mark.real, pytest.mark.slow]


@workflow
async def echo(ctx: Context, text: str) -> str:
    return text


@workflow
async def wait(ctx: Context, text: str) -> str:
    return text + await ctx.wait_for(go)


async def call_everywhere(group, label: str, text: str) -> None:
    for name, engine in group.engines.items():
        assert await engine.run(echo, f"{label}-{name}", text) == text


def note_stuck(group, names: str, *, is_stuck: bool) -> None:
    for name in names:
        group.engines[name].runtime.backend.thread.note_stuck(is_stuck)


def leaked(group, directory) -> set[str]:
    return canaries_in_files(directory).union(*(canaries_in(bytes(t)) for t in group.traffic))


@in_loop
async def test_encryption_is_turned_on_and_rotated_without_a_failed_call(tmp_path):
    stages = [([KEY], True), ([KEY], False), ([KEY, OTHER_KEY], False), ([OTHER_KEY, KEY], False)]
    async with keyed_replicas(tmp_path, [echo, wait]) as group:
        await group.engines["a"].start(wait, "old", "old")

        for stage, (keys, defer) in enumerate(stages):
            for name in NAMES:
                await group.restart(name, keys, defer=defer)
                await group.lead(name)
                text = canary("before" if defer else "after")
                await call_everywhere(group, f"{stage}{name}", text)
                assert not any([(await group.standing(one)).key_problem for one in NAMES])

        old = group.engines[await group.backup()].get(wait, "old")
        await old.signal(go, canary("signal"))
        assert await old.result() == "old" + canary("signal")

    assert leaked(group, tmp_path) == {"before"}


@in_loop
async def test_a_replica_without_the_key_exposes_nothing_as_backup_or_as_primary(tmp_path):
    async with keyed_replicas(tmp_path, [echo, wait], [KEY]) as group:
        await group.lead("b")
        await group.engines["b"].start(wait, "run", canary("input"))
        await group.restart("a")
        keyless, keyed = group.engines["a"], group.engines["b"]
        await until(lambda: keyless.runtime.core.table.is_encrypted)

        with pytest.raises(KeyMissing):
            await keyless.start(echo, "refused", canary("start"))
        assert not canaries_in(repr(await keyless.get(wait, "run").journal()))
        note_stuck(group, "bc", is_stuck=True)  # Otherwise it would hand over at once.
        await group.lead("a")
        for engine in (keyless, keyed):
            with pytest.raises(KeyMissing):
                await engine.get(wait, "run").signal(go, canary("signal"))
            held = (await until_held(engine.get(wait, "run"))).held
            assert held == f"key-missing:{id_of_key(KEY)}"
        note_stuck(group, "bc", is_stuck=False)
        await group.lead("b")
        await keyed.get(wait, "run").signal(go, "+")
        assert await keyed.get(wait, "run").result() == canary("input") + "+"

    assert leaked(group, tmp_path) == set()


@in_loop
async def test_a_deposed_primary_forwards_an_outcome_in_encrypted_form(tmp_path):
    calls: list[threading.Event] = []

    def charge(text: str) -> str:  # A thread runs on after its primary is deposed.
        calls.append(done := threading.Event())
        number = len(calls)
        done.wait(300)
        return canary("result") * number

    @workflow
    async def pay(ctx: Context) -> str:
        return await ctx.step(charge, canary("input"))

    async with keyed_replicas(tmp_path, [pay], [KEY]) as group:
        first = await group.primary()
        run = await group.engines[first].start(pay, "pay")
        await until(lambda: len(calls) == 1)
        await group.hand_over(first, grace_ms=0)
        await until(lambda: len(calls) == 2)

        calls[0].set()

        assert await run.result() == canary("result")
        calls[1].set()

    assert leaked(group, tmp_path) == set()


async def measure(text: str) -> int:
    return len(text)


@workflow
async def large(ctx: Context, text: str) -> str:
    await asyncio.gather(ctx.step(measure, text), ctx.step(measure, "y" * len(text)))
    return text


@in_loop
async def test_payloads_of_the_largest_size_are_forwarded_and_stored(tmp_path):
    text = "x" * (PAYLOAD_BYTES_MAX - len('{"text":""}'))
    async with keyed_replicas(tmp_path, [large], [KEY]) as group:
        assert await group.engines[await group.backup()].run(large, "large", text) == text
