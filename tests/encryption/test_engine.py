"""A standalone engine with the right key, another key, or none."""

from __future__ import annotations

import asyncio
import json
from contextlib import suppress
from types import SimpleNamespace

import pytest

from fusee import Context, Engine, KeyMissing, RunHeld, WorkflowFailed, workflow
from fusee.base.limits import SHARD_COUNT
from fusee.io.encryption.key_ids import id_of_key
from fusee.log.superblock import Origin
from fusee.offline.clone import copy_store
from fusee.offline.runs import read_runs
from fusee.testing import Faults, Simulator
from tests.encryption.canaries import (
    KEY,
    OTHER_KEY,
    canaries_in_files,
    canary,
    change,
    go,
    peek,
    until_held,
    waiter,
)
from tests.support.aio import in_loop, until


async def shout(text: str) -> str:
    return text + "!"


@workflow
async def echo(ctx: Context, text: str, rounds: int = 1) -> str:
    text = await ctx.step(shout, text + await ctx.wait_for(go))
    return ctx.continue_as_new(text, rounds - 1) if rounds > 1 else text


@workflow
async def parent(ctx: Context) -> str:
    await ctx.wait_for(go)
    return await ctx.options(on_conflict="use_existing").child(echo, "child", "c")


def opened(directory, key=None, **options):
    return Engine.open(directory, workflows=[echo, parent, waiter], key=key, **options)


def usage(command, directory):
    found = json.loads(command("keys", "usage", "--dir", directory, "-o", "json").stdout)
    return {row["key_id"]: (row["open"], row["closed"]) for row in found}


@in_loop
async def test_an_existing_directory_is_encrypted_from_then_on(tmp_path, command):
    async with opened(tmp_path) as engine:
        await engine.start(echo, "old", canary("before"))

    async with opened(tmp_path, KEY) as engine:
        await engine.get(echo, "old").signal(go, "+")
        await engine.start(echo, "new", canary("after"))
        assert await engine.get(echo, "old").result() == canary("before") + "+!"
        assert sorted([row.id async for row in engine.runs()]) == ["new", "old"]

    assert canaries_in_files(tmp_path) == {"before"}
    assert usage(command, tmp_path) == {None: (0, 1), id_of_key(KEY): (1, 1)}


@in_loop
async def test_an_engine_without_a_key_holds_every_run_and_takes_no_data(tmp_path, caplog):
    async with opened(tmp_path) as engine:
        await engine.start(echo, "plain", "a")
    async with opened(tmp_path, KEY) as engine:
        await engine.start(echo, "encrypted", "b")
        await engine.options(timeout="1d").start(waiter, "doomed")

    async with opened(tmp_path) as engine:
        plain, encrypted = engine.get(echo, "plain"), engine.get(echo, "encrypted")
        assert (await until_held(plain)).held == "key-missing"
        assert (await until_held(encrypted)).held == f"key-missing:{id_of_key(KEY)}"
        for call in (
            engine.start(waiter, "new"),
            plain.signal(go, canary("signal")),
            plain.update(change, canary("update")),
            plain.cancel(canary("reason")),
            plain.result(),
        ):
            with pytest.raises(KeyMissing, match="has no key"):
                await call
        await engine.get(waiter, "doomed").terminate()
        await engine.delete("doomed")
        assert engine.stopped is None

    assert "the engine has no key" in caplog.text
    assert canaries_in_files(tmp_path) == set()
    async with opened(tmp_path, KEY) as engine:
        await engine.get(echo, "encrypted").signal(go, "+")
        assert await engine.get(echo, "encrypted").result() == "b+!"


@in_loop
async def test_the_marker_needs_no_run_and_is_part_of_an_export(tmp_path, command):
    async with opened(tmp_path / "data", KEY):
        pass
    command("export", tmp_path / "export", "--dir", tmp_path / "data")

    for name in ("data", "export"):  # The log of an export is empty, like a trimmed one.
        async with opened(tmp_path / name) as engine:
            with pytest.raises(KeyMissing):
                await engine.start(waiter, "new")


@in_loop
async def test_deferring_does_not_turn_encryption_on_or_off(tmp_path):
    for name, defer in (("before", True), ("on", False), ("after", True)):
        async with opened(tmp_path, KEY, defer_encryption=defer) as engine:
            await engine.start(echo, name, canary(name))

    assert canaries_in_files(tmp_path) == {"before"}


@in_loop
async def test_after_a_rotation_the_old_key_is_needed_only_by_old_runs(tmp_path, command):
    async with opened(tmp_path, KEY) as engine:
        await (await engine.start(echo, "done", "a")).signal(go, "+")
        await engine.get(echo, "done").result()
        await engine.update_with_start(waiter, "open", change, "x")
    async with opened(tmp_path, [OTHER_KEY, KEY]) as engine:
        assert await engine.get(echo, "done").result() == "a+!"
        await engine.start(echo, "new", "b")
    assert usage(command, tmp_path) == {id_of_key(KEY): (1, 1), id_of_key(OTHER_KEY): (1, 0)}

    async with opened(tmp_path, OTHER_KEY) as engine:
        await engine.get(echo, "new").signal(go, "+")
        assert await engine.get(echo, "new").result() == "b+!"
        with pytest.raises(KeyMissing) as raised:
            await engine.get(echo, "done").result()
        old = engine.get(waiter, "open")
        assert (await until_held(old)).held == f"key-missing:{raised.value.key_id}"
        assert raised.value.key_id == id_of_key(KEY)
        with pytest.raises(RunHeld):
            await old.query(peek, "x")
        await old.signal(go, "kept")

    async with opened(tmp_path, [OTHER_KEY, KEY]) as engine:
        assert await engine.get(waiter, "open").result() == "kept"


@in_loop
async def test_a_parent_waits_for_a_child_whose_key_is_missing(tmp_path):
    async with opened(tmp_path, KEY) as engine:
        await engine.start(echo, "child", "a")
    async with opened(tmp_path, [OTHER_KEY, KEY]) as engine:
        await (await engine.start(parent, "parent")).signal(go, "")
    async with opened(tmp_path, OTHER_KEY) as engine:
        await until_held(engine.get(echo, "child"))
        await engine.get(echo, "child").signal(go, "+")

    async with opened(tmp_path, [OTHER_KEY, KEY]) as engine:
        assert await engine.get(parent, "parent").result() == "a+!"


@pytest.mark.parametrize("key", [None, OTHER_KEY], ids=["no key", "another key"])
@in_loop
async def test_a_run_whose_key_is_missing_cannot_be_reset(tmp_path, key):
    async with opened(tmp_path, KEY) as engine:
        await (await engine.start(echo, "done", "a")).signal(go, "+")
        await engine.get(echo, "done").result()

    async with opened(tmp_path, key) as engine:
        with pytest.raises(KeyMissing):
            await engine.get(echo, "done").reset(to=2, repeat_effects=True)
        assert engine.stopped is None


@pytest.mark.parametrize("key", [None, OTHER_KEY], ids=["no key", "another key"])
@in_loop
async def test_a_parent_learns_of_a_child_that_was_terminated_without_its_key(tmp_path, key):
    async with opened(tmp_path, KEY) as engine:
        await engine.start(echo, "child", "a")
        await (await engine.start(parent, "parent")).signal(go, "")
        await until(
            lambda: engine.get(parent, "parent").journal(),
            lambda journal: len(journal) >= 2,
            every_s=0.001,
        )

    async with opened(tmp_path, key) as engine:
        await engine.get(echo, "child").terminate()
        with suppress(KeyMissing):  # The child's result cannot be recorded without any key.
            await engine.delete("child")
        assert engine.stopped is None

    async with opened(tmp_path, [KEY, OTHER_KEY]) as engine:
        with pytest.raises(WorkflowFailed, match="terminated"):
            await engine.get(parent, "parent").result()


@in_loop
async def test_a_ciphertext_from_another_run_holds_the_run(tmp_path):
    async with opened(tmp_path / "data", KEY) as engine:
        await engine.start(echo, "a", "cheap")
        await engine.start(echo, "b", "dear")
    found = read_runs(tmp_path / "data")
    turns = b"".join(found.table.find("b").groups)
    origin = Origin("copied", 0, found.superblock.group_id)
    keys = {("a", 1), ("b", 1)}
    swap = SimpleNamespace(turns=lambda *_: turns)
    copy_store(tmp_path / "copy", found.store, origin, SHARD_COUNT, keys, rewriter=swap)

    async with opened(tmp_path / "copy", KEY) as engine:
        info = await until_held(engine.get(echo, "a"))
        await engine.get(echo, "b").signal(go, "+")

        assert info.held == "damaged-journal"
        assert await engine.get(echo, "b").result() == "dear+!"


@in_loop
async def test_repeated_requests_are_recognised_across_a_rotation(tmp_path):
    async def send(engine, text):
        run = await engine.options(request_id="r-1").start(echo, "chain", text, 3)
        await run.signal(go, text, signal_id="s-1")
        _, answer = await engine.options(request_id="r-2").update_with_start(
            waiter, "waiter", change, text
        )
        await until(
            lambda: engine.get(echo, "chain").describe(),
            lambda info: info.ordinal >= 2,
            every_s=0.001,
        )
        return run.input_differs, answer

    async with opened(tmp_path, KEY, strict=False) as engine:
        first = await send(engine, "a")

    async with opened(tmp_path, [OTHER_KEY, KEY], strict=False) as engine:
        assert await send(engine, "a") == first == (False, canary("update-result"))
        assert await send(engine, "b") == (True, canary("update-result"))
        info = await engine.get(echo, "chain").describe()
        assert (info.ordinal, info.unread_signals) == (2, {})
        assert len(await engine.get(waiter, "waiter").journal()) == 2

    async with opened(tmp_path, OTHER_KEY, strict=False) as engine:
        with pytest.raises(KeyMissing):  # It cannot tell that the chain has read this signal.
            await engine.get(echo, "chain").signal(go, "a", signal_id="s-1")


@in_loop
async def test_commands_need_the_key_to_send_or_get_data(tmp_path, key_file, command):
    data = tmp_path / "data"
    config = tmp_path / "fusee.toml"
    config.write_text(f'dir = "data"\nencryption_key_file = "{key_file.name}"')

    def codes(*options):
        calls = [("signal", "w", "note", '"x"'), ("pause", "w", "--reason", "x"), ("resume", "w")]
        return [command(*options, "runs", *call, "--dir", data).exit_code for call in calls]

    async with Engine.open(config=config, workflows=[waiter]) as engine:
        await engine.start(waiter, "w")
        assert await asyncio.to_thread(codes) == [8, 8, 0]
        assert await asyncio.to_thread(codes, "--config", config) == [0, 0, 0]
        query = ("runs", "query", "w", "peek", '"x"', "--dir", data)
        assert (await asyncio.to_thread(command, *query)).exit_code == 8
        answered = await asyncio.to_thread(command, *query, "--key-file", key_file)
        assert json.loads(answered.stdout) == canary("query-answer")

    assert await asyncio.to_thread(codes) == [8, 8, 0]
    assert await asyncio.to_thread(codes, "--config", config) == [0, 0, 0]


@in_loop
async def test_a_command_with_a_key_does_not_turn_encryption_on(tmp_path, key_file, command):
    data = tmp_path / "data"
    async with opened(data) as engine:
        await engine.start(waiter, "w")

    arguments = ("runs", "signal", "w", "go", '"x"', "--dir", data, "--key-file", key_file)
    assert (await asyncio.to_thread(command, *arguments)).exit_code == 0

    async with opened(data) as engine:
        assert await engine.get(waiter, "w").result() == "x"


@in_loop
async def test_metrics_name_the_keys(tmp_path):
    async with opened(tmp_path, [OTHER_KEY, KEY]) as engine:
        app, sent = engine.health, []
        await engine.start(waiter, "w")
        await until(lambda: engine.runtime.measurements.is_encrypted)

        async def send(message):
            sent.append(message.get("body", b""))

        scope = {"type": "http", "method": "GET", "path": "/metrics", "query_string": b""}
        await app(scope, None, send)

    text = b"".join(sent).decode()
    assert "fusee_encryption_enabled 1.0" in text
    assert (
        f'fusee_encryption_key_info{{key_id="{id_of_key(OTHER_KEY)}",state="active"}} 1.0' in text
    )
    assert f'fusee_encryption_key_info{{key_id="{id_of_key(KEY)}",state="decrypts"}} 1.0' in text


@pytest.mark.parametrize("seed", range(5))
def test_the_simulator_runs_with_a_key_under_faults(seed):
    async def scenario(sim):
        run = await sim.engine.start(echo, "chain", canary("input"), 2)
        for text in "ab":
            await run.signal(go, text)
            await sim.crash()
        assert (await sim.world.serving()).engine.runtime.core.encryption.encrypts
        return await run.result()

    sim = Simulator([echo], seed=seed, faults=Faults(crash=0.2, evict=0.5), key=KEY)

    assert sim.run(scenario) == canary("input") + "a!b!"
