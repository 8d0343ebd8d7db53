"""Messages between runs on two workers take effect once, wherever a worker loses its session."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

import pytest

import fusee
from fusee import Context, Signal
from fusee.engine.outbox import receiver
from fusee.engine.outbox.messages import (
    ChildResult,
    ClosePolicyDue,
    ReopenChild,
    SendSignal,
    StartChild,
    StopRun,
)
from fusee.engine.outbox.remote import RemoteOutbox
from fusee.worker import dispatcher
from fusee.worker.message_sender import MessageSender
from tests.across_workers.cluster import Cluster, cluster_of
from tests.support.waiting import until

if TYPE_CHECKING:
    from pathlib import Path

item = Signal[int]("item")


@fusee.workflow
async def double(ctx: Context, number: int) -> int:
    return 2 * number


@fusee.workflow
async def collector(ctx: Context, seen: list[int], continues: bool) -> list[int]:
    while (number := await ctx.wait_for(item)) >= 0:
        seen = [*seen, number]
        if continues:
            return ctx.continue_as_new(seen, continues)
    return seen


@fusee.workflow
async def fan_out(ctx: Context, size: int) -> int:
    return sum(await asyncio.gather(*(ctx.child(double, f"c{n}", n) for n in range(size))))


@fusee.workflow
async def feeder(ctx: Context, target: str) -> None:
    await asyncio.gather(*(ctx.external(target).signal(item, n) for n in (1, 2, 3, -1)))


@fusee.workflow
async def family(ctx: Context, doubled: str, fed: str, cancelled: str, left: str) -> list[Any]:
    ctx.options(close_policy="terminate").child(collector, left, [], False)
    child = ctx.child(collector, fed, [], True)
    await asyncio.gather(*(child.signal(item, n) for n in (1, 2, 3, -1)))
    await ctx.external(cancelled).cancel()
    return [await ctx.options(reuse="allow").child(double, doubled, 21), await child]


@fusee.workflow
async def attacher(ctx: Context, target: str) -> list[int]:
    child = ctx.options(on_conflict="use_existing", reuse="allow").child(
        collector, target, [], True
    )
    await child.started()
    await asyncio.gather(child.signal(item, 7), child.signal(item, -1))
    return await child


@fusee.workflow
async def refused(ctx: Context, unknown: str, ended: str, running: str) -> list[str]:
    errors = await asyncio.gather(
        ctx.external(unknown).signal(item, 1),
        ctx.external(ended).signal(item, 1),
        ctx.child(double, ended, 1),
        ctx.child(collector, running, [], False),
        return_exceptions=True,
    )
    return [type(error).__name__ for error in errors]


@fusee.workflow
async def keeper(ctx: Context, target: str) -> list[int]:
    child = ctx.child(collector, target, [], False)
    await ctx.wait_for(item)
    return await child


@fusee.workflow
async def survivor(ctx: Context, target: str) -> None:
    child = ctx.child(collector, target, [], False)
    await child.signal(item, -1)
    await child
    ctx.set_status_text("done")
    await ctx.wait_for(item)


@fusee.workflow
async def withdrawer(ctx: Context, target: str) -> str:
    child = ctx.options(reuse="allow").child(collector, target, [], False)
    child.cancel()
    await ctx.sleep(0.001)
    [error] = await asyncio.gather(child.outcome(), return_exceptions=True)
    return type(error).__name__


@fusee.workflow
async def leaver(ctx: Context, target: str) -> None:
    joined = ctx.options(on_conflict="use_existing").child(collector, target, [], False)
    joined.cancel()
    await ctx.sleep(0.001)
    with pytest.raises(fusee.StepCancelled):
        await joined.outcome()


FLOWS = [double, collector, fan_out, feeder, family, attacher, refused, keeper, survivor, leaver]


def lose_worker(
    patch: pytest.MonkeyPatch, cluster: Cluster, kind: type, stage: str, sender: int
) -> list[str]:
    """End a session when the first message of a kind reaches a stage. Returns a list of losses."""
    lost: list[str] = []
    prepare, finish = RemoteOutbox.prepare, RemoteOutbox.finish
    kinds: dict[object, type] = {}

    def reached(found: type | None, *stages: str) -> None:
        if found is kind and stage in stages and not lost:
            lost.append(stage)
            cluster.end_session(1 - sender if stage == "receiver applied" else sender)

    def on_prepare(outbox: RemoteOutbox, channel: Any) -> Any:
        messages = prepare(outbox, channel)
        kinds[channel] = type(next(iter(messages), None))
        reached(kinds[channel], "prepared")
        return messages

    def on_receive(core: Any, workflow_id: str, messages: Any, is_repeat: bool) -> Any:
        receipts = receiver.receive_all(core, workflow_id, messages, is_repeat)
        reached(type(messages[0]), "applied", "receiver applied")
        return receipts

    def on_finish(outbox: RemoteOutbox, channel: Any, receipts: Any) -> None:
        reached(kinds.get(channel), "answered")
        finish(outbox, channel, receipts)

    patch.setattr(RemoteOutbox, "prepare", on_prepare)
    patch.setattr(RemoteOutbox, "finish", on_finish)
    patch.setattr(dispatcher, "receive_all", on_receive)
    return lost


STAGES = ["prepared", "applied", "receiver applied", "answered"]


async def until_listed(engine, workflow_id: str) -> None:
    async def listed() -> list[str]:
        return [one.id async for one in engine.runs()]

    await until(listed, lambda ids: workflow_id in ids, every_s=0.005)


@pytest.mark.parametrize("stage", STAGES)
def test_a_reset_child_gets_its_close_policy_if_a_worker_is_lost(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, stage: str
) -> None:
    async def main() -> None:
        async with cluster_of(tmp_path, FLOWS) as cluster:
            engine, child_id = cluster.engine, cluster.id_on(1)
            parent = await engine.start(survivor, cluster.id_on(0), child_id)
            await until(parent.describe, lambda info: info.status_text == "done", every_s=0.01)
            lost = lose_worker(monkeypatch, cluster, ReopenChild, stage, 1)

            child = await engine.get(collector, child_id).reset(to=1, reapply="none")
            await parent.terminate()

            with pytest.raises(fusee.WorkflowTerminated):
                await child.result()
            assert lost

    asyncio.run(main())


@pytest.mark.slow
@pytest.mark.parametrize("stage", STAGES)
@pytest.mark.parametrize("kind", [StartChild, SendSignal, StopRun, ChildResult, ClosePolicyDue])
def test_each_message_takes_effect_once_if_a_worker_is_lost(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: type, stage: str
) -> None:
    async def main() -> None:
        async with cluster_of(tmp_path, FLOWS) as cluster:
            engine, parent = cluster.engine, cluster.id_on(0)
            doubled, fed, cancelled, left = ids = [cluster.id_on(1) for _ in range(4)]
            other = await engine.start(collector, cancelled, [], False)
            lost = lose_worker(monkeypatch, cluster, kind, stage, int(kind is ChildResult))

            assert await engine.run(family, parent, *ids) == [42, [1, 2, 3]]
            with pytest.raises(fusee.WorkflowCancelled):
                await other.result()
            with pytest.raises(fusee.WorkflowTerminated):
                await engine.get(collector, left).result()
            runs = (
                engine.get(double, doubled),
                engine.get(collector, fed),
                engine.get(collector, left),
            )
            ordinals = [(await run.describe()).ordinal for run in runs]
            assert ordinals == [1, 4, 1]
            await until(lambda: lost, every_s=0.002)

    asyncio.run(main())


@pytest.mark.parametrize("stage", STAGES)
@pytest.mark.parametrize("kind", [StartChild, SendSignal, ChildResult])
def test_a_waiter_follows_a_chain_on_another_worker(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: type, stage: str
) -> None:
    async def main() -> None:
        async with cluster_of(tmp_path, FLOWS) as cluster:
            engine, parent, target = cluster.engine, cluster.id_on(0), cluster.id_on(1)
            await engine.start(collector, target, [5], True)
            lost = lose_worker(monkeypatch, cluster, kind, stage, int(kind is ChildResult))

            assert await engine.run(attacher, parent, target) == [5, 7]
            await until(lambda: lost, every_s=0.002)

    asyncio.run(main())


def test_repeated_signals_do_not_reach_a_later_run_of_the_id(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        async with cluster_of(tmp_path, FLOWS) as cluster:
            engine, sender, target = cluster.workers[1], cluster.id_on(0), cluster.id_on(1)
            first = await engine.start(collector, target, [], False)
            with monkeypatch.context() as patch:
                patch.setattr(RemoteOutbox, "finish", lambda *_: None)  # The receipts are lost.
                sending = await engine.start(feeder, sender, target)
                assert await first.result() == [1, 2, 3]
                second = await engine.options(reuse="allow").start(collector, target, [], False)
                cluster.end_session(0)
            await sending.result()
            await second.signal(item, -1)

            assert await second.result() == []

    asyncio.run(main())


def test_a_parent_that_is_terminated_before_a_receipt_stops_its_child(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        async with cluster_of(tmp_path, FLOWS) as cluster:
            engine, parent, child = cluster.workers[1], cluster.id_on(0), cluster.id_on(1)
            answered: list[object] = []
            with monkeypatch.context() as patch:
                patch.setattr(RemoteOutbox, "finish", lambda *call: answered.append(call))
                run = await engine.start(keeper, parent, child)
                await until(lambda: answered, every_s=0.002)
                await run.terminate()
                cluster.end_session(0)
            await engine.delete(parent)  # It waits for the close policy.

            assert (await engine.get(collector, child).describe()).status == "terminated"

    asyncio.run(main())


def test_the_next_owner_applies_close_policies_before_the_next_run_starts_children(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        async with cluster_of(tmp_path, FLOWS) as cluster:
            engine, parent, child = cluster.workers[1], cluster.id_on(0), cluster.id_on(1)
            await engine.start(keeper, parent, child)
            await until_listed(engine, child)
            with monkeypatch.context() as patch:
                patch.setattr(
                    MessageSender, "_send", lambda *_: asyncio.Future()
                )  # Nothing leaves.
                replacing = engine.options(on_conflict="terminate_existing")
                run = await replacing.start(keeper, parent, child)
                await run.signal(item, 0)
                cluster.end_session(0)

            async def has_continued() -> bool:
                if (await engine.get(collector, child).describe()).ordinal >= 2:
                    return True
                assert (await run.describe()).status == "running"
                return False

            await until(has_continued)
            await engine.get(collector, child).signal(item, -1)

            assert await run.result() == []

    asyncio.run(main())


def test_children_finish_once_while_shards_move(tmp_path: Path) -> None:
    async def main() -> None:
        async with cluster_of(tmp_path, FLOWS) as cluster:
            engine = cluster.engine
            run = await engine.start(fan_out, cluster.id_on(1), 300)
            await cluster.workers[1].close()
            async with fusee.Engine.open(cluster.server.url, workflows=FLOWS):
                assert await run.result() == 299 * 300
                assert len([one async for one in engine.runs()]) == 301

    asyncio.run(main())


def test_refusals_are_those_of_one_engine(tmp_path: Path) -> None:
    async def main() -> None:
        async with cluster_of(tmp_path, FLOWS) as cluster:
            engine, ids = cluster.engine, [cluster.id_on(1) for _ in range(3)]
            await engine.run(double, ids[1], 1)
            await engine.start(collector, ids[2], [], False)

            assert await engine.run(refused, cluster.id_on(0), *ids) == [
                "RunNotFound",
                "WorkflowFinished",
                "AlreadyFinished",
                "AlreadyRunning",
            ]

    asyncio.run(main())


def test_a_reset_ends_a_cancelled_wait_again(tmp_path: Path) -> None:
    async def main() -> None:
        async with cluster_of(tmp_path, FLOWS) as cluster:
            joined = await cluster.engine.start(collector, cluster.id_on(1), [], False)
            source = await cluster.engine.start(leaver, cluster.id_on(0), joined.id)
            await source.result()

            run = await source.reset(to=3)

            await asyncio.wait_for(run.result(), 10)
            assert not (await joined.describe()).cancel_requested

    asyncio.run(main())


def test_a_reset_does_not_send_a_cancelled_start_again(tmp_path: Path) -> None:
    async def main() -> None:
        async with cluster_of(tmp_path, [*FLOWS, withdrawer]) as cluster:
            other = await cluster.engine.start(collector, cluster.id_on(1), [], False)
            source = await cluster.engine.start(withdrawer, cluster.id_on(0), other.id)
            assert await source.result() == "AlreadyRunning"
            await other.terminate()

            run = await source.reset(to=3)

            assert await asyncio.wait_for(run.result(), 10) == "StepCancelled"
            assert (await cluster.engine.get(collector, other.id).describe()).status == "terminated"

    asyncio.run(main())


@pytest.mark.parametrize("has_ended", [False, True])
def test_a_reset_parent_gets_the_result_of_its_child(tmp_path: Path, has_ended: bool) -> None:
    async def main() -> None:
        async with cluster_of(tmp_path, FLOWS) as cluster:
            engine, parent, child = cluster.engine, cluster.id_on(0), cluster.id_on(1)
            run = await engine.start(keeper, parent, child)
            await until_listed(engine, child)
            if has_ended:
                await engine.get(collector, child).terminate()
            await run.reset(to=2, repeat_effects=True)
            await run.signal(item, 0)
            if has_ended:
                with pytest.raises(fusee.WorkflowFailed, match="terminated"):
                    await run.result()
            else:
                await engine.get(collector, child).signal(item, -1)
                assert await run.result() == []

    asyncio.run(main())


@pytest.mark.slow
def test_the_starts_of_many_children_are_in_flight_together(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    prepare, in_flight = RemoteOutbox.prepare, [0]

    def on_prepare(outbox: RemoteOutbox, channel: Any) -> Any:
        messages = prepare(outbox, channel)
        if channel.sender == "p":
            in_flight.append(sum(bool(one.in_call) for one in outbox.channels.values()))
        return messages

    async def main() -> None:
        async with cluster_of(tmp_path, FLOWS) as cluster:
            assert await cluster.engine.run(fan_out, "p", 1000) == 999 * 1000

    monkeypatch.setattr(RemoteOutbox, "prepare", on_prepare)
    asyncio.run(main())

    assert 400 < max(in_flight) <= 512
