"""Children and `ctx.map` keep the types of their arguments and results."""

from __future__ import annotations

from typing import assert_type

from fusee import Child, Context, Engine, workflow


@workflow
async def length(ctx: Context, text: str) -> int:
    return len(text)


async def shout(text: str) -> str:
    return text.upper()


def is_short(text: str) -> bool:
    return len(text) < 2


@workflow
async def parent(ctx: Context, words: list[str]) -> tuple[int, list[int], list[str], list[bool]]:
    child = assert_type(ctx.child(length, "first", words[0]), Child[int])
    return (
        await child,
        assert_type(await ctx.map(length, words, id=lambda word: f"word-{word}"), list[int]),
        assert_type(await ctx.map(shout, words), list[str]),
        assert_type(await ctx.map(is_short, words), list[bool]),
    )


def test_a_synchronous_caller_runs_a_parent() -> None:
    with Engine.open(":memory:", workflows=[parent, length]) as engine:
        result = engine.sync.run(parent, "p", ["ab", "c"])

    assert result == (2, [2, 1], ["AB", "C"], [False, True])
