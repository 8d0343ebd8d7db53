"""A loop that passes its history to each step stays linear, in the journal and in memory (J-11)."""

from __future__ import annotations

import asyncio
import gc
import json
import logging
from dataclasses import dataclass
from hashlib import shake_128

import pytest
from msgspec.structs import replace

from fusee import Context, Engine, step, workflow
from fusee.base.limits import MIB, REBUILT_INPUT_BYTES_MAX
from fusee.record.group import decode_records, encode_group, encode_records
from fusee.record.kinds import SCHEDULED_INPUT_DELTA, Scheduled, Started
from tests.support import children
from tests.support.aio import in_loop, until
from tests.support.memory_worlds import groups_of, opened, records_in

TURNS = 12


@dataclass
class Message:
    text: str


def message(number: int, release: str = "old") -> Message:
    return Message("é☃" + shake_128(f"{release}/{number}".encode()).hexdigest(500))


async def ask(history: list[Message]) -> str:
    return shake_128(repr(history).encode()).hexdigest(8)


async def converse(ctx: Context, release: str) -> list[str]:
    return [
        await ctx.step(ask, [message(n, release) for n in range(turn)]) for turn in range(TURNS)
    ]


@workflow
async def chat(ctx: Context) -> list[str]:
    return await converse(ctx, "old")


@workflow(name="chat")
async def changed_chat(ctx: Context) -> list[str]:
    return await converse(ctx, "new")


async def answers(release):
    return [await ask([message(n, release) for n in range(turn)]) for turn in range(TURNS)]


async def log_of(code):
    async with opened(code) as world:
        await world.finish(world.engine.run(code, "w"))
    return world.log


def until_called(log, position):
    """Return what a crash leaves of a log just after an operation was called."""
    for count in range(1, len(log) + 1):
        if any(
            type(it) is Scheduled and it.position == position for _, it in records_in(log[:count])
        ):
            return log[:count]
    raise AssertionError(f"position {position} was never called")


def rewritten(log, change):
    """Return a log in which `change` has replaced each record."""

    def encoded(group):
        records = encode_records([*map(change, decode_records(bytes(group.records)))])
        return encode_group(group.workflow_id, group.ordinal, group.marks, records)

    return [[encoded(group) for group in groups_of(ticket)] for ticket in log]


def deltas_in(world):
    return [one.position for one in world.records(Scheduled) if one.flags & SCHEDULED_INPUT_DELTA]


@pytest.mark.since_level(3, "inputs are stored as deltas, which changes the size that code sees")
@in_loop
async def test_an_unfinished_step_gets_its_recorded_input_although_the_code_has_changed():
    log, old, new = await log_of(chat), await answers("old"), await answers("new")

    for called in range(1, TURNS + 1):
        async with opened(changed_chat, log=until_called(log, called)) as world:
            result = await world.finish(world.engine.get(changed_chat, "w").result())

        assert result == old[:called] + new[called:]
        assert len(deltas_in(world)) >= TURNS // 2


@in_loop
async def test_a_run_of_an_earlier_format_level_goes_on_without_deltas():
    (start, *_) = await log_of(chat)
    log = rewritten([start], lambda it: replace(it, format_level=2) if type(it) is Started else it)

    async with opened(chat, log=log) as world:
        result = await world.finish(world.engine.get(chat, "w").result())

    assert result == await answers("old")
    assert deltas_in(world) == []


@pytest.mark.since_level(3, "inputs are stored as deltas, which changes the size that code sees")
@in_loop
async def test_a_delta_that_does_not_fit_holds_its_run():
    def damage(record):
        is_base = type(record) is Scheduled and record.position == 4
        return replace(record, input=record.input.replace(b"a", b"b")) if is_base else record

    async with opened(chat, log=rewritten(until_called(await log_of(chat), 7), damage)) as world:
        await world.settle()
        held = world.held("w")

    assert held.reason == "damaged-journal"
    assert "the input at position 5 cannot be rebuilt" in held.text


@pytest.mark.since_level(3, "inputs are stored as deltas, which changes the size that code sees")
@in_loop
async def test_the_journal_lists_whole_inputs_or_what_was_added():
    async with opened(chat, log=await log_of(chat)) as world:
        run = world.engine.get(chat, "w")
        whole, short = await run.journal(), await run.journal(full_inputs=False)

    for turn, entry in enumerate(whole):
        assert json.loads(entry.input) == {"history": [vars(message(n)) for n in range(turn)]}
        assert entry.input_base is None
    assert short[:3] == whole[:3]
    last = json.loads(short[-1].input)
    assert short[-1].input_base == last["base"] == TURNS - 1
    assert last["size_bytes"] == len(whole[-1].input.encode())
    assert message(TURNS - 2).text in "".join(last["added"])


async def measure(text: str) -> int:
    return len(text)


@pytest.mark.since_level(3, "inputs are stored as deltas, which changes the size that code sees")
@pytest.mark.stays("how long a run with very large inputs takes")
@in_loop
async def test_a_listing_rebuilds_only_the_newest_inputs_of_a_very_long_conversation():
    fitting = REBUILT_INPUT_BYTES_MAX // (2 * MIB)

    @workflow
    async def rereads(ctx: Context) -> None:
        for _ in range(fitting + 3):
            await ctx.step(measure, "x" * (2 * MIB - len('{"text":""}')))

    async with opened(rereads) as world:
        await world.finish(world.engine.run(rereads, "w"))
        journal = await world.engine.get(rereads, "w").journal()

    assert [entry.input_base for entry in journal] == [None, 1, 2] + [None] * fitting


@step(read_only=True)
async def never_answers(history: list[Message]) -> None:
    await asyncio.Event().wait()


@pytest.mark.stays("what one replay keeps in memory")
@in_loop
async def test_replay_does_not_keep_the_arguments_of_finished_or_cancelled_steps():
    alive = []

    @workflow
    async def races(ctx: Context) -> None:
        history: list[Message] = []
        for turn in range(40):
            history.append(message(turn))
            loser = ctx.step(never_answers, history)
            await ctx.step(ask, history)
            loser.cancel()
        gc.collect()
        alive.append(sum(type(one) is Message for one in gc.get_objects()))
        await ctx.step(ask, [])

    async with opened(races, log=(await log_of(races))[:-1]) as world:
        await world.finish(world.engine.get(races, "w").result())

    _, replayed = alive
    assert replayed <= 5 * 40


@workflow
async def fills_its_journal(ctx: Context) -> None:
    while True:
        for _ in range(1_000):
            ctx.random()
        await ctx.sleep(0.001)


@in_loop
async def test_the_log_warns_three_times_before_a_run_is_held_for_its_size(caplog):
    with caplog.at_level(logging.WARNING, "fusee"):
        limits = {"journal_operations": 20_000}
        async with Engine.open(":memory:", workflows=[fills_its_journal], **limits) as engine:
            await engine.start(fills_its_journal, "w")
            await until(lambda: len(caplog.messages) >= 4, every_s=0.01)

    *warnings, held = caplog.messages
    assert [text.partition(" operations")[0] for text in warnings] == [
        f"w/1 has used {count:,} of 20,000" for count in (10_000, 15_000, 18_000)
    ]
    assert "the most a journal takes" in held


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.parametrize("shape", ["growing", "window", "edited"])
def test_a_thousand_turns_fit_10_mib_of_journal_and_200_mib_of_memory(tmp_path, shape):
    def reports(*more):
        done = children.run("tests.support.apps.long_agent", str(tmp_path), shape, *more)
        assert (done.returncode, done.stderr) == (0, "")
        return map(json.loads, done.stdout.splitlines())

    (live,) = reports("die")
    replayed, finished = reports()

    assert replayed["last_input"] == live["last_input"]
    assert finished["journal_bytes"] <= 10 * MIB
    assert max(live["peak_bytes"], finished["peak_bytes"]) <= 200 * MIB
