"""The records of a run's decisions hide their data, and still serve its replay."""

import pytest

from fusee import Context, Engine, workflow
from fusee.sdk.ops.agent_outputs import recorded_output
from tests.encryption.canaries import KEY
from tests.support.aio import in_loop, until


class CanaryDeclined(Exception):
    pass


async def check(number: int) -> int:
    if number < 0:
        raise CanaryDeclined
    return number


def checking(limit):
    @workflow(name="flow")
    async def flow(ctx: Context) -> str:
        if limit == 1:
            ctx.now()
        with pytest.raises(CanaryDeclined):
            await ctx.step(check, -1)
        await ctx.map(check, range(6), max_parallel=limit)
        output = recorded_output("{}", f"Canary of limit {limit}")
        await ctx.wait_for("go")
        return output

    return flow


@in_loop
async def test_error_classes_and_outputs_are_encrypted_and_replayed(tmp_path):
    async with Engine.open(tmp_path, workflows=[flow := checking(4)], key=KEY) as engine:
        run = await engine.start(flow, "w")
        await until(run.journal, lambda entries: any(one.name == "go" for one in entries))
    files = [path for path in tmp_path.rglob("*") if path.is_file()]
    assert not [path for path in files if b"Canary" in path.read_bytes()]

    async with Engine.open(tmp_path, workflows=[flow := checking(1)], key=KEY) as engine:
        await engine.get(flow, "w").signal("go")

        assert await engine.get(flow, "w").result() == "Canary of limit 4"
