"""A remote function outlives a crash of its owner, and new runs ask for its permit (RP-9)."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    workers = play.add_step_workers()
    workers.loss_chance, workers.checks_limit = 0.0, True

    async def story() -> None:
        workers.start()
        await play.start("a", play.step(kind="remote", limit="one", time_us=15_000_000))
        await play.world.sleep(0.5)
        await play.restart()
        for name in "bc":
            await play.start(name, play.step(kind="remote", limit="one", time_us=50_000))
        await play.world.sleep(20)

    play.run(story())
