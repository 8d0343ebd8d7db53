"""What a class adds to another sender's JSON stays the same on replay (J-17)."""

from dataclasses import dataclass, field
from uuid import uuid4

import pytest
from pydantic import BaseModel, model_validator

from fusee import Context, Engine, Signal, Update, workflow
from fusee.engine.runs.lifecycle import reload
from tests.support.aio import in_loop, until

pytestmark = pytest.mark.since_level(6, "an older run reads the sender's JSON again")
SENT = {"cents": 5, "source": "shop"}


@dataclass
class WithFactory:
    cents: int
    key: str = field(default_factory=lambda: uuid4().hex)


class WithValidator(BaseModel):
    cents: int
    key: str = ""

    @model_validator(mode="after")
    def fill(self):
        self.key, self.cents = self.key or uuid4().hex, self.cents * 100
        return self


@dataclass
class Scaled:
    cents: int

    def __post_init__(self):
        self.cents *= 100


@pytest.mark.parametrize("cls", [WithFactory, WithValidator, Scaled])
@in_loop
async def test_each_kind_of_message_keeps_its_value_through_a_replay_and_a_reset(cls, caplog):
    tokens = []

    @workflow
    async def collect(ctx: Context) -> list[str]:
        got = [await ctx.wait_for(Signal[cls]("awaited"))]
        ctx.on_query("got")(lambda: [*map(repr, got)])
        ctx.on_signal(Signal[cls]("handled"))(got.append)
        ctx.on_update(Update[cls, None]("add"))(got.append)
        got.append(await ctx.await_completion("ask", cls, lambda one: tokens.append(one.token)))
        await ctx.wait_for("go")
        return [*map(repr, got)]

    async with Engine.open(":memory:", workflows=[collect]) as engine:
        run = await engine.start(collect, "w")
        for name in ("handled", "awaited"):
            await run.signal(name, SENT)
        await until(lambda: tokens)
        await run.signal("handled", SENT)
        await run.update("add", SENT)
        await engine.complete(tokens[0], {"cents": 5})
        live = await until(lambda: run.query("got"), lambda got: len(got) == 5)

        reload(engine.runtime.core, engine.runtime.core.table.remembered("w"))
        await run.signal("go")

        assert await run.result() == live
        assert len(await run.journal()) == 6
        assert await (await run.reset(to="go")).result() == live
        assert await (await run.reset(to="go", new_id="fork")).result() == live
    assert not [text for text in caplog.messages if "stored" in text]
