"""A replica that is elected while it drains its pools hands over again (RP-15)."""

from __future__ import annotations

from sim.harness.pools import PoolGroupHarness


def play(play: PoolGroupHarness) -> None:
    async def story() -> None:
        primary = (await play.lead()).world
        backup, away = [one for one in play.group.machines if one is not primary]
        await play.serve(primary)
        await play.serve(backup)
        run = play.render(primary, "a", (False, 1_000, 0), (False, 1_000, 0))
        await play.called("a/1/2")
        away.leave()
        # As after an automatic handover, its node may not begin another for 10 s (GN-10).
        backup.process.node.node.handover_policy._may_hand_over()
        backup.process.close()
        await play.sleep(0.05)
        primary.process.close()  # Only the closing backup can succeed it.
        await play.sleep(0.3)
        away.begin()
        await play.serve(away, slots=0)
        facts = play.group.ledger.facts
        await play.until(lambda: "a/1/2" in facts.completed, "the closing replicas keep the lead")
        for machine in (primary, backup):
            await play.sleep(0.5)
            await play.serve(machine, slots=0)
        await play.within(3.0, run)

    play.run(story())
