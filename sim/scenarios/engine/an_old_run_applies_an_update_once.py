"""A run of the first format level applies an update once, after the engine was upgraded (UP-3)."""

from dataclasses import replace

from fusee.base.format_levels import INITIAL_LEVEL, NEWEST_LEVEL, OLDEST_LEVEL
from sim.harness.model import ModelHarness
from sim.model.old_runs import old_id


def play(play: ModelHarness) -> None:
    play.world.settings = replace(play.world.settings, format_level=OLDEST_LEVEL)

    async def story() -> None:
        await play.start(old_id(INITIAL_LEVEL, "a"), play.do("wait", signal="paid", us=900_000))
        play.world.settings = replace(play.world.settings, format_level=NEWEST_LEVEL)
        await play.restart()
        play.send_later(play.calls.update(old_id(INITIAL_LEVEL, "a"), 1, [play.step()], limit=9))
        await play.world.sleep(0.05)
        await play.send(play.calls.signal(old_id(INITIAL_LEVEL, "a"), 1, "paid"))

    play.run(story())
