"""A replay skips the middle of a growing history, and still repeats no call (J-16)."""

from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass
from hashlib import shake_128

import msgspec
import pytest

from fusee import Context, EncodeError, Engine, Interceptor, workflow
from fusee.engine.runs.lifecycle import reload
from fusee.testing import Replayer
from fusee.values.codec.members import edge_members
from fusee.values.codec.signature import CallSignature
from tests.support.aio import in_loop, until

TURNS = 30
script = []
"""The length of the history in each call; negative if a refused call comes first."""
asked, errors = [], []


@dataclass
class Message:
    text: str


MESSAGES = [Message(shake_128(bytes([number])).hexdigest(500)) for number in range(2 * TURNS)]


async def ask(history: list[Message]) -> int:
    asked.append(len(history))
    return len(history)


@workflow
async def chat(ctx: Context) -> list[int]:
    answers = []
    ctx.on_query("answers")(lambda: answers)

    @ctx.on_update("ask")
    async def ask_more(length: int) -> int:
        return await ctx.step(ask, MESSAGES[:length])

    for length in tuple(script):
        try:
            answers.append(await ctx.step(ask, [object()] if length < 0 else MESSAGES[:length]))
        except EncodeError:
            answers.append(-await ctx.step(ask, MESSAGES[:-length]))
    async for length in ctx.signals("ask"):
        answers.append(await ctx.step(ask, MESSAGES[:length]))
        answers.append(await ctx.step(ask, MESSAGES[: length - 10]))
        break
    return answers


class ErrorReporter(Interceptor):
    @contextmanager
    def run(self, run):
        try:
            yield
        except Exception as error:
            errors.append(error)


@asynccontextmanager
async def replayed(before, after, path=":memory:"):
    script[:], asked[:], errors[:] = before, [], []
    async with Engine.open(path, workflows=[chat], interceptors=[ErrorReporter()]) as engine:
        run = await engine.start(chat, "w")
        await until(run.describe, lambda info: [op.kind for op in info.pending] == ["wait"])
        script[:], asked[:] = after, []
        reload(engine.runtime.core, engine.runtime.core.table.remembered("w"))
        yield run


def changed(**lengths):
    return [lengths.get(f"at_{turn}", turn) for turn in range(TURNS)]


@pytest.mark.since_level(6, "a replay skips large inputs")
@pytest.mark.stays("how often a replay encodes")
@in_loop
async def test_a_replay_encodes_only_both_ends_and_the_next_input_is_a_delta(monkeypatch):
    encoded, snapshot = [], CallSignature.snapshot_call

    def counted(signature, args, *others):
        encoded.append(len(args[0]))
        return snapshot(signature, args, *others)

    async with replayed(range(TURNS), range(TURNS)) as run:
        monkeypatch.setattr(CallSignature, "snapshot_call", counted)
        before = (await run.describe()).journal_bytes

        assert await run.update("ask", TURNS) == TURNS

        assert encoded == [*range(8), TURNS - 1, TURNS]
        assert (await run.describe()).journal_bytes - before < 1500
        assert await run.query("answers") == [*range(TURNS)]


@in_loop
async def test_a_refused_call_does_not_take_the_position_of_a_skipped_one():
    calls = changed(at_15=-15, at_20=-20)
    async with replayed(calls, calls) as run:
        assert await run.query("answers") == calls


@pytest.mark.parametrize("turn", ["update", "signal", "step"])
@in_loop
async def test_deterministic_code_may_repeat_a_skipped_input_in_any_turn(turn, caplog):
    async with replayed(range(TURNS), range(TURNS)) as run:
        if turn == "update":
            assert [await run.update("ask", 20)] == asked == [20]
        else:
            length = 20 if turn == "signal" else TURNS
            await run.signal("ask", length)
            assert (await run.result())[TURNS:] == asked == [length, length - 10]
    assert (errors, caplog.messages) == ([], [])


@in_loop
async def test_a_new_call_that_repeats_a_skipped_and_changed_input_is_held():
    async with replayed(range(TURNS), changed(at_20=50)) as run:
        await run.signal("ask", 20)

        info = await until(run.describe, lambda info: info.held)

        assert "at position 21 but the code passes it at position 32" in info.held_text
        assert asked == []


@pytest.mark.since_level(6, "an older run is held only before a repeated call")
@pytest.mark.parametrize("after", [changed(at_1=20, at_20=1), changed(at_20=29, at_29=20)])
@in_loop
async def test_a_skipped_input_that_changes_places_with_a_compared_one_is_held(after):
    async with replayed(range(TURNS), after) as run:
        assert (await until(run.describe, lambda info: info.held)).held == "moved-input"


@in_loop
async def test_the_last_input_is_rebuilt_from_skipped_ones_if_a_deploy_has_changed_it():
    async with replayed(range(TURNS), changed(at_29=50)) as run:
        assert await run.update("ask", TURNS) == TURNS

        assert MESSAGES[TURNS - 1].text in str((await run.journal())[-1].input)


@in_loop
async def test_the_replayer_compares_every_input(tmp_path):
    async with replayed(range(TURNS), changed(at_20=50), tmp_path):
        pass

    assert "at position 21" in Replayer([chat]).replay_id(tmp_path, "w").changed_inputs["w/1"]


async def research(topic: str, history: list[Message], text: str) -> str:
    return f"{topic} {history[-1:]} {history[:1]} {text}"


@asynccontextmanager
async def with_swapped_topics(arguments):
    topics = [f"topic {number}" for number in range(TURNS)]

    @workflow
    async def report(ctx: Context) -> None:
        for turn, topic in enumerate(topics):
            await ctx.step(research, *arguments(turn, topic))
        await ctx.wait_for("go")

    async with Engine.open(":memory:", workflows=[report]) as engine:
        run = await engine.start(report, "w")
        await until(run.describe, lambda info: [op.kind for op in info.pending] == ["wait"])
        topics[20], topics[21] = topics[21], topics[20]
        reload(engine.runtime.core, engine.runtime.core.table.remembered("w"))
        await run.signal("go")
        yield run


@pytest.mark.parametrize(
    "arguments",
    [
        lambda turn, topic: (topic, MESSAGES[:turn], ""),
        lambda turn, topic: ("", MESSAGES[:turn], topic),
    ],
    ids=["before", "after"],
)
@in_loop
async def test_a_small_argument_beside_a_skipped_one_is_compared(arguments, caplog):
    async with with_swapped_topics(arguments) as run:
        await run.result()

    assert "at position 21 another input than the recorded one (the first of 2 " in caplog.text


@pytest.mark.since_level(6, "an older run is held only before a repeated call")
@in_loop
async def test_inputs_that_no_longer_grow_are_compared():
    def arguments(turn, topic):
        return "", [*MESSAGES[: min(turn, 15)], Message(topic)], ""

    async with with_swapped_topics(arguments) as run:
        assert (await until(run.describe, lambda info: info.held)).held == "moved-input"


def test_the_members_at_the_edges_exclude_nested_ones_of_the_same_names():
    nested = {"z": 0, "a": 1, "b": ',"c":2}', "c": 3}
    data = msgspec.json.encode({"a": nested, "b": [nested] * 1000, "c": nested})

    members = edge_members(data, "abc")

    assert msgspec.json.decode(msgspec.json.encode(members)) == {"a": nested, "c": nested}
