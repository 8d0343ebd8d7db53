"""While no worker is there, the server records cancellations, terminations and pauses (SV-17)."""

from __future__ import annotations

import asyncio

import pytest
from click.testing import CliRunner

import fusee
from fusee.api.requests import ControlRequest
from fusee.base.limits import SHARD_COUNT
from fusee.cli.main import cli
from fusee.io.encryption.keys import format_key
from tests.server.scripted import with_manual_time
from tests.support.aio import spin, until
from tests.worker.deployment import deployed, in_time, pass_time

EFFECTS = []


async def effect(name: str) -> None:
    EFFECTS.append(name)


@fusee.workflow
async def timed(ctx: fusee.Context) -> None:
    try:
        await ctx.sleep(5)
    except asyncio.CancelledError:
        await ctx.step(effect, f"cleanup of {ctx.info.id}")
        raise
    await ctx.step(effect, ctx.info.id)


@fusee.workflow
async def family(ctx: fusee.Context, depth: int) -> str:
    name = ctx.info.id
    try:
        if depth:
            await ctx.child(family, f"{name}.child", depth - 1)
        else:
            ctx.options(close_policy="abandon").child(timed, "abandoned")
            ctx.options(close_policy="cancel").child(timed, "cancelled")
            await ctx.child(timed, "terminated")
    except fusee.WorkflowTerminated:
        return "my child was terminated"
    return "done"


@pytest.fixture(autouse=True)
def _no_effects():
    EFFECTS.clear()


@pytest.fixture(params=[False, True], ids=["plain", "encrypted"])
def key(request):
    if request.param:
        pytest.importorskip("cryptography", reason="cryptography is not for this platform")
    return {"keys": [bytes(range(32))]} if request.param else {}


async def status_of(site, workflow_id):
    return (await site.server.engine.get("", workflow_id).describe()).status


@with_manual_time
async def test_each_request_takes_effect_before_the_code_runs_again(tmp_path, key, caplog):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, timed, **key)
        client = await site.join(**key)
        names = "cancel", "terminate", "pause", "resume"
        runs = {name: await client.start(timed, name) for name in names}
        await runs["resume"].pause()
        await worker.close()
        waiting = asyncio.ensure_future(runs["terminate"].result())

        await in_time(runs["cancel"].cancel("a secret"))
        await in_time(runs["terminate"].terminate("a secret"))
        await in_time(runs["pause"].pause())
        await in_time(runs["resume"].resume())
        with pytest.raises(fusee.WorkflowTerminated) as terminated:
            await in_time(waiting)
        with pytest.raises(fusee.WorkflowFinished):
            await in_time(runs["terminate"].pause())
        await pass_time(6)
        await site.workers(1, timed, **key)
        with pytest.raises(fusee.WorkflowCancelled) as cancelled:
            await runs["cancel"].result()
        await runs["resume"].result()

        assert sorted(EFFECTS) == ["cleanup of cancel", "resume"]
        assert terminated.value.reason == cancelled.value.reason == ("" if key else "a secret")
        assert caplog.text.count("the reason was not recorded") == (2 if key else 0)
        await runs["pause"].resume()
        await runs["pause"].result()


@with_manual_time
async def test_a_termination_applies_close_policies_and_later_reaches_the_parent(tmp_path, key):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, family, timed, **key)
        await worker.start(family, "top", 2)
        await until(lambda: site.server.runtime.core.table.open_count >= 6)
        await spin(50)
        await worker.close()

        await in_time(site.server.engine.get("family", "top.child").terminate())

        assert await status_of(site, "top.child.child") == "terminated"
        assert await status_of(site, "terminated") == "terminated"
        await pass_time(6)
        (worker,) = await site.workers(1, family, timed, **key)
        assert await worker.get(family, "top").result() == "my child was terminated"
        await worker.get(timed, "abandoned").result()
        with pytest.raises(fusee.WorkflowCancelled):
            await worker.get(timed, "cancelled").result()
        assert sorted(EFFECTS) == ["abandoned", "cleanup of cancelled"]


@with_manual_time
async def test_concurrent_and_repeated_requests_are_recorded_once(tmp_path):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, timed)
        await worker.start(timed, "a")
        await worker.close()
        call = site.server.runtime.client.call
        pauses = [call(ControlRequest("a", None, "pause")) for _ in range(5)]
        terminate = ControlRequest("a", None, "terminate", "", bytes(range(16)), is_retry=True)

        paused = await in_time(asyncio.gather(*pauses))
        terminated = await in_time(asyncio.gather(call(terminate), call(terminate)))

        assert sum(result.has_changed for result in paused) == 1
        assert [result.ordinal for result in terminated] == [1, 1]
        with pytest.raises(fusee.RunNotFound):
            await call(ControlRequest("unknown", None, "cancel"))


@with_manual_time
@pytest.mark.parametrize("has_key", [False, True])
async def test_the_command_says_that_it_has_dropped_the_reason(tmp_path, has_key):
    pytest.importorskip("cryptography", reason="cryptography is not for this platform")
    key_file, keys = tmp_path / "key", [bytes(range(32))]
    key_file.touch(0o600)
    key_file.write_text(format_key(keys[0]))
    command = ["runs", "terminate", "a", "--reason", "a secret", "--dir", str(tmp_path / "data")]
    command += ["--key-file", str(key_file)] if has_key else []
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, timed, keys=keys)
        await worker.start(timed, "a")
        await worker.close()
        await until(
            lambda: site.server.runtime.backend.report_workers().shards["free"] == SHARD_COUNT
        )
        await spin(30)

        done = await asyncio.to_thread(CliRunner().invoke, cli, command)

        assert (done.exit_code, "the reason was not recorded" in done.stderr) == (0, True)
        assert await status_of(site, "a") == "terminated"
