"""Every directed scenario passes."""

from __future__ import annotations

import pytest

import sim.scenarios
from sim.harness.engine import EngineHarness
from sim.harness.standalone_log import StandaloneLogHarness
from sim.scenarios import ScenarioFailed
from sim.scenarios.engine.turns.results_are_recorded_before_they_are_used import Chain
from tests.support.unsupported import skipped_if_not_here

STAYS = {"overdue_timers_fire_in_order": pytest.mark.stays("how soon a run goes on")}
NAMES = [pytest.param(name, marks=STAYS.get(name, ())) for name in sim.scenarios.names()]


@pytest.mark.parametrize("name", NAMES)
def test_the_promise_is_kept(name):
    with skipped_if_not_here():
        sim.scenarios.run(name)


def test_a_moment_that_never_comes_is_an_error():
    play = EngineHarness()
    play.app(Chain())
    play.at(record="AttemptFailed").crash()
    play.live()

    with pytest.raises(ScenarioFailed, match="the moment never came: crash at AttemptFailed"):
        play.check()


def test_clients_that_never_come_to_their_end_are_stuck():
    class Waiting(Chain):
        async def drive(self, client) -> None:
            await client.engine.get("any", "nobody-ends").result()

    play = EngineHarness()
    play.app(Waiting())

    with pytest.raises(Exception, match="nobody-ends"):
        play.live()


def test_a_log_that_should_have_been_refused_is_a_violation():
    play = StandaloneLogHarness()
    play.open()
    play.append()
    play.expect_refusal(ValueError)  # type: ignore[arg-type]

    with pytest.raises(ScenarioFailed, match="opened, and should have raised ValueError"):
        play.check()
