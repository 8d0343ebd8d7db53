"""A signal wins against a later deadline, although the code was busy with a step (SG-14)."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    def offer() -> dict:
        plan = play.step(time_us=900_000)["plan"]
        return play.do("race", signal="paid", plan=plan, deadline_us=300_000, us=5_000_000)

    async def story() -> None:
        for name in ("early", "late", "restarted"):
            await play.start(name, offer(), play.step())
        await play.send(play.calls.signal("early", 1, "paid"))
        await play.send(play.calls.signal("restarted", 1, "paid"))
        await play.world.sleep(0.5)
        await play.send(play.calls.signal("late", 1, "paid"))
        await play.restart()

    play.run(story())
