"""A workflow whose branches depend on what a recorded failure gives back."""

from __future__ import annotations

import enum
from dataclasses import dataclass

import pydantic

from fusee import Context, Query, Signal, StepFailed, workflow

proceed: Signal[None] = Signal[None]("proceed")
taken: Query[None, list[str]] = Query[None, list[str]]("taken")


class Reason(enum.Enum):
    FUNDS = "funds"


@dataclass
class Detail:
    missing: int


class Declined(Exception):
    pass


class Response:
    def __repr__(self):
        return "<Response [404]>"


CLASSES = {"Gone": type("Gone", (Declined,), {})}
FIELDS = {
    "enum": Reason.FUNDS,
    "dataclass": Detail(3),
    "object": Response(),
    "nested": [KeyError("k")],
    "url": "http://ann:secret@shop/",
}
KINDS = ("validation", "run-time", *FIELDS)


async def fail(kind: str) -> None:
    if kind == "validation":
        pydantic.TypeAdapter(int).validate_python("x")
    raise CLASSES["Gone"]() if kind == "run-time" else Declined(FIELDS[kind])


async def note(branch: str) -> None:
    """The journal records the branch as this step's name, so replay compares it."""


async def branch_of(ctx: Context, kind: str) -> str:
    try:
        await ctx.step(fail, kind)
    except pydantic.ValidationError, CLASSES["Gone"]:
        return "own class"
    except StepFailed:
        return "StepFailed"
    except Declined as error:
        return f"{type(error.args[0]).__name__} {error}"
    raise AssertionError(kind)


@workflow(name="branches")
async def branches(ctx: Context) -> list[str]:
    seen: list[str] = []
    ctx.on_query(taken)(lambda: seen)
    for kind in KINDS:
        branch = await branch_of(ctx, kind)
        await ctx.step(branch, note, branch)
        seen.append(branch)
    await ctx.wait_for(proceed)
    return [*seen, await branch_of(ctx, "validation")]
