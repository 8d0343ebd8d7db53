"""Every kind of append is encrypted, and the runs recover from the ciphertext (EN-4)."""

from __future__ import annotations

from sim.checkers.facts import TEST_KEY
from sim.harness.engine import EngineHarness
from sim.scenarios.engine.projection.children_start_and_report_once import Echoes


def play(play: EngineHarness) -> None:
    play.app(Echoes("secret"), keys=(TEST_KEY,))
    play.at(record="SignalReceived", of="first/1").crash("told")
    play.live()
    play.finish()
    assert play.ledger.facts.is_encrypted
