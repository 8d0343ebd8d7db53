"""Two inputs kill their step worker each time, among healthy steps that keep coming (RP-10)."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    workers = play.add_step_workers()
    workers.loss_chance, workers.checks_last_calls = 0.0, True
    workers.is_fatal = lambda token, call: call["key"].startswith("fatal")

    async def story() -> None:
        workers.start()
        for name in ("fatal-1", "a", "b", "fatal-2", "c"):
            time_us = 2_000_000 if name.startswith("fatal") else 4_000_000
            await play.start(name, play.step(kind="remote", time_us=time_us))
        for number in range(25):
            await play.world.sleep(3)
            await play.start(f"later-{number}", play.step(kind="remote", time_us=4_000_000))
        await play.world.sleep(90)

    play.run(story())
