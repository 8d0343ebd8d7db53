"""A step worker returns after its attempt has timed out, and another gives its attempt back."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    workers = play.add_step_workers()
    workers.loss_chance = 0.3

    async def story() -> None:
        workers.start()
        late = {"time_us": 50_000, "timeout_us": 10_000, "is_stubborn": True}
        await play.start("a", *(play.step(kind="remote", **late) for _ in range(4)))
        await play.start("b", *(play.step(kind="remote") for _ in range(12)))

    play.run(story())
