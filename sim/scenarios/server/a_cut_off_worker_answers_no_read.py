"""A worker that has lost its shards without knowing it does not answer from the past (SV-13)."""

from __future__ import annotations

from sim.harness.server import ServerHarness


def play(play: ServerHarness) -> None:
    async def story() -> None:
        first, _ = await play.settle()
        workflow_id = await play.start_on(first, [["effect", 0], ["wait", "paid", 60_000]])
        workflow, client = play.group.registry.newest("perform"), play.group.client
        await play.sleep(0.01)
        play.cut(first)
        await client.call(lambda engine: engine.get(workflow, workflow_id).signal("paid", "yes"))
        await play.result(client, workflow_id)
        play.expect(bool(first.shards), "the worker has already given up its session")
        play.group.worker_network.after(50_000, play.mend)
        info = await first.call(lambda engine: engine.get(workflow, workflow_id).describe())
        play.expect(info.status == "completed", f"a finished run is described as {info.status}")

    play.run(story())
