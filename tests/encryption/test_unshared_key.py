"""A replica may use a key that no quorum has only while the newest data needs it (EN-20, EN-21)."""

from __future__ import annotations

from sim.health.conditions import KEY, NEW_KEY
from sim.health.trial import SETTLE_S, Trial


class NewestKeyChanges(Trial):
    async def play(self) -> None:
        lacking, absent, holder = self.machines
        for machine in self.machines:
            machine.set_keys(NEW_KEY, KEY)
        await self.restart_all()
        await self.leave_a_run_open()
        lacking.set_keys(KEY)
        await self.restart_all()
        absent.leave()
        holder.crash()
        await self.world.sleep(SETTLE_S)
        assert self._leader() is holder
        assert await self._can_start(holder)
        view = await self.status()
        assert view is not None
        assert not view.replicas[holder.slot].lead_obstacle

        assert await self._force_to_lead(lacking)
        assert await self._can_start(lacking)  # Now the newest data has the other key.
        await self.world.sleep(SETTLE_S)

        assert self._leader() is lacking
        assert await self._can_start(lacking)


def test_a_replica_with_an_unshared_key_is_fit_only_while_the_newest_data_needs_it() -> None:
    trial = NewestKeyChanges(0)
    try:
        trial.world.run(trial.play())
    finally:
        trial.end()

    assert not trial.world.bugs
    assert not trial.group.ledger.violations
