"""A workflow whose branches depend on what the release refused or ignored.

The first release ran this file as a script, and then resumed the run under the module's real name,
where it did not find `__main__:Declined`. Every observation is followed by a step of its name, so a
replay that differs is held.
"""

import asyncio
import enum
import functools
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta, tzinfo
from typing import Any, Literal, NotRequired, TypedDict

import pydantic

import fusee
from tests.support.waiting import until


class Client:
    pass


class Colour(enum.Enum):
    RED = "red"


@dataclass
class Review:
    approved: bool = False


class Sparse(TypedDict):
    size: "NotRequired[int]"


class Declined(Exception):
    pass


class Zone(tzinfo):
    def utcoffset(self, moment):
        return moment and timedelta(hours=1)


def wrapped(function, *supplied):
    @functools.wraps(function)
    async def wrapper(*args):
        return await function(*supplied, *args)

    return wrapper


def step_of(annotation):
    async def take(value=None) -> None:
        pass

    take.__annotations__["value"] = annotation
    return take


async def add(a: int, b: int) -> int:
    return a + b


async def extend(items: Any) -> int:
    items.append(None)
    if len(items) < 3 and not attempts:
        attempts.append(None)
        raise OSError
    return len(items)


async def decline() -> None:
    raise Declined


async def note() -> None:
    pass


class Api:
    @fusee.step(read_only=True)
    @staticmethod
    async def hang() -> None:
        await asyncio.sleep(3600)


attempts = []
CALLS = [
    (step_of(Client | None),),
    (step_of("Undefined"),),
    (step_of(Literal[Colour.RED]), Colour.RED),
    (step_of(Literal["a"] | str), "a"),
    (step_of(pydantic.JsonValue), 1),
    (step_of(Iterable[int]), [1]),
    (step_of(Sparse), {}),
    (wrapped(add, 1), 2),
]


@fusee.workflow
async def corners(ctx: fusee.Context, known: Review | None = None) -> list[str]:
    seen = []
    ctx.on_query("seen")(lambda: seen)

    async def observe(what):
        await ctx.step(str(what), note)
        seen.append(str(what))

    for call in CALLS:
        try:
            await observe(await ctx.step(*call))
        except TypeError as error:
            await observe(type(error).__name__)
    try:
        await ctx.wait_for(fusee.Signal[pydantic.HttpUrl]("site"), timeout=0.01, default=None)
    except fusee.EncodeError:
        await observe("no wait")
    try:
        await asyncio.wait_for(ctx.step(Api.hang), 0.01)
    except TimeoutError:
        await observe("timeout")
    try:
        await ctx.step(decline)
    except Exception as error:
        await ctx.wait_for("imported")
        await observe(type(error).__name__)
    await observe((await ctx.wait_for(fusee.Signal[Review]("review"))).approved)
    await ctx.wait_for("finish")
    retrying = ctx.options(retry=fusee.Retry(2))
    await observe(await retrying.step(wrapped(extend), [datetime(2027, 1, 1, tzinfo=Zone())]))
    return seen


async def waiting_for(run, name):
    def is_waiting(info):
        assert not info.held, info.held_text
        return any(op.name == name for op in info.pending)

    await until(run.describe, is_waiting, every_s=0.01)
