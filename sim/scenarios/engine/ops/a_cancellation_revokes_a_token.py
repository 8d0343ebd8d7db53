"""The token of a completion is refused once the code has cancelled the completion."""

from sim.harness.model import ModelHarness


def play(play: ModelHarness) -> None:
    async def story() -> None:
        completion = play.do("completion", us=900_000, heartbeat_us=0)
        await play.start(
            "a", play.do("timeout", us=20_000, body=[completion]), play.do("sleep", us=500_000)
        )
        await play.world.sleep(0.05)
        await play.send(play.calls.use_token("complete", "a/1/2"))

    play.run(story())
