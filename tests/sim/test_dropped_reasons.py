"""The model lets a client drop the reason of a request only on a seed with encryption."""

import pytest

from sim.harness.model import ModelEncryptedServerHarness, ModelServerHarness, ScenarioFailed
from sim.model import workload
from sim.model.semantics.events import Controlled
from sim.scenarios.server import a_server_controls_runs_without_workers


def play_with_a_lost_reason(harness, monkeypatch):
    """Plant a pause that has no reason in the journal, and whose answer was lost."""
    play, events_of = harness(), workload.events_of

    def without_reason(facts):
        events = events_of(facts)
        for event in events:
            if isinstance(event, Controlled) and event.action == "pause":
                event.reason = ""
        for request in play.calls.requests:
            if request.kind == "pause":
                request.reply = None
        return events

    monkeypatch.setattr(workload, "events_of", without_reason)
    a_server_controls_runs_without_workers.play(play)
    play.check()


def test_a_lost_reason_is_a_fault_unless_the_seed_has_encryption(monkeypatch):
    with monkeypatch.context() as patch:
        play_with_a_lost_reason(ModelEncryptedServerHarness, patch)

    with pytest.raises(ScenarioFailed, match="model"):
        play_with_a_lost_reason(ModelServerHarness, monkeypatch)
