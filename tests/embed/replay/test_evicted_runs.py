"""A run that was taken out of memory behaves as one that never was, record by record."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from fusee import Context, Signal, workflow
from fusee.engine.runs.lifecycle import reload
from fusee.engine.runs.run_state import Hold, RunState
from fusee.record.kinds import AnyRecord
from tests.support import steps
from tests.support.aio import in_loop
from tests.support.eviction_loop import EvictionLoop
from tests.support.memory_worlds import World, opened

word: Signal[str] = Signal[str]("word")
note: Signal[int] = Signal[int]("note")
held = steps.Held()


async def shout(text: str) -> str:
    return text.upper()


@workflow
async def busy(ctx: Context) -> list[Any]:
    seen: list[Any] = []

    async def reads() -> None:
        for _ in range(3):
            seen.append(await ctx.step(shout, await ctx.wait_for(word)))

    async def sleeps() -> None:
        for minutes in (1, 1, 5):
            await ctx.sleep(f"{minutes}m")
            seen.append(minutes)

    async def gives_up() -> None:
        seen.append(await ctx.wait_for(note, timeout="90s", default=-1))
        seen.append(await ctx.wait_for(note, timeout="1h"))

    await asyncio.gather(reads(), sleeps(), gives_up())
    seen.append(await ctx.step(held, "last"))
    return seen


EVENTS: list[Any] = [
    ("word", "a"), 60.0, ("word", "b"), 30.0, ("note", 7), ("word", "c"), 30.0, 300.0, "last",
]  # fmt: skip


async def happens(world: World, event: Any) -> None:
    run = world.engine.get(busy, "w")
    match event:
        case ("word", str(value)):
            await run.signal(word, value, signal_id=value)
        case ("note", int(value)):
            await run.signal(note, value, signal_id=f"{value}")
        case float(seconds):
            world.advance(seconds)
            await world.settle()
            world.advance(0)  # A clock that stands still must be looked at again after the replay.
        case _:
            await held.called(event)
            held.give(event, "end")
    await world.settle()


async def lives(*evicted_before: int) -> tuple[list[AnyRecord], Any]:
    """Return the records and the result, the run being evicted before these events."""
    global held
    held = steps.Held()
    async with opened(busy) as world:
        await world.engine.options(request_id="r").start(busy, "w")
        await world.settle()
        for number, event in enumerate(EVENTS):
            run = world.core.table.latest("w")
            if number in evicted_before and isinstance(run, RunState):
                reload(world.core, run)  # It comes back by replay, and the event meets that.
            await happens(world, event)
        return world.records(), await world.engine.get(busy, "w").result()


@pytest.mark.slow
@pytest.mark.parametrize(
    "evicted_before",
    [*((n,) for n in range(len(EVENTS) - 1)), tuple(range(len(EVENTS) - 1))],
    ids=str,
)
def test_signals_and_timers_that_find_no_code_in_memory_come_at_their_places(
    evicted_before: tuple[int, ...],
) -> None:
    @in_loop
    async def claim() -> None:
        expected, result = await lives()
        assert result[-1] == "end"

        records, again = await lives(*evicted_before)

        assert again == result
        assert records == expected

    claim()


# ---------------------------------------------------------------- python -m pytest --evict


def test_a_forgetting_loop_has_a_run_replayed_after_every_operation() -> None:
    begun: list[str] = []

    @workflow
    async def chain(ctx: Context) -> list[str]:
        begun.append("again")
        return [await ctx.step(shout, text) for text in "abc"]

    async def main() -> None:
        async with opened(chain) as world:
            assert await world.engine.run(chain, "w") == ["A", "B", "C"]

    with asyncio.Runner(loop_factory=EvictionLoop) as runner:
        runner.run(main())
    assert len(begun) == 1 + 3, "it left memory after its first turn, and after all but the last"


def test_a_forgetting_loop_finds_code_that_depends_on_what_is_in_memory() -> None:
    begun: list[str] = []

    @workflow
    async def remembers(ctx: Context) -> None:
        begun.append("again")
        await ctx.options(name=f"try {len(begun)}").step(shout, "a")

    async def main() -> Hold | None:
        async with opened(remembers) as world:
            await world.engine.start(remembers, "w")
            await world.settle()
            return world.held("w")

    with asyncio.Runner(loop_factory=EvictionLoop) as runner:
        held = runner.run(main())
    assert held is not None
    assert "recorded step 'try 1' here but the code called step 'try 2'" in held.text
