"""A reset that needs a missing key is refused, and the engine keeps running."""

from __future__ import annotations

import pytest

from fusee import Context, KeyMissing, Signal, workflow
from fusee.engine.encryption.policy import begin_encryption
from fusee.io.encryption.keys import cipher_of
from fusee.record.kinds import Continues
from tests.encryption.canaries import KEY, OTHER_KEY
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened, records_in

go, note = Signal[None]("go"), Signal[str]("note")


@workflow
async def chain(ctx: Context) -> None:
    await ctx.wait_for(go)
    return ctx.continue_as_new()


def use_keys(world, *keys: bytes) -> None:
    world.core.table.codec.cipher = cipher_of(list(keys))
    begin_encryption(world.core)


@pytest.mark.stays("which records precede a crash")
@in_loop
async def test_a_reset_needs_the_key_of_the_signals_that_the_run_has_yet_to_inherit():
    async with opened(chain) as world:
        use_keys(world, KEY)
        run = await world.engine.start(chain, "c")
        await run.signal(note, "unread")
        use_keys(world, OTHER_KEY, KEY)
        await run.signal(go)
        await world.settle()
    continued = next(
        number
        for number, ticket in enumerate(world.log, start=1)
        if any(isinstance(record, Continues) for _, record in records_in([ticket]))
    )

    async with opened(chain, log=world.log[:continued], clock=world.clock) as world:
        use_keys(world, OTHER_KEY)
        run = world.engine.get(chain, "c")
        with pytest.raises(KeyMissing):
            await run.reset(to=1)

        assert (await run.describe()).ordinal == 2


@in_loop
async def test_a_fork_needs_the_key_of_its_source_and_is_encrypted_with_the_newest():
    async with opened(chain) as world:
        use_keys(world, KEY)
        run = await world.engine.start(chain, "c")
        await run.signal(note, "unread")
        use_keys(world, OTHER_KEY)
        with pytest.raises(KeyMissing, match="run c/1 has data"):
            await run.reset(to=1, new_id="f")
        use_keys(world, OTHER_KEY, KEY)

        fork = await run.reset(to=1, new_id="f")

        use_keys(world, OTHER_KEY)
        assert (await fork.describe()).unread_signals == {"note": 1}
        assert not any(b"unread" in group for ticket in world.log for group in ticket)
