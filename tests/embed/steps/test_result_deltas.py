"""A result that the next step takes is stored once, and every reader sees the whole input."""

from __future__ import annotations

import json
from hashlib import shake_128

import pytest
from click.testing import CliRunner
from msgspec.structs import replace

from fusee import Context, Engine, RunNotFound, step, workflow
from fusee.api.requests import JournalPageRequest
from fusee.cli.main import cli
from fusee.record.delta import decode_delta
from fusee.record.kinds import Completed, Scheduled, Started
from fusee.testing import Simulator
from tests.embed.steps.test_input_deltas import deltas_in, log_of, rewritten, until_called
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

pytestmark = pytest.mark.since_level(7, "inputs are stored as deltas from results")


def translate(text: str) -> str:
    return "é☃" + shake_128(text.encode()).hexdigest(1500)


TEXTS = [""]
for _ in range(5):
    TEXTS.append(translate(TEXTS[-1]))


async def ask(text: str, rules: str = "") -> str:
    return translate(text)


@workflow
async def chain(ctx: Context) -> str:
    text = ""
    for _ in range(5):
        text = await ctx.step(ask, text)
    return text


def inputs_of(entries):
    return [json.loads(entry.input)["text"] for entry in entries]


@in_loop
async def test_an_unfinished_step_gets_its_recorded_input_although_the_code_has_changed():
    @workflow(name="chain")
    async def changed(ctx: Context) -> list[str]:
        return [await ctx.step(ask, f"new {n}") for n in range(5)]

    async with opened(changed, log=until_called(await log_of(chain), 5)) as world:
        assert await world.finish(world.engine.get(changed, "w").result()) == TEXTS[1:]

    assert sum(len(call.input) for call in world.records(Scheduled)) < 250


@in_loop
async def test_a_run_of_level_6_stores_whole_inputs():
    (start, *_) = await log_of(chain)
    log = rewritten([start], lambda it: replace(it, format_level=6) if type(it) is Started else it)

    async with opened(chain, log=log) as world:
        assert await world.finish(world.engine.get(chain, "w").result()) == TEXTS[-1]

    assert deltas_in(world) == []


@pytest.mark.parametrize("text", ["", TEXTS[1]], ids=["short", "other"])
@in_loop
async def test_a_result_that_does_not_fit_holds_its_run(text):
    def damage(record):
        is_base = type(record) is Completed and record.position == 2
        return replace(record, payload=f'"{text}"'.encode()) if is_base else record

    async with opened(chain, log=rewritten(until_called(await log_of(chain), 4), damage)) as world:
        await world.settle()

        assert "the input at position 3 cannot be rebuilt" in world.held("w").text


@in_loop
async def test_the_smaller_delta_is_stored_and_a_read_only_step_has_a_long_checksum():
    async def same(text: str, rules: str) -> str:
        return text

    @step(read_only=True)
    async def read(text: str) -> int:
        return len(text)

    @workflow
    async def mixed(ctx: Context) -> None:
        text = await ctx.step(ask, "")
        for _ in range(2):
            text = await ctx.step(same, text, TEXTS[3][:1000])
        await ctx.step(read, text)

    async with opened(mixed, log=await log_of(mixed)) as world:
        deltas = [decode_delta(call.input) for call in world.records(Scheduled)[1:]]

    assert [(one.of_result, len(one.checksum)) for one in deltas] == [(1, 4), (0, 4), (1, 16)]


def test_a_fork_keeps_its_inputs_when_retention_removes_its_source():
    async def scenario(sim):
        source = await sim.engine.start(chain, "source")
        await sim.advance("6d")
        fork = await source.reset(to=4, new_id="fork", repeat_effects=True)
        await sim.advance("2d")
        await sim.crash()
        with pytest.raises(RunNotFound):
            await source.describe()
        return inputs_of(await fork.journal())

    assert Simulator([chain]).run(scenario) == TEXTS[:-1]


@pytest.mark.stays("it exports the directory")
@pytest.mark.parametrize("is_encrypted", [False, True])
def test_resets_forks_and_exports_outlive_their_source(tmp_path, is_encrypted):
    def command(*words):
        done = CliRunner().invoke(cli, [*map(str, words)])
        assert done.exit_code == 0, done.output
        return done.output

    key = tmp_path / "keys" if is_encrypted else None
    if key:
        command("keys", "add", key)

    @in_loop
    async def copy():
        async with Engine.open(tmp_path / "data", workflows=[chain], key=key) as engine:
            run = await engine.start(chain, "source")
            for position in (4, 2, 5):
                assert await run.result() == TEXTS[-1]
                run = await run.reset(to=position, repeat_effects=True)
            await run.result()
            for position in range(1, 6):
                fork = await run.reset(to=position, new_id=f"fork-{position}", repeat_effects=True)
                assert await fork.result() == TEXTS[-1]
            await engine.delete("source")

    @in_loop
    async def read():
        async with Engine.open(tmp_path / "data", workflows=[chain], key=key) as engine:
            for position in range(1, 6):
                fork = engine.get(chain, f"fork-{position}")
                assert inputs_of(await fork.journal(full_inputs=False)) == TEXTS[:-1]
                page = await engine.runtime.client.call(JournalPageRequest(fork.id, None, 3, 2))
                assert inputs_of(one.entry for one in page.operations) == TEXTS[2:4]

    copy()
    read()
    keys = ("--key-file", key) if key else ()
    command("export", tmp_path / "export", "--dir", tmp_path / "data")
    show = ("runs", "show", "fork-4", "--journal", "-o", "json", "--dir", tmp_path / "export")
    assert command(*show, *keys).count(TEXTS[2][2:]) == 2
    assert (TEXTS[2][2:] in command(*show)) is not is_encrypted
