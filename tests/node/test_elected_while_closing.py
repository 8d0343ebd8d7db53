"""A closing engine never begins to lead, so its replica must not stay the primary (GN-21)."""

from __future__ import annotations

from sim.health.conditions import FAULTS
from sim.health.succession import ELECTION_S, SuccessionTrial


class LateSuccessor(SuccessionTrial):
    async def elect_the_closing_replica(self) -> None:
        old, sound, closing = self.machines
        await self._prepare({sound: "sound", closing: "closing"})
        # At the election, the only backup that has answered cannot take work.
        FAULTS["isolated"](sound)
        FAULTS["full-disk"](old)
        await self.world.sleep(ELECTION_S)
        assert await self._force_to_lead(closing)

        self.group.network.change(set())
        await self.world.sleep(ELECTION_S)

        assert self._leader() is sound
        assert await self._can_start(sound)


def test_a_replica_that_was_elected_while_closing_hands_over_once_a_successor_answers() -> None:
    trial = LateSuccessor(0)
    try:
        trial.world.run(trial.elect_the_closing_replica())
    finally:
        trial.end()

    assert not trial.world.bugs
    assert not trial.group.ledger.violations
