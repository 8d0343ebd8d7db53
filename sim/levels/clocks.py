"""The clocks level: all clocks of a group go wrong, and an operator corrects the time.

Each seed plays one or two episodes of `sim/harness/clocks.py`, with failovers and restarts between
their stages.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from fusee.testing.world.outcome import SeedOutcome
from fusee.testing.world.seeds import stream
from sim.harness.clocks import HOUR_US, SECOND_US, ClockHarness
from sim.scenarios import ScenarioFailed
from sim.verdicts import judge

NAME: Final = "clocks"
FAMILIES: Final = ("crash",)
MARKS: Final = ("clock:corrected",)
SERVERS: Final = (0, 0, 1, 3)
"""How many servers a seed has. Without any, it has a group of three engines."""
DAY_US: Final = 24 * HOUR_US


@dataclass(frozen=True, slots=True)
class Options:
    """The parts of a seed that a campaign can turn off."""

    without: frozenset[str] = frozenset()


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    random = stream(seed, "clocks")
    play = ClockHarness(seed, random.choice(SERVERS))

    async def fault() -> None:
        if random.random() < 0.4:
            await random.choice((play.fail_over, play.restart_all))()

    async def story() -> None:
        for _ in range(random.randint(1, 2)):
            at_restart = random.random() < 0.5
            # A running engine does not follow a jump of more than a day within an episode.
            ahead_us = random.randrange(HOUR_US, 365 * DAY_US if at_restart else DAY_US)
            if random.random() < 0.25:  # The times of the wrong period then come again.
                ahead_us = random.randrange(5 * SECOND_US, 15 * SECOND_US)
            await play.episode(ahead_us, at_restart=at_restart, wrong_s=random.choice((1, 12)))

    def run() -> None:
        try:
            play.run(story())
        except BaseException:
            play.group.end()
            raise
        play.check()

    if "crash" not in (options or Options()).without:
        play.fault = fault
    verdict, violations = judge(run, ScenarioFailed)
    world = play.group.world
    outcome = SeedOutcome(seed, verdict, violations, world.trace.hash, marks=world.marks.names())
    play.group.dismantle()
    return outcome
