"""A primary that is configured to wait long stops acting before impatient backups elect (N-15)."""

from __future__ import annotations

from msgspec.structs import replace

from fusee.vr.reads import quorum_ns
from sim.harness.pause import PauseHarness
from sim.harness.protocol import MS


def play(play: PauseHarness) -> None:
    first = play.lead()
    patient = play.members[play.others(first)[0]]
    patient.timing = replace(patient.timing, silence_ns=600 * MS, quorum_ns=400 * MS)
    play.crash(patient.slot)
    play.start(patient.slot)
    play.connect(patient.slot)
    play.pass_time(20)
    play.members[first].hand_over(patient.slot)
    play.expect(play.lead(other_than=first) == patient.slot, "the lead was not handed over")
    play.pass_time(20)

    play.isolate(patient.slot)
    for slot in play.others(patient.slot):
        play.crash(slot)  # They forget how long the primary has asked them to wait.
        play.start(slot)
    play.lead(other_than=patient.slot)

    until_ns = quorum_ns(patient.state) + patient.state.quorum_ns
    play.expect(until_ns <= patient.now_ns, "a primary may act beside its successor")
