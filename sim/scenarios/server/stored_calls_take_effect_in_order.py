"""Stored calls outlive their server and a lost worker, and take effect once, in order (SQ-2)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.harness.server import ServerHarness
from sim.server.stored_calls import END, collect

if TYPE_CHECKING:
    from fusee import Engine


async def _store(engine: Engine) -> None:
    run = await engine.options(wait_for_worker=False).start(collect, "cart", [])
    for item in ("a", "b", "c", "d", END):
        await run.signal("item", item)


def play(play: ServerHarness) -> None:
    async def story() -> None:
        server = play.group.machines[0].slot
        play.group.worker_network.change({(one.slot, server) for one in await play.settle()})
        await play.group.client.call(_store)
        await play.sleep(1.0)
        play.group.world.crash()
        await play.sleep(0.1)
        play.mend()
        got = await play.group.client.call(lambda engine: engine.get(collect, "cart").result())
        play.expect(got == ["a", "b", "c", "d"], f"the run has got {got}")

    play.run(story())
