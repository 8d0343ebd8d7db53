"""A real process is killed in each model request and each tool call, in each mode."""

import pytest

from tests.agents.kills import MODES, Killer
from tests.agents.model_server import Reply, turns

pytestmark = pytest.mark.real
CITIES = [("weather", {"city": "Oslo"}), ("weather", {"city": "Rome"})]
SCRIPT = turns(
    Reply("Let me look. ", calls=CITIES),
    Reply(calls=[("book", {"city": "Rome"})]),
    Reply("You go to Rome."),
)


@pytest.fixture(scope="module")
def killer(tmp_path_factory):
    with Killer(f"{__package__}.application", SCRIPT, tmp_path_factory.mktemp("kills")) as killer:
        yield killer


@pytest.mark.parametrize("mode", MODES)
def test_a_killed_agent_repeats_only_the_interrupted_call(killer, mode):
    messages, streamed = killer.check(mode, parallel={"weather Oslo", "weather Rome"})

    assert messages[2:4] == ["rain in Oslo", "rain in Rome"]
    assert streamed == "Let me look. You go to Rome."
